// The last line of a process that dies by a trap or a signal. The handler may call only async-signal-safe functions, so
// it cannot use the logger, whose thread may be the one that crashed.

#define _GNU_SOURCE
#include "CSkein.h"

#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

static const int fatal_signals[] = {SIGILL, SIGTRAP, SIGABRT, SIGBUS, SIGFPE, SIGSEGV};
static const char *const signal_names[] = {"SIGILL", "SIGTRAP", "SIGABRT", "SIGBUS", "SIGFPE", "SIGSEGV"};
enum { signal_count = sizeof fatal_signals / sizeof *fatal_signals };

/// The Swift runtime's, which prints a backtrace if that is enabled.
static struct sigaction earlier_actions[signal_count];
static char log_path[PATH_MAX];

static _Thread_local struct {
    uint32_t group;
    uint64_t index, position;
    const char *command;
    char reason[256];
} applying;

void skein_note_entry(uint32_t group, uint64_t index) {
    applying.group = group;
    applying.index = index;
    skein_note_position(0);
}

void skein_note_position(uint64_t position) {
    applying.position = position;
    applying.command = 0;
}

void skein_note_command(const uint8_t *name) { applying.command = (const char *)name; }

void skein_note_failure(const char *reason) { strncpy(applying.reason, reason, sizeof applying.reason - 1); }

static char *put_number(char *at, const char *label, uint64_t value) {
    char digits[21] = {0}, *start = digits + 20;
    do {
        *--start = (char)('0' + value % 10);
        value /= 10;
    } while (value > 0);
    return stpcpy(stpcpy(at, label), start);
}

static void on_crash(int number, siginfo_t *details, void *context) {
    (void)context;
    int kind = 0;
    while (fatal_signals[kind] != number) kind++;
    char line[640], *at = put_number(line, "", (uint64_t)getpid());
    at = stpcpy(stpcpy(at, " # crashed signal="), signal_names[kind]);
    if (applying.index) {
        at = put_number(put_number(at, " group=", applying.group), " entry=", applying.index);
        if (applying.position) at = put_number(at, " position=", applying.position);
        if (applying.command) at = stpcpy(stpcpy(at, " command="), applying.command);
    }
    if (applying.reason[0]) at = stpcpy(stpcpy(stpcpy(at, " reason=\""), applying.reason), "\"");
    *at++ = '\n';
    int file = log_path[0] ? open(log_path, O_WRONLY | O_APPEND | O_NONBLOCK | O_CLOEXEC) : STDOUT_FILENO;
    // The log may be a pipe that nobody reads. The process must exit anyway.
    alarm(2);
    (void)!write(file < 0 ? STDERR_FILENO : file, line, (size_t)(at - line));
    alarm(0);
    sigaction(number, &earlier_actions[kind], 0);
    // A faulting instruction is executed again. A signal that somebody has sent must be sent again.
    if (details->si_code <= 0 || number == SIGTRAP) raise(number);
}

void skein_report_crashes(const char *logfile) {
    strncpy(log_path, logfile, sizeof log_path - 1);
    // For a stack overflow.
    static char handler_stack[64 << 10];
    stack_t present;
    if (sigaltstack(0, &present) == 0 && (present.ss_flags & SS_DISABLE)) {
        sigaltstack(&(stack_t){.ss_sp = handler_stack, .ss_size = sizeof handler_stack}, 0);
    }
    struct sigaction action = {.sa_sigaction = on_crash, .sa_flags = SA_SIGINFO | SA_ONSTACK};
    sigemptyset(&action.sa_mask);
    sigaddset(&action.sa_mask, SIGVTALRM);
    for (int i = 0; i < signal_count; i++) sigaction(fatal_signals[i], &action, &earlier_actions[i]);
}
