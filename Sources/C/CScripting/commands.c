// The table `redis`, with the argument checks and error texts of Redis 7.4.

#include "CSkein.h"
#include "interpreter.h"

/// Returns the arguments of a command, which stay on the stack and in the scratch buffer. If they are invalid, returns
/// null and pushes an error.
static skein_text *take_arguments(lua_State *state, int count) {
    if (count == 0) {
        push_error(state, "Please specify at least one argument for this redis lib call", 60);
        return 0;
    }
    skein_lua *lua = scratch_begin(state);
    skein_text *arguments = (skein_text *)buffer_extend(lua, &lua->scratch, (size_t)count * sizeof *arguments);
    for (int i = 0; i < count; i++) {
        int type = lua_type(state, i + 1);
        if (type == LUA_TNUMBER) {
            // Lua's own conversion keeps only 14 digits.
            char text[number_text_bytes];
            double number = lua_tonumber(state, i + 1);
            // Zero loses its sign, as in Redis.
            lua_pushlstring(state, text, number == 0 ? format_integer(text, 0) : format_shortest(lua, text, number));
            lua_replace(state, i + 1);
        } else if (type != LUA_TSTRING) {
            lua_settop(state, 0);
            push_error(state, "Lua redis lib command arguments must be strings or integers", 59);
            return 0;
        }
        arguments[i].bytes = (const uint8_t *)lua_tolstring(state, i + 1, &arguments[i].count);
    }
    return arguments;
}

/// Has the host execute a command, and suspends the script for as long as there is no reply.
static skein_call_result execute(skein_lua *lua, const skein_text *arguments, int count, skein_text *reply) {
    lua->is_preemptible = 0;
    for (;;) {
        int64_t cost = 0;
        skein_call_result result = lua->host.call(lua->context, arguments, count, lua->command_version, reply, &cost);
        lua->instructions -= cost;
        if (result == SKEIN_REPLY || result == SKEIN_REFUSED) {
            // This enables preemption again.
            charge(lua, 0);
            return result;
        }
        if (result == SKEIN_STOP) lua->progress = SKEIN_STOPPED;
        lua->is_suspended_in_call = 1;
        suspend(lua);
        lua->is_suspended_in_call = 0;
    }
}

static int call(lua_State *state, int raises) {
    int count = lua_gettop(state);
    skein_text *arguments = take_arguments(state, count), reply = {0};
    if (!arguments) return raises ? lua_error(state) : 1;
    skein_call_result result = execute(owner(state), arguments, count, &reply);
    // The arguments may have filled the stack up to Lua's limit.
    lua_settop(state, 0);
    if (result == SKEIN_REFUSED) {
        push_error(state, (const char *)reply.bytes, reply.count);
        lua_pushboolean(state, 1);
        lua_setfield(state, -2, "ignore_error_stats_update");
    } else {
        raises = raises && reply.bytes[0] == '-';
        push_reply(state, reply);
    }
    return raises ? lua_error(state) : 1;
}

static int call_raising(lua_State *state) { return call(state, 1); }
static int call_returning(lua_State *state) { return call(state, 0); }

static int may_call(lua_State *state) {
    int count = lua_gettop(state);
    skein_text *arguments = take_arguments(state, count);
    if (!arguments) return lua_error(state);
    skein_lua *lua = owner(state);
    lua->is_preemptible = 0;
    int result = lua->host.may_call(lua->context, arguments, count);
    charge(lua, 0);
    if (result < 0) return raise_error(state, "Invalid command passed to redis.acl_check_cmd()");
    lua_pushboolean(state, result);
    return 1;
}

static int sha1hex(lua_State *state) {
    if (lua_gettop(state) != 1) return raise_error(state, "wrong number of arguments");
    size_t count = 0;
    const char *bytes = lua_tolstring(state, 1, &count);
    uint32_t digest[5];
    skein_sha1(bytes, count, digest);
    char digits[40];
    for (int i = 0; i < 40; i++) digits[i] = "0123456789abcdef"[digest[i / 8] >> (28 - 4 * (i % 8)) & 15];
    lua_pushlstring(state, digits, sizeof digits);
    return 1;
}

static int has_one_string(lua_State *state) {
    if (lua_gettop(state) == 1 && lua_type(state, 1) == LUA_TSTRING) return 1;
    push_error(state, "wrong number or type of arguments", 33);
    return 0;
}

