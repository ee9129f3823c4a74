// string.find, match, gmatch and gsub, as section 5.4.1 of Lua's manual defines them. Lua's own can't be interrupted,
// may take exponential time, and overflow the stack on a long pattern. These count their steps and their depth.
#include <ctype.h>
#include <string.h>

#include "interpreter.h"

/// Matching recurses. A pattern that goes deeper than `depth_max` fails as "pattern too complex".
enum { depth_max = 1000, is_open = -1, is_position = -2 };

typedef const unsigned char *Place;

typedef struct {
    lua_State *L;
    strata_lua *lua;
    Place start, end, pattern;
    int count;
    struct {
        Place start;
        /// Or `is_open`, or `is_position`.
        ptrdiff_t length;
    } captures[LUA_MAXCAPTURES];
} Search;

// MARK: one character

static bool is_in_class(int byte, int letter) {
    static const char letters[] = "acdlpsuwx";
    static int (*const tests[])(int) = {
        isalpha, iscntrl, isdigit, islower, ispunct, isspace, isupper, isalnum, isxdigit,
    };
    int small = tolower(letter);
    const char *found = small ? strchr(letters, small) : NULL;
    if (!found && small != 'z') return byte == letter;
    return (found ? tests[found - letters](byte) != 0 : byte == 0) == (small == letter);
}

/// Where the character, class or set ends that begins at `item`. A zero byte ends a pattern.
static Place end_of_item(Search *search, Place item) {
    if (*item == '%' && !item[1]) luaL_error(search->L, "malformed pattern (ends with '%%')");
    if (*item != '[') return item + (*item == '%' ? 2 : 1);
    Place first = item + (item[1] == '^' ? 2 : 1), place = first;
    while (place == first || *place != ']') {
        if (!*place) luaL_error(search->L, "malformed pattern (missing ']')");
        place += *place == '%' && place[1] ? 2 : 1;
    }
    charge(search->lua, place - item);
    return place + 1;
}

static bool is_item(Search *search, int byte, Place item, Place item_end) {
    charge(search->lua, item_end - item);
    if (*item == '%') return is_in_class(byte, item[1]);
    if (*item != '[') return *item == '.' || *item == byte;
    bool is_complement = item[1] == '^';
    for (Place place = item + 1 + is_complement, last = item_end - 1; place < last; place++) {
        bool holds;
        if (*place == '%') {
            holds = is_in_class(byte, *++place);
        } else if (place + 2 < last && place[1] == '-') {
            holds = place[0] <= byte && byte <= place[2];
            place += 2;
        } else {
            holds = *place == byte;
        }
        if (holds) return !is_complement;
    }
    return is_complement;
}

// MARK: matching

/// Each of these returns where the match ends, or null.
static Place match(Search *, Place text, Place pattern, int depth);

static Place match_capture(Search *search, Place text, Place pattern, int depth) {
    int number = search->count;
    if (*pattern == ')') {
        do number--;
        while (number >= 0 && search->captures[number].length != is_open);
        if (number < 0) luaL_error(search->L, "invalid pattern capture");
        search->captures[number].length = text - search->captures[number].start;
        Place end = match(search, text, pattern + 1, depth + 1);
        if (!end) search->captures[number].length = is_open;
        return end;
    }
    if (number == LUA_MAXCAPTURES) luaL_error(search->L, "too many captures");
    bool is_empty = pattern[1] == ')';
    search->captures[number].start = text;
    search->captures[number].length = is_empty ? is_position : is_open;
    search->count++;
    Place end = match(search, text, pattern + 1 + is_empty, depth + 1);
    if (!end) search->count = number;
    return end;
}

static Place match_balanced(Search *search, Place text, int opening, int closing) {
    if (text == search->end || *text != opening) return NULL;
    for (size_t open = 1; ++text < search->end; charge(search->lua, 1)) {
        if (*text != closing) open += *text == opening;
        else if (--open == 0) return text + 1;
    }
    return NULL;
}

static Place match_earlier(Search *search, Place text, int number) {
    if (number < 0 || number >= search->count || search->captures[number].length == is_open) {
        luaL_error(search->L, "invalid capture index");
    }
    ptrdiff_t length = search->captures[number].length;
    if (length < 0 || length > search->end - text) return NULL;
    charge(search->lua, length / 16);
    return memcmp(text, search->captures[number].start, length) == 0 ? text + length : NULL;
}

