"""Large values and many keys: no client sees the budget of an entry, or is refused for sizes that it does not have."""
import concurrent.futures
import fnmatch
import pathlib
import re

from harness import STEADY_LEADER, Node, Part
from harness.resp import Command, Connection, Reply, command

from . import servers

MB: int = 1_000_000
OK: Reply = Reply("+", b"OK")


def sizes(part: Part) -> None:
    with servers.strata(part, 1) as (node,):
        for step in (_reading_pipeline, _transactions, _patterns, _leases):
            _run(part, step, node)


def large_writes(part: Part) -> None:
    """Through a follower. It writes gigabytes."""
    for history in ("off", "on"):
        with servers.strata(part, 3, "--history", history, *STEADY_LEADER) as nodes:
            for step in (_reading_pipeline, _writing_pipelines, _unordered_transactions):
                _run(part, step, nodes[0])
            if history == "on":
                _run(part, _deletes_keep_history, nodes[0])
    with servers.strata(part, 1, "--engine", "hashlog") as (node,):
        _run(part, _flush_reads_no_keys, node)


def _run(part: Part, step: object, node: Node) -> None:
    with Connection(node.ports["resp"]) as client:
        client.call("FLUSHALL")
        client.call("SET", "large", b"v" * MB)
        part.step(step, node, client)


def _equal(part: Part, case: str, found: list[Reply], expected: list[Reply]) -> None:
    wrong = [(place, one) for place, (one, other) in enumerate(zip(found, expected, strict=False)) if one != other]
    part.check(case, found == expected, f"{len(wrong)} of {len(found)} replies differ: {wrong[:1]}")


def _in_order(part: Part, node: Node, client: Connection, commands: list[Command], expected: list[Reply]) -> None:
    """Sends a pipeline with a count after each command, while another client writes."""
    name = commands[0][0].decode()
    client.call("DEL", "count", "other")
    others = []
    with concurrent.futures.ThreadPoolExecutor(1) as pool, Connection(node.ports["resp"]) as other:
        sent = pool.submit(client.pipeline, [one for own in commands for one in (own, command("INCR", "count"))])
        while not sent.done():
            others.append(other.call("APPEND", "other", "x"))
    _equal(part, f"pipelined {name}", sent.result()[::2], expected)
    for case, found in ((f"INCR behind {name}", sent.result()[1::2]), (f"another client beside {name}", others)):
        _equal(part, case, found, [Reply(":", number + 1) for number in range(len(found))])


def _reading_pipeline(part: Part, node: Node, client: Connection) -> None:
    commands = [command("SETNX", "large", "x")] * 600 + [command("DEL", "large"), command("SETNX", "large", "x")]
    _in_order(part, node, client, commands, [Reply(":", 0)] * 600 + [Reply(":", 1)] * 2)


def _writing_pipelines(part: Part, node: Node, client: Connection) -> None:
    _in_order(part, node, client, [command("APPEND", "large", "x")] * 100, [Reply(":", MB + n + 1) for n in range(100)])
    client.call("SET", "k0", b"w" * 3 * MB)
    _in_order(part, node, client, [command("COPY", f"k{n}", f"k{n + 1}") for n in range(30)], [Reply(":", 1)] * 30)
    _in_order(part, node, client, [command("GETSET", f"k{n}", n) for n in range(30)], [Reply("$", b"w" * 3 * MB)] * 30)


