// Preloaded into a server that runs under callgrind.
#include <pthread.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>
#include <valgrind/callgrind.h>

// The signal that preempts scripts would abort callgrind.
int timer_settime(timer_t timer, int flags, const struct itimerspec *value, struct itimerspec *old) { return 0; }

// Takes commands of one byte on standard input, and echoes each: '0' resets the counts, and any other writes them to a file.
static void *serve(void *unused) {
    char byte;
    while (read(0, &byte, 1) == 1) {
        if (byte == '0') {
            CALLGRIND_ZERO_STATS;
        } else {
            CALLGRIND_DUMP_STATS;
        }
        if (write(0, &byte, 1) != 1) break;
    }
    return 0;
}

__attribute__((constructor)) static void start(void) {
    pthread_t thread;
    if (RUNNING_ON_VALGRIND && pthread_create(&thread, 0, serve, 0)) abort();
}
