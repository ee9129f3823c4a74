// The table `redis`. Errors are in Valkey's words, because scripts and client libraries match on them.
#include <string.h>

#include "interpreter.h"

static int push_table(lua_State *L, const char *field, const char *text) {
    lua_createtable(L, 0, 1);
    lua_pushstring(L, text);
    lua_setfield(L, -2, field);
    return 1;
}

static int raise_error(lua_State *L, const char *text) {
    push_table(L, "err", text);
    return lua_error(L);
}

/// Passes the arguments to the host, and pushes its answer. Returns whether that is an error.
static bool ask(lua_State *L, strata_lua_request request) {
    strata_lua *lua = interpreter_of(L);
    int count = lua_gettop(L);
    if (count == 0) return push_table(L, "err", "ERR Please specify at least one argument for this call");
    strata_lua_bytes few[16];
    strata_lua_bytes *arguments = count <= 16 ? few : lua_newuserdata(L, (size_t)count * sizeof *few);
    size_t bytes = 0;
    for (int index = 1; index <= count; index++) {
        if (lua_type(L, index) == LUA_TNUMBER) {
            char text[number_text_max];
            lua_pushlstring(L, text, format_number(lua_tonumber(L, index), text));
            lua_replace(L, index);
        }
        arguments[index - 1].start = lua_tolstring(L, index, &arguments[index - 1].count);
        if (!arguments[index - 1].start) {
            return push_table(L, "err", "ERR Command arguments must be strings or integers");
        }
        bytes += arguments[index - 1].count;
    }
    // One string may be many arguments.
    if (bytes > lua->script->memory_max) cut_off(lua, strata_lua_end_memory);
    strata_lua_bytes answer = lua->script->ask(lua->script->host, request, arguments, count, lua->script_version);
    if (!answer.start) cut_off(lua, strata_lua_end_host);
    push_reply(L, answer.start);
    return *(const char *)answer.start == '-';
}

static int call(lua_State *L) { return ask(L, strata_lua_request_command) ? lua_error(L) : 1; }

static int protected_call(lua_State *L) {
    ask(L, strata_lua_request_command);
    return 1;
}

static int check_permission(lua_State *L) {
    if (ask(L, strata_lua_request_permission)) return lua_error(L);
    lua_pushboolean(L, lua_tointeger(L, -1) == 1);
    return 1;
}

static int digest(lua_State *L) {
    if (lua_gettop(L) != 1) return raise_error(L, "ERR wrong number of arguments");
    if (!lua_tostring(L, 1)) {
        lua_pop(L, 1);
        lua_pushliteral(L, "");
    }
    ask(L, strata_lua_request_digest);
    return 1;
}

static bool has_one_string(lua_State *L) { return lua_gettop(L) == 1 && lua_type(L, 1) == LUA_TSTRING; }

static const char wrong_arguments[] = "ERR wrong number or type of arguments";

static int status_reply(lua_State *L) {
    return has_one_string(L) ? push_table(L, "ok", lua_tostring(L, 1)) : push_table(L, "err", wrong_arguments);
}

/// The first of several words is the error's code.
static int error_reply(lua_State *L) {
    if (!has_one_string(L)) return push_table(L, "err", wrong_arguments);
    const char *text = lua_tostring(L, 1);
    if (*text == '-') text++;
    size_t count = strlen(text);
    while (count > 0 && (text[count - 1] == '\r' || text[count - 1] == '\n')) count--;
    lua_pushstring(L, strchr(text, ' ') ? "" : "ERR ");
    lua_pushlstring(L, text, count);
    lua_concat(L, 2);
    return push_table(L, "err", lua_tostring(L, -1));
}

static int set_version(lua_State *L) {
    if (lua_gettop(L) != 1) return raise_error(L, "ERR server.setresp() requires one argument.");
    lua_Number version = lua_tonumber(L, 1);
    if (version != 2 && version != 3) return raise_error(L, "ERR RESP version must be 2 or 3.");
    interpreter_of(L)->script_version = (int)version;
    return 0;
}

/// Writes nothing: a script may run several times for one call.
static int log_message(lua_State *L) {
    if (lua_gettop(L) < 2) return raise_error(L, "ERR server.log() requires two arguments or more.");
    if (!lua_isnumber(L, 1)) return raise_error(L, "ERR First argument must be a number (log level).");
    lua_Number level = lua_tonumber(L, 1);
    return level >= 0 && level < 4 ? 0 : raise_error(L, "ERR Invalid log level.");
}

/// Changes nothing: every write is replicated.
static int set_replication(lua_State *L) {
    if (lua_gettop(L) != 1) return raise_error(L, "ERR server.set_repl() requires one argument.");
    lua_Number flags = lua_tonumber(L, 1);
    if (flags >= 0 && flags < 4) return 0;
    return raise_error(L, "ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.");
}

static int replicate_commands(lua_State *L) {
    lua_pushboolean(L, true);
    return 1;
}

/// Redis's answer while no debugger runs.
static int without_debugger(lua_State *L) {
    (void)L;
    return 0;
}

void open_redis(lua_State *L) {
    static const luaL_Reg functions[] = {
        {"call", call}, {"pcall", protected_call}, {"acl_check_cmd", check_permission}, {"sha1hex", digest},
        {"status_reply", status_reply}, {"error_reply", error_reply}, {"setresp", set_version}, {"log", log_message},
        {"set_repl", set_replication}, {"replicate_commands", replicate_commands}, {"breakpoint", without_debugger},
        {"debug", without_debugger}, {NULL, NULL},
    };
    static const struct {
        const char *name;
        int value;
    } numbers[] = {
        {"LOG_DEBUG", 0}, {"LOG_VERBOSE", 1}, {"LOG_NOTICE", 2}, {"LOG_WARNING", 3}, {"REPL_NONE", 0}, {"REPL_AOF", 1},
        {"REPL_REPLICA", 2}, {"REPL_SLAVE", 2}, {"REPL_ALL", 3}, {"REDIS_VERSION_NUM", 0x070204},
    };
    lua_newtable(L);
    luaL_register(L, NULL, functions);
    for (size_t place = 0; place < sizeof numbers / sizeof *numbers; place++) {
        lua_pushinteger(L, numbers[place].value);
        lua_setfield(L, -2, numbers[place].name);
    }
    lua_pushliteral(L, "7.2.4");
    lua_setfield(L, -2, "REDIS_VERSION");
    lua_pushliteral(L, "strata");
    lua_setfield(L, -2, "SERVER_NAME");
}
