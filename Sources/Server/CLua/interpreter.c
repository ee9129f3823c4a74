// An interpreter's life, and the bounds of a run. A run that reaches a bound jumps past all of Lua's handlers, so no
// script can catch that; the interpreter is then good only for closing.
#include "interpreter.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

enum {
    instructions_per_check = 64,
    nanoseconds_per_question = 1000000,
    /// An instruction that allocates this much may take long.
    large_bytes = 32 << 10,
    /// An interpreter that keeps more after a run is not used again.
    kept_bytes_max = 4 << 20,
    text_bytes_per_check = 1024,
    /// The stack for calls that pass through C. A script that needs more ends as out of memory.
    /// One more library function may need as much again, and a thread has 1 MiB.
    stack_bytes_max = 384 << 10,
};

/// Their addresses are keys of the registry.
static char globals_key, functions_key, handler_key;

static uint64_t now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return (uint64_t)time.tv_sec * 1000000000 + (uint64_t)time.tv_nsec;
}

strata_lua *interpreter_of(lua_State *L) {
    void *lua;
    lua_getallocf(L, &lua);
    return lua;
}

// MARK: bounds

static bool must_end(strata_lua *lua) {
    if (!lua->script) return false;
    if (lua->end != strata_lua_end_replied) return true;
    uint64_t time = now();
    if (time >= lua->script->deadline) {
        lua->end = strata_lua_end_time;
    } else if (time >= lua->next_question) {
        lua->next_question = time + nanoseconds_per_question;
        if (lua->script->is_cancelled(lua->script->host)) lua->end = strata_lua_end_host;
    }
    return lua->end != strata_lua_end_replied;
}

_Noreturn void cut_off(strata_lua *lua, strata_lua_end end) {
    lua->end = end;
    _longjmp(lua->exit, 1);
}

void check_limits(strata_lua *lua) {
    lua->steps = 0;
    if (must_end(lua)) cut_off(lua, lua->end);
}

void require_memory(lua_State *L, double bytes) {
    strata_lua *lua = interpreter_of(L);
    if (lua->used + bytes <= lua->used_max) return;
    if (bytes <= lua->script->memory_max) lua_gc(L, LUA_GCCOLLECT, 0);
    if (lua->used + bytes > lua->used_max) cut_off(lua, strata_lua_end_memory);
}

static void hook(lua_State *, lua_Debug *);

static void set_hook(lua_State *L, int instructions) {
    lua_sethook(L, hook, LUA_MASKCOUNT | LUA_MASKCALL | LUA_MASKRET, instructions);
}

/// The next collection comes when half of the free memory is used. A script that keeps nearly all has few of them.
static void plan_collection(strata_lua *lua) {
    size_t half = lua->used < lua->used_max ? (lua->used_max - lua->used) / 2 : 0, least = lua->script->memory_max / 32;
    lua->used_before_collection = lua->used + (half > least ? half : least);
}

/// It also runs before each call, because some of Lua's loops in C call functions but execute no instruction.
static void hook(lua_State *L, lua_Debug *event) {
    strata_lua *lua = interpreter_of(L);
    // An error of a library skips the end of its wrapper; the function that has caught it returns first.
    lua->must_allocate = false;
    if (event->event == LUA_HOOKRET || event->event == LUA_HOOKTAILRET) return;
    bool is_deep = lua->script && lua->stack_start - (uintptr_t)__builtin_frame_address(0) > stack_bytes_max;
    if (is_deep) cut_off(lua, strata_lua_end_memory);
    if (lua->script && lua->used > lua->used_before_collection) {
        lua_gc(L, LUA_GCCOLLECT, 0);
        plan_collection(lua);
    }
    if (lua_gethookcount(L) != instructions_per_check) set_hook(L, instructions_per_check);
    check_limits(lua);
}

