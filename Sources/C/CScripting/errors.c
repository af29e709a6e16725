// An error is a table with its text in the field `err`, the code first. The handler adds where it happened.

#include "interpreter.h"

static int ends_line(char byte) { return byte == '\r' || byte == '\n'; }

void push_error(lua_State *state, const char *text, size_t count) {
    // Redis uses C strings here.
    count = strnlen(text, count);
    const char *end = text + count, *code = "ERR";
    size_t code_count = 3;
    if (count > 0 && *text == '-') {
        const char *blank = memchr(text, ' ', count);
        text++;
        if (blank) {
            code = text;
            code_count = (size_t)(blank - text);
            text = blank + 1;
        }
    }
    while (text < end && ends_line(*text)) text++;
    while (text < end && ends_line(end[-1])) end--;
    lua_createtable(state, 0, 1);
    lua_pushlstring(state, code, code_count);
    lua_pushliteral(state, " ");
    lua_pushlstring(state, text, (size_t)(end - text));
    lua_concat(state, 3);
    lua_setfield(state, -2, "err");
}

int raise_error(lua_State *state, const char *text) {
    push_error(state, text, strlen(text));
    return lua_error(state);
}

/// Adds the source and line at which the error was raised to the table at the top of the stack.
static void add_place(lua_State *state) {
    const int level = 1;
    lua_Debug place;
    int is_known = lua_getstack(state, level, &place) && lua_getinfo(state, "Sl", &place);
    // A function like redis.call: name its caller.
    if (is_known && strcmp(place.what, "C") == 0) {
        is_known = lua_getstack(state, level + 1, &place) && lua_getinfo(state, "Sl", &place);
    }
    if (!is_known) return;
    lua_pushstring(state, place.source);
    lua_setfield(state, -2, "source");
    lua_pushinteger(state, place.currentline);
    lua_setfield(state, -2, "line");
}

int handle_error(lua_State *state) {
    lua_settop(state, 1);
    if (!lua_istable(state, 1)) {
        lua_createtable(state, 0, 3);
        lua_pushliteral(state, "ERR ");
        // Not the global, which a library does not see while it is loaded.
        lua_pushvalue(state, lua_upvalueindex(1));
        lua_pushvalue(state, 1);
        lua_call(state, 1, 1);
        lua_concat(state, 2);
        lua_setfield(state, -2, "err");
        lua_replace(state, 1);
    }
    add_place(state);
    return 1;
}

/// Pushes a field of the table at the top of the stack. No metamethod runs: the script has ended.
static void push_raw_field(lua_State *state, const char *name) {
    lua_pushstring(state, name);
    lua_rawget(state, -2);
}

/// Appends a field of the error table that is a string, and returns whether it is one.
static int append_field(lua_State *state, const char *name) {
    push_raw_field(state, name);
    const char *text = lua_tostring(state, -1);
    if (text) output_text(owner(state), text);
    lua_pop(state, 1);
    return text != 0;
}

static int has_field(lua_State *state, const char *name) {
    push_raw_field(state, name);
    int is_there = lua_isstring(state, -1);
    lua_pop(state, 1);
    return is_there;
}

/// Ends an error that began at `start`: line ends at its end are dropped, others become blanks.
static void end_error(skein_lua *lua, size_t start) {
    struct buffer *output = &lua->output;
    while (output->count > start && ends_line(output->bytes[output->count - 1])) output->count--;
    for (size_t i = start; i < output->count; i++) {
        if (ends_line(output->bytes[i])) output->bytes[i] = ' ';
    }
    output_text(lua, "\r\n");
}

void write_error(lua_State *state) {
    skein_lua *lua = owner(state);
    if (lua_istable(state, -1)) {
        output_text(lua, "-");
        if (!append_field(state, "err")) output_text(lua, "ERR unknown error");
        if (has_field(state, "line") && has_field(state, "source")) {
            output_text(lua, " script: ");
            output_append(lua, lua->run.name.bytes, lua->run.name.count);
            output_text(lua, ", on ");
            append_field(state, "source");
            output_text(lua, ":");
            append_field(state, "line");
            output_text(lua, ".");
        }
    } else {
        const char *text = lua_tostring(state, -1);
        if (!text) text = "execution failure";
        output_text(lua, "-ERR Error running script ");
        output_append(lua, lua->run.name.bytes, lua->run.name.count);
        output_text(lua, ", ");
        output_append(lua, text, strnlen(text, 100));
    }
    end_error(lua, 0);
}

void write_error_reply(lua_State *state) {
    skein_lua *lua = owner(state);
    size_t start = lua->output.count;
    output_text(lua, "-");
    append_field(state, "err");
    end_error(lua, start);
}
