// Redis's conversions between RESP and Lua. A script's tables are read without their metatables, so no Lua code runs.
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "interpreter.h"

/// The deepest nesting of a reply. Writing one recurses, so a deeper table becomes an error.
enum { depth_max = 1000 };

size_t format_number(double number, char text[number_text_max]) {
    if (isnan(number)) return sprintf(text, signbit(number) ? "-nan" : "nan");
    if (isinf(number)) return sprintf(text, number < 0 ? "-inf" : "inf");
    if (fabs(number) <= 0x1p62 && number == trunc(number)) return sprintf(text, "%" PRId64, (int64_t)number);
    // The fewest digits that give the number back.
    int count = 0;
    do sprintf(text, "%.*e", count++, number);
    while (strtod(text, NULL) != number);
    char *mark = strchr(text, 'e');
    int exponent = atoi(mark + 1), zeros = exponent + 1 - count;
    if (zeros < 0 && (zeros > -7 || abs(exponent) < 4)) return sprintf(text, "%.*f", -zeros, number);
    if (zeros < 0 || zeros > 7) return mark - text + sprintf(mark, "e%+d", exponent);
    char *point = strchr(text, '.');
    if (point) memmove(point, point + 1, mark-- - point);
    memset(mark, '0', zeros);
    mark[zeros] = 0;
    return mark + zeros - text;
}

// MARK: from RESP

/// Puts the value on top into a new table.
static void enclose(lua_State *L, const char *field) {
    lua_createtable(L, 0, 1);
    lua_insert(L, -2);
    lua_setfield(L, -2, field);
}

static const char *push_elements(lua_State *L, char type, int count, const char *next) {
    luaL_checkstack(L, 4, "a reply is nested too deeply");
    lua_createtable(L, type == '*' ? count : 0, 0);
    for (int index = 1; index <= count; index++) {
        if (type == '*') lua_pushinteger(L, index); else next = push_reply(L, next);
        if (type == '~') lua_pushboolean(L, true); else next = push_reply(L, next);
        lua_rawset(L, -3);
    }
    if (type != '*') enclose(L, type == '%' ? "map" : "set");
    return next;
}

/// The host has written the reply, so it is whole and well formed.
const char *push_reply(lua_State *L, const char *reply) {
    char type = *reply++;
    const char *end = reply;
    while (*end != '\r') end++;
    const char *next = end + 2;
    if (type == '+' || type == '-') {
        lua_pushlstring(L, reply, end - reply);
        enclose(L, type == '+' ? "ok" : "err");
        return next;
    }
    long long number = type == '_' ? 0 : strtoll(reply, NULL, 10);
    if (type == '_') {
        lua_pushnil(L);
    } else if (type == ':') {
        lua_pushnumber(L, (lua_Number)number);
    } else if (number < 0) {
        lua_pushboolean(L, false);
    } else if (type == '$' || type == '=') {
        int format = type == '=' ? sizeof "txt" : 0;
        lua_pushlstring(L, next + format, number - format);
        next += number + 2;
    } else {
        next = push_elements(L, type, (int)number, next);
    }
    return next;
}

// MARK: to RESP

static char *extend(strata_lua *lua, size_t count) {
    size_t needed = lua->reply.count + count;
    if (needed > lua->script->memory_max) cut_off(lua, strata_lua_end_memory);
    if (needed > lua->reply.capacity) {
        size_t capacity = needed + needed / 2 + 256;
        char *bytes = realloc(lua->reply.bytes, capacity);
        if (!bytes) cut_off(lua, strata_lua_end_memory);
        lua->reply.bytes = bytes;
        lua->reply.capacity = capacity;
    }
    lua->reply.count = needed;
    return lua->reply.bytes + needed - count;
}

static void write_bytes(strata_lua *lua, const char *bytes, size_t count) { memcpy(extend(lua, count), bytes, count); }

static void write_flat(strata_lua *lua, const char *text, size_t count) {
    char *target = extend(lua, count + 2);
    for (size_t place = 0; place < count; place++) {
        target[place] = text[place] == '\r' || text[place] == '\n' ? ' ' : text[place];
    }
    memcpy(target + count, "\r\n", 2);
}

void write_line(strata_lua *lua, char type, const char *text) {
    *extend(lua, 1) = type;
    size_t count = strlen(text);
    while (type == '-' && count > 0 && (text[count - 1] == '\r' || text[count - 1] == '\n')) count--;
    write_flat(lua, text, count);
}

static void write_header(strata_lua *lua, char type, int64_t number) {
    char text[32];
    write_bytes(lua, text, sprintf(text, "%c%" PRId64 "\r\n", type, number));
}

static void write_bulk(strata_lua *lua, const char *bytes, size_t count) {
    write_header(lua, '$', count);
    write_bytes(lua, bytes, count);
    write_bytes(lua, "\r\n", 2);
}

