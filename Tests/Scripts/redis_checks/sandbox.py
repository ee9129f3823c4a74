"""What a script can't do: reach the machine, change other scripts, hold up other clients, or exceed its caller."""
import concurrent.futures
import contextlib
import os
import pathlib
import time

from harness import Node, Part, wait
from harness.resp import Connection, Reply, command

from . import servers
from .applications import equal

OK: Reply = Reply("+", b"OK")
ABSENT: list[str] = ["io", "debug", "package", "require", "module", "dofile", "loadfile", "print", "getfenv", "setfenv",
                     "newproxy", "os.execute", "os.exit", "os.getenv", "os.remove", "os.rename", "os.tmpname",
                     "os.setlocale"]
TAMPERING: list[str] = [
    "left = 1", "rawset(_G, 'left', 1)", "rawset(redis, 'call', 1)", "rawset(string, 'upper', 1)",
    "table.insert(math, 1)", "getmetatable('').__index.upper = 1", "rawset(getmetatable(''), '__index', {})",
    "setmetatable(math, {__index = function() return 1 end})", "getmetatable(redis).__index.call = 1",
    "loadstring('left = 1')()", "select(2, pairs(string)).upper = 1", "rawset(getmetatable(_G), '__index', {left = 1})"]
WITNESS: str = ("return {redis.call('echo', ('a'):upper()), string.upper('b'), type(math[1]), "
                "(pcall(function() return left end))}")
# --short runs the first two.
ENDLESS: list[str] = [
    "while true do pcall(coroutine.wrap(function() while true do pcall(function() while true do end end) end end)) end",
    "string.find(string.rep('a', 200), string.rep('a*', 30) .. 'b')",
    "while true do end",
    "while true do pcall(function() while true do end end) end",
    "coroutine.resume(coroutine.create(function() while true do end end))",
    "local function spin() while true do end end xpcall(spin, spin)",
    "local function again() return again() end again()",
    "while true do redis.pcall('get', 'other') end",
    "string.gsub(string.rep('a', 1e6), '.-.-b', '')",
    "local text = string.rep('a', 8e6) while true do text:find(text:sub(4e6) .. 'b', 1, true) end",
    "while true do string.rep('', 2^31 - 1) end"]
# Each stops by itself near 256 MiB, so a server without a bound fails the check and does not exhaust the machine.
MEGABYTE: str = "local m = string.rep('x', 2^20) "
HOGS: list[str] = [
    "return #string.rep('x', 2^28)",
    "local s = 'x' for i = 1, 28 do s = s .. s end",
    "local t = {} for i = 1, 2^24 do t[i] = i end",
    MEGABYTE + "pcall(function() local t = {} for i = 1, 256 do t[i] = m .. i end end)",
    MEGABYTE + "coroutine.wrap(function() local t = {} for i = 1, 256 do t[i] = m .. i end end)()",
    MEGABYTE + "for i = 1, 8 do m = {m, m} end return #cjson.encode(m)",
    MEGABYTE + "for i = 1, 8 do m = {m, m} end return m",
    MEGABYTE + "for i = 1, 256 do redis.call('set', i, m) end"]
TOO_DEEP: list[str] = [
    "local function f() return 1 + f() end f()",
    "local function f() string.gsub('a', 'a', f) end f()",
    "local function f() assert(pcall(f)) end f()",
    "local function f() coroutine.wrap(f)() end f()",
    "return setmetatable({}, {__index = function(t, k) return t[k] end}).a",
    "error(setmetatable({}, {__index = function(t) error(t) end, __tostring = function(t) error(t) end}))",
    "return " + "(" * 100_000 + "1" + ")" * 100_000,
    "local t = {} t[1] = t return t",
    "local t = {} for i = 1, 1e5 do t = {t} end return t",
    "pcall(cjson.decode_max_depth, 1e9) cjson.decode(string.rep('[', 1e6))",
    "pcall(cjson.encode_max_depth, 1e9) local t = {} t[1] = t cjson.encode(t)",
    "string.find(string.rep('a', 1e6), string.rep('a?', 1e6)) error('a match is fine too')"]


def sandbox(part: Part) -> None:
    with servers.strata(part, 1) as (node,):
        for step in (_machine, _other_scripts, _recursion, _memory, _kill, _time):
            with Connection(node.ports["resp"]) as client:
                client.call("FLUSHALL")
                part.step(step, node, client)


