// Runs untrusted scripts on the system's Lua 5.1. `interpreter.h` explains how.
//
// Lua raises errors with longjmp, which must not cross a Swift frame. So everything that touches Lua's stack is C, and
// Swift is called only through `skein_host`.
#pragma once

#include <stddef.h>
#include <stdint.h>

/// The longest source text that is compiled, in bytes.
enum { SKEIN_CODE_BYTES_MAX = 8 << 20 };

/// Borrowed bytes.
typedef struct {
    const uint8_t *_Nullable bytes;
    size_t count;
} skein_text;

/// The result of `skein_host.call`.
typedef enum {
    /// The command's reply, in RESP.
    SKEIN_REPLY,
    /// The command was refused. The text is an error, with a code only if it begins with `-`.
    SKEIN_REFUSED,
    /// The script must end here: see `SKEIN_STOPPED`.
    SKEIN_STOP,
    /// There is no reply yet. The script pauses, and repeats the call when it is resumed.
    SKEIN_WAIT,
} skein_call_result;

/// What a script can reach outside of Lua. `context` is that of `skein_lua_create`. These are never preempted.
typedef struct {
    /// redis.call. `reply` must stay valid until the next call. `cost` is charged to the slice, in instructions.
    skein_call_result (*_Nonnull call)(void *_Nonnull context, const skein_text *_Nonnull arguments, int count,
                                       int version, skein_text *_Nonnull reply, int64_t *_Nonnull cost);
    /// redis.acl_check_cmd: 1 or 0; -1 if there is no such command.
    int (*_Nonnull may_call)(void *_Nonnull context, const skein_text *_Nonnull arguments, int count);
    /// A seed for math.random.
    uint64_t (*_Nonnull seed)(void *_Nonnull context);
    /// redis.log, with a level from 0 (debug) to 3 (warning).
    void (*_Nonnull log)(void *_Nonnull context, int level, skein_text message);
    /// Writes a double as in a reply, at most 32 bytes, and returns its length.
    size_t (*_Nonnull format)(double value, char *_Nonnull text);
} skein_host;

/// The memory of all interpreters that share it, in bytes.
typedef struct {
    size_t used;
    /// The limits for one interpreter, and for all together.
    size_t each_max, total_max;
    /// An interpreter may use this much even beyond `total_max`, so that large scripts cannot starve small ones.
    size_t guaranteed;
} skein_memory;

/// Whether the Lua that was linked is built as `strings.c` assumes. If not, no script may run.
int skein_lua_check_runtime(void);

/// A Lua state with its own heap and its own C stack.
typedef struct skein_lua skein_lua;

/// Scripts and functions see different globals, so they do not share an interpreter.
typedef enum { SKEIN_SCRIPTS, SKEIN_FUNCTIONS } skein_purpose;

/// Returns null if there is no memory. `memory` and `context` must outlive the interpreter.
skein_lua *_Nullable skein_lua_create(skein_purpose purpose, skein_memory *_Nonnull memory, skein_host host,
                                      void *_Nonnull context);
/// Possible in any state, also during a run. This is how a script is killed.
void skein_lua_free(skein_lua *_Nonnull lua);

/// The bytes that the interpreter has taken from the system, including garbage.
size_t skein_lua_memory(const skein_lua *_Nonnull lua);

/// Whether a script has left the heap much larger than the compiled code needs. Freeing the interpreter returns that.
int skein_lua_is_bloated(const skein_lua *_Nonnull lua);

typedef enum {
    /// Compiles `code`. On success the result is `skein_lua_handle`; otherwise the output is the reason.
    SKEIN_COMPILE,
    /// Executes the compiled library `handle`. On success the output lists its functions: name and description, each
    /// with a length of 8 bytes; then 4 bytes each for the handle, the flags, and whether there is a description.
    /// Otherwise it is the reason.
    SKEIN_LOAD_LIBRARY,
    /// Calls the script or function `handle`. The output is the reply, in RESP.
    SKEIN_CALL,
} skein_task;

/// All bytes must stay valid until the run ends.
typedef struct {
    skein_task task;
    skein_text code;
    int32_t handle;
    /// The script's digest or the function's name, for error texts.
    skein_text name;
    /// Keys, then arguments: each a length of 8 bytes and its bytes.
    skein_text arguments;
    size_t key_count, argument_count;
    /// The client's version of RESP.
    int version;
    /// A longer output aborts the run.
    size_t output_bytes_max;
    /// Unless it is 0, this is the interpreter's only memory limit, so the result does not depend on other scripts.
    size_t own_bytes_max;
} skein_run;

void skein_lua_start(skein_lua *_Nonnull lua, skein_run run);

typedef enum {
    /// The run has ended; see `skein_task` for its result.
    SKEIN_SUCCEEDED,
    SKEIN_FAILED,
    /// The slice is used up; call `skein_lua_resume` again.
    SKEIN_PAUSED,
    /// `skein_host.call` stopped the script. Only `skein_lua_cancel` or `skein_lua_free` may follow.
    SKEIN_STOPPED,
    /// The run has exceeded a limit. The output is an error text. Only `skein_lua_free` may follow.
    SKEIN_ABORTED,
} skein_progress;

/// Runs one slice, and subtracts its cost from `instructions`. The result may be far below zero.
skein_progress skein_lua_resume(skein_lua *_Nonnull lua, int64_t *_Nonnull instructions);

/// Drops a suspended run and keeps the compiled code. Possible only if the run is suspended in redis.call; returns 0
/// otherwise, and then only `skein_lua_free` can end it.
int skein_lua_cancel(skein_lua *_Nonnull lua);

/// The last line of the script that a suspended run was seen to execute; 0 if there is none.
int skein_lua_line(const skein_lua *_Nonnull lua);

int32_t skein_lua_handle(const skein_lua *_Nonnull lua);

/// Valid until the next run starts.
skein_text skein_lua_output(const skein_lua *_Nonnull lua);

/// Makes the slices of the calling thread end by CPU time as well, wherever the script is. Without it, only
/// executed instructions count: that is deterministic, but one instruction can take seconds. Uses SIGVTALRM.
/// Returns 0, or an errno.
int skein_preemption_start(void);
void skein_preemption_stop(void);