/// A type of RESP 3, which is a bulk string in RESP 2.
static void write_text(strata_lua *lua, char type, const char *text, size_t count) {
    if (lua->script->version == 3) *extend(lua, 1) = type; else write_header(lua, '$', count);
    write_flat(lua, text, count);
}

/// Pushes a field of the table at `table` if it has the wanted type.
static bool push_field(lua_State *L, int table, const char *name, int type) {
    lua_pushstring(L, name);
    lua_rawget(L, table);
    if (lua_type(L, -1) == type) return true;
    lua_pop(L, 1);
    return false;
}

static bool write_verbatim(lua_State *L, int table) {
    if (!push_field(L, table, "verbatim_string", LUA_TTABLE)) return false;
    int inner = lua_gettop(L);
    if (!push_field(L, inner, "format", LUA_TSTRING) || !push_field(L, inner, "string", LUA_TSTRING)) return false;
    strata_lua *lua = interpreter_of(L);
    size_t count;
    const char *text = lua_tolstring(L, -1, &count);
    if (lua->script->version == 2) {
        write_bulk(lua, text, count);
        return true;
    }
    char format[8];
    write_header(lua, '=', count + 4);
    write_bytes(lua, format, sprintf(format, "%-3.3s:", lua_tostring(L, -2)));
    write_bytes(lua, text, count);
    write_bytes(lua, "\r\n", 2);
    return true;
}

static void write_pairs(lua_State *L, bool is_map, int depth) {
    strata_lua *lua = interpreter_of(L);
    int table = lua_gettop(L);
    int64_t count = 0;
    for (lua_pushnil(L); lua_next(L, table); lua_pop(L, 1)) count++;
    if (lua->script->version == 3) write_header(lua, is_map ? '%' : '~', count);
    else write_header(lua, '*', is_map ? 2 * count : count);
    for (lua_pushnil(L); lua_next(L, table);) {
        lua_pushvalue(L, -2);
        write_value(L, depth + 1);
        if (is_map) write_value(L, depth + 1); else lua_pop(L, 1);
    }
}

static void write_array(lua_State *L, int table, int depth) {
    int count = 0;
    for (lua_rawgeti(L, table, 1); !lua_isnil(L, -1); lua_rawgeti(L, table, ++count + 1)) lua_pop(L, 1);
    write_header(interpreter_of(L), '*', count);
    for (int index = 1; index <= count; index++) {
        lua_rawgeti(L, table, index);
        write_value(L, depth + 1);
    }
}

static void write_table(lua_State *L, int table, int depth) {
    strata_lua *lua = interpreter_of(L);
    if (push_field(L, table, "err", LUA_TSTRING)) {
        write_line(lua, '-', lua_tostring(L, -1));
    } else if (push_field(L, table, "ok", LUA_TSTRING)) {
        write_line(lua, '+', lua_tostring(L, -1));
    } else if (push_field(L, table, "double", LUA_TNUMBER)) {
        char text[number_text_max];
        double number = lua_tonumber(L, -1);
        write_text(lua, ',', text, format_number(isnan(number) ? NAN : number, text));
    } else if (push_field(L, table, "big_number", LUA_TSTRING)) {
        write_text(lua, '(', lua_tostring(L, -1), lua_objlen(L, -1));
    } else if (write_verbatim(L, table)) {
    } else if (push_field(L, table, "map", LUA_TTABLE)) {
        write_pairs(L, true, depth);
    } else if (push_field(L, table, "set", LUA_TTABLE)) {
        write_pairs(L, false, depth);
    } else {
        write_array(L, table, depth);
    }
}

void write_value(lua_State *L, int depth) {
    strata_lua *lua = interpreter_of(L);
    int index = lua_gettop(L), type = lua_type(L, index);
    bool is_third = lua->script->version == 3, is_true = lua_toboolean(L, index);
    charge(lua, 16);
    if (depth > depth_max || !lua_checkstack(L, 8)) {
        write_line(lua, '-', "ERR reached lua stack limit");
    } else if (type == LUA_TSTRING) {
        write_bulk(lua, lua_tostring(L, index), lua_objlen(L, index));
    } else if (type == LUA_TNUMBER) {
        double number = lua_tonumber(L, index);
        write_header(lua, ':', fabs(number) < 0x1p63 ? (int64_t)number : INT64_MIN);
    } else if (type == LUA_TTABLE) {
        write_table(L, index, depth);
    } else if (type == LUA_TBOOLEAN && lua->script_version == 3 && is_third) {
        write_line(lua, '#', is_true ? "t" : "f");
    } else if (type == LUA_TBOOLEAN && (is_true || lua->script_version == 3)) {
        write_header(lua, ':', is_true);
    } else {
        write_line(lua, is_third ? '_' : '$', is_third ? "" : "-1");
    }
    lua_settop(L, index - 1);
}
