// The globals of scripts. Nothing leads to files, the network, bytecode or the debug library. Shared tables are seen
// through empty read-only views, and functions that could run for long outside the hook are bounded.
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "interpreter.h"

/// The registry's table from each view to the table behind it.
static char views_key;

static const char readonly[] = "Attempt to modify a readonly table";

void wrap_function(lua_State *L, const char *name, lua_CFunction wrapper) {
    lua_getfield(L, -1, name);
    lua_pushcclosure(L, wrapper, 1);
    lua_setfield(L, -2, name);
}

/// In the wrapper's own frame, so that errors name the script's line. The original must have no upvalues.
int call_original(lua_State *L) { return lua_tocfunction(L, lua_upvalueindex(1))(L); }

// MARK: read-only views

/// Pushes the table behind the first argument, or nil.
static void push_viewed(lua_State *L) {
    luaL_checktype(L, 1, LUA_TTABLE);
    lua_pushlightuserdata(L, &views_key);
    lua_rawget(L, LUA_REGISTRYINDEX);
    lua_pushvalue(L, 1);
    lua_rawget(L, -2);
    lua_remove(L, -2);
}

static void refuse_view(lua_State *L) {
    push_viewed(L);
    if (!lua_isnil(L, -1)) {
        lua_pushstring(L, readonly);
        lua_error(L);
    }
    lua_pop(L, 1);
}

static int refuse_write(lua_State *L) { return luaL_error(L, readonly); }

static int refuse_missing_global(lua_State *L) {
    return luaL_error(L, "Script attempted to access nonexistent global variable '%s'",
                      lua_isstring(L, 2) ? lua_tostring(L, 2) : luaL_typename(L, 2));
}

/// Replaces the table on top by a view of it. `getmetatable` gives the view at `shown`, or with 0 the view itself.
static void make_view(lua_State *L, int shown) {
    int table = lua_gettop(L), view = table + 1;
    lua_newtable(L);
    lua_createtable(L, 0, 3);
    lua_pushvalue(L, table);
    lua_setfield(L, -2, "__index");
    lua_pushcfunction(L, refuse_write);
    lua_setfield(L, -2, "__newindex");
    lua_pushvalue(L, shown ? shown : view);
    lua_setfield(L, -2, "__metatable");
    lua_setmetatable(L, view);
    lua_pushlightuserdata(L, &views_key);
    lua_rawget(L, LUA_REGISTRYINDEX);
    lua_pushvalue(L, view);
    lua_pushvalue(L, table);
    lua_rawset(L, -3);
    lua_pop(L, 1);
    lua_replace(L, table);
}

static int write_raw(lua_State *L) {
    refuse_view(L);
    return call_original(L);
}

/// For `rawget` and `next`, which return no reference to their table.
static int read_raw(lua_State *L) {
    push_viewed(L);
    if (lua_isnil(L, -1)) lua_pop(L, 1); else lua_replace(L, 1);
    return call_original(L);
}

/// Its upvalues are Lua's `next`, and the one that knows views.
static int pairs(lua_State *L) {
    push_viewed(L);
    lua_pushvalue(L, lua_upvalueindex(lua_isnil(L, -1) ? 1 : 2));
    lua_pushvalue(L, 1);
    lua_pushnil(L);
    return 3;
}

// MARK: the base library

static int load_string(lua_State *L) {
    size_t count;
    const char *text = luaL_checklstring(L, 1, &count);
    // Lua does not keep the name alive while it compiles.
    lua_pushstring(L, luaL_optstring(L, 2, text));
    if (load_text(L, text, count, lua_tostring(L, -1)) == 0) return 1;
    lua_pushnil(L);
    lua_insert(L, -2);
    return 2;
}

/// Lua's own overflows on a wide interval.
static int unpack(lua_State *L) {
    luaL_checktype(L, 1, LUA_TTABLE);
    int64_t first = luaL_optint(L, 2, 1), last = luaL_optint(L, 3, (int)lua_objlen(L, 1));
    if (first > last) return 0;
    if (last - first >= LUAI_MAXCSTACK || !lua_checkstack(L, (int)(last - first) + 1)) {
        return luaL_error(L, "too many results to unpack");
    }
    for (int64_t index = first; index <= last; index++) lua_rawgeti(L, 1, (int)index);
    return (int)(last - first) + 1;
}

/// As in Redis, the error of a command is caught as its text.
static int protected_call(lua_State *L) {
    int count = call_original(L);
    if (lua_toboolean(L, 1) || !lua_istable(L, 2)) return count;
    lua_pushliteral(L, "err");
    lua_rawget(L, 2);
    if (lua_isstring(L, -1)) lua_replace(L, 2); else lua_pop(L, 1);
    return count;
}

static int collect_garbage(lua_State *L) {
    const char *option = luaL_optstring(L, 1, "collect");
    if (strcmp(option, "collect") && strcmp(option, "count") && strcmp(option, "step")) {
        interpreter_of(L)->is_spent = true;
    }
    return call_original(L);
}

static void restrict_base(lua_State *L) {
    static const char *const removed[] = {"dofile", "getfenv", "load", "loadfile", "newproxy", "print", "setfenv"};
    for (size_t place = 0; place < sizeof removed / sizeof *removed; place++) {
        lua_pushnil(L);
        lua_setfield(L, -2, removed[place]);
    }
    wrap_function(L, "rawset", write_raw);
    wrap_function(L, "setmetatable", write_raw);
    wrap_function(L, "rawget", read_raw);
    wrap_function(L, "loadstring", load_string);
    wrap_function(L, "unpack", unpack);
    wrap_function(L, "pcall", protected_call);
    wrap_function(L, "collectgarbage", collect_garbage);
    int globals = lua_gettop(L);
    lua_getfield(L, globals, "next");
    lua_pushvalue(L, globals);
    wrap_function(L, "next", read_raw);
    lua_pop(L, 1);
    lua_getfield(L, globals, "next");
    lua_pushcclosure(L, pairs, 2);
    lua_setfield(L, globals, "pairs");
}

