// The `cjson` table and its settings.

#include "json.h"

#include <limits.h>

/// The first upvalue of each function.
struct settings {
    uint64_t run_number;
    int values[json_setting_count];
};

static const char *const switches[] = {"off", "on", 0}, *const switches_or_null[] = {"off", "on", "null", 0};

static const struct {
    int initial;
    /// The words that a switch accepts besides booleans; for a number, its range.
    const char *const *words;
    int min, max;
} rules[json_setting_count] = {
    [SPARSE_CONVERT] = {0, switches, 0, 0},
    [SPARSE_RATIO] = {2, 0, 0, INT_MAX},
    [SPARSE_SAFE] = {10, 0, 0, INT_MAX},
    [ENCODE_DEPTH_MAX] = {1000, 0, 1, INT_MAX},
    [DECODE_DEPTH_MAX] = {1000, 0, 1, INT_MAX},
    [PRECISION] = {14, 0, 1, 14},
    [KEEP_BUFFER] = {1, switches, 0, 0},
    [ENCODE_INVALID] = {0, switches_or_null, 0, 0},
    [DECODE_INVALID] = {1, switches, 0, 0},
};

/// Each of these functions takes and returns `count` consecutive settings.
static const struct {
    const char *name;
    enum json_setting first;
    int count;
} accessors[] = {
    {"encode_sparse_array", SPARSE_CONVERT, 3},
    {"encode_max_depth", ENCODE_DEPTH_MAX, 1},
    {"decode_max_depth", DECODE_DEPTH_MAX, 1},
    {"encode_number_precision", PRECISION, 1},
    {"encode_keep_buffer", KEEP_BUFFER, 1},
    {"encode_invalid_numbers", ENCODE_INVALID, 1},
    {"decode_invalid_numbers", DECODE_INVALID, 1},
};

int *json_settings(lua_State *state) {
    struct settings *settings = lua_touserdata(state, lua_upvalueindex(1));
    uint64_t run_number = owner(state)->run_number;
    if (settings->run_number != run_number) {
        settings->run_number = run_number;
        for (int i = 0; i < json_setting_count; i++) settings->values[i] = rules[i].initial;
    }
    return settings->values;
}

static int setting_argument(lua_State *state, int argument, enum json_setting setting) {
    if (rules[setting].words) {
        if (lua_isboolean(state, argument)) return lua_toboolean(state, argument);
        return luaL_checkoption(state, argument, 0, rules[setting].words);
    }
    int value = luaL_checkint(state, argument), min = rules[setting].min, max = rules[setting].max;
    if (value >= min && value <= max) return value;
    return luaL_argerror(state, 1, lua_pushfstring(state, "expected integer between %d and %d", min, max));
}

/// Sets the settings whose arguments are not nil, and returns all. The second upvalue is the position in `accessors`.
static int access_settings(lua_State *state) {
    int *values = json_settings(state);
    lua_Integer position = lua_tointeger(state, lua_upvalueindex(2));
    int count = accessors[position].count;
    luaL_argcheck(state, lua_gettop(state) <= count, count + 1, "found too many arguments");
    lua_settop(state, count);
    for (int i = 0; i < count; i++) {
        enum json_setting setting = accessors[position].first + (unsigned)i;
        if (!lua_isnil(state, i + 1)) values[setting] = setting_argument(state, i + 1, setting);
        if (!rules[setting].words) {
            lua_pushinteger(state, values[setting]);
        } else if (values[setting] <= 1) {
            lua_pushboolean(state, values[setting]);
        } else {
            lua_pushstring(state, rules[setting].words[values[setting]]);
        }
    }
    return count;
}

/// cjson.new: another table, with settings of its own.
static int new_instance(lua_State *state) {
    open_json(state);
    return 1;
}

void open_json(lua_State *state) {
    lua_newtable(state);
    int table = lua_gettop(state), settings = table + 1;
    *(struct settings *)lua_newuserdata(state, sizeof(struct settings)) = (struct settings){0};
    for (size_t i = 0; i < sizeof accessors / sizeof *accessors; i++) {
        lua_pushvalue(state, settings);
        lua_pushinteger(state, (lua_Integer)i);
        lua_pushcclosure(state, access_settings, 2);
        lua_setfield(state, table, accessors[i].name);
    }
    lua_pushvalue(state, settings);
    lua_pushcclosure(state, json_encode, 1);
    lua_setfield(state, table, "encode");
    lua_pushcclosure(state, json_decode, 1);
    lua_setfield(state, table, "decode");
    lua_pushcfunction(state, new_instance);
    lua_setfield(state, table, "new");
    lua_pushlightuserdata(state, 0);
    lua_setfield(state, table, "null");
    // The interface that scripts can expect.
    lua_pushliteral(state, "cjson");
    lua_setfield(state, table, "_NAME");
    lua_pushliteral(state, "2.1.0");
    lua_setfield(state, table, "_VERSION");
}
