// Makes Lua hash all bytes of a string.
//
// Lua 5.1 interns every string in one hash table, and hashes only about 32 samples of a long one. Documents that differ
// in an id then share a bucket, and each new one is compared with all before it. Table keys use the same hash.
//
// All strings are made by one internal function of Lua. We link Lua's static library with `--wrap` for that function,
// so its callers come here. Lua still finds, revives and allocates the string: for the time of the call it sees a table
// with a single bucket, the one that our hash selects. Afterwards it reads the hash only from the string's header.
//
// That needs the three layouts below, which are not in Lua's headers. `skein_lua_check_runtime` verifies them.
//
// Lua's shared library hides the function, so it cannot be wrapped there.

#include "interpreter.h"

// Compiled here, so that it is optimized in debug builds, too.
#define XXH_INLINE_ALL
#include <xxhash.h>

/// What precedes the bytes of a string.
struct string_header {
    struct string_header *next_in_bucket;
    uint8_t unused[3];
    uint32_t hash;
    size_t length;
};

struct string_table {
    struct string_header **buckets;
    uint32_t count;
    /// A power of two.
    int bucket_count;
};

/// The beginning of a `lua_State`.
struct state_prefix {
    void *unused[4];
    struct string_table *strings;
};

/// Lua hashes all bytes of a string up to this length.
enum { fully_hashed_bytes_max = 31 };

struct string_header *__real_luaS_newlstr(lua_State *state, const char *bytes, size_t length);
void luaS_resize(lua_State *state, int bucket_count);

static struct string_table *strings_of(lua_State *state) { return ((struct state_prefix *)state)->strings; }

static uint32_t full_hash(const char *bytes, size_t length) { return (uint32_t)XXH3_64bits(bytes, length); }

static struct string_header **bucket_of(const struct string_table *table, uint32_t hash) {
    return &table->buckets[hash & (uint32_t)(table->bucket_count - 1)];
}

struct string_header *__wrap_luaS_newlstr(lua_State *state, const char *bytes, size_t length) {
    if (length <= fully_hashed_bytes_max) return __real_luaS_newlstr(state, bytes, length);
    uint32_t hash = full_hash(bytes, length);
    struct string_table *table = strings_of(state), whole = *table;
    // The call neither collects garbage nor raises an error, and a run that is aborted in it is never resumed
    // (rules 2 and 4 of `interpreter.h`). So nothing else sees this table.
    *table = (struct string_table){.buckets = bucket_of(&whole, hash), .count = 0, .bucket_count = 1};
    struct string_header *string = __real_luaS_newlstr(state, bytes, length);
    string->hash = hash;
    whole.count += table->count;
    *table = whole;
    // The memory limit keeps the count far from overflow.
    if (whole.count > (uint32_t)whole.bucket_count) luaS_resize(state, 2 * whole.bucket_count);
    return string;
}

// MARK: - Verification

/// Pushes a new string, and returns its header if the string is where the layouts say.
static const struct string_header *push_and_find(lua_State *state, const char *bytes, size_t length) {
    const struct string_table *table = strings_of(state);
    uint32_t before = table->count;
    lua_pushlstring(state, bytes, length);
    const struct string_header *string = (const struct string_header *)lua_tostring(state, -1) - 1;
    if (table->count != before + 1 || string->length != length) return 0;
    if (table->bucket_count <= 0 || (table->bucket_count & (table->bucket_count - 1)) != 0) return 0;
    const struct string_header *found = *bucket_of(table, string->hash);
    while (found && found != string) found = found->next_in_bucket;
    return found;
}

static int has_expected_layouts(lua_State *state) {
    // The table is allocated together with the first state.
    if ((uintptr_t)strings_of(state) - (uintptr_t)state > 1024) return 0;
    lua_gc(state, LUA_GCSTOP, 0);
    // Enough strings for the table to grow, the short ones first: they do not rely on the layouts.
    char bytes[200] = {0};
    if (!lua_checkstack(state, 2 * sizeof bytes)) return 0;
    for (size_t length = 1; length <= sizeof bytes; length++) {
        const struct string_header *string = push_and_find(state, bytes, length);
        if (!string || (length > fully_hashed_bytes_max && string->hash != full_hash(bytes, length))) return 0;
    }
    for (size_t length = 1; length <= sizeof bytes; length++) {
        lua_pushlstring(state, bytes, length);
        if (!lua_rawequal(state, -1, (int)length)) return 0;
    }
    return 1;
}

int skein_lua_check_runtime(void) {
    lua_State *state = luaL_newstate();
    // A state whose layout is unknown may be damaged now, so it is not closed.
    if (!state || !has_expected_layouts(state)) return 0;
    lua_close(state);
    return 1;
}