// MARK: the other libraries

/// A table with few keys can have a large length, and Lua would move every element up to it.
static void require_room_to_shift(lua_State *L, bool has_position) {
    refuse_view(L);
    if (!has_position) return;
    double moved = (double)lua_objlen(L, 1) - luaL_checkint(L, 2);
    strata_lua *lua = interpreter_of(L);
    if (moved * 16 > lua->script->memory_max) cut_off(lua, strata_lua_end_memory);
}

static int insert(lua_State *L) {
    require_room_to_shift(L, lua_gettop(L) == 3);
    return call_original(L);
}

static int remove_element(lua_State *L) {
    require_room_to_shift(L, luaL_optint(L, 2, 0) > 0);
    return call_original(L);
}

static int less(lua_State *L) {
    lua_pushboolean(L, lua_lessthan(L, 1, 2));
    return 1;
}

/// With a function for the order, the hook sees each comparison.
static int sort(lua_State *L) {
    refuse_view(L);
    if (lua_isnoneornil(L, 2)) {
        lua_settop(L, 1);
        lua_pushcfunction(L, less);
    }
    return call_original(L);
}

static int repeat(lua_State *L) {
    size_t count;
    luaL_checklstring(L, 1, &count);
    lua_Number times = luaL_checknumber(L, 2);
    if (count == 0 || !(times >= 1)) {
        lua_pushliteral(L, "");
        return 1;
    }
    require_memory(L, count * times);
    return call_original(L);
}

/// Lua's own uses the generator of the whole process. The numbers are those of Redis.
static int random_number(lua_State *L) {
    double fraction = (double)(nrand48(interpreter_of(L)->random) % INT32_MAX) / INT32_MAX;
    int count = lua_gettop(L);
    if (count > 2) return luaL_error(L, "wrong number of arguments");
    if (count > 0) {
        double low = count == 2 ? luaL_checkint(L, 1) : 1, high = luaL_checkint(L, count);
        luaL_argcheck(L, low <= high, count, "interval is empty");
        fraction = floor(fraction * (high - low + 1)) + low;
    }
    lua_pushnumber(L, fraction);
    return 1;
}

static int seed_random(lua_State *L) {
    uint32_t seed = (uint32_t)luaL_checkint(L, 1);
    memcpy(interpreter_of(L)->random, (unsigned short[]){0x330E, seed & 0xFFFF, seed >> 16}, 3 * sizeof(short));
    return 0;
}

static int processor_time(lua_State *L) {
    struct timespec time;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
    lua_pushnumber(L, time.tv_sec + time.tv_nsec / 1e9);
    return 1;
}

static void open_library(lua_State *L, lua_CFunction open) {
    lua_pushcfunction(L, open);
    lua_call(L, 0, 1);
}

/// Makes a view of the table on top a global.
static void publish(lua_State *L, int globals, int shown, const char *name) {
    make_view(L, shown);
    lua_setfield(L, globals, name);
}

static void open_libraries(lua_State *L, int globals, int shown) {
    lua_getfield(L, globals, "coroutine");
    publish(L, globals, shown, "coroutine");
    open_library(L, luaopen_table);
    wrap_function(L, "insert", insert);
    wrap_function(L, "remove", remove_element);
    wrap_function(L, "sort", sort);
    publish(L, globals, shown, "table");
    open_library(L, luaopen_string);
    wrap_function(L, "rep", repeat);
    replace_patterns(L);
    publish(L, globals, shown, "string");
    open_library(L, luaopen_math);
    wrap_function(L, "random", random_number);
    wrap_function(L, "randomseed", seed_random);
    publish(L, globals, shown, "math");
    lua_newtable(L);
    lua_pushcfunction(L, processor_time);
    lua_setfield(L, -2, "clock");
    publish(L, globals, shown, "os");
    open_json(L);
    publish(L, globals, shown, "cjson");
    open_bit(L);
    publish(L, globals, shown, "bit");
    open_redis(L);
    publish(L, globals, shown, "redis");
    lua_getfield(L, globals, "redis");
    lua_setfield(L, globals, "server");
}

void open_sandbox(lua_State *L) {
    lua_pushlightuserdata(L, &views_key);
    lua_newtable(L);
    lua_rawset(L, LUA_REGISTRYINDEX);
    lua_newtable(L);
    make_view(L, 0);
    int shown = lua_gettop(L), globals = shown + 1;
    open_library(L, luaopen_base);
    restrict_base(L);
    open_libraries(L, globals, shown);

    lua_pushliteral(L, "");
    lua_getmetatable(L, -1);
    lua_pushvalue(L, shown);
    lua_setfield(L, -2, "__metatable");
    lua_pop(L, 2);

    lua_pushvalue(L, globals);
    make_view(L, shown);
    lua_pushvalue(L, -1);
    lua_setfield(L, globals, "_G");
    lua_replace(L, LUA_GLOBALSINDEX);
    lua_newtable(L);
    lua_pushcfunction(L, refuse_missing_global);
    lua_setfield(L, -2, "__index");
    lua_setmetatable(L, globals);
}
