// `struct`: packs values into binary records, with the format strings of Redis's Lua API reference.
//
//     > <      big or little endian          ![n]   align fields to at most n bytes       x    a padding byte
//     b B h H  integers of 1 and 2 bytes     i[n] I[n]  of n bytes, 4 by default          l L T  of 8 bytes
//     f d      float, double                 s      a string that ends with a zero byte
//     c[n]     n bytes; c0 is the whole string, and when unpacking, as many bytes as the value before it says
//
// Lowercase integers are signed. The default is little endian without alignment.

#include "../interpreter.h"

#include <ctype.h>
#include <limits.h>

static const int integer_bytes_max = 32;

struct field {
    enum { SIGNED, UNSIGNED, FLOAT, PADDING, BYTES, STRING } kind;
    /// 0 if it depends on the value.
    size_t size;
};

struct format {
    lua_State *state;
    const char *next;
    int is_big_endian;
    size_t alignment;
    /// As `struct.size` does in Redis.
    int skips_unknown_letters;
};

static struct format format_argument(lua_State *state) {
    return (struct format){.state = state, .next = luaL_checkstring(state, 1), .alignment = 1};
}

static size_t read_count(struct format *format, size_t absent) {
    if (!isdigit((uint8_t)*format->next)) return absent;
    size_t count = 0;
    for (; isdigit((uint8_t)*format->next); format->next++) {
        count = count * 10 + (size_t)(*format->next - '0');
        if (count > INT_MAX) luaL_error(format->state, "integral size overflow");
    }
    return count;
}

/// Reads up to the next field. Returns 0 at the end of the format.
static int next_field(struct format *format, struct field *field) {
    lua_State *state = format->state;
    for (;;) {
        char letter = *format->next++;
        *field = (struct field){letter >= 'a' ? SIGNED : UNSIGNED, 0};
        switch (letter) {
            case 0: return 0;
            case ' ': continue;
            case '<':
            case '>': format->is_big_endian = letter == '>'; continue;
            case '!':
                format->alignment = read_count(format, sizeof(double));
                if (__builtin_popcountl(format->alignment) == 1) continue;
                return luaL_error(state, "alignment %d is not a power of 2", (int)format->alignment);
            case 'b':
            case 'B': field->size = 1; return 1;
            case 'h':
            case 'H': field->size = 2; return 1;
            case 'l':
            case 'L':
            case 'T': field->size = 8; return 1;
            case 'i':
            case 'I':
                field->size = read_count(format, 4);
                if (field->size <= (size_t)integer_bytes_max) return 1;
                return luaL_error(
                    state, "integral size %d is larger than limit of %d", (int)field->size, integer_bytes_max);
            case 'f': *field = (struct field){FLOAT, sizeof(float)}; return 1;
            case 'd': *field = (struct field){FLOAT, sizeof(double)}; return 1;
            case 'x': *field = (struct field){PADDING, 1}; return 1;
            case 'c': *field = (struct field){BYTES, read_count(format, 1)}; return 1;
            case 's': *field = (struct field){STRING, 0}; return 1;
            default:
                if (format->skips_unknown_letters && isalnum((uint8_t)letter)) continue;
                return luaL_argerror(state, 1, lua_pushfstring(state, "invalid format option '%c'", letter));
        }
    }
}

/// The bytes between `offset` and the aligned start of a field.
static size_t gap_before(const struct format *format, struct field field, size_t offset) {
    if (field.kind == BYTES || field.size == 0) return 0;
    size_t unit = field.size < format->alignment ? field.size : format->alignment;
    return (unit - (offset & (unit - 1))) & (unit - 1);
}

/// Where a number has its byte of this significance.
static size_t byte_place(const struct format *format, struct field field, size_t significance) {
    return format->is_big_endian ? field.size - 1 - significance : significance;
}

static uint64_t bits_of(double number, struct field field) {
    if (field.kind != FLOAT) {
        if (number >= 0x1p64) return 0;
        return number >= 0x1p63 ? (uint64_t)number : (uint64_t)truncate_number(number);
    }
    union { float narrow; uint32_t narrow_bits; double wide; uint64_t wide_bits; } value = {.wide = number};
    if (field.size == sizeof(double)) return value.wide_bits;
    value.narrow = (float)number;
    return value.narrow_bits;
}