/// An item that is followed by `*`, `+`, `?` or `-`, and the rest of the pattern.
static Place match_repeated(Search *search, Place text, Place item, Place item_end, int depth) {
    Place end, place = text;
    if (*item_end == '-') {
        while (!(end = match(search, place, item_end + 1, depth + 1))) {
            if (place == search->end || !is_item(search, *place++, item, item_end)) break;
        }
        return end;
    }
    Place limit = *item_end == '?' && text < search->end ? text + 1 : search->end;
    while (place < limit && is_item(search, *place, item, item_end)) place++;
    for (ptrdiff_t count = place - text; count >= (*item_end == '+'); count--) {
        if ((end = match(search, text + count, item_end + 1, depth + 1))) return end;
    }
    return NULL;
}

static Place match(Search *search, Place text, Place pattern, int depth) {
    if (depth > depth_max) luaL_error(search->L, "pattern too complex");
    while (text && *pattern) {
        charge(search->lua, 2);
        int special = *pattern == '%' ? pattern[1] : 0;
        if (*pattern == '(' || *pattern == ')') return match_capture(search, text, pattern, depth);
        if (*pattern == '$' && !pattern[1]) return text == search->end ? text : NULL;
        if (special == 'b') {
            if (!pattern[2] || !pattern[3]) luaL_error(search->L, "unbalanced pattern");
            text = match_balanced(search, text, pattern[2], pattern[3]);
            pattern += 4;
        } else if (special == 'f') {
            Place set = pattern + 2;
            if (*set != '[') luaL_error(search->L, "missing '[' after '%%f' in pattern");
            pattern = end_of_item(search, set);
            // Lua's strings end with a zero byte.
            int before = text == search->start ? 0 : text[-1];
            if (is_item(search, before, set, pattern) || !is_item(search, *text, set, pattern)) return NULL;
        } else if (isdigit(special)) {
            text = match_earlier(search, text, special - '1');
            pattern += 2;
        } else {
            Place item_end = end_of_item(search, pattern);
            if (*item_end && strchr("*+?-", *item_end)) return match_repeated(search, text, pattern, item_end, depth);
            text = text < search->end && is_item(search, *text, pattern, item_end) ? text + 1 : NULL;
            pattern = item_end;
        }
    }
    return text;
}

// MARK: Lua's functions

static void begin(Search *search, lua_State *L, int text, int pattern) {
    size_t count;
    search->L = L;
    search->lua = interpreter_of(L);
    search->start = (Place)luaL_checklstring(L, text, &count);
    search->end = search->start + count;
    search->pattern = (Place)luaL_checkstring(L, pattern);
}

static bool drop_anchor(Search *search) {
    bool is_anchored = *search->pattern == '^';
    search->pattern += is_anchored;
    return is_anchored;
}

static Place match_at(Search *search, Place text) {
    search->count = 0;
    charge(search->lua, 1);
    return match(search, text, search->pattern, 0);
}

/// Without captures, the first one is the whole match.
static void push_capture(Search *search, int number, Place from, Place to) {
    if (number >= search->count) {
        if (number > 0) luaL_error(search->L, "invalid capture index");
        lua_pushlstring(search->L, (const char *)from, to - from);
        return;
    }
    ptrdiff_t length = search->captures[number].length;
    if (length == is_open) luaL_error(search->L, "unfinished capture");
    if (length == is_position) lua_pushinteger(search->L, search->captures[number].start - search->start + 1);
    else lua_pushlstring(search->L, (const char *)search->captures[number].start, length);
}

static int push_captures(Search *search, int least, Place from, Place to) {
    int count = search->count > least ? search->count : least;
    luaL_checkstack(search->L, count, "too many captures");
    for (int number = 0; number < count; number++) push_capture(search, number, from, to);
    return count;
}

static int search_once(lua_State *L, bool gives_positions) {
    Search search;
    begin(&search, L, 1, 2);
    ptrdiff_t count = search.end - search.start, first = luaL_optinteger(L, 3, 1);
    if (first < 0) first += count + 1;
    Place from = search.start + (first < 1 ? 0 : first > count ? count : first - 1), to;
    if (gives_positions && (lua_toboolean(L, 4) || !strpbrk((const char *)search.pattern, "^$*+?.([%-"))) {
        // The C library searches in linear time.
        from = memmem(from, search.end - from, search.pattern, lua_objlen(L, 2));
        to = from ? from + lua_objlen(L, 2) : NULL;
        search.count = 0;
    } else {
        bool is_anchored = drop_anchor(&search);
        while (!(to = match_at(&search, from)) && !is_anchored && from < search.end) from++;
    }
    if (!to) {
        lua_pushnil(L);
        return 1;
    }
    if (!gives_positions) return push_captures(&search, 1, from, to);
    lua_pushinteger(L, from - search.start + 1);
    lua_pushinteger(L, to - search.start);
    return 2 + push_captures(&search, 0, from, to);
}

