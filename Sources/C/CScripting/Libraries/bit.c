// `bit`: operations on 32-bit integers, with the interface that https://bitop.luajit.org/api.html documents.
// Arguments are reduced modulo 2^32, and results are signed.

#include "../interpreter.h"

static uint32_t word_at(lua_State *state, int argument) {
    // At this magnitude a double's last bit has the value 1. So the sum's low bits are those of the rounded argument.
    double shifted = luaL_checknumber(state, argument) + 0x1.8p52;
    uint64_t representation;
    memcpy(&representation, &shifted, sizeof representation);
    return (uint32_t)representation;
}

static int return_word(lua_State *state, uint32_t word) {
    lua_pushnumber(state, (int32_t)word);
    return 1;
}

static int tobit(lua_State *state) { return return_word(state, word_at(state, 1)); }
static int bnot(lua_State *state) { return return_word(state, ~word_at(state, 1)); }
static int bswap(lua_State *state) { return return_word(state, __builtin_bswap32(word_at(state, 1))); }

static int fold(lua_State *state, char operator) {
    uint32_t result = word_at(state, 1);
    for (int argument = lua_gettop(state); argument > 1; argument--) {
        uint32_t word = word_at(state, argument);
        result = operator == '&' ? result & word : operator == '|' ? result | word : result ^ word;
    }
    return return_word(state, result);
}

static int band(lua_State *state) { return fold(state, '&'); }
static int bor(lua_State *state) { return fold(state, '|'); }
static int bxor(lua_State *state) { return fold(state, '^'); }

enum motion { LEFT, RIGHT, RIGHT_SIGNED, ROTATE_LEFT, ROTATE_RIGHT };

static int move(lua_State *state, enum motion motion) {
    uint32_t word = word_at(state, 1), distance = word_at(state, 2) % 32;
    uint64_t doubled = (uint64_t)word << 32 | word;
    switch (motion) {
        case LEFT: word <<= distance; break;
        case RIGHT: word >>= distance; break;
        case RIGHT_SIGNED: word = (uint32_t)((int32_t)word >> distance); break;
        case ROTATE_LEFT: word = (uint32_t)(doubled >> (32 - distance)); break;
        case ROTATE_RIGHT: word = (uint32_t)(doubled >> distance); break;
    }
    return return_word(state, word);
}

static int lshift(lua_State *state) { return move(state, LEFT); }
static int rshift(lua_State *state) { return move(state, RIGHT); }
static int arshift(lua_State *state) { return move(state, RIGHT_SIGNED); }
static int rol(lua_State *state) { return move(state, ROTATE_LEFT); }
static int ror(lua_State *state) { return move(state, ROTATE_RIGHT); }

/// The last digits, at most eight. A negative number of them asks for capitals.
static int tohex(lua_State *state) {
    uint32_t word = word_at(state, 1);
    // Not an int32_t, whose minimum cannot be negated (CVE-2024-31449).
    int64_t wanted = lua_isnone(state, 2) ? 8 : (int32_t)word_at(state, 2);
    const char *alphabet = wanted < 0 ? "0123456789ABCDEF" : "0123456789abcdef";
    char digits[8];
    for (int i = 0; i < 8; i++) digits[i] = alphabet[word >> (28 - 4 * i) & 15];
    size_t count = wanted < -8 || wanted > 8 ? 8 : (size_t)(wanted < 0 ? -wanted : wanted);
    lua_pushlstring(state, digits + 8 - count, count);
    return 1;
}

void open_bit(lua_State *state) {
    static const luaL_Reg functions[] = {
        {"arshift", arshift}, {"band", band}, {"bnot", bnot}, {"bor", bor}, {"bswap", bswap}, {"bxor", bxor},
        {"lshift", lshift}, {"rol", rol}, {"ror", ror}, {"rshift", rshift}, {"tobit", tobit}, {"tohex", tohex}, {0, 0},
    };
    lua_newtable(state);
    luaL_register(state, 0, functions);
}
