// Read-only tables. Lua 5.1 has none, so a script gets a proxy: an empty table whose metatable reads from the real
// table and refuses assignments. The real table never reaches a script. Functions that bypass metatables call
// `unwrap_proxy` if they read, and `refuse_proxy` if they write.

#include "interpreter.h"

static const char refusal[] = "Attempt to modify a readonly table";

static int refuse_assignment(lua_State *state) { return luaL_error(state, refusal); }

void make_readonly(lua_State *state) {
    int table = lua_gettop(state), proxy = table + 1;
    lua_newtable(state);
    lua_createtable(state, 0, 2);
    lua_pushvalue(state, table);
    lua_setfield(state, -2, "__index");
    lua_pushcfunction(state, refuse_assignment);
    lua_setfield(state, -2, "__newindex");
    lua_setmetatable(state, proxy);

    push_reference(state, owner(state)->proxied);
    lua_pushvalue(state, proxy);
    lua_pushvalue(state, table);
    lua_rawset(state, -3);
    lua_pop(state, 1);
    lua_remove(state, table);
}

/// If the value at a position is a proxy, pushes the real table and returns 1. Needs two free slots.
static int push_proxied(lua_State *state, int position) {
    // Most tables have no metatable.
    if (!lua_getmetatable(state, position)) return 0;
    lua_pop(state, 1);
    lua_pushvalue(state, position);
    push_reference(state, owner(state)->proxied);
    lua_insert(state, -2);
    lua_rawget(state, -2);
    int is_proxy = !lua_isnil(state, -1);
    lua_remove(state, -2);
    if (!is_proxy) lua_pop(state, 1);
    return is_proxy;
}

void unwrap_proxy(lua_State *state, int position) {
    if (push_proxied(state, position)) lua_replace(state, position < 0 ? position - 1 : position);
}

void refuse_proxy(lua_State *state, int argument) {
    if (!push_proxied(state, argument)) return;
    lua_pushstring(state, refusal);
    lua_error(state);
}
