// cjson.decode: a recursive-descent parser. null becomes cjson.null. The text ends at its first zero byte, and Lua keeps
// one behind each string, so no read needs a bounds check.

#include "json.h"

#include <stdlib.h>
#include <strings.h>

struct decoder {
    lua_State *state;
    const int *settings;
    const char *start, *at;
    /// What the grammar allows at `at`, for error texts.
    const char *expected;
};

static void fail(struct decoder *decoder, const char *found, const char *place) {
    luaL_error(
        decoder->state, "Expected %s but found %s at character %d", decoder->expected, found,
        (int)(place - decoder->start) + 1);
}

/// Skips white space, and returns the next byte.
static char peek(struct decoder *decoder, const char *expected) {
    decoder->expected = expected;
    while (*decoder->at == ' ' || *decoder->at == '\n' || *decoder->at == '\r' || *decoder->at == '\t') decoder->at++;
    return *decoder->at;
}

// MARK: - Scalars

/// The code unit of `\uXXXX`; -1 if the text is something else.
static int32_t code_unit(const char *text) {
    if (text[0] != '\\' || text[1] != 'u') return -1;
    int32_t unit = 0;
    for (int i = 2; i < 6; i++) {
        int letter = text[i] | 0x20;
        if (text[i] >= '0' && text[i] <= '9') {
            unit = unit * 16 + text[i] - '0';
        } else if (letter >= 'a' && letter <= 'f') {
            unit = unit * 16 + letter - 'a' + 10;
        } else {
            return -1;
        }
    }
    return unit;
}

static void put_utf8(skein_lua *lua, int32_t scalar) {
    static const uint8_t leads[] = {0, 0xC0, 0xE0, 0xF0};
    int trailing = (scalar >= 0x80) + (scalar >= 0x800) + (scalar >= 0x10000);
    scratch_byte(lua, leads[trailing] | scalar >> 6 * trailing);
    while (trailing-- > 0) scratch_byte(lua, 0x80 | (scalar >> 6 * trailing & 0x3F));
}

/// Appends what the escape at `at` stands for, and returns its end.
static const char *put_unescaped(struct decoder *decoder, skein_lua *lua, const char *at) {
    static const char escaped[] = "\"\\/bfnrt", plain[] = "\"\\/\b\f\n\r\t";
    if (at[1] != 'u') {
        const char *found = memchr(escaped, at[1], sizeof escaped - 1);
        if (!found) fail(decoder, "invalid escape code", at);
        scratch_byte(lua, plain[found - escaped]);
        return at + 2;
    }
    int32_t scalar = code_unit(at);
    if (scalar >= 0xD800 && scalar < 0xE000) {
        int32_t low = code_unit(at + 6);
        int is_pair = scalar < 0xDC00 && low >= 0xDC00 && low < 0xE000;
        scalar = is_pair ? 0x10000 + ((scalar - 0xD800) << 10) + (low - 0xDC00) : -1;
    }
    if (scalar < 0) fail(decoder, "invalid unicode escape code", at);
    put_utf8(lua, scalar);
    return at + (scalar >= 0x10000 ? 12 : 6);
}

static void push_string(struct decoder *decoder) {
    const char *at = decoder->at + 1;
    size_t plain = strcspn(at, "\"\\");
    if (at[plain] == '"') {
        lua_pushlstring(decoder->state, at, plain);
        decoder->at = at + plain + 1;
        return;
    }
    skein_lua *lua = scratch_begin(decoder->state);
    for (;; plain = strcspn(at, "\"\\")) {
        scratch_append(lua, at, plain);
        at += plain;
        if (*at == '"') break;
        if (*at == 0) fail(decoder, "unexpected end of string", at);
        at = put_unescaped(decoder, lua, at);
    }
    scratch_push(decoder->state);
    decoder->at = at + 1;
}

/// Whether the text begins like a number that strtod reads but JSON forbids.
static int is_extended_number(const char *text) {
    if (*text == '+') return 1;
    text += *text == '-';
    if (*text == '0') return (text[1] | 0x20) == 'x' || (text[1] >= '0' && text[1] <= '9');
    return *text > '9' && (strncasecmp(text, "inf", 3) == 0 || strncasecmp(text, "nan", 3) == 0);
}

