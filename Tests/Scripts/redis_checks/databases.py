"""Databases 1 to 15 are apart from each other and from the other protocols, last, and are counted in INFO."""
import base64
import contextlib
import http.client
import json
import re
import shutil
import subprocess

import redis
from harness import HOST, WAIT_SECONDS, Failure, Node, Part, free_port, wait

from . import servers
from .applications import DAY_SECONDS, equal

EXPORTER: str = "prometheus-redis-exporter"
# A store that puts a prefix before the keys of a database could take some of these for another database's.
KEYS: list[bytes] = [b"k", b"1:k", b"\x00", b"\x00\x01k", b"\x01k", b"\xff", b"\xff\x01k", b"\xff\xff\x01k",
                     b"\xff" * 65_536]
ALL_KEYS: dict[str, str] = {"key": "AA==", "range_end": "AA=="}


def databases(part: Part) -> None:
    with servers.strata(part, 1, "--history", "on") as (node,):
        _run(part, node, _apart, _scan, _expiry, _keyspace_section, _other_protocols, _watch, _restart)
    if part.is_full:
        with servers.strata(part, 3, "--history", "on") as nodes:
            _run(part, nodes[0], _apart, _scan, _expiry, _keyspace_section, _other_protocols, _restart)
        with servers.strata(part, 1, "--engine", "hashlog") as (node,):
            _run(part, node, _apart, _expiry, _keyspace_section, _counting_script, _restart)


def _run(part: Part, node: Node, *steps: object) -> None:
    for step in steps:
        _client(node, 0).flushall()
        part.step(step, node)


def _client(node: Node, database: int) -> redis.Redis:
    return redis.Redis(HOST, node.ports["resp"], database, socket_timeout=WAIT_SECONDS)


def _fill(node: Node) -> None:
    for database in range(16):
        _client(node, database).mset(dict.fromkeys(KEYS, database))


def _check_filled(part: Part, case: str, node: Node, emptied: set[int]) -> None:
    for database in range(16):
        client: redis.Redis = _client(node, database)
        value, count = (None, 0) if database in emptied else (b"%d" % database, len(KEYS))
        equal(part, f"database {database} {case}", [client.mget(KEYS), client.dbsize()], [[value] * len(KEYS), count])


def _apart(part: Part, node: Node) -> None:
    _fill(node)
    for database in (0, 1, 14):
        _client(node, database).flushdb()
    _check_filled(part, "after FLUSHDB of 0, 1 and 14", node, {0, 1, 14})
    _client(node, 3).flushall()
    _check_filled(part, "after FLUSHALL", node, set(range(16)))
    equal(part, "CLIENT INFO's database", _client(node, 12).client_info()["db"], 12)


def _scan(part: Part, node: Node) -> None:
    _fill(node)
    for database in (0, 1, 15):
        client: redis.Redis = _client(node, database)
        client.mset({f"{database}/{number}": 1 for number in range(100)})
        expected: list[bytes] = sorted([*KEYS, *(b"%d/%d" % (database, number) for number in range(100))])
        part.check(f"SCAN in pages and KEYS list database {database}",
                   sorted(client.scan_iter(count=7)) == sorted(client.keys()) == expected)
        equal(part, f"the keys at the end of database {database}", len(client.keys(b"\xff*")), 4)
        part.check(f"RANDOMKEY stays in database {database}", all(client.randomkey() in expected for _ in range(20)))


def _expiry(part: Part, node: Node) -> None:
    _client(node, 0).set("k", 1)
    _client(node, 4).set("k", 1, ex=DAY_SECONDS)
    _client(node, 3).pipeline().set("k", 1, px=50).set("moved", 1, px=50).move("moved", 5).execute()
    part.eventually("keys that nobody reads end in their databases",
                    lambda: [_client(node, database).dbsize() for database in (0, 3, 4, 5)] == [1, 0, 1, 0])


def _fill_for_counts(node: Node) -> None:
    _client(node, 0).set("k", 1)
    _client(node, 11).pipeline().mset({"a": 1, "b": 1}).set("c", 1, ex=DAY_SECONDS).execute()


def _keyspace_section(part: Part, node: Node) -> None:
    def counts(*sections: str) -> dict[str, tuple[int, int]]:
        return {name: (line["keys"], line["expires"]) for name, line in _client(node, 2).info(*sections).items()
                if re.fullmatch(r"db\d+", name)}

    part.eventually("INFO keyspace lists no empty database", lambda: not counts("keyspace"))
    _fill_for_counts(node)
    for sections in (["keyspace"], ["all"], []):
        part.eventually(f"INFO {sections} counts the keys and deadlines of each database",
                        lambda sections=sections: counts(*sections) == {"db0": (1, 0), "db11": (3, 1)})