static int find(lua_State *L) { return search_once(L, true); }
static int match_first(lua_State *L) { return search_once(L, false); }

/// Its upvalues are the text, the pattern, and the offset at which to go on.
static int match_next(lua_State *L) {
    Search search;
    begin(&search, L, lua_upvalueindex(1), lua_upvalueindex(2));
    for (ptrdiff_t offset = lua_tointeger(L, lua_upvalueindex(3)); offset <= search.end - search.start; offset++) {
        Place from = search.start + offset, to = match_at(&search, from);
        if (!to) continue;
        lua_pushinteger(L, to - search.start + (to == from));
        lua_replace(L, lua_upvalueindex(3));
        return push_captures(&search, 1, from, to);
    }
    return 0;
}

static int match_all(lua_State *L) {
    luaL_checkstring(L, 1);
    luaL_checkstring(L, 2);
    lua_settop(L, 2);
    lua_pushinteger(L, 0);
    lua_pushcclosure(L, match_next, 3);
    return 1;
}

static void add_template(Search *search, luaL_Buffer *result, Place from, Place to) {
    size_t count;
    const char *template = lua_tolstring(search->L, 3, &count);
    for (size_t place = 0; place < count; place++) {
        charge(search->lua, 1);
        bool is_escaped = template[place] == '%';
        unsigned char byte = template[place += is_escaped];
        if (!is_escaped || !isdigit(byte)) {
            luaL_addchar(result, byte);
            continue;
        }
        if (byte == '0') lua_pushlstring(search->L, (const char *)from, to - from);
        else push_capture(search, byte - '1', from, to);
        charge(search->lua, lua_objlen(search->L, -1) / 16);
        luaL_addvalue(result);
    }
}

static void add_replacement(Search *search, luaL_Buffer *result, Place from, Place to) {
    lua_State *L = search->L;
    if (lua_isstring(L, 3)) return add_template(search, result, from, to);
    if (lua_istable(L, 3)) {
        push_capture(search, 0, from, to);
        lua_gettable(L, 3);
    } else {
        lua_pushvalue(L, 3);
        lua_call(L, push_captures(search, 1, from, to), 1);
    }
    if (!lua_toboolean(L, -1)) {
        lua_pop(L, 1);
        lua_pushlstring(L, (const char *)from, to - from);
    }
    if (!lua_isstring(L, -1)) luaL_error(L, "invalid replacement value (a %s)", luaL_typename(L, -1));
    luaL_addvalue(result);
}

static int substitute_into(lua_State *L, luaL_Buffer *result) {
    Search search;
    begin(&search, L, 1, 2);
    lua_Integer most = luaL_optinteger(L, 4, search.end - search.start + 1), count = 0;
    luaL_argcheck(L, lua_isstring(L, 3) || lua_istable(L, 3) || lua_isfunction(L, 3), 3,
                  "string/function/table expected");
    bool is_anchored = drop_anchor(&search);
    luaL_buffinit(L, result);
    Place rest = search.start;
    for (bool goes_on = true; goes_on && count < most; goes_on = goes_on && !is_anchored) {
        Place to = match_at(&search, rest);
        if (to) {
            count++;
            add_replacement(&search, result, rest, to);
        }
        if (to && to > rest) rest = to;
        else if (rest < search.end) luaL_addchar(result, *rest++);
        else goes_on = false;
    }
    luaL_addlstring(result, (const char *)rest, search.end - rest);
    luaL_pushresult(result);
    lua_pushinteger(L, count);
    return 2;
}

__attribute__((noinline)) static int substitute_on_stack(lua_State *L) {
    luaL_Buffer result;
    return substitute_into(L, &result);
}

/// A buffer has 8 KiB. It must not lie on the stack while a callback runs, which may call `gsub` again.
static int substitute(lua_State *L) {
    if (!lua_isfunction(L, 3) && !lua_istable(L, 3)) return substitute_on_stack(L);
    lua_settop(L, 4);
    return substitute_into(L, lua_newuserdata(L, sizeof(luaL_Buffer)));
}

void replace_patterns(lua_State *L) {
    static const luaL_Reg functions[] = {
        {"find", find}, {"match", match_first}, {"gmatch", match_all}, {"gfind", match_all}, {"gsub", substitute},
        {NULL, NULL},
    };
    luaL_register(L, NULL, functions);
}
