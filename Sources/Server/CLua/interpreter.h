// What the files of the interpreter share.
#pragma once
#include <lua5.1/lauxlib.h>
#include <lua5.1/lua.h>
#include <lua5.1/lualib.h>
#include <setjmp.h>

#include "strata_lua.h"

struct strata_lua {
    lua_State *state;
    /// Null between runs.
    const strata_lua_script *script;
    /// Where a run goes on when it is cut off. No pcall lies on that way.
    jmp_buf exit;
    /// `replied` until something ends the run.
    strata_lua_end end;
    size_t used, used_max;
    /// Beyond this, the hook collects all garbage. Lua's own collector lags far behind large allocations.
    size_t used_before_collection;
    /// Where the run began on the thread's stack.
    uintptr_t stack_start;
    uint64_t next_question;
    /// Steps of work in C since the last look at the clock.
    size_t steps;
    /// A library holds memory that an error of Lua would lose.
    bool must_allocate;
    bool is_spent;
    /// Of the replies that the script gets; see `redis.setresp`.
    int script_version;
    unsigned short random[3];
    struct {
        char *bytes;
        size_t count, capacity;
    } reply;
};

// interpreter.c
strata_lua *interpreter_of(lua_State *);
/// Ends the run at once.
_Noreturn void cut_off(strata_lua *, strata_lua_end);
/// Ends the run if its time is over.
void check_limits(strata_lua *);
/// Ends the run unless this much memory is left.
void require_memory(lua_State *, double bytes);
/// As `luaL_loadbuffer`, but for text only, and within the run's time. `name` must be a string on the stack.
int load_text(lua_State *, const char *text, size_t count, const char *name);

/// Counts work that Lua's hook does not see.
static inline void charge(strata_lua *lua, size_t steps) {
    lua->steps += steps;
    if (lua->steps >= 4096) check_limits(lua);
}

// sandbox.c
/// Makes the globals, and pushes the table that holds them behind their read-only view.
void open_sandbox(lua_State *);
/// Replaces a function of the table on top by one that can reach the old one with `call_original`.
void wrap_function(lua_State *, const char *name, lua_CFunction wrapper);
int call_original(lua_State *);

// Each pushes a table of functions.
void open_redis(lua_State *);
void open_json(lua_State *);
void open_bit(lua_State *);
/// Replaces the functions of the table `string`, which is on top, that match patterns.
void replace_patterns(lua_State *);

// replies.c
enum { number_text_max = 40 };
/// A number as Redis passes it to a command.
size_t format_number(double, char text[number_text_max]);
/// Pushes one reply in RESP as a Lua value, and returns where it ends.
const char *push_reply(lua_State *, const char *reply);
/// Appends the value on top to the interpreter's reply, and pops it.
void write_value(lua_State *, int depth);
/// Appends a line of RESP. The text ends at a zero byte.
void write_line(strata_lua *, char type, const char *text);
