// The table `bit`: operations on 32 bits, whose results are signed.
#include <math.h>
#include <stdio.h>

#include "interpreter.h"

static uint32_t argument(lua_State *L, int index) {
    double number = fmod(nearbyint(luaL_checknumber(L, index)), 0x1p32);
    return isnan(number) ? 0 : (uint32_t)(int64_t)number;
}

static int give(lua_State *L, uint32_t bits) {
    lua_pushnumber(L, (int32_t)bits);
    return 1;
}

/// Its upvalue is the operator.
static int combine(lua_State *L) {
    uint32_t bits = argument(L, 1);
    lua_Integer symbol = lua_tointeger(L, lua_upvalueindex(1));
    for (int index = lua_gettop(L); index > 1; index--) {
        uint32_t other = argument(L, index);
        bits = symbol == '&' ? bits & other : symbol == '|' ? bits | other : bits ^ other;
    }
    return give(L, bits);
}

static unsigned places(lua_State *L) { return argument(L, 2) & 31; }
static int tobit(lua_State *L) { return give(L, argument(L, 1)); }
static int bnot(lua_State *L) { return give(L, ~argument(L, 1)); }
static int bswap(lua_State *L) { return give(L, __builtin_bswap32(argument(L, 1))); }
static int lshift(lua_State *L) { return give(L, argument(L, 1) << places(L)); }
static int rshift(lua_State *L) { return give(L, argument(L, 1) >> places(L)); }
static int arshift(lua_State *L) { return give(L, (uint32_t)((int32_t)argument(L, 1) >> places(L))); }
static int rol(lua_State *L) { return give(L, __builtin_rotateleft32(argument(L, 1), places(L))); }
static int ror(lua_State *L) { return give(L, __builtin_rotateright32(argument(L, 1), places(L))); }

/// A negative number of digits asks for capitals.
static int tohex(lua_State *L) {
    int64_t digits = lua_isnone(L, 2) ? 8 : (int32_t)argument(L, 2);
    char text[9];
    snprintf(text, sizeof text, digits < 0 ? "%08X" : "%08x", argument(L, 1));
    if (digits < 0) digits = -digits;
    lua_pushstring(L, text + (digits < 8 ? 8 - digits : 0));
    return 1;
}

void open_bit(lua_State *L) {
    static const luaL_Reg functions[] = {
        {"tobit", tobit},     {"bnot", bnot}, {"bswap", bswap}, {"lshift", lshift}, {"rshift", rshift},
        {"arshift", arshift}, {"rol", rol},   {"ror", ror},     {"tohex", tohex},   {NULL, NULL},
    };
    static const char *const combinations[] = {"&band", "|bor", "^bxor"};
    lua_newtable(L);
    luaL_register(L, NULL, functions);
    for (int place = 0; place < 3; place++) {
        lua_pushinteger(L, combinations[place][0]);
        lua_pushcclosure(L, combine, 1);
        lua_setfield(L, -2, combinations[place] + 1);
    }
}
