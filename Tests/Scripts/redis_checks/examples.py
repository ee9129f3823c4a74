"""Written examples of scripts and databases. They need no expected replies: the reference gives those."""
import hashlib
import shlex
from collections.abc import Iterable, Iterator

from harness.resp import command

from .commands import DATES_FROM_SECONDS, Burst

Case = tuple[str, Iterable[Burst]]

# One script on each line; ⏎ stands for a line break. The key `s` holds "x".
CONVERSIONS: str = r"""
return
return true
return false
return 1, 2
return {3.99, -3.99, 2^53, -2^62, '3.99', ''}
return {1, 'a', true, false, {}, {{2}}, nil, 3}
return {a = 1}
return {function() end, cjson.null, coroutine.create(function() end), 1}
return _G
return 'a\0\255\r\n' -- a comment at the end
return {KEYS, ARGV}
KEYS[1] = 'a' ARGV[9] = 'b' return KEYS
return {ok = 'fine'}
return {{ok = 'a\r\nb'}, {err = 'MY a\r\nb'}, {err = 'x'}, {ok = 'a', err = 'b'}, {err = 1}, {ok = 1}}
return {{double = 1.5}, {double = 3}, {double = 1/3}, {double = 1e100}, {double = 1/0}, {double = -1/0}, {double = '1'}}
return {{big_number = '123456789012345678901234567890'}, {big_number = '12\r\n3'}, {big_number = 1}}
return {{verbatim_string = {format = 'txt', string = 'hi'}}, {verbatim_string = {string = 'hi'}}}
return {{map = {a = {1}}}, {map = {}}, {set = {a = true}}, {map = 1}}
return setmetatable({}, {__index = function() redis.call('set', 's', 'changed') end})
redis.setresp(3) return {true, false}
redis.setresp(3) return {type(redis.call('get', 'none')), redis.call('mget', 's', 'none', 's')}
redis.setresp(3) redis.setresp(2) return {type(redis.call('get', 'none')), redis.call('mget', 's', 'none', 's')}
return {type(redis.call('incr', 'n')), redis.call('set', 'n', 1).ok, redis.call('ping').ok, redis.call('type', 's').ok}
return {redis.call('incrby', 'n', '9007199254740993'), type(redis.call('incrbyfloat', 's2', 0.5))}
return {redis.sha1hex(''), redis.sha1hex('a\0b'), redis.sha1hex(1), redis.sha1hex(string.rep('x', 1000))}
return {server.call('get', 's'), _VERSION, type(os.clock()), redis.replicate_commands()}
return {redis.LOG_DEBUG, redis.LOG_VERBOSE, redis.LOG_NOTICE, redis.LOG_WARNING, redis.log(redis.LOG_DEBUG, 'a', 1)}
return {string.format('%5.2f %d %q', 1/3, 7, 'a\n'), ('abc'):upper(), math.floor(-1.5), table.concat({1, 2}, ',')}
return {string.find('a.b', '.', 1, true), string.match(' k = 12 ', '(%w+)%s*=%s*(%d+)')}
return {string.gsub('f(a(b)) THE end', '%b()', '<%0>'), string.find('THE (quick) fox', '%f[%a]%l+()')}
local t = {} for k, v in string.gmatch('a=1, b=2', '(%w+)=(%w+)') do t[#t + 1] = v .. k end return t
return {(string.gsub('abab', '(a)(b)', {a = 1})), string.gsub('abc', '', function() return '-' end, 2)}
local t = {3, 1, 2} table.sort(t) table.insert(t, 1, 9) table.remove(t) rawset(t, 4, 5) return t
return {loadstring('return KEYS[1], redis.call("get", "s")')()}
return coroutine.wrap(function() coroutine.yield(redis.call('get', 's')) end)()
local function draw() math.randomseed(7) return math.random(1e9) end return draw() == draw()
"""
ERRORS: str = r"""
return (
⏎⏎return nil + 1
error('boom')
error('MY boom', 0)
error('a\r\nb')
error()
error(42)
error({})
error({err = 'MY text'})
error(redis.error_reply('-MY a\r\n-MY b'))
local function f()⏎redis.call('incr', 's')⏎end⏎f()
assert(false, 'text')
string.rep()
string.find('a', '[')
return {unpack({1}, 0, 2147483647)}
return {unpack({1}, -2147483648, -2)}
return undefined
undefined = 1
redis = 1
redis.call = 1
cjson.encode = 1
string.len = 1
getmetatable('').__index = 1
getmetatable(_G).__index = 1
return string.match(select(2, pcall(setmetatable, _G, {})), 'Attempt to modify a readonly table')
return string.match(select(2, pcall(rawset, _G, 'a', 1)), 'Attempt to modify a readonly table')
return {pcall(function() return undefined end)}
return {pcall(redis.call, 'incr', 's')}
return {xpcall(function() redis.call('incr', 's') end, function(e) return e.err end)}
return redis.pcall('incr', 's')
return {redis.pcall('incr', 's').err, redis.pcall('get').err, redis.pcall('nosuch').err, redis.pcall().err}
return redis.call()
return redis.call('nosuch')
return redis.call('get', 'a', 'b')
return redis.call('mset', 'a', 'b', 'c')
return redis.call('get', {})
return {redis.pcall('get', true), redis.pcall('get', nil)}
return redis.call('select', 16)
return {redis.error_reply(''), redis.error_reply('x'), redis.error_reply('-x'), redis.error_reply('-MY text\r\n')}
return {redis.error_reply(), redis.error_reply(1), redis.status_reply(), redis.status_reply('MY text')}
redis.sha1hex()
redis.setresp(4)
redis.log(1)
redis.log(10, 'text')
redis.call('set', 's', 'kept') error('late')
redis.call('set', 's', 'kept') redis.call('incr', 's') redis.call('set', 's', 'never')
redis.call('del', 's') return redis.error_reply('MY late')
#!lua
#!lua⏎error('on the second line')
#!other⏎return 1
#!lua name=x⏎return 1
#!lua flags=⏎return 1
#!lua flags=allow-oom,what⏎return 1
#!lua flags=allow-oom,allow-stale,no-cluster,allow-cross-slot-keys⏎return redis.call('set', 's', 1)
#!lua flags=no-writes⏎return {redis.call('get', 's'), redis.pcall('del', 'none'), redis.pcall('getex', 's')}
"""
EFFECTS: str = r"""
redis.call('set', 'k', 1, 'px', 1) for i = 1, 1e6 do end return {redis.call('pttl', 'k'), redis.call('del', 'k')}
local before = redis.call('time') for i = 1, 1e6 do end return before[2] == redis.call('time')[2]
redis.call('select', 1) redis.call('set', 's', 'other') return redis.call('get', 's')
redis.call('set', 'a', 1) redis.call('flushdb') redis.call('set', 'b', 1) return redis.call('keys', '*')
redis.call('set', 'a', 1) redis.call('del', 's') return {redis.call('dbsize'), redis.call('randomkey')}
local t = {} for i = 1, 7998 do t[i] = i end redis.call('mset', unpack(t)) return redis.call('dbsize')
for i = 1, 2000 do redis.call('incr', 'n') end return redis.call('get', 'n')
for i = 1, 300 do redis.call('set', i, redis.call('get', i - 1) or 'first') end return redis.call('get', 300)
"""
JSON: str = r"""
return cjson.encode({{}, {1, nil, 3}, {a = {b = false}}, {[2.5] = 1}, cjson.null, true, 0.1, 1e15, -7})
return cjson.encode('a/"\\\b\f\n\r\t\0\127\200')
return {cjson.encode(nil), cjson.decode(cjson.encode({[1] = 'one', a = 2}))['1']}
return cjson.encode({[20] = 1})
return cjson.encode({[true] = 1})
return cjson.encode({0/0})
return cjson.encode(function() end)
local t = {} t[1] = t return cjson.encode(t)
return table.concat(cjson.decode(' [0.0, -5e3, -1, 0.3e-3, 1023.2, 0e10] '), ' ')
local t = cjson.decode('{"a": [1, null, "x"], "b": {"c": true}}') return {t.a, t.a[2] == cjson.null, t.b.c}
return cjson.decode('"\\ud83d\\ude00\\u00e9\\u0000\\n\\/"')
return cjson.encode(cjson.decode('[[], {}]'))
return cjson.decode(string.rep('[', 1001))
"""
BAD_JSON: list[str] = ["", "{", "[1,]", "[1 2]", '{"a" 1}', '{"a":1 2}', "1 x", "nul", '"a', r'"\x"', r'"\ud800"']
NUMBERS: list[str] = ("3.0 -7 0.1 1/3 0.1+0.2 200000000 1e15 1e18 2^53-1 2^62 2^64 1e21 1e100 1e-4 1e-5 1e-7 1.5e-10 "
                      "1234567.125 1/0 -1/0").split()
