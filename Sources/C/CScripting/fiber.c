// The checked longjmp refuses to go to another stack.
#undef _FORTIFY_SOURCE
#define _GNU_SOURCE
#include "fiber.h"

#include <stdint.h>
#include <sys/mman.h>

// Lua nests at most 225 C functions, with buffers of 8 KB each. The innermost may recurse some 10,000 times with small
// frames, for a pattern or a nested value. Pages that are not used take no memory.
static const size_t stack_bytes = 8 << 20;
// Larger than any frame, and a multiple of every page size.
static const size_t guard_bytes = 64 << 10;

static void start(struct fiber *fiber);

#if SKEIN_ASAN || SKEIN_TSAN

// The sanitizers must know the stack in use, and take a longjmp to another one for an error.
#if SKEIN_ASAN
#include <sanitizer/asan_interface.h>

static void has_entered(struct fiber *fiber) {
    __sanitizer_finish_switch_fiber(fiber->inner_state, &fiber->outer_stack, &fiber->outer_stack_bytes);
}

void fiber_enter(struct fiber *fiber) {
    __sanitizer_start_switch_fiber(&fiber->outer_state, fiber->stack, fiber->stack_bytes);
    if (!fiber->is_started) start(fiber);
    swapcontext(&fiber->outside, &fiber->inside);
    __sanitizer_finish_switch_fiber(fiber->outer_state, 0, 0);
}

void fiber_leave(struct fiber *fiber) {
    __sanitizer_start_switch_fiber(&fiber->inner_state, fiber->outer_stack, fiber->outer_stack_bytes);
    swapcontext(&fiber->inside, &fiber->outside);
    has_entered(fiber);
}
#else
#include <sanitizer/tsan_interface.h>

static void has_entered(struct fiber *fiber) { (void)fiber; }

void fiber_enter(struct fiber *fiber) {
    if (!fiber->is_started) start(fiber);
    fiber->outer_state = __tsan_get_current_fiber();
    __tsan_switch_to_fiber(fiber->inner_state, 0);
    swapcontext(&fiber->outside, &fiber->inside);
}

void fiber_leave(struct fiber *fiber) {
    __tsan_switch_to_fiber(fiber->outer_state, 0);
    swapcontext(&fiber->inside, &fiber->outside);
}
#endif

#else

static void has_entered(struct fiber *fiber) { (void)fiber; }

// Each switch is setjmp and longjmp, which take no system call; swapcontext takes two. Only the first one needs a
// context. QEMU's coroutines work in the same way.
//
// Lua's coroutines would not do: they cannot yield from inside pcall, table.sort or a pattern match.
void fiber_enter(struct fiber *fiber) {
    if (_setjmp(fiber->outside) != 0) return;
    if (fiber->is_started) _longjmp(fiber->inside, 1);
    start(fiber);
}

void fiber_leave(struct fiber *fiber) {
    if (_setjmp(fiber->inside) == 0) _longjmp(fiber->outside, 1);
}

#endif

// makecontext passes integers only.
static void begin(unsigned high, unsigned low) {
    struct fiber *fiber = (struct fiber *)((uintptr_t)high << 32 | low);
    has_entered(fiber);
    for (;;) {
        fiber->body(fiber->argument);
        fiber_leave(fiber);
    }
}

/// Prepares the new stack, and goes there where that is not done by the caller.
static void start(struct fiber *fiber) {
    fiber->is_started = 1;
    ucontext_t context;
    getcontext(&context);
    context.uc_stack.ss_sp = fiber->stack;
    context.uc_stack.ss_size = fiber->stack_bytes;
    context.uc_link = 0;
    uintptr_t address = (uintptr_t)fiber;
    makecontext(&context, (void (*)(void))begin, 2, (unsigned)(address >> 32), (unsigned)address);
#if SKEIN_ASAN || SKEIN_TSAN
    fiber->inside = context;
#else
    setcontext(&context);
#endif
}

int fiber_create(struct fiber *fiber, void (*body)(void *), void *argument) {
    *fiber = (struct fiber){.body = body, .argument = argument, .stack_bytes = stack_bytes};
    int flags = MAP_PRIVATE | MAP_ANONYMOUS;
#if defined(MAP_NORESERVE)
    flags |= MAP_NORESERVE;
#endif
    void *stack = mmap(0, stack_bytes, PROT_READ | PROT_WRITE, flags, -1, 0);
    if (stack == MAP_FAILED) return 0;
    if (mprotect(stack, guard_bytes, PROT_NONE)) {
        munmap(stack, stack_bytes);
        return 0;
    }
    fiber->stack = stack;
#if SKEIN_TSAN
    fiber->inner_state = __tsan_create_fiber(0);
#endif
    return 1;
}

void fiber_restart(struct fiber *fiber) {
    fiber->is_started = 0;
#if SKEIN_ASAN
    // The frames that never returned have left their red zones behind.
    __asan_unpoison_memory_region(fiber->stack, fiber->stack_bytes);
#endif
}

void fiber_free(struct fiber *fiber) {
    fiber_restart(fiber);
#if SKEIN_TSAN
    __tsan_destroy_fiber(fiber->inner_state);
#endif
    munmap(fiber->stack, fiber->stack_bytes);
}