def _counting_script(part: Part, node: Node) -> None:
    """Without an order of the keys, a write can't depend on all of them."""
    client: redis.Redis = _client(node, 0)
    client.set("one", 1)
    equal(part, "a script that only counts", client.eval("return redis.call('DBSIZE')", 0), 1)
    try:
        answer: object = client.eval("return redis.call('SET', 'count', redis.call('DBSIZE'))", 0)
    except redis.ResponseError as error:
        answer = error
    part.check("a script that counts and writes is refused", "LSM engine" in str(answer), answer)
    equal(part, "the keys after it", client.dbsize(), 1)


def _other_protocols(part: Part, node: Node) -> None:
    _fill(node)
    _client(node, 1).set("hidden", 1)
    found = node.must("POST", "/v3/kv/range", ALL_KEYS).json()
    rows: list[list[bytes]] = [[base64.b64decode(row[name]) for name in ("key", "value")] for row in found["kvs"]]
    equal(part, "etcd's range of all keys", [int(found["count"]), rows],
          [len(KEYS), [[key, b"0"] for key in sorted(KEYS)]])
    equal(part, "the keys that HTTP lists", node.must("GET", "/v1/kv?prefix=").text.count('"modRevision"'), len(KEYS))
    equal(part, "HTTP's status for a key of database 1", node.call("GET", "/v1/kv/hidden").status, 404)
    part.check("the console hides database 1", "hidden" not in node.must("GET", "/console/keys").text)
    _client(node, 1).delete("hidden")
    for method, path, body in (("DELETE", "/v1/kv?all=true", None), ("POST", "/v3/kv/deleterange", ALL_KEYS)):
        _fill(node)
        node.must(method, path, body)
        _check_filled(part, f"after {method} {path}", node, {0})


def _watch(part: Part, node: Node) -> None:
    """A watch of all keys, once while the writes happen and once from the history."""
    def watch(stack: contextlib.ExitStack, **options: int) -> http.client.HTTPResponse:
        link = http.client.HTTPConnection(node.address("http"), timeout=WAIT_SECONDS)
        stack.callback(link.close)
        link.request("POST", "/v3/watch", json.dumps({"create_request": {**ALL_KEYS, **options}}))
        return link.getresponse()

    def keys_until_last(stream: http.client.HTTPResponse) -> list[bytes]:
        keys: list[bytes] = []
        while b"last" not in keys:
            if (result := json.loads(stream.readline())["result"]).get("canceled"):
                raise Failure(f"the watch has ended: {result}")
            keys += [base64.b64decode(event["kv"]["key"]) for event in result.get("events", [])]
        return keys

    with contextlib.ExitStack() as stack:
        live: http.client.HTTPResponse = watch(stack)
        revision: int = int(json.loads(live.readline())["result"]["header"]["revision"])
        other: redis.Redis = _client(node, 1)
        other.mset({"hidden": 1, "moved": 1})
        other.move("moved", 0)
        other.flushdb()
        _client(node, 0).set("last", 1)
        for name, stream in (("a watch", live), ("the history", watch(stack, start_revision=revision + 1))):
            equal(part, f"the keys in {name}", keys_until_last(stream), [b"moved", b"last"])


def _restart(part: Part, node: Node) -> None:
    for stop in (node.kill, node.stop):
        _fill(node)
        _client(node, 2).flushdb()
        _client(node, 0).eval("redis.call('select', 9) redis.call('expire', 'k', ARGV[1])", 0, DAY_SECONDS)
        stop()
        node.start()
        node.wait_until_ready()
        _check_filled(part, f"after a {stop.__name__} and a start", node, {2})
        equal(part, "the deadlines after it", [_client(node, each).ttl("k") > 0 for each in (0, 9)], [False, True])


def exporter(part: Part) -> None:
    """Debian's redis_exporter."""
    if not shutil.which(EXPORTER):
        raise Failure(f"{EXPORTER} is missing; run Scripts/setup --tests")
    with servers.strata(part, 1) as (node,):
        _fill_for_counts(node)
        address: str = f"{HOST}:{free_port()}"
        process = subprocess.Popen([EXPORTER, "-redis.addr", f"redis://{node.address('resp')}", "-web.listen-address",
                                    address], env={}, executable=shutil.which(EXPORTER), stderr=subprocess.DEVNULL)
        try:
            samples: list[str] = wait("redis_exporter", lambda: _scrape(address))
        finally:
            process.kill()
            process.wait()
        for sample in ('redis_up 1', 'redis_db_keys{db="db0"} 1', 'redis_db_keys{db="db11"} 3',
                       'redis_db_keys_expiring{db="db11"} 1', 'redis_db_keys{db="db15"} 0'):
            part.check(f"redis_exporter shows {sample}", sample in samples,
                       [line for line in samples if line.startswith(sample.split()[0])])


def _scrape(address: str) -> list[str]:
    with contextlib.suppress(OSError), contextlib.closing(
            http.client.HTTPConnection(address, timeout=WAIT_SECONDS)) as link:
        link.request("GET", "/metrics")
        return link.getresponse().read().decode().splitlines()
    return []
