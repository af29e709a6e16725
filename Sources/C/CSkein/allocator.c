#include "CSkein.h"

#if defined(__GLIBC__)
#include <malloc.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

static int is_limited(int resource) {
    struct rlimit limit;
    return getrlimit(resource, &limit) == 0 && limit.rlim_cur != RLIM_INFINITY;
}
#endif

void skein_bound_free(void) {
#if defined(__GLIBC__)
    mallopt(M_MXFAST, 0);
#endif
}

void skein_map_large_blocks(void) {
#if defined(__GLIBC__)
    mallopt(M_MMAP_THRESHOLD, 256 << 10);
#endif
}

void skein_spare_addresses(void) {
#if defined(__GLIBC__)
    if (!is_limited(RLIMIT_AS)) return;
    mallopt(M_ARENA_MAX, 1);
    // A hole in the heap keeps its addresses, and a mapping returns them.
    skein_map_large_blocks();
#endif
}

void skein_release_memory(void) {
#if defined(__GLIBC__)
    (void)malloc_trim(0);
#endif
}

void skein_use_huge_pages(int is_wanted) {
#if defined(__GLIBC__)
    enum { HUGE_PAGE_BYTES = 2 << 20, HEAP_BYTES_MIN = 256 << 20, STEP_BYTES = 64 << 20, DEFAULT_STEP_BYTES = 128 << 10 };
    // Like the heap, these belong to the process. `advised_end` is 0 unless huge pages are being requested.
    static uintptr_t start, advised_end;
    if (!is_wanted && !advised_end) return;
    uintptr_t end = (uintptr_t)sbrk(0);
    if (!start) start = (end / HUGE_PAGE_BYTES + 1) * HUGE_PAGE_BYTES;
    if (!is_wanted) {
        advised_end = 0;
        mallopt(M_TOP_PAD, DEFAULT_STEP_BYTES);
        if (end > start) madvise((void *)start, end - start, MADV_NOHUGEPAGE);
        return;
    }
    if (end == advised_end || end < start + HEAP_BYTES_MIN) return;
    if (!advised_end) {
        if (is_limited(RLIMIT_AS) || is_limited(RLIMIT_DATA)) return;
        // A huge page is used only if its whole range is mapped at the first fault, so the heap must grow in large steps.
        mallopt(M_TOP_PAD, STEP_BYTES);
        // Setting M_TOP_PAD stops glibc from raising these two thresholds dynamically, so set them to its maximum
        // values.
        mallopt(M_MMAP_THRESHOLD, 32 << 20);
        mallopt(M_TRIM_THRESHOLD, 64 << 20);
    }
    advised_end = end;
    madvise((void *)start, end - start, MADV_HUGEPAGE);
#else
    (void)is_wanted;
#endif
}
