// `cmsgpack`: MessagePack (https://github.com/msgpack/msgpack/blob/master/spec.md), with the interface of Redis's Lua API.
//
// A number gets the shortest form that keeps its value. A table whose keys are 1 to n is an array, any other is a map.
// Functions, and tables nested too deeply, become nil. As in Redis, the bin and ext families are not decoded.

#include "../interpreter.h"

/// This also ends cycles.
static const int nesting_max = 16;

/// The first byte of a value. In each family, the next larger size has the next tag.
enum {
    FIXMAP = 0x80, FIXARRAY = 0x90, FIXSTR = 0xa0, NIL = 0xc0, FALSE = 0xc2, TRUE = 0xc3, FLOAT32 = 0xca, FLOAT64 = 0xcb,
    UINT8 = 0xcc, INT8 = 0xd0, STR8 = 0xd9, ARRAY16 = 0xdc, MAP16 = 0xde, NEGATIVE_FIXINT = 0xe0,
};

// MARK: - Encoding

/// Appends a tag, and the last `1 << scale` bytes of a number.
static void put_tagged(skein_lua *lua, int tag, int scale, uint64_t bits) {
    size_t count = (size_t)1 << scale;
    char *bytes = buffer_extend(lua, &lua->scratch, 1 + count);
    bytes[0] = (char)tag;
    for (; count > 0; count--, bits >>= 8) bytes[count] = (char)bits;
}

/// The smallest scale that holds an unsigned number.
static int scale_of(uint64_t value) { return (value > UINT8_MAX) + (value > UINT16_MAX) + (value > UINT32_MAX); }

static void put_number(skein_lua *lua, double number) {
    int64_t whole = truncate_number(number);
    if ((double)whole != number) {
        union { float narrow; uint32_t narrow_bits; double wide; uint64_t wide_bits; } value = {.wide = number};
        if ((float)number != number) return put_tagged(lua, FLOAT64, 3, value.wide_bits);
        value.narrow = (float)number;
        return put_tagged(lua, FLOAT32, 2, value.narrow_bits);
    }
    if (whole >= -32 && whole <= INT8_MAX) return scratch_byte(lua, (int)whole);
    // A negative number needs one more bit than its complement.
    int scale = scale_of(whole < 0 ? ~(uint64_t)whole << 1 : (uint64_t)whole);
    put_tagged(lua, (whole < 0 ? INT8 : UINT8) + scale, scale, (uint64_t)whole);
}

static void put_string(skein_lua *lua, const char *bytes, size_t count) {
    if (count < 32) {
        scratch_byte(lua, FIXSTR + (int)count);
    } else {
        put_tagged(lua, STR8 + scale_of(count), scale_of(count), count);
    }
    scratch_append(lua, bytes, count);
}

static void put_value(lua_State *state, int depth);

static void put_table(lua_State *state, int depth) {
    luaL_checkstack(state, 4, "too many nested tables");
    unwrap_proxy(state, -1);
    size_t count = 0;
    double last = 0;
    int is_array = 1;
    for (lua_pushnil(state); lua_next(state, -2); lua_pop(state, 1), count++) {
        double key = lua_type(state, -2) == LUA_TNUMBER ? lua_tonumber(state, -2) : 0;
        if (key < 1 || (double)truncate_number(key) != key) is_array = 0;
        if (key > last) last = key;
    }
    is_array = is_array && last == (double)count;

    skein_lua *lua = owner(state);
    if (count < 16) {
        scratch_byte(lua, (is_array ? FIXARRAY : FIXMAP) + (int)count);
    } else {
        int is_long = count > UINT16_MAX;
        put_tagged(lua, (is_array ? ARRAY16 : MAP16) + is_long, 1 + is_long, count);
    }
    if (is_array) {
        for (size_t i = 1; i <= count; i++) {
            lua_rawgeti(state, -1, (int)i);
            put_value(state, depth + 1);
        }
        return;
    }
    for (lua_pushnil(state); lua_next(state, -2);) {
        lua_pushvalue(state, -2);
        put_value(state, depth + 1);
        put_value(state, depth + 1);
    }
}

/// Appends the value at the top of the stack, and pops it.
static void put_value(lua_State *state, int depth) {
    skein_lua *lua = owner(state);
    int type = lua_type(state, -1);
    if (type == LUA_TNUMBER) {
        put_number(lua, lua_tonumber(state, -1));
    } else if (type == LUA_TSTRING) {
        put_string(lua, lua_tostring(state, -1), lua_objlen(state, -1));
    } else if (type == LUA_TBOOLEAN) {
        scratch_byte(lua, lua_toboolean(state, -1) ? TRUE : FALSE);
    } else if (type == LUA_TTABLE && depth < nesting_max) {
        put_table(state, depth);
    } else {
        scratch_byte(lua, NIL);
    }
    lua_pop(state, 1);
}

static int pack(lua_State *state) {
    int count = lua_gettop(state);
    luaL_argcheck(state, count > 0, 0, "MessagePack pack needs input.");
    scratch_begin(state);
    for (int argument = 1; argument <= count; argument++) {
        lua_pushvalue(state, argument);
        put_value(state, 0);
    }
    scratch_push(state);
    return 1;
}