def _machine(part: Part, _: Node, client: Connection) -> None:
    for name in ABSENT:
        reply: Reply = client.call("EVAL", f"return type(assert({name}))", 0)
        part.check(f"a script has no {name}", reply.kind == "-" and b"user_script" in reply.value, reply)
    bytecode: Reply = client.call("EVAL", "return string.dump(function() return 7 end)", 0)
    part.check("string.dump gives bytecode to try", bytecode.kind == "$", bytecode)
    for way, source in (("EVAL", bytecode.value), ("EVAL with a shebang", b"#!lua\n" + bytecode.value),
                        ("loadstring", "return loadstring(ARGV[1])()"),
                        ("load", "return load(function() return table.remove(ARGV) end)()")):
        reply = client.call("EVAL", source, 0, bytecode.value)
        part.check(f"{way} runs no bytecode", reply.kind == "-", reply)


def _other_scripts(part: Part, _: Node, client: Connection) -> None:
    """The calls are repeated because a node may have several interpreters."""
    expected: Reply = Reply("*", [Reply("$", b"A"), Reply("$", b"B"), Reply("$", b"nil"), Reply("$", None)])
    for source in TAMPERING:
        replies: list[Reply] = client.pipeline([command("EVAL", source, 0), command("EVAL", WITNESS, 0)] * 8)
        equal(part, f"a script after `{source}`", replies[1::2], [expected] * 8)


def _recursion(part: Part, _: Node, client: Connection) -> None:
    for source in TOO_DEEP:
        equal(part, f"`{source[:80]}`, then PING", [client.first_leaf("EVAL", source, 0).kind, client.call("PING")],
              ["-", Reply("+", b"PONG")])


def _memory(part: Part, _: Node, client: Connection) -> None:
    for source in HOGS:
        _ends_without_writes(part, client, source, client.call("EVAL", _after_a_write(source), 0))
    source = MEGABYTE + "local t = {} for i = 1, 200 do t[i % 12] = m .. i end return #t[0]"
    equal(part, "a script that holds 12 MiB and drops more", client.call("EVAL", source, 0), Reply(":", 2**20 + 3))


def _kill(part: Part, node: Node, client: Connection) -> None:
    with concurrent.futures.ThreadPoolExecutor(1) as pool, Connection(node.ports["resp"]) as other:
        running = pool.submit(client.pipeline, [command("EVAL", ENDLESS[3], 0), command("PING")])
        wait("SCRIPT KILL to find the script", lambda: running.done() or other.call("SCRIPT", "KILL") == OK)
        killed, after = running.result()
    part.check("SCRIPT KILL ends a script", killed.kind == "-" and b"killed by user" in killed.value, killed)
    equal(part, "the command behind a killed script", after, Reply("+", b"PONG"))


def _time(part: Part, node: Node, client: Connection) -> None:
    for source in ENDLESS if part.is_full else ENDLESS[:2]:
        with concurrent.futures.ThreadPoolExecutor(1) as pool, contextlib.ExitStack() as stack:
            others: list[Connection] = [stack.enter_context(Connection(node.ports["resp"])) for _ in range(4)]
            begin: float = time.monotonic()
            running = pool.submit(client.call, "EVAL", _after_a_write(source), 0)
            rounds: list[tuple[float, float]] = []
            while not running.done():
                start: float = time.monotonic()
                if all(map(_is_served, others)):
                    rounds.append((start - begin, time.monotonic() - begin))
                time.sleep(0.05)
            seconds: float = time.monotonic() - begin
        # A pattern may be refused at once, and then nobody has waited.
        part.check(f"others are served during `{source}`",
                   seconds < 2 or any(start > seconds / 5 and end < seconds * 4 / 5 for start, end in rounds), rounds)
        client.call("DEL", "other")
        _ends_without_writes(part, client, source, running.result())
    part.eventually("no script goes on after its error", lambda: _is_idle(node))


def _is_served(client: Connection) -> bool:
    """The key that the endless script has written is neither visible nor locked."""
    return client.pipeline([
        command("SET", "other", 1), command("EVAL", "return redis.call('incr', 'other')", 0),
        command("EXISTS", "written")]) == [OK, Reply(":", 2), Reply(":", 0)]


