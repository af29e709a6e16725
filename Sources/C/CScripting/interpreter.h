// Stock Lua 5.1 trusts its scripts. These rules make it safe for scripts that nobody has reviewed:
//
// 1. A run executes on a fiber, so a slice can end anywhere: after a number of instructions (the count hook), or by
//    CPU time (`preemption.c`), also in the middle of an instruction, a library function or the collector.
// 2. A suspended Lua state may therefore be inconsistent. Nothing touches it except to resume it.
// 3. All of its memory is in one heap (`heap.c`), which can be freed without Lua's help. A script is killed by freeing
//    its interpreter, so no pcall, handler or coroutine can resist.
// 4. Lua never sees an allocation fail. At a limit the run is aborted (`abort_run`), and the interpreter is freed.
// 5. Everything that scripts share is behind read-only proxies (`readonly.c`), and the standard functions that are not
//    memory-safe are guarded or left out (`standard.c`).
//
// Code on the fiber may call only those C functions that take no lock, or must disable preemption around them.
//
// `cjson`, `cmsgpack`, `struct` and `bit` are our own, because Debian's builds either exit the process when memory runs out, or
// are affected by CVE-2024-31449.
#pragma once

#include "CScripting.h"
#include "fiber.h"

#include <lua5.1/lauxlib.h>
#include <lua5.1/lua.h>
#include <lua5.1/lualib.h>
#include <signal.h>
#include <string.h>

/// Blocks up to `small_bytes_max` come from free lists, one for each multiple of `granule_bytes`.
enum { granule_bytes = 16, small_bytes_max = 1024 };

struct heap {
    /// Every allocation from malloc, in a doubly linked list.
    struct extent *extents;
    /// Of all extents, and of those for small blocks.
    size_t bytes, small_bytes;
    void *free_blocks[small_bytes_max / granule_bytes + 1];
    /// The unused rest of the newest extent for small blocks.
    char *next, *end;
};

/// Growable bytes in the interpreter's heap.
struct buffer {
    char *bytes;
    size_t count, capacity;
};

struct skein_lua {
    skein_purpose purpose;
    skein_memory *memory;
    skein_host host;
    void *context;
    struct fiber fiber;
    struct heap heap;

    /// Null before the first run.
    lua_State *root;
    /// Runs execute in this Lua thread, so that a cancelled one can be left to the collector. Null after that.
    lua_State *worker;
    /// References into Lua's registry.
    int error_handler, globals, loading_globals;
    /// The real table for each read-only proxy.
    int proxied;
    /// The names that the library being loaded has registered; 0 at other times.
    int library;
    int function_count;

    /// Roughly the memory of the compiled code and the loaded libraries.
    size_t code_bytes;

    skein_run run;
    skein_progress progress;
    /// What is left of the slice: `instructions - charged`. The timer's signal handler writes `charged`.
    int64_t instructions;
    volatile sig_atomic_t charged;
    /// The instructions of all runs.
    int64_t executed;
    /// Invariant: set only while the fiber is running, and outside of malloc and the host.
    volatile sig_atomic_t is_preemptible;
    int is_suspended_in_call;
    int line;
    int32_t handle;
    const char *abort_reason;
    /// Counts runs, so that a library can notice a new one and forget its settings.
    uint64_t run_number;
    /// The version of RESP in which commands reply: redis.setresp.
    int command_version;
    /// The state of math.random.
    unsigned short random[3];

    struct buffer output;
    /// For one library function at a time, which must not call Lua code while it uses it.
    struct buffer scratch;
};

/// The interpreter of a Lua state, which may be a coroutine.
static inline skein_lua *owner(lua_State *state) {
    void *lua;
    lua_getallocf(state, &lua);
    return lua;
}

static inline void push_reference(lua_State *state, int reference) { lua_rawgeti(state, LUA_REGISTRYINDEX, reference); }

// machine.c

/// Leaves the fiber until the next slice.
void suspend(skein_lua *lua);
/// Charges instructions to the slice, and suspends the run if that is used up.
void charge(skein_lua *lua, int64_t instructions);
/// Ends the run with this error text, and leaves the Lua state unusable.
_Noreturn void abort_run(skein_lua *lua, const char *reason);
/// Pushes the function for a source text, or returns nonzero and pushes an error text. Refuses bytecode.
int compile(lua_State *state, const char *code, size_t count, const char *name);

// preemption.c

/// Says which interpreter this thread runs; null when its slice has ended.
void set_running(skein_lua *lua);
/// The thread's CPU time. Without `skein_preemption_start` no clock is read, and executed instructions stand for it.
double processor_seconds(const skein_lua *lua);