NOT_IN_SCRIPTS: list[str] = ["MULTI", "EXEC", "DISCARD", "WATCH s", "UNWATCH", "EVAL x 0", "EVALSHA x 0", "AUTH x",
                             "SCRIPT FLUSH", "HELLO", "RESET", "QUIT", "CLIENT SETNAME x", "CONFIG GET x"]
ONE: str = hashlib.sha1(b"return 1").hexdigest()
SCRIPT_COMMANDS: list[str] = [
    "EVAL 'return 1'", "EVAL '' 0", "EVAL 'return 1' x", "EVAL 'return 1' -1", "EVAL 'x y' 2 a", "EVALSHA abc 0",
    f"EVALSHA {ONE} 0", f"EVALSHA {ONE} -1", f"EVAL 'return 1' 0; EVALSHA {ONE.upper()} 0; EVALSHA_RO {ONE} 0",
    f"SCRIPT LOAD 'return 1'; SCRIPT EXISTS {ONE} {ONE.upper()} x; SCRIPT SHOW {ONE}; SCRIPT FLUSH; EVALSHA {ONE} 0",
    f"SCRIPT SHOW {ONE}; SCRIPT SHOW x", "SCRIPT", "SCRIPT other", "SCRIPT LOAD", "SCRIPT LOAD 'x y'", "SCRIPT EXISTS",
    "SCRIPT FLUSH async; SCRIPT FLUSH SYNC; SCRIPT FLUSH x", "SCRIPT KILL", "EVAL_RO '#!lua\nreturn 1' 0",
    """EVAL_RO "return redis.call('set', 's', 1)" 0; GET s""", "MULTI; EVAL 'return 1'; EXEC",
    f"MULTI; EVAL 'x y' 0; EVAL 'return 1' -1; EVALSHA {ONE} 0; SCRIPT LOAD 'return 1'; EVALSHA {ONE} 0; EXEC",
    """MULTI; SET n 1; EVAL "redis.call('incr', 'n') error('late')" 0; INCR n; EXEC""",
    """MULTI; EVAL "redis.call('set', 'n', 1)" 0; DISCARD; GET n""",
    """MULTI; SELECT 2; EVAL "redis.call('set', 'n', 1) redis.call('select', 3)" 0; GET n; EXEC; GET n""",
    """SET n 1; EVAL "return redis.call('incr', 'n')" 0; INCR n; EVAL_RO "return redis.call('get', 'n')" 0; DEL n""",
    "EVAL 'redis.setresp(3)' 0; EVAL \"return type(redis.call('get', 'none'))\" 0",
    "COMMAND GETKEYS EVAL x 2 a b c; COMMAND GETKEYS EVALSHA_RO x 1 a; COMMAND GETKEYS MOVE a 1",
    "SELECT 4294967296; SELECT 01; MOVE s 4294967296; COPY s t DB 4294967296"]