/// It only refuses: a jump from here would leave Lua's objects half made. The hook then ends the run.
static void *allocate(void *context, void *block, size_t old, size_t new) {
    strata_lua *lua = context;
    if (new == 0) {
        free(block);
        lua->used -= old;
        return NULL;
    }
    if (new > old && !lua->must_allocate) {
        if (new >= large_bytes && must_end(lua)) return NULL;
        if (new - old > lua->used_max || lua->used > lua->used_max - (new - old)) {
            lua->end = strata_lua_end_memory;
            return NULL;
        }
    }
    void *moved = realloc(block, new);
    if (moved) lua->used = lua->used - old + new;
    // A few more instructions of this size could use up the rest.
    if (new >= large_bytes && lua->script && lua->used > lua->used_before_collection) set_hook(lua->state, 1);
    return moved;
}

// MARK: compiling

typedef struct {
    const char *next;
    size_t left;
} Text;

/// Some texts take quadratic time to compile.
static const char *read_text(lua_State *L, void *context, size_t *count) {
    Text *text = context;
    *count = text->left < text_bytes_per_check ? text->left : text_bytes_per_check;
    if (*count == 0 || must_end(interpreter_of(L))) return NULL;
    text->left -= *count;
    text->next += *count;
    return text->next - *count;
}

int load_text(lua_State *L, const char *start, size_t count, const char *name) {
    // Lua does not verify bytecode.
    if (count > 0 && *start == LUA_SIGNATURE[0]) {
        lua_pushliteral(L, "precompiled code is not allowed");
        return LUA_ERRSYNTAX;
    }
    Text text = {start, count};
    int status = lua_load(L, read_text, &text, name);
    check_limits(interpreter_of(L));
    return status;
}

static void push_registered(lua_State *L, char *key) {
    lua_pushlightuserdata(L, key);
    lua_rawget(L, LUA_REGISTRYINDEX);
}

static void register_top(lua_State *L, char *key) {
    lua_pushlightuserdata(L, key);
    lua_insert(L, -2);
    lua_rawset(L, LUA_REGISTRYINDEX);
}

/// Pushes the script's function; if it returns false, the reason why there is none.
static bool push_function(lua_State *L, const strata_lua_script *script) {
    push_registered(L, &functions_key);
    int functions = lua_gettop(L);
    lua_pushlstring(L, script->digest.start, script->digest.count);
    lua_pushvalue(L, -1);
    lua_rawget(L, functions);
    if (lua_isfunction(L, -1)) return true;
    lua_pushliteral(L, "@user_script");
    if (load_text(L, script->text.start, script->text.count, lua_tostring(L, -1)) != 0) return false;
    lua_pushvalue(L, functions + 1);
    lua_pushvalue(L, -2);
    lua_rawset(L, functions);
    return true;
}

// MARK: running

/// Turns what a script has raised into the text of its error, while the place is still known.
static int describe_error(lua_State *L) {
    lua_settop(L, 1);
    if (lua_istable(L, 1)) {
        lua_pushliteral(L, "err");
        lua_rawget(L, 1);
        lua_pushstring(L, lua_isstring(L, -1) ? lua_tostring(L, -1) : "ERR unknown error");
    } else if (lua_isboolean(L, 1)) {
        lua_pushstring(L, lua_toboolean(L, 1) ? "ERR true" : "ERR false");
    } else {
        lua_pushfstring(L, "ERR %s", lua_isstring(L, 1) ? lua_tostring(L, 1) : luaL_typename(L, 1));
    }
    lua_Debug frame;
    for (int level = 1; level < 8 && lua_getstack(L, level, &frame); level++) {
        if (!lua_getinfo(L, "Sl", &frame) || frame.currentline < 0) continue;
        lua_pushfstring(L, "%s script: on %s:%d.", lua_tostring(L, -1), frame.source, frame.currentline);
        break;
    }
    return 1;
}

