// cjson.encode. A table whose keys are all positive integers is an array, with null for its holes. Any other table is
// an object, also the empty one. Strings are not checked for UTF-8.

#include "json.h"

#include <limits.h>
#include <math.h>

struct encoder {
    lua_State *state;
    skein_lua *lua;
    const int *settings;
};

static void put_text(struct encoder *encoder, const char *text) { scratch_append(encoder->lua, text, strlen(text)); }

static void refuse(struct encoder *encoder, int position, const char *reason) {
    luaL_error(encoder->state, "Cannot serialise %s: %s", luaL_typename(encoder->state, position), reason);
}

static void put_escape(skein_lua *lua, uint8_t byte) {
    static const char plain[] = "\"\\/\b\f\n\r\t", escaped[] = "\"\\/bfnrt", digits[] = "0123456789abcdef";
    const char *found = memchr(plain, byte, sizeof plain - 1);
    if (found) {
        scratch_append(lua, (char[]){'\\', escaped[found - plain]}, 2);
    } else {
        scratch_append(lua, (char[]){'\\', 'u', '0', '0', digits[byte >> 4], digits[byte & 15]}, 6);
    }
}

static void put_string(struct encoder *encoder, int position) {
    size_t count;
    const char *pending = lua_tolstring(encoder->state, position, &count), *end = pending + count;
    scratch_byte(encoder->lua, '"');
    for (const char *at = pending; at < end; at++) {
        uint8_t byte = (uint8_t)*at;
        if (byte >= ' ' && byte != '"' && byte != '\\' && byte != '/' && byte != 127) continue;
        scratch_append(encoder->lua, pending, (size_t)(at - pending));
        put_escape(encoder->lua, byte);
        pending = at + 1;
    }
    scratch_append(encoder->lua, pending, (size_t)(end - pending));
    scratch_byte(encoder->lua, '"');
}

static void put_number(struct encoder *encoder, int position) {
    double number = lua_tonumber(encoder->state, position);
    if (!isfinite(number)) {
        int policy = encoder->settings[ENCODE_INVALID];
        if (policy == 0) refuse(encoder, position, "must not be NaN or Inf");
        return put_text(encoder, policy == 2 ? "null" : isnan(number) ? "nan" : number < 0 ? "-inf" : "inf");
    }
    char text[number_text_bytes];
    scratch_append(encoder->lua, text, format_number(text, number, encoder->settings[PRECISION]));
}

/// The length of the table at the top of the stack as an array; 0 if it is an object.
static int array_length(struct encoder *encoder) {
    lua_State *state = encoder->state;
    int64_t last = 0, count = 0;
    for (lua_pushnil(state); lua_next(state, -2); lua_pop(state, 1), count++) {
        double key = lua_type(state, -2) == LUA_TNUMBER ? lua_tonumber(state, -2) : 0;
        if (key < 1 || key > INT_MAX || key != (int)key) {
            lua_pop(state, 2);
            return 0;
        }
        if (key > (double)last) last = (int64_t)key;
    }
    int ratio = encoder->settings[SPARSE_RATIO];
    if (ratio == 0 || last <= count * ratio || last <= encoder->settings[SPARSE_SAFE]) return (int)last;
    if (!encoder->settings[SPARSE_CONVERT]) refuse(encoder, -1, "excessively sparse array");
    return 0;
}

static void put_value(struct encoder *encoder, int depth);

static void put_key(struct encoder *encoder) {
    int type = lua_type(encoder->state, -2);
    if (type == LUA_TSTRING) return put_string(encoder, -2);
    if (type != LUA_TNUMBER) refuse(encoder, -2, "table key must be a number or string");
    scratch_byte(encoder->lua, '"');
    put_number(encoder, -2);
    scratch_byte(encoder->lua, '"');
}

static void put_table(struct encoder *encoder, int depth) {
    lua_State *state = encoder->state;
    // Lua's stack limit bounds the recursion, whatever the setting is.
    if (depth > encoder->settings[ENCODE_DEPTH_MAX] || !lua_checkstack(state, 4)) {
        luaL_error(state, "Cannot serialise, excessive nesting (%d)", depth);
    }
    unwrap_proxy(state, -1);
    int length = array_length(encoder);
    scratch_byte(encoder->lua, length ? '[' : '{');
    if (length) {
        for (int i = 0; i < length; i++) {
            if (i > 0) scratch_byte(encoder->lua, ',');
            lua_rawgeti(state, -1, i + 1);
            put_value(encoder, depth);
        }
    } else {
        lua_pushnil(state);
        for (int is_first = 1; lua_next(state, -2); is_first = 0) {
            if (!is_first) scratch_byte(encoder->lua, ',');
            put_key(encoder);
            scratch_byte(encoder->lua, ':');
            put_value(encoder, depth);
        }
    }
    scratch_byte(encoder->lua, length ? ']' : '}');
}

/// Appends the value at the top of the stack, and pops it. `depth` counts the tables around it.
static void put_value(struct encoder *encoder, int depth) {
    switch (lua_type(encoder->state, -1)) {
        case LUA_TSTRING: put_string(encoder, -1); break;
        case LUA_TNUMBER: put_number(encoder, -1); break;
        case LUA_TTABLE: put_table(encoder, depth + 1); break;
        case LUA_TBOOLEAN: put_text(encoder, lua_toboolean(encoder->state, -1) ? "true" : "false"); break;
        // The only light userdata that scripts can get is cjson.null.
        case LUA_TLIGHTUSERDATA:
        case LUA_TNIL: put_text(encoder, "null"); break;
        default: refuse(encoder, -1, "type not supported");
    }
    lua_pop(encoder->state, 1);
}

int json_encode(lua_State *state) {
    luaL_argcheck(state, lua_gettop(state) == 1, 1, "expected 1 argument");
    put_value(&(struct encoder){state, scratch_begin(state), json_settings(state)}, 0);
    scratch_push(state);
    return 1;
}
