// The table `cjson`. The library allocates outside Lua and can't be interrupted, so each call's size is measured first.
#include <string.h>

#include "interpreter.h"
// It needs Lua's types.
#include <lua5.1/lua-cjson.h>

enum {
    /// The largest value of any setting of `cjson`, and the deepest nesting. More raises a Lua error, because the
    /// library recurses, and may fill the gaps of an array.
    setting_max = 1000,
    /// More than a number, its key and the punctuation take as text.
    value_bytes = 32,
    /// What Lua needs at most for the parts of a decoded text, while tables grow.
    element_bytes = 48,
    field_bytes = 120,
    table_bytes = 64,
    string_bytes = 48,
};

/// Calls the wrapped function in this frame, so that errors name the script's line. It needs its own first upvalue,
/// the library's settings, so the wrapper has the same.
static int call_library(lua_State *L) { return lua_tocfunction(L, lua_upvalueindex(2))(L); }

static double text_bytes(lua_State *L, int index) {
    if (lua_type(L, index) != LUA_TSTRING) return value_bytes;
    size_t count, escaped = 0;
    const unsigned char *text = (const unsigned char *)lua_tolstring(L, index, &count);
    for (size_t place = 0; place < count; place++) escaped += text[place] < ' ' || strchr("\"\\/\x7F", text[place]);
    charge(interpreter_of(L), count / 16);
    return count + 5 * escaped + 4;
}

/// Adds the size of the value on top as text. A table may be reached many times.
static void measure(lua_State *L, int depth, double *bytes) {
    strata_lua *lua = interpreter_of(L);
    *bytes += text_bytes(L, -1);
    if (*bytes > lua->script->memory_max) cut_off(lua, strata_lua_end_memory);
    charge(lua, 4);
    if (!lua_istable(L, -1)) return;
    if (depth > setting_max) luaL_error(L, "Cannot serialise, excessive nesting (%d)", depth);
    luaL_checkstack(L, 3, "a table is nested too deeply");
    double last = 0, count = 0;
    for (lua_pushnil(L); lua_next(L, -2); lua_pop(L, 1), count++) {
        if (lua_type(L, -2) != LUA_TNUMBER) *bytes += text_bytes(L, -2);
        else if (lua_tonumber(L, -2) > last) last = lua_tonumber(L, -2);
        measure(L, depth + 1, bytes);
    }
    if (last > count && last <= (count + 1) * setting_max) *bytes += (last - count) * sizeof "null";
}

static int encode(lua_State *L) {
    double bytes = 0;
    if (lua_gettop(L) == 1) measure(L, 1, &bytes);
    strata_lua *lua = interpreter_of(L);
    if (bytes > lua->script->memory_max) cut_off(lua, strata_lua_end_memory);
    // The library keeps its buffer.
    if (bytes > 1 << 18) lua->is_spent = true;
    lua->must_allocate = true;
    int count = call_library(L);
    lua->must_allocate = false;
    require_memory(L, 0);
    return count;
}

static int decode(lua_State *L) {
    size_t count = 0, bytes = 0;
    const char *text = lua_gettop(L) == 1 ? lua_tolstring(L, 1, &count) : NULL;
    bool is_quoted = false;
    for (size_t place = 0; place < count; place++) {
        char byte = text[place];
        if (byte == '\\') place++;
        else if (byte == '"') bytes += (is_quoted = !is_quoted) ? string_bytes : 0;
        else if (is_quoted) bytes++;
        else if (byte == ',') bytes += element_bytes;
        else if (byte == ':') bytes += field_bytes - element_bytes;
        else if (byte == '[' || byte == '{') bytes += table_bytes + element_bytes;
    }
    // Most texts need a third of that. So the call may pass the bound for a moment, and what it has kept decides.
    require_memory(L, bytes / 3.0);
    strata_lua *lua = interpreter_of(L);
    lua->must_allocate = true;
    int results = call_library(L);
    lua->must_allocate = false;
    require_memory(L, 0);
    return results;
}

static int configure(lua_State *L) {
    for (int index = 1; index <= lua_gettop(L); index++) {
        interpreter_of(L)->is_spent = true;
        lua_Number number = lua_isnumber(L, index) ? lua_tonumber(L, index) : 1;
        luaL_argcheck(L, number >= 1 && number <= setting_max, index, "expected integer between 1 and 1000");
    }
    return call_library(L);
}

static void wrap(lua_State *L, const char *name, lua_CFunction wrapper) {
    lua_getfield(L, -1, name);
    if (!lua_getupvalue(L, -1, 1)) luaL_error(L, "cjson.%s is not as expected", name);
    lua_insert(L, -2);
    lua_pushcclosure(L, wrapper, 2);
    lua_setfield(L, -3, name);
}

void open_json(lua_State *L) {
    static const char *const settings[] = {
        "decode_invalid_numbers", "decode_max_depth",        "encode_invalid_numbers", "encode_keep_buffer",
        "encode_max_depth",       "encode_number_precision", "encode_sparse_array",
    };
    lua_newtable(L);
    lua_pushcfunction(L, luaopen_cjson);
    lua_call(L, 0, 1);
    wrap(L, "encode", encode);
    wrap(L, "decode", decode);
    for (size_t place = 0; place < sizeof settings / sizeof *settings; place++) wrap(L, settings[place], configure);
    static const char *const values[] = {"null", "_NAME", "_VERSION"};
    for (size_t place = 0; place < sizeof values / sizeof *values; place++) {
        lua_getfield(L, -1, values[place]);
        lua_setfield(L, -3, values[place]);
    }
    lua_pop(L, 1);
}
