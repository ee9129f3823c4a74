"""Scripts that run at once on three nodes act as if they ran one after another, and none of them starves."""
import concurrent.futures
import threading
import time
from collections.abc import Callable
from typing import Any

from harness import WAIT_SECONDS, Failure, Node, Part
from harness.resp import Connection, Reply, command

from . import servers
from .applications import equal

ADD_ONE: str = "local n = (redis.call('get', KEYS[1]) or 0) + 1 redis.call('set', KEYS[1], n) return n"
SLOWLY_ADD_ONE: str = ADD_ONE.replace("redis.call('set'", "for i = 1, 3e5 do end redis.call('set'")
# The two accounts are in different databases if ARGV[2] is not 0.
TRANSFER: str = """
local a = redis.call('get', 'a') redis.call('set', 'a', a - ARGV[1]) redis.call('select', ARGV[2])
local b = redis.call('get', 'b') redis.call('set', 'b', b + ARGV[1]) return a + b"""
SUM: str = "local a = redis.call('get', 'a') redis.call('select', ARGV[1]) return a + redis.call('get', 'b')"


def atomicity(part: Part) -> None:
    with servers.strata(part, 3) as nodes:
        for step in (_one_key, _slow_script, _transfers, _decisions, _fresh_reads, _effects):
            with Connection(nodes[0].ports["resp"]) as client:
                client.call("FLUSHALL")
                part.step(step, nodes, client)


def _value(reply: Reply) -> Any:
    if reply.kind in ("-", "closed"):
        raise Failure(f"a client got {reply}")
    return reply.value


def _race(nodes: list[Node], actions: list[Callable[[Connection], Any]], least: int) -> list[list[Any]]:
    """Each action has a connection, and repeats until all have run `least` times. So no starved one is left alone."""
    results: list[list[Any]] = [[] for _ in actions]
    has_failed, deadline = threading.Event(), time.monotonic() + WAIT_SECONDS

    def repeat(place: int) -> None:
        try:
            with Connection(nodes[place % len(nodes)].ports["resp"]) as client:
                while min(map(len, results)) < least and not has_failed.is_set():
                    if time.monotonic() > deadline:
                        raise Failure(f"a client starves; the clients' turns: {sorted(map(len, results))}")
                    results[place].append(actions[place](client))
        except Exception:
            has_failed.set()
            raise

    with concurrent.futures.ThreadPoolExecutor(len(actions)) as pool:
        list(pool.map(repeat, range(len(actions))))
    return results


def _calling(*words: object) -> Callable[[Connection], Any]:
    return lambda client: _value(client.call(*words))


def _check_count(part: Part, case: str, client: Connection, results: list[list[int]]) -> None:
    counts: list[int] = sorted(count for own in results for count in own)
    part.check(f"{case} get each number once", counts == list(range(1, len(counts) + 1)), counts)
    equal(part, f"the sum of {case}", client.call("GET", "n"), Reply("$", b"%d" % len(counts)))


def _one_key(part: Part, nodes: list[Node], client: Connection) -> None:
    results = _race(nodes, [_calling("EVAL", ADD_ONE, 1, "n")] * 64, least=20 if part.is_full else 3)
    _check_count(part, "64 clients on one key", client, results)
    part.notes.append(f"64 clients on one key had {min(map(len, results))} to {max(map(len, results))} turns")


def _slow_script(part: Part, nodes: list[Node], client: Connection) -> None:
    """The script needs a few milliseconds from its read to its write, and others change the key meanwhile."""
    rivals = [_calling("INCR", "n")] * 3 + [_calling("EVAL", ADD_ONE, 1, "n")] * 3
    results = _race(nodes, [_calling("EVAL", SLOWLY_ADD_ONE, 1, "n")] * 3 + rivals, least=10 if part.is_full else 2)
    _check_count(part, "slow scripts among fast writers", client, results)


def _transfers(part: Part, nodes: list[Node], client: Connection) -> None:
    for database in (0, 7):
        def read_in_multi(reader: Connection, database: int = database) -> int:
            replies = _value(reader.pipeline([
                command("MULTI"), command("GET", "a"), command("SELECT", database), command("GET", "b"),
                command("SELECT", 0), command("EXEC")])[-1])
            return int(replies[0].value) + int(replies[2].value)

        client.pipeline([command("MSET", "a", 500, "b", 500), command("COPY", "b", "b", "DB", 7, "REPLACE")])
        writers = [_calling("EVAL", TRANSFER, 0, amount, database) for amount in (1, -7, 30)]
        readers = [_calling("EVAL_RO", SUM, 0, database)] * 3 + [read_in_multi] * 3
        results = _race(nodes, writers + readers, least=200 if part.is_full else 15)
        equal(part, f"the sums during transfers to database {database}", set().union(*results), {1000})
        moved: int = sum(amount * len(own) for amount, own in zip((1, -7, 30), results, strict=False))
        equal(part, "the account after the transfers", int(client.call("GET", "a").value), 500 - moved)


def _decisions(part: Part, nodes: list[Node], client: Connection) -> None:
    """Each client writes only its own key, so only the check of what a script has read can keep a second one out."""
    keys: list[str] = [f"seat:{number}" for number in range(6)]
    for taken in ("redis.call('exists', unpack(KEYS))", "#redis.call('keys', 'seat:*')", "redis.call('dbsize')",
                  "#redis.call('scan', 0, 'count', 100)[2]"):
        take: str = f"if {taken} > 0 then return 0 end redis.call('set', ARGV[1], 1) return 1"

        def sit(key: str, take: str = take) -> Callable[[Connection], int]:
            def action(own: Connection) -> int:
                if not _value(own.call("EVAL", take, len(keys), *keys, key)):
                    return 1
                return _value(own.pipeline([command("EXISTS", *keys), command("DEL", key)])[0])
            return action

        results = _race(nodes, [sit(key) for key in keys], least=200 if part.is_full else 15)
        equal(part, f"the seats in use, where a script takes one if {taken} is 0", set().union(*results), {1})


def _fresh_reads(part: Part, nodes: list[Node], client: Connection) -> None:
    with Connection(nodes[-1].ports["resp"]) as writer:
        found: list[Reply] = []
        for number in range(50):
            writer.call("EVAL", ADD_ONE, 1, "n")
            found.append(client.call(("EVAL", "EVAL_RO")[number % 2], "return redis.call('get', 'n') + 0", 0))
    equal(part, "a follower's script after each write", found, [Reply(":", number + 1) for number in range(50)])


def _effects(part: Part, nodes: list[Node], client: Connection) -> None:
    """Replicas that ran the text would each store another value."""
    value: bytes = _value(client.call("EVAL", """
        local value = math.random() .. redis.call('time')[2] .. tostring({}) .. os.clock()
        redis.call('set', 'drawn', value) return value""", 0))
    for node in nodes:
        with Connection(node.ports["resp"]) as reader:
            equal(part, f"a random value at {node.name}", reader.call("GET", "drawn").value, value)
    part.eventually("the replicas are equal",
                    lambda: len({str(node.must("GET", "/hash").json()["hash"]) for node in nodes}) == 1)