// MARK: - Decoding

struct input {
    lua_State *state;
    const char *next, *end;
};

static const char *take(struct input *input, uint64_t count) {
    if (count > (uint64_t)(input->end - input->next)) luaL_error(input->state, "Missing bytes in input.");
    input->next += count;
    return input->next - count;
}

/// Reads an unsigned number of `1 << scale` bytes.
static uint64_t take_bits(struct input *input, int scale) {
    const char *bytes = take(input, 1u << scale);
    uint64_t bits = 0;
    while (bytes < input->next) bits = bits << 8 | (uint8_t)*bytes++;
    return bits;
}

static void push_value(struct input *input);

static void push_string(struct input *input, uint64_t count) { lua_pushlstring(input->state, take(input, count), count); }

/// The table is not sized by `count`, which the input may not back up.
static void push_table(struct input *input, uint64_t count, int is_array) {
    lua_newtable(input->state);
    for (uint64_t i = 1; i <= count; i++) {
        if (is_array) {
            lua_pushnumber(input->state, (double)i);
        } else {
            push_value(input);
        }
        push_value(input);
        lua_rawset(input->state, -3);
    }
}

static double take_number(struct input *input, int tag) {
    if (tag >= INT8) {
        int scale = tag - INT8, unused = 64 - (8 << scale);
        return (double)((int64_t)(take_bits(input, scale) << unused) >> unused);
    }
    // As in Redis, numbers from 2^63 on come out negative.
    if (tag >= UINT8) return (double)(int64_t)take_bits(input, tag - UINT8);
    union { uint32_t narrow_bits; float narrow; uint64_t wide_bits; double wide; } value;
    if (tag == FLOAT64) {
        value.wide_bits = take_bits(input, 3);
        return value.wide;
    }
    value.narrow_bits = (uint32_t)take_bits(input, 2);
    return value.narrow;
}

static void push_value(struct input *input) {
    lua_State *state = input->state;
    // Lua's stack limit also bounds the recursion.
    luaL_checkstack(state, 2, "too many return values at once; use unpack_one or unpack_limit instead.");
    int tag = (int)take_bits(input, 0);
    switch (tag) {
        case 0 ... INT8_MAX:
        case NEGATIVE_FIXINT ... UINT8_MAX: return lua_pushnumber(state, (int8_t)tag);
        case FIXMAP ... FIXMAP + 15: return push_table(input, (uint64_t)(tag - FIXMAP), 0);
        case FIXARRAY ... FIXARRAY + 15: return push_table(input, (uint64_t)(tag - FIXARRAY), 1);
        case FIXSTR ... FIXSTR + 31: return push_string(input, (uint64_t)(tag - FIXSTR));
        case NIL: return lua_pushnil(state);
        case FALSE ... TRUE: return lua_pushboolean(state, tag == TRUE);
        case FLOAT32 ... INT8 + 3: return lua_pushnumber(state, take_number(input, tag));
        case STR8 ... STR8 + 2: return push_string(input, take_bits(input, tag - STR8));
        case ARRAY16 ... ARRAY16 + 1: return push_table(input, take_bits(input, 1 + tag - ARRAY16), 1);
        case MAP16 ... MAP16 + 1: return push_table(input, take_bits(input, 1 + tag - MAP16), 0);
        default: luaL_error(state, "Bad data format in input.");
    }
}

/// Returns the offset behind at most `limit` values, or -1 at the end, and then the values. If both `limit` and `offset`
/// are 0, it returns all values and no offset.
static int unpack_values(lua_State *state, lua_Integer limit, lua_Integer offset) {
    size_t length;
    const char *data = luaL_checklstring(state, 1, &length);
    if (limit < 0 || offset < 0) {
        return luaL_error(
            state, "Invalid request to unpack with offset of %d and limit of %d.", (int)offset, (int)length);
    }
    if ((size_t)offset > length) {
        return luaL_error(state, "Start offset %d greater than input length %d.", (int)offset, (int)length);
    }
    int wants_all = limit == 0 && offset == 0, count = 0;
    struct input input = {state, data + offset, data + length};
    lua_settop(state, 1);
    for (; input.next < input.end && (wants_all || count < limit); count++) push_value(&input);
    if (wants_all) return count;
    lua_pushinteger(state, input.next == input.end ? -1 : input.next - data);
    lua_replace(state, 1);
    return 1 + count;
}

static int unpack(lua_State *state) { return unpack_values(state, 0, 0); }
static int unpack_one(lua_State *state) { return unpack_values(state, 1, luaL_optinteger(state, 2, 0)); }

static int unpack_limit(lua_State *state) {
    lua_Integer limit = luaL_checkinteger(state, 2);
    return unpack_values(state, limit, luaL_optinteger(state, 3, 0));
}

void open_msgpack(lua_State *state) {
    static const luaL_Reg functions[] = {
        {"pack", pack}, {"unpack", unpack}, {"unpack_limit", unpack_limit}, {"unpack_one", unpack_one}, {0, 0},
    };
    lua_newtable(state);
    luaL_register(state, 0, functions);
}
