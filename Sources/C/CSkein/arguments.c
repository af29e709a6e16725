#include "CSkein.h"

static int count;
static char **words;

// The C library calls constructors with what it calls main with (glibc and Darwin do).
__attribute__((constructor)) static void keep_arguments(int argc, char **argv) {
    count = argc;
    words = argv;
}

int skein_argument_count(void) { return count; }

const char *skein_argument(int index) { return index < count ? words[index] : 0; }
