#include "CSkein.h"

#ifdef __x86_64__
#include <cpuid.h>
#endif

int skein_may_be_virtual_machine(void) {
#ifdef __x86_64__
    // Intel and AMD reserve bit 31 of ECX in leaf 1 for hypervisors.
    unsigned a, b, c, d;
    return !__get_cpuid(1, &a, &b, &c, &d) || c >> 31;
#else
    return 1;
#endif
}