def _is_idle(node: Node) -> bool:
    def ticks() -> int:
        return sum(map(int, pathlib.Path(f"/proc/{node.process.pid}/stat").read_text().split(")")[-1].split()[11:13]))

    before: int = ticks()
    time.sleep(0.5)
    return ticks() - before < os.sysconf("SC_CLK_TCK") / 10


def _after_a_write(source: str) -> str:
    return f"redis.call('set', 'written', 1) {source}"


def _ends_without_writes(part: Part, client: Connection, source: str, reply: Reply) -> None:
    part.check(f"`{source}` ends with an error", reply.kind == "-", reply.value if reply.kind == "-" else reply.kind)
    equal(part, f"DBSIZE after `{source}`", client.call("DBSIZE"), Reply(":", 0))
    client.call("FLUSHALL")


def permissions(part: Part) -> None:
    """A permission for a key holds in every database."""
    with part.cluster(1) as cluster, contextlib.ExitStack() as stack:
        def connect(token: str | None) -> Connection:
            client = stack.enter_context(Connection(cluster.nodes[0].ports["resp"], cluster.context()))
            if token:
                equal(part, "AUTH", client.call("AUTH", token), OK)
            return client

        admin: Connection = connect(cluster.token)
        users: dict[str, Connection] = {name: connect(cluster.add_user(name, granted)) for name, granted in {
            "owner": ["read:key:app/*", "write:key:app/*"], "reader": ["read:key:app/*"],
            "writer": ["write:key:app/*"]}.items()}
        for database in (0, 1):
            for client in (admin, *users.values()):
                client.call("SELECT", database)
            admin.call("MSET", "app/a", "open", "salary", "secret")
            _try_calls(part, admin, users, database)
        reply: Reply = connect(None).call("EVAL", "return 1", 0)
        part.check("EVAL needs a sign-in", reply.kind == "-" and reply.value.startswith(b"NOAUTH"), reply)


def _try_calls(part: Part, admin: Connection, users: dict[str, Connection], database: int) -> None:
    source: str = "return redis.call(unpack(ARGV))"
    digest: bytes = admin.call("SCRIPT", "LOAD", source).value
    # Compares the reply inside the script, so that a value can't leave by a refusal that comes only afterwards.
    peek: str = "local r = redis.pcall(unpack(ARGV)) error(type(r) == 'table' and r.err or 'it ran')"
    for line, allowed in (
            ("GET app/a", "owner reader"), ("SET app/b 1", "owner writer"), ("GETSET app/b 1", "owner"),
            ("KEYS app/*", "owner reader"), ("COPY app/a app/c DB 2", "owner"), ("MOVE app/b 3", "owner"),
            ("GET salary", ""), ("MGET app/a salary", ""), ("EXISTS salary", ""), ("SET salary 1", ""),
            ("COPY salary app/d DB 2", ""), ("COPY app/a salary DB 2", ""), ("MOVE salary 2", ""), ("KEYS *", ""),
            ("DBSIZE", ""), ("RANDOMKEY", ""), ("FLUSHDB", ""), ("FLUSHALL", "")):
        words: list[str] = line.split()
        for name, client in users.items():
            ways: dict[str, Reply] = {
                "alone": client.call(*words), "by EVAL": client.call("EVAL", source, 0, *words),
                "by the administrator's script": client.call("EVALSHA", digest, 0, *words),
                "by EVAL in MULTI": client.pipeline(
                    [command("MULTI"), command("EVAL", source, 0, *words), command("EXEC")])[-1]}
            if name not in allowed.split():
                ways["by redis.pcall"] = client.call("EVAL", peek, 0, *words)
            for way, reply in ways.items():
                if way.endswith("MULTI") and reply.kind == "*":
                    reply = reply.value[0]
                is_denied: bool = reply.kind == "-" and (b"NOPERM" in reply.value or b"ACL failure" in reply.value)
                part.check(f"{line} in database {database}, as {name}, {way}",
                           reply.kind != "-" if name in allowed.split() else is_denied, reply)
    equal(part, "the kind of a reader's reply to INFO", users["reader"].call("EVAL", source, 0, "INFO").kind, "-")
    equal(part, "the key that nobody may write", admin.call("GET", "salary"), Reply("$", b"secret"))