DATABASE_COMMANDS: list[str] = [
    "SELECT 15; SELECT 16; SELECT -1; SELECT x; SELECT; GET s", "CONFIG GET databases",
    "MOVE s 0; MOVE none 0; MOVE s 16; MOVE s x; MOVE none 1; MOVE s",
    f"EXPIREAT s {DATES_FROM_SECONDS}; MOVE s 1; SET s y; MOVE s 1; GET s; SELECT 1; GET s; EXPIRETIME s",
    "COPY s s DB 0; COPY s s DB 1; COPY s s DB 1; COPY s t DB 16; COPY s t DB; COPY s s DB 1 DB 2; SELECT 2; GET s",
    "SELECT 1; RESET; GET s", "SELECT 1; HELLO 3; GET s", "MULTI; SELECT 1; DISCARD; GET s",
    "MULTI; SELECT 1; SET a 1; SELECT 99; DBSIZE; EXEC; GET a", "MULTI; SELECT 1; NOSUCH; EXEC; GET s",
    "WATCH s; SET s y; MULTI; SELECT 1; EXEC; GET s",
    "SELECT 1; SET a 1; SELECT 2; SET b 1; FLUSHDB; RANDOMKEY; SELECT 1; KEYS *; SCAN 0; RANDOMKEY; SELECT 0; KEYS *",
    "SELECT 1; SET a 1; SELECT 0; FLUSHDB; SELECT 1; DBSIZE; SELECT 2; FLUSHALL; SELECT 1; DBSIZE"]