static double number_of(uint64_t bits, struct field field) {
    if (field.kind == UNSIGNED) return (double)bits;
    if (field.kind == SIGNED) {
        int unused = field.size == 0 || field.size >= 8 ? 0 : 64 - 8 * (int)field.size;
        return (double)((int64_t)(bits << unused) >> unused);
    }
    union { float narrow; uint32_t narrow_bits; double wide; uint64_t wide_bits; } value = {.wide_bits = bits};
    if (field.size == sizeof(double)) return value.wide;
    value.narrow_bits = (uint32_t)bits;
    return value.narrow;
}

static int pack(lua_State *state) {
    struct format format = format_argument(state);
    skein_lua *lua = scratch_begin(state);
    // So that a missing value is reported as nil.
    lua_pushnil(state);
    int argument = 1;
    for (struct field field; next_field(&format, &field);) {
        size_t zeros = gap_before(&format, field, lua->scratch.count) + (field.kind == PADDING);
        memset(buffer_extend(lua, &lua->scratch, zeros), 0, zeros);
        if (field.kind == PADDING) continue;
        if (field.kind == BYTES || field.kind == STRING) {
            size_t length;
            const char *text = luaL_checklstring(state, ++argument, &length);
            luaL_argcheck(state, length >= field.size, argument + 1, "string too short");
            // Lua keeps a zero byte behind each string.
            scratch_append(lua, text, field.size ? field.size : length + (field.kind == STRING));
            continue;
        }
        uint64_t bits = bits_of(luaL_checknumber(state, ++argument), field);
        char *bytes = buffer_extend(lua, &lua->scratch, field.size);
        for (size_t i = 0; i < field.size; i++, bits >>= 8) bytes[byte_place(&format, field, i)] = (char)bits;
    }
    scratch_push(state);
    return 1;
}

static void require_bytes(lua_State *state, size_t count, size_t offset, size_t length) {
    luaL_argcheck(state, offset <= length && count <= length - offset, 2, "data string too short");
}

/// Returns the values, and the position behind them.
static int unpack(lua_State *state) {
    struct format format = format_argument(state);
    size_t length;
    const char *data = luaL_checklstring(state, 2, &length);
    size_t offset = (size_t)luaL_optinteger(state, 3, 1);
    luaL_argcheck(state, offset-- != 0, 3, "offset must be 1 or greater");
    if (*format.next) require_bytes(state, 0, offset, length);
    int arguments = lua_gettop(state);
    for (struct field field; next_field(&format, &field); offset += field.size) {
        offset += gap_before(&format, field, offset);
        require_bytes(state, field.size, offset, length);
        luaL_checkstack(state, 2, "too many results");
        if (field.kind == STRING) {
            field.size = strlen(data + offset) + 1;
            if (field.size > length - offset) return luaL_error(state, "unfinished string in data");
            lua_pushstring(state, data + offset);
        } else if (field.kind == BYTES) {
            if (field.size == 0) {
                if (lua_gettop(state) == arguments || !lua_isnumber(state, -1)) {
                    return luaL_error(state, "format 'c0' needs a previous size");
                }
                field.size = bits_of(lua_tonumber(state, -1), field);
                lua_pop(state, 1);
                require_bytes(state, field.size, offset, length);
            }
            lua_pushlstring(state, data + offset, field.size);
        } else if (field.kind != PADDING) {
            uint64_t bits = 0;
            const uint8_t *bytes = (const uint8_t *)data + offset;
            for (size_t i = field.size; i-- > 0;) bits = bits << 8 | bytes[byte_place(&format, field, i)];
            lua_pushnumber(state, number_of(bits, field));
        }
    }
    lua_pushinteger(state, (lua_Integer)(offset + 1));
    return lua_gettop(state) - arguments;
}

static int size(lua_State *state) {
    struct format format = format_argument(state);
    format.skips_unknown_letters = 1;
    size_t total = 0;
    for (struct field field; next_field(&format, &field);) {
        luaL_argcheck(state, field.kind != STRING, 1, "option 's' has no fixed size");
        luaL_argcheck(state, field.kind != BYTES || field.size > 0, 1, "option 'c0' has no fixed size");
        total += gap_before(&format, field, total) + field.size;
    }
    lua_pushinteger(state, (lua_Integer)total);
    return 1;
}

void open_struct(lua_State *state) {
    static const luaL_Reg functions[] = {{"pack", pack}, {"size", size}, {"unpack", unpack}, {0, 0}};
    lua_newtable(state);
    luaL_register(state, 0, functions);
}