static void push_number(struct decoder *decoder) {
    const char *at = decoder->at;
    int is_allowed = decoder->settings[DECODE_INVALID], is_extended = is_extended_number(at);
    if (*at != '-' && (*at < '0' || *at > '9') && !(is_extended && is_allowed)) fail(decoder, "invalid token", at);
    char *end;
    lua_pushnumber(decoder->state, strtod(at, &end));
    if (end == at || (is_extended && !is_allowed)) fail(decoder, "invalid number", at);
    decoder->at = end;
}

static int skip_word(struct decoder *decoder, const char *word) {
    if (*decoder->at != *word || strncmp(decoder->at, word, strlen(word)) != 0) return 0;
    decoder->at += strlen(word);
    return 1;
}

/// Pushes the scalar at the current place, and returns the name that error texts have for its kind.
static const char *push_scalar(struct decoder *decoder) {
    char first = *decoder->at;
    if (first == '"') {
        push_string(decoder);
        return "T_STRING";
    }
    if (skip_word(decoder, "true") || skip_word(decoder, "false")) {
        lua_pushboolean(decoder->state, first == 't');
        return "T_BOOLEAN";
    }
    if (skip_word(decoder, "null")) {
        lua_pushlightuserdata(decoder->state, 0);
        return "T_NULL";
    }
    push_number(decoder);
    return "T_NUMBER";
}

// MARK: - Structure

static const char *punctuation_name(char byte) {
    switch (byte) {
        case '{': return "T_OBJ_BEGIN";
        case '}': return "T_OBJ_END";
        case '[': return "T_ARR_BEGIN";
        case ']': return "T_ARR_END";
        case ':': return "T_COLON";
        case ',': return "T_COMMA";
        case 0: return "T_END";
        default: return 0;
    }
}

/// Raises the error for a token that the grammar does not allow here.
static void fail_unexpected(struct decoder *decoder) {
    const char *place = decoder->at, *name = punctuation_name(*place);
    fail(decoder, name ? name : push_scalar(decoder), place);
}

static void require(struct decoder *decoder, char byte, const char *expected) {
    if (peek(decoder, expected) != byte) fail_unexpected(decoder);
}

static void push_value(struct decoder *decoder, int depth);

static void push_table(struct decoder *decoder, int depth) {
    lua_State *state = decoder->state;
    int is_array = *decoder->at++ == '[';
    // Lua's stack limit bounds the recursion, whatever the setting is.
    if (depth > decoder->settings[DECODE_DEPTH_MAX] || !lua_checkstack(state, 3)) {
        luaL_error(
            state, "Found too many nested data structures (%d) at character %d", depth,
            (int)(decoder->at - decoder->start));
    }
    lua_newtable(state);
    char closing = is_array ? ']' : '}';
    for (int count = 0; peek(decoder, 0) != closing; count++) {
        if (count > 0) {
            require(decoder, ',', is_array ? "comma or array end" : "comma or object end");
            decoder->at++;
        }
        if (is_array) {
            push_value(decoder, depth);
            lua_rawseti(state, -2, count + 1);
            continue;
        }
        require(decoder, '"', "object key string");
        push_string(decoder);
        require(decoder, ':', "colon");
        decoder->at++;
        push_value(decoder, depth);
        lua_rawset(state, -3);
    }
    decoder->at++;
}

/// `depth` counts the tables around the value.
static void push_value(struct decoder *decoder, int depth) {
    char first = peek(decoder, "value");
    if (first == '[' || first == '{') return push_table(decoder, depth + 1);
    if (punctuation_name(first)) fail_unexpected(decoder);
    push_scalar(decoder);
}

int json_decode(lua_State *state) {
    luaL_argcheck(state, lua_gettop(state) == 1, 1, "expected 1 argument");
    size_t count;
    const char *text = luaL_checklstring(state, 1, &count);
    if (count >= 2 && (!text[0] || !text[1])) return luaL_error(state, "JSON parser does not support UTF-16 or UTF-32");
    struct decoder decoder = {state, json_settings(state), text, text, 0};
    push_value(&decoder, 0);
    require(&decoder, 0, "the end");
    return 1;
}