// heap.c

/// The `lua_Alloc`. Never returns null for a nonzero size.
void *heap_resize(void *lua, void *block, size_t old_size, size_t new_size);
void heap_free_all(skein_lua *lua);
void buffer_grow(skein_lua *lua, struct buffer *buffer, size_t count);
/// Empties the buffer, and frees it if it is large.
void buffer_clear(skein_lua *lua, struct buffer *buffer);

/// Adds `count` uninitialized bytes, and returns them.
static inline char *buffer_extend(skein_lua *lua, struct buffer *buffer, size_t count) {
    if (count >= buffer->capacity - buffer->count) buffer_grow(lua, buffer, count);
    buffer->count += count;
    return buffer->bytes + buffer->count - count;
}

static inline void scratch_append(skein_lua *lua, const void *bytes, size_t count) {
    memcpy(buffer_extend(lua, &lua->scratch, count), bytes, count);
}

static inline void scratch_byte(skein_lua *lua, int byte) { *buffer_extend(lua, &lua->scratch, 1) = (char)byte; }

/// Returns the interpreter with an empty scratch buffer: an error may have left something in it.
static inline skein_lua *scratch_begin(lua_State *state) {
    skein_lua *lua = owner(state);
    lua->scratch.count = 0;
    return lua;
}

/// Pushes the scratch buffer as a string, and clears it.
void scratch_push(lua_State *state);

// numbers.c

enum { number_text_bytes = 32 };
/// Writes what printf writes for `%.<precision>g`, with a precision of at most 17, and returns its length.
size_t format_number(char text[number_text_bytes], double value, int precision);
/// Writes the fewest digits that identify the number, as in a reply.
size_t format_shortest(skein_lua *lua, char text[number_text_bytes], double value);
size_t format_integer(char text[number_text_bytes], int64_t value);
/// Rounds toward zero. Out of range and for NaN it returns INT64_MIN, as Redis does on x86-64.
int64_t truncate_number(double value);

// replies.c

void output_append(skein_lua *lua, const void *bytes, size_t count);
void output_text(skein_lua *lua, const char *text);
/// Appends the beginning of an error text, which a script may have made very long.
void output_reason(skein_lua *lua, const char *text);
/// Pushes the value for a reply in RESP.
void push_reply(lua_State *state, skein_text reply);
/// Appends the value at the top of the stack to the output as a reply, and pops it.
void write_reply(lua_State *state);
/// Pushes a table whose array part is as large as `count` insertions would have made it.
void push_array(lua_State *state, size_t count);

// errors.c

/// Pushes the table that stands for an error: `-CODE text` or `text`, which gets the code ERR.
void push_error(lua_State *state, const char *text, size_t count);
/// Raises such an error.
int raise_error(lua_State *state, const char *text);
/// Appends the error at the top of the stack to the output, as the client's reply.
void write_error(lua_State *state);
/// Appends the error table at the top of the stack as a reply, without its source and line.
void write_error_reply(lua_State *state);
/// The message handler that adds the source and line to an error. Its upvalue is `tostring`.
int handle_error(lua_State *state);

// commands.c

/// Adds the functions of the table `redis` to the table at the top of the stack.
void add_command_functions(lua_State *state);
/// Adds redis.log, its levels, and the version, which libraries may use while they are loaded.
void add_common_functions(lua_State *state);

// functions.c

int register_function(lua_State *state);
/// Executes the compiled library at the top of the stack: see `SKEIN_LOAD_LIBRARY`. Returns whether it succeeded.
int load_library(lua_State *state);

// readonly.c

/// Replaces the table at the top of the stack by a read-only proxy.
void make_readonly(lua_State *state);
/// If the value at a position of the stack is a proxy, replaces it by the table behind it, which must not be given
/// to the script.
void unwrap_proxy(lua_State *state, int position);
/// Raises an error if the argument is a proxy.
void refuse_proxy(lua_State *state, int argument);

// globals.c

/// Creates everything that scripts can reach.
void open_globals(lua_State *state);
/// Chooses the table behind the globals: `globals` or `loading_globals`.
void select_globals(lua_State *state, int reference);

// Libraries: each pushes its table, except for the first, which fills the globals.

void open_standard(lua_State *state);
void open_bit(lua_State *state);
void open_json(lua_State *state);
void open_msgpack(lua_State *state);
void open_os(lua_State *state);
void open_struct(lua_State *state);
