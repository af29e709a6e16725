#include "CSkein.h"

#if defined(__GLIBC__)
#include <malloc.h>
#include <sys/resource.h>
#endif

void skein_bound_free(void) {
#if defined(__GLIBC__)
    mallopt(M_MXFAST, 0);
#endif
}

void skein_spare_addresses(void) {
#if defined(__GLIBC__)
    struct rlimit limit;
    if (getrlimit(RLIMIT_AS, &limit) != 0 || limit.rlim_cur == RLIM_INFINITY) return;
    mallopt(M_ARENA_MAX, 1);
    // A hole in the heap keeps its addresses, and a mapping returns them. By default only blocks above 32 MB are
    // certain to be mapped.
    mallopt(M_MMAP_THRESHOLD, 256 << 10);
#endif
}

void skein_release_memory(void) {
#if defined(__GLIBC__)
    (void)malloc_trim(0);
#endif
}