def _unordered_transactions(part: Part, node: Node, _: Connection) -> None:
    """Each compares 40 MB, so that a few fill an entry."""
    keys = [f"k{number}" for number in range(40)]
    for key in keys:
        node.must("POST", "/v1/txn", {"then": [{"op": "put", "key": key, "value": "v" * MB}]})
    body = {"if": [{"key": key, "exists": True} for key in keys], "then": [{"op": "put", "key": "k", "value": "v"}]}
    with concurrent.futures.ThreadPoolExecutor(24) as pool:
        answers = list(pool.map(lambda _: node.call("POST", "/v1/txn", body), range(48)))
    refused = [answer.text for answer in answers if "no room" in answer.text or answer.status // 100 == 4]
    part.check("transactions of several connections find room", not refused, refused)


def _deletes_keep_history(part: Part, node: Node, client: Connection) -> None:
    for number in range(300):
        client.call("COPY", "large", number)
    revision = node.must("PUT", "/v1/kv/k", 1).json()["revision"]
    _equal(part, "pipelined DEL", client.pipeline([command("DEL", n) for n in range(300)]), [Reply(":", 1)] * 300)
    answer = node.call("GET", f"/v1/kv/k?revision={revision}")
    part.check("the history outlives pipelined DEL", answer.status == 200, answer)


def _transactions(part: Part, _: Node, client: Connection) -> None:
    def run(commands: list[Command], expected: list[Reply]) -> None:
        reply = client.pipeline([command("MULTI"), *commands, command("EXEC")])[-1]
        case = f"MULTI of {len(commands)} from {commands[0][0]} to {commands[-1][0]}"
        _equal(part, case, reply.value if reply.kind == "*" else [reply], expected)

    client.call("COPY", "large", "twin")
    run([command("APPEND", "log", "0123456789")] * 4000, [Reply(":", 10 * n + 10) for n in range(4000)])
    for words, reply, count in ((("STRLEN", "large"), Reply(":", MB), 300), (("TTL", "large"), Reply(":", -1), 1200),
                                (("GETRANGE", "large", -2, -1), Reply("$", b"vv"), 300),
                                (("EXISTS", "large", "twin"), Reply(":", 2), 600)):
        run([command(*words)] * count, [reply] * count)
        run([command(*words)] * count + [command("SET", "k", 1)], [reply] * count + [OK])
    run([command("SETRANGE", "large", n, "x") for n in range(1200)], [Reply(":", MB)] * 1200)
    run([command("EXPIRE", "large", 100_000)] * 100, [Reply(":", 1)] * 100)
    run([command("RENAME", "twin", "k"), command("RENAME", "k", "twin")] * 50, [OK] * 100)
    length = command("STRLEN", "twin")
    run([length, command("APPEND", "twin", "x"), length, command("STRLEN", "large"), command("FLUSHALL"),
         command("STRLEN", "large")], [*(Reply(":", size) for size in (MB, MB + 1, MB + 1, MB)), OK, Reply(":", 0)])


def _patterns(part: Part, _: Node, client: Connection) -> None:
    keys = sorted(f"{'session:' * 8}{number:032x}" for number in range(1000))
    client.call("DEL", "large")
    client.call("MSET", *(word for key in keys for word in (key, 1)))
    for pattern in ("*[0123456789abcdef]", "*[ABCDEFGHIJKLMNOPQRSTUVWXYZ7]*", "*" + "[ -~]" * 40 + "f",
                    "*" + "?" * 40 + "f*"):
        expected = Reply("*", [Reply("$", key.encode()) for key in fnmatch.filter(keys, pattern)])
        found = [client.call("KEYS", pattern), client.call("SCAN", 0, "MATCH", pattern, "COUNT", 2000)]
        _equal(part, f"KEYS and SCAN of {pattern[:30]}", found, [expected, Reply("*", [Reply("$", b"0"), expected])])


def _leases(part: Part, node: Node, client: Connection) -> None:
    lease = node.must("POST", "/v1/leases", {"ttl": "1h"}).json()["id"]
    node.must("PUT", f"/v1/kv/held?lease={lease}", 1)
    client.pipeline([command("COPY", "held", "copy"), command("PERSIST", "copy"), command("COPY", "held", "set"),
                     command("SET", "set", 2, "KEEPTTL")])
    node.must("DELETE", f"/v1/leases/{lease}")
    found = [client.call("EXISTS", key) for key in ("copy", "set")]
    _equal(part, "a copy ends with the lease, unless SET has replaced it", found, [Reply(":", 0), Reply(":", 1)])


def _flush_reads_no_keys(part: Part, node: Node, client: Connection) -> None:
    def bytes_read() -> int:
        return int(re.search(r"rchar: (\d+)", pathlib.Path(f"/proc/{node.process.pid}/io").read_text())[1])

    for start in range(0, 100_000, 1000):
        client.call("MSET", *(word for number in range(start, start + 1000) for word in (f"{number:032}", 1)))
    before = bytes_read()
    _equal(part, "FLUSHALL", [client.call("FLUSHALL"), client.call("DBSIZE")], [OK, Reply(":", 0)])
    part.check("FLUSHALL on the hash log does not read the keys", bytes_read() - before < MB, bytes_read() - before)