static int error_reply(lua_State *state) {
    if (!has_one_string(state)) return 1;
    if (lua_tostring(state, 1)[0] != '-') {
        lua_pushliteral(state, "-");
        lua_insert(state, 1);
        lua_concat(state, 2);
    }
    size_t count;
    const char *text = lua_tolstring(state, 1, &count);
    push_error(state, text, count);
    return 1;
}

static int status_reply(lua_State *state) {
    if (!has_one_string(state)) return 1;
    lua_createtable(state, 0, 1);
    lua_pushvalue(state, 1);
    lua_setfield(state, -2, "ok");
    return 1;
}

/// Effects are always replicated: the leader's replicas would differ otherwise. So only the arguments are checked.
static int set_repl(lua_State *state) {
    if (lua_gettop(state) != 1) return raise_error(state, "redis.set_repl() requires one argument.");
    if ((truncate_number(lua_tonumber(state, 1)) & ~3) != 0) {
        return raise_error(
            state, "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.");
    }
    return 0;
}

static int set_version(lua_State *state) {
    if (lua_gettop(state) != 1) return raise_error(state, "redis.setresp() requires one argument.");
    int64_t version = truncate_number(lua_tonumber(state, 1));
    if (version != 2 && version != 3) return raise_error(state, "RESP version must be 2 or 3.");
    owner(state)->command_version = (int)version;
    return 0;
}

static int write_log(lua_State *state) {
    int count = lua_gettop(state);
    if (count < 2) return raise_error(state, "redis.log() requires two arguments or more.");
    if (!lua_isnumber(state, 1)) return raise_error(state, "First argument must be a number (log level).");
    int64_t level = truncate_number(lua_tonumber(state, 1));
    if (level < 0 || level > 3) return raise_error(state, "Invalid log level.");
    skein_lua *lua = scratch_begin(state);
    for (int i = 2; i <= count; i++) {
        size_t length;
        const char *text = lua_tolstring(state, i, &length);
        if (!text) continue;
        if (i > 2) scratch_byte(lua, ' ');
        scratch_append(lua, text, length);
    }
    lua->is_preemptible = 0;
    lua->host.log(lua->context, (int)level, (skein_text){(const uint8_t *)lua->scratch.bytes, lua->scratch.count});
    charge(lua, 0);
    return 0;
}

// Nothing can be debugged, as in Redis without a debugging client.
static int breakpoint(lua_State *state) {
    lua_pushboolean(state, 0);
    return 1;
}

static int debug(lua_State *state) {
    (void)state;
    return 0;
}

static int replicate_commands(lua_State *state) {
    lua_pushboolean(state, 1);
    return 1;
}

static void set_number(lua_State *state, const char *name, int value) {
    lua_pushinteger(state, value);
    lua_setfield(state, -2, name);
}

void add_common_functions(lua_State *state) {
    lua_pushcfunction(state, write_log);
    lua_setfield(state, -2, "log");
    set_number(state, "LOG_DEBUG", 0);
    set_number(state, "LOG_VERBOSE", 1);
    set_number(state, "LOG_NOTICE", 2);
    set_number(state, "LOG_WARNING", 3);
    // The Redis version that HELLO and INFO name.
    set_number(state, "REDIS_VERSION_NUM", 0x00080000);
    lua_pushliteral(state, "8.0.0");
    lua_setfield(state, -2, "REDIS_VERSION");
}

void add_command_functions(lua_State *state) {
    static const luaL_Reg functions[] = {
        {"call", call_raising},
        {"pcall", call_returning},
        {"setresp", set_version},
        {"sha1hex", sha1hex},
        {"error_reply", error_reply},
        {"status_reply", status_reply},
        {"set_repl", set_repl},
        {"acl_check_cmd", may_call},
        {0, 0},
    };
    static const luaL_Reg script_functions[] = {
        {"breakpoint", breakpoint},
        {"debug", debug},
        {"replicate_commands", replicate_commands},
        {0, 0},
    };
    luaL_register(state, 0, functions);
    if (owner(state)->purpose == SKEIN_SCRIPTS) luaL_register(state, 0, script_functions);
    set_number(state, "REPL_NONE", 0);
    set_number(state, "REPL_AOF", 1);
    set_number(state, "REPL_SLAVE", 2);
    set_number(state, "REPL_REPLICA", 2);
    set_number(state, "REPL_ALL", 3);
    add_common_functions(state);
}
