// Loads libraries of functions: redis.register_function.

#include "interpreter.h"

#include <strings.h>

/// The flags in the order of their bits in Swift's `ScriptFlags`.
static const char *const flag_names[] = {"no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"};
enum { flag_count = sizeof flag_names / sizeof *flag_names };

/// The bits of the names in the table at the top of the stack; -1 if one is unknown.
static int read_flags(lua_State *state) {
    int flags = 0;
    for (int i = 1;; i++) {
        lua_pushinteger(state, i);
        lua_gettable(state, -2);
        const char *name = lua_tostring(state, -1);
        int is_end = lua_isnil(state, -1);
        int bit = 0;
        while (name && bit < flag_count && strcasecmp(flag_names[bit], name)) bit++;
        lua_pop(state, 1);
        if (is_end) return flags;
        if (!name || bit == flag_count) return -1;
        flags |= 1 << bit;
    }
}

/// `ScriptRegistry.functionsMax` limits all libraries together. This limit keeps one library's description short.
static const int functions_max = 10000;

static int is_name(const char *text, size_t count) {
    for (size_t i = 0; i < count; i++) {
        char byte = text[i];
        if (!(byte >= 'a' && byte <= 'z') && !(byte >= 'A' && byte <= 'Z') && !(byte >= '0' && byte <= '9') &&
            byte != '_') {
            return 0;
        }
    }
    return count > 0;
}

/// Appends the string at a position of the stack with its length. Nil becomes an empty one.
static void write_text(lua_State *state, int position) {
    size_t length = 0;
    const char *text = lua_tolstring(state, position, &length);
    uint64_t count = length;
    output_append(owner(state), &count, sizeof count);
    if (length > 0) output_append(owner(state), text, length);
}

/// Adds a function to the library. Its name, description and callback are at these positions of the stack.
static int add(lua_State *state, int name, int description, int callback, int flags) {
    size_t length;
    const char *text = lua_tolstring(state, name, &length);
    if (!is_name(text, length)) {
        return raise_error(
            state, "Library names can only contain letters, numbers, or underscores(_) and must be at least one "
                   "character long");
    }
    skein_lua *lua = scratch_begin(state);
    push_reference(state, lua->library);
    // Names ignore case. Digits and the underscore stay distinct under this mapping.
    for (size_t i = 0; i < length; i++) scratch_byte(lua, text[i] | 0x20);
    scratch_push(state);
    lua_pushvalue(state, -1);
    lua_rawget(state, -3);
    if (!lua_isnil(state, -1)) return raise_error(state, "Function already exists in the library");
    lua_pop(state, 1);
    lua_pushboolean(state, 1);
    lua_rawset(state, -3);
    if (++lua->function_count > functions_max) return raise_error(state, "The library has too many functions");

    write_text(state, name);
    write_text(state, description);
    lua_pushvalue(state, callback);
    int32_t numbers[] = {luaL_ref(state, LUA_REGISTRYINDEX), flags, !lua_isnil(state, description)};
    output_append(lua, numbers, sizeof numbers);
    return 0;
}

static int register_named(lua_State *state) {
    enum { TABLE = 1, NAME, DESCRIPTION, CALLBACK };
    if (!lua_istable(state, TABLE)) {
        return raise_error(
            state, "calling redis.register_function with a single argument is only applicable to Lua table "
                   "(representing named arguments).");
    }
    int flags = 0;
    lua_settop(state, CALLBACK);
    for (lua_pushnil(state); lua_next(state, TABLE); lua_pop(state, 1)) {
        if (!lua_isstring(state, -2)) {
            return raise_error(state, "named argument key given to redis.register_function is not a string");
        }
        // A copy, because lua_tostring changes a number, and lua_next needs it.
        lua_pushvalue(state, -2);
        const char *key = lua_tostring(state, -1);
        lua_insert(state, CALLBACK + 1);
        if (strcasecmp(key, "function_name") == 0) {
            if (!lua_isstring(state, -1)) {
                return raise_error(
                    state, "function_name argument given to redis.register_function must be a string");
            }
            lua_pushvalue(state, -1);
            lua_replace(state, NAME);
        } else if (strcasecmp(key, "description") == 0) {
            if (!lua_isstring(state, -1)) {
                return raise_error(
                    state, "description argument given to redis.register_function must be a string");
            }
            lua_pushvalue(state, -1);
            lua_replace(state, DESCRIPTION);
        } else if (strcasecmp(key, "callback") == 0) {
            if (!lua_isfunction(state, -1)) {
                return raise_error(
                    state, "callback argument given to redis.register_function must be a function");
            }
            lua_pushvalue(state, -1);
            lua_replace(state, CALLBACK);
        } else if (strcasecmp(key, "flags") == 0) {
            if (!lua_istable(state, -1)) {
                return raise_error(
                    state, "flags argument to redis.register_function must be a table representing function flags");
            }
            flags = read_flags(state);
            if (flags < 0) return raise_error(state, "unknown flag given");
        } else {
            return raise_error(state, "unknown argument given to redis.register_function");
        }
        lua_remove(state, CALLBACK + 1);
    }
    if (lua_isnil(state, NAME)) {
        return raise_error(state, "redis.register_function must get a function name argument");
    }
    if (lua_isnil(state, CALLBACK)) {
        return raise_error(state, "redis.register_function must get a callback argument");
    }
    return add(state, NAME, DESCRIPTION, CALLBACK, flags);
}

int register_function(lua_State *state) {
    if (!owner(state)->library) {
        return raise_error(state, "redis.register_function can only be called on FUNCTION LOAD command");
    }
    int count = lua_gettop(state);
    if (count < 1 || count > 2) {
        return raise_error(state, "wrong number of arguments to redis.register_function");
    }
    if (count == 1) return register_named(state);
    if (!lua_isstring(state, 1)) {
        return raise_error(state, "first argument to redis.register_function must be a string");
    }
    if (!lua_isfunction(state, 2)) {
        return raise_error(state, "second argument to redis.register_function must be a function");
    }
    lua_pushnil(state);
    return add(state, 1, 3, 2, 0);
}

/// Writes why a library cannot be loaded, from the error at the top of the stack.
static void write_reason(lua_State *state) {
    skein_lua *lua = owner(state);
    lua->output.count = 0;
    if (lua_istable(state, -1)) {
        lua_pushliteral(state, "err");
        lua_rawget(state, -2);
    } else {
        output_text(lua, "ERR ");
    }
    const char *text = lua_tostring(state, -1);
    output_reason(lua, text ? text : "unknown error");
}

int load_library(lua_State *state) {
    skein_lua *lua = owner(state);
    lua_newtable(state);
    lua->library = luaL_ref(state, LUA_REGISTRYINDEX);
    lua->function_count = 0;
    select_globals(state, lua->loading_globals);
    int failed = lua_pcall(state, 0, 0, 0);
    select_globals(state, lua->globals);
    luaL_unref(state, LUA_REGISTRYINDEX, lua->library);
    lua->library = 0;
    if (failed) write_reason(state);
    return !failed;
}
