// The part of scripting that touches Lua's stack. Lua reports errors with longjmp, which must not cross a Swift
// function. So everything that may raise an error is C, and Swift is called only for what raises none.
#pragma once

#include <stddef.h>
#include <stdint.h>

/// Bytes that belong to somebody else.
typedef struct {
    const uint8_t *_Nullable bytes;
    size_t count;
} skein_text;

/// What `skein_host.call` answers.
typedef enum {
    /// The command's reply, in RESP.
    SKEIN_REPLY,
    /// The command was refused. The text is an error, with a code only if it begins with `-`.
    SKEIN_REFUSED,
    /// The script must end here: see `SKEIN_STOPPED`.
    SKEIN_STOP,
    /// There is no reply yet. The script pauses, and asks again when it is resumed.
    SKEIN_WAIT,
} skein_answer;

/// The functions that a script reaches outside of Lua. `context` is that of `skein_lua_resume`.
typedef struct {
    /// redis.call. `cost` is what the call adds to the instructions executed.
    skein_answer (*_Nonnull call)(void *_Nonnull context, const skein_text *_Nonnull arguments, int count, int version,
                                  skein_text *_Nonnull answer, int64_t *_Nonnull cost);
    /// redis.acl_check_cmd: 1 or 0; -1 if there is no such command.
    int (*_Nonnull may_call)(void *_Nonnull context, const skein_text *_Nonnull arguments, int count);
    /// A seed for math.random.
    uint64_t (*_Nonnull seed)(void *_Nonnull context);
    /// redis.log, with a level from 0 (debug) to 3 (warning).
    void (*_Nonnull log)(void *_Nonnull context, int level, skein_text message);
} skein_host;

/// An interpreter with its own C stack, on which scripts run. So a script can be left at any place.
typedef struct skein_lua skein_lua;

/// What an interpreter is for. Redis keeps the two apart, too.
typedef enum { SKEIN_SCRIPTS, SKEIN_FUNCTIONS } skein_purpose;

/// Returns null if there is no memory. `memory_max` limits what scripts can allocate, in bytes.
skein_lua *_Nullable skein_lua_create(skein_purpose purpose, size_t memory_max, skein_host host);
void skein_lua_free(skein_lua *_Nonnull lua);

/// The bytes that the interpreter has allocated.
size_t skein_lua_memory(const skein_lua *_Nonnull lua);

/// Compiles a script, and keeps it under the name. Possible at any time, also while a script is suspended.
/// Returns whether it compiles; if not, `skein_lua_output` is the reason.
int skein_lua_compile(skein_lua *_Nonnull lua, skein_text name, skein_text source);
/// Whether the script with this name is compiled.
int skein_lua_has(skein_lua *_Nonnull lua, skein_text name);

/// What a run does.
typedef enum {
    /// Runs a compiled script.
    SKEIN_SCRIPT,
    /// Calls a function. Its library is loaded before, unless that was done for the same generation.
    SKEIN_FUNCTION,
    /// Loads a library, to see whether it is sound. The output is the reason if it is not, else its functions: name and
    /// description, each with a length of 8 bytes, and 8 bytes with the flags; bit 32 says that there is a description.
    SKEIN_LIBRARY,
} skein_kind;

typedef struct {
    skein_kind kind;
    /// The compiled script or the function; also for error texts.
    skein_text name;
    /// Keys and arguments: each a length of 8 bytes and its bytes. Must live until the end of the run.
    skein_text arguments;
    size_t key_count, argument_count;
    /// The client's version of RESP.
    int version;
    /// The library's code, without its first line but with that line's end.
    skein_text code;
    uint64_t generation;
} skein_run;

void skein_lua_start(skein_lua *_Nonnull lua, skein_run run);

typedef enum {
    /// The reply is in `skein_lua_output`.
    SKEIN_FINISHED,
    /// The instructions are used up; call `skein_lua_resume` again.
    SKEIN_PAUSED,
    /// `skein_host.call` stopped the script. Only `skein_lua_abandon` may follow.
    SKEIN_STOPPED,
} skein_progress;

/// Runs about as many instructions of the script that was started.
skein_progress skein_lua_resume(skein_lua *_Nonnull lua, int64_t instructions, void *_Nonnull context);
/// The instructions that the last slice has left.
int64_t skein_lua_unused(const skein_lua *_Nonnull lua);
/// Ends a suspended script. Nothing in it can prevent that.
void skein_lua_abandon(skein_lua *_Nonnull lua);

/// Whether the library of the last run is sound.
int skein_lua_is_sound(const skein_lua *_Nonnull lua);

/// The last result; valid until the next call.
skein_text skein_lua_output(const skein_lua *_Nonnull lua);