def lines(connection: int, text: str) -> Burst:
    """Commands with semicolons between them, quoted as in a shell."""
    return Burst(connection, [command(*shlex.split(line)) for line in text.split(";")])


def of_scripts() -> Iterator[Case]:
    for line in "".join([CONVERSIONS, ERRORS, EFFECTS, JSON]).splitlines():
        if line:
            yield _script(line.replace("⏎", "\n"))
    for text in BAD_JSON:
        yield _script("return cjson.decode(ARGV[1])", text)
    for number in NUMBERS:
        yield _script(f"return {{redis.call('echo', {number}), tostring({number})}}")
    for text in NOT_IN_SCRIPTS:
        yield _script("return string.match(redis.pcall(unpack(ARGV)).err, 'not allowed from script')", *text.split())
    yield _script("return '\0'")
    for text in SCRIPT_COMMANDS:
        yield text, [lines(0, f"SCRIPT FLUSH; SET s x; {text}")]
    for call in ("'get', 's'", "'set', 's', 'x'", "'set', 's', 'y', 'nx'", "'move', 's', 1", "'del', 'none'"):
        yield f"WATCH, then a script that calls {call}", [
            lines(0, "SET s x; WATCH s"), lines(1, f'EVAL "redis.call({call})" 0'),
            lines(0, """MULTI; EVAL "return redis.call('incr', 'n')" 0; EXEC; GET n""")]
    for database in (0, 1):
        for call in ("'del', 'k'", "'getdel', 'k'", "'rename', 'k', 'j'", "'move', 'k', 2", "'expire', 'k', -1"):
            yield f"WATCH in database {database}, then a script that makes the key and calls {call}", [
                lines(0, f"SELECT {database}; WATCH k"),
                lines(1, f"""SELECT {database}; EVAL "redis.call('set', 'k', 1) redis.call({call})" 0"""),
                lines(0, "MULTI; SET done 1; EXEC; MGET done k j")]


def of_databases() -> Iterator[Case]:
    for text in DATABASE_COMMANDS:
        yield text, [lines(0, f"SET s x; {text}")]
    for watched in (0, 1):
        for database in (0, 1, 2):
            for change in ("SET k 2", "DEL k", "FLUSHDB", "FLUSHALL", "MOVE k 3", "COPY k k DB 1 REPLACE"):
                yield f"WATCH in database {watched}, then {change} in {database}", [
                    lines(0, f"SET k 1; COPY k k DB 1; COPY k k DB 2; SELECT {watched}; WATCH k; SELECT 5"),
                    lines(1, f"SELECT {database}; {change}"), lines(0, "MULTI; SET done 1; EXEC; GET done")]


def _script(source: str, *arguments: str) -> Case:
    """Runs in RESP 2 on the first connection, and in RESP 3 on the second."""
    return " ".join([repr(source), *arguments]), [
        Burst(number, [command("HELLO", 2 + number), command("SET", "s", "x"),
                       command("EVAL", source, 1, "s", *arguments), command("GET", "s")]) for number in (0, 1)]
