// Ends slices by CPU time.
//
// Counting instructions does not bound a slice: one instruction may compare two strings of 100 MB, rehash a table whose
// keys all collide, or collect millions of objects, and none of these calls a hook. So a timer on the thread's CPU clock
// charges each tick that lands in a script to its slice. When the slice is used up, the signal handler leaves the fiber,
// and its frame stays on the fiber's stack until the next slice returns from it. Go preempts goroutines in much the
// same way.
//
// The timer runs only while scripts do, and never wakes an idle thread.
//
// Rejected: charging in each library function, which would need our own pattern matcher and sort, and still miss slow
// instructions. The simulator has no timer, so there only the count ends a slice.

#define _GNU_SOURCE
#include "interpreter.h"

#include <errno.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

/// The kernel rounds this up to its own tick, and reports the periods that it has skipped.
static const long period_nanoseconds = 2000000;
/// Roughly what Lua executes in one period.
static const int period_instructions = 150000;
/// Keeps the charge of a slice far from overflow.
static const int charge_max = 1 << 28;

static _Thread_local struct {
    timer_t id;
    int exists;
    volatile sig_atomic_t is_armed;
    /// Whether a slice has begun since the last tick.
    volatile sig_atomic_t is_needed;
    skein_lua *volatile running;
} timer;

static void set_period(long nanoseconds) {
    timer.is_armed = nanoseconds != 0;
    struct itimerspec periodic = {.it_interval.tv_nsec = nanoseconds, .it_value.tv_nsec = nanoseconds};
    timer_settime(timer.id, 0, &periodic, 0);
}

static void on_tick(int number, siginfo_t *signal, void *context) {
    (void)number, (void)context;
    if (signal->si_code != SI_TIMER || !timer.exists) return;
    int saved = errno;
    skein_lua *lua = timer.running;
    if (lua) {
        int periods = signal->si_overrun < 1000 ? 1 + signal->si_overrun : 1000;
        if (lua->charged < charge_max) lua->charged += periods * period_instructions;
        if (lua->is_preemptible && lua->instructions <= lua->charged) suspend(lua);
    } else if (timer.is_needed) {
        timer.is_needed = 0;
    } else {
        set_period(0);
    }
    errno = saved;
}

void set_running(skein_lua *lua) {
    timer.running = lua;
    timer.is_needed = 1;
    if (lua && timer.exists && !timer.is_armed) set_period(period_nanoseconds);
}

double processor_seconds(const skein_lua *lua) {
    struct timespec time;
    if (timer.exists && clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time) == 0) return (double)time.tv_sec + time.tv_nsec / 1e9;
    return (double)lua->executed / period_instructions * period_nanoseconds / 1e9;
}

int skein_preemption_start(void) {
    if (timer.exists) return 0;
    // No SA_ONSTACK: the handler must run on the fiber. SA_NODEFER: it may not return for a long time, or ever.
    struct sigaction action = {.sa_sigaction = on_tick, .sa_flags = SA_SIGINFO | SA_RESTART | SA_NODEFER};
    if (sigaction(SIGVTALRM, &action, 0)) return errno;
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGVTALRM);
    pthread_sigmask(SIG_UNBLOCK, &signals, 0);
    struct sigevent event = {.sigev_notify = SIGEV_THREAD_ID, .sigev_signo = SIGVTALRM};
    // glibc has no public name for this field before 2.41.
    event._sigev_un._tid = (pid_t)syscall(SYS_gettid);
    if (timer_create(CLOCK_THREAD_CPUTIME_ID, &event, &timer.id)) return errno;
    timer.exists = 1;
    return 0;
}

void skein_preemption_stop(void) {
    if (!timer.exists) return;
    timer.exists = timer.is_armed = 0;
    timer_delete(timer.id);
}