static void set_list(lua_State *L, int table, const char *name, const strata_lua_bytes *items, size_t count) {
    lua_pushstring(L, name);
    lua_createtable(L, (int)count, 0);
    for (size_t place = 0; place < count; place++) {
        lua_pushlstring(L, items[place].count ? items[place].start : "", items[place].count);
        lua_rawseti(L, -2, (int)place + 1);
    }
    lua_rawset(L, table);
}

static int run_protected(lua_State *L) {
    strata_lua *lua = interpreter_of(L);
    const strata_lua_script *script = lua->script;
    push_registered(L, &globals_key);
    int globals = lua_gettop(L);
    push_registered(L, &handler_key);
    if (!push_function(L, script)) {
        write_line(lua, '-', lua_pushfstring(L, "ERR Error compiling script (new function): %s", lua_tostring(L, -1)));
        lua->end = strata_lua_end_malformed;
        return 0;
    }
    if (script->only_compiles) return 0;
    size_t keys = script->key_count, others = script->argument_count - keys;
    set_list(L, globals, "KEYS", script->arguments, keys);
    set_list(L, globals, "ARGV", others ? script->arguments + keys : NULL, others);
    int status = lua_pcall(L, 0, 1, globals + 1);
    // What a script has done in time counts, however late it is now.
    if (lua->end != strata_lua_end_replied) cut_off(lua, lua->end);
    if (status == LUA_ERRMEM) cut_off(lua, strata_lua_end_memory);
    if (status == 0) {
        write_value(L, 0);
    } else {
        write_line(lua, '-', status == LUA_ERRRUN ? lua_tostring(L, -1) : "ERR stack overflow");
    }
    return 0;
}

strata_lua_end strata_lua_run(strata_lua *lua, const strata_lua_script *script, strata_lua_bytes *reply) {
    lua->script = script;
    lua->end = strata_lua_end_replied;
    lua->used_max = lua->used + script->memory_max;
    plan_collection(lua);
    lua->stack_start = (uintptr_t)__builtin_frame_address(0);
    lua->script_version = 2;
    lua->reply.count = 0;
    uint64_t time = now();
    lua->next_question = time + nanoseconds_per_question;
    // A seed that one script has chosen must not reach the next.
    for (int part = 0; part < 3; part++) lua->random[part] = (time * 0x9E3779B97F4A7C15u) >> (16 + 16 * part);
    if (_setjmp(lua->exit) == 0 && lua_cpcall(lua->state, run_protected, NULL) != 0 &&
        lua->end == strata_lua_end_replied) {
        lua->end = strata_lua_end_memory;
    }
    if (lua->end != strata_lua_end_replied && lua->end != strata_lua_end_malformed) lua->is_spent = true;
    lua->script = NULL;
    lua->used_max = SIZE_MAX;
    *reply = (strata_lua_bytes){lua->reply.bytes, lua->reply.count};
    return lua->end;
}

// MARK: opening and closing

static int open_protected(lua_State *L) {
    open_sandbox(L);
    register_top(L, &globals_key);
    lua_newtable(L);
    register_top(L, &functions_key);
    lua_pushcfunction(L, describe_error);
    register_top(L, &handler_key);
    return 0;
}

strata_lua *strata_lua_open(void) {
    strata_lua *lua = calloc(1, sizeof *lua);
    if (!lua) return NULL;
    lua->used_max = SIZE_MAX;
    lua->state = lua_newstate(allocate, lua);
    if (!lua->state || lua_cpcall(lua->state, open_protected, NULL) != 0) {
        strata_lua_close(lua);
        return NULL;
    }
    // Coroutines inherit it.
    set_hook(lua->state, instructions_per_check);
    return lua;
}

void strata_lua_close(strata_lua *lua) {
    if (lua->state) lua_close(lua->state);
    free(lua->reply.bytes);
    free(lua);
}

size_t strata_lua_memory(const strata_lua *lua) { return lua->used + lua->reply.capacity; }

bool strata_lua_is_reusable(const strata_lua *lua) {
    return !lua->is_spent && strata_lua_memory(lua) <= kept_bytes_max;
}
