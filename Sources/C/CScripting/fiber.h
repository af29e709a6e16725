// A second C stack in the same thread. `fiber_enter` continues on it, and `fiber_leave` comes back from it.
#pragma once

#include <setjmp.h>
#include <stddef.h>
#include <ucontext.h>

#if defined(__has_feature)
#if __has_feature(address_sanitizer)
#define SKEIN_ASAN 1
#elif __has_feature(thread_sanitizer)
#define SKEIN_TSAN 1
#endif
#endif

struct fiber {
    void (*body)(void *argument);
    void *argument;
    /// The lowest pages are a guard.
    void *stack;
    size_t stack_bytes;
    int is_started;
    /// Where `fiber_leave` and `fiber_enter` continue.
#if SKEIN_ASAN || SKEIN_TSAN
    ucontext_t outside, inside;
    void *outer_state, *inner_state;
    const void *outer_stack;
    size_t outer_stack_bytes;
#else
    jmp_buf outside, inside;
#endif
};

/// Returns 0 if there is no memory. `body` runs at the first `fiber_enter`, and again at the next one after its end.
int fiber_create(struct fiber *fiber, void (*body)(void *), void *argument);
/// The fiber need not have reached its end: what is on its stack is forgotten.
void fiber_free(struct fiber *fiber);
/// Forgets what is on the stack of a fiber that has left: the next `fiber_enter` begins `body` again.
void fiber_restart(struct fiber *fiber);
void fiber_enter(struct fiber *fiber);
void fiber_leave(struct fiber *fiber);
