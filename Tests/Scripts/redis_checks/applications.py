"""Runs Django's cache, Flask-Caching, redis-py, redis-cli and redis-benchmark against a follower, all unmodified."""
import concurrent.futures
import contextlib
import subprocess

import django.conf
import django.core.cache
import django.test
import flask
import flask_caching
import redis
from harness import HOST, WAIT_SECONDS, Node, Part

from . import servers

DAY_SECONDS: int = 86_400


def applications(part: Part) -> None:
    with servers.strata(part, 3) as nodes:
        for step in (_django, _flask, _pipelines, _expiry, _optimistic_locking, _scan, _benchmark):
            _client(nodes[0]).flushall()
            part.step(step, nodes[0])


def _client(node: Node, **options: object) -> redis.Redis:
    return redis.Redis(HOST, node.ports["resp"], socket_timeout=WAIT_SECONDS, **options)


def equal(part: Part, case: str, found: object, expected: object) -> None:
    part.check(f"{case} should give {str(expected)[:100]}", found == expected, repr(found))


def _run(node: Node, program: str, *words: str) -> subprocess.CompletedProcess:
    return subprocess.run([program, "-h", HOST, "-p", str(node.ports["resp"]), *words], capture_output=True, text=True,
                          timeout=WAIT_SECONDS)


def django_caches(caches: dict[str, dict]) -> contextlib.AbstractContextManager:
    """Django's setting CACHES, for the time of a block."""
    if not django.conf.settings.configured:
        django.conf.settings.configure()
    return django.test.override_settings(CACHES=caches)


def _django(part: Part, node: Node) -> None:
    with django_caches({"default": {
            "BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": f"redis://{node.address('resp')}",
            "TIMEOUT": DAY_SECONDS, "OPTIONS": {"socket_timeout": WAIT_SECONDS}}}):
        _django_cache(part)


def _django_cache(part: Part) -> None:
    cache, many = django.core.cache.cache, {f"many{number}": [number] for number in range(2000)}
    cache.set("user", {"name": "Ada"})
    equal(part, "Django's get", [cache.get("user"), cache.get("none", 5)], [{"name": "Ada"}, 5])
    equal(part, "Django's add", [cache.add("n", 1), cache.add("n", 2), cache.get_or_set("n", 3)], [True, False, 1])
    equal(part, "Django's incr and decr", [cache.incr("n", 10), cache.decr("n")], [11, 10])
    equal(part, "Django's touch", [cache.touch("n", None), cache.touch("n"), cache.touch("none")], [True, True, False])
    equal(part, "Django's set_many and get_many", [cache.set_many(many), cache.get_many([*many, "none"])], [[], many])
    cache.delete_many(many)
    equal(part, "Django's delete_many", cache.get_many(many), {})
    equal(part, "Django's incr_version", [cache.incr_version("n"), cache.get("n", version=2)], [2, 10])
    cache.set("user", "at once", timeout=0)
    equal(part, "Django's timeout of 0", [cache.has_key("user"), cache.delete("user")], [False, False])
    equal(part, "Django's clear", [cache.clear(), cache.get("n", version=2)], [True, None])


def _flask(part: Part, node: Node) -> None:
    application, calls = flask.Flask("check"), []
    cache = flask_caching.Cache(application, config={
        "CACHE_TYPE": "RedisCache", "CACHE_REDIS_URL": f"redis://{node.address('resp')}?socket_timeout={WAIT_SECONDS}",
        "CACHE_DEFAULT_TIMEOUT": DAY_SECONDS})

    @application.route("/")
    @cache.cached()
    def page() -> str:
        calls.append("page")
        return "hello"

    @cache.memoize()
    def square(number: int) -> int:
        calls.append(number)
        return number * number

    equal(part, "Flask's cached view", [application.test_client().get("/").text for _ in range(2)], ["hello"] * 2)
    with application.app_context():
        squares: list[int] = [square(3), square(3)]
        cache.delete_memoized(square)
        equal(part, "Flask's memoize", [*squares, square(3), calls], [9, 9, 9, ["page", 3, 3]])
        equal(part, "Flask's add", [cache.add("a", 1), cache.add("a", 2) or False, cache.get("a")], [True, False, 1])
        cache.set_many({"b": "x", "c": [1]})
        equal(part, "Flask's get_many", cache.get_many("b", "none", "c"), ["x", None, [1]])
        cache.delete_many("b", "c")
        equal(part, "Flask's has", [bool(cache.has("a")), bool(cache.has("b"))], [True, False])
        _client(node).set("foreign", 1)
        cache.clear()
        equal(part, "Flask's clear, which keeps others' keys", _client(node).keys(), [b"foreign"])


def _pipelines(part: Part, node: Node) -> None:
    for options in ({}, {"protocol": 2}, {"protocol": 3}):
        client: redis.Redis = _client(node, **options)
        replies = client.pipeline().set("n", 1, ex=DAY_SECONDS).incr("n").get("n").delete("n").exists("n").execute()
        equal(part, f"redis-py's pipeline with {options}", replies, [True, 2, b"2", 1, 0])
        replies = client.pipeline().set("s", "x").incr("s").append("s", "y").execute(raise_on_error=False)
        part.check("an error in a pipeline leaves the rest", isinstance(replies[1], redis.ResponseError)
                   and replies[2] == 2, replies)
        part.check("redis-py reads INFO", {"redis_version", "arch_bits", "cluster_enabled"} <= client.info().keys())
        equal(part, "redis-py's reading of COMMAND", client.command()["mset"]["step_count"], 2)


def _expiry(part: Part, node: Node) -> None:
    client: redis.Redis = _client(node)
    client.set("kept", 1, ex=DAY_SECONDS)
    client.set("read", 1, px=50)
    part.eventually("a key that is read ends", lambda: client.get("read") is None)
    client.set("unread", 1, px=50)
    part.eventually("a key that nobody reads ends", lambda: client.dbsize() == 1)
    equal(part, "KEYS after the deadlines", client.keys(), [b"kept"])


def _optimistic_locking(part: Part, node: Node) -> None:
    def add_one(pipeline: redis.client.Pipeline) -> None:
        count: int = int(pipeline.get("count") or 0)
        pipeline.multi()
        pipeline.set("count", count + 1)

    clients: list[redis.Redis] = [_client(member) for member in node.cluster.nodes]
    with concurrent.futures.ThreadPoolExecutor(len(clients)) as pool:
        list(pool.map(lambda client: client.transaction(add_one, "count"), clients * 20))
    equal(part, "counting with WATCH on all nodes at once", clients[0].get("count"), b"60")


def _scan(part: Part, node: Node) -> None:
    keys: list[str] = sorted(f"{kind}:{number}" for kind in ("order", "user") for number in range(500))
    _client(node).mset(dict.fromkeys(keys, 1))
    equal(part, "redis-cli --scan", sorted(_run(node, "redis-cli", "--scan").stdout.split()), keys)
    found: list[str] = sorted(_run(node, "redis-cli", "--scan", "--pattern", "user:*7").stdout.split())
    equal(part, "redis-cli --scan --pattern", found, [key for key in keys if key[0] == "u" and key[-1] == "7"])
    client: redis.Redis = _client(node)
    deleted: int = sum(client.delete(key) for key in client.scan_iter("*:?", count=300))
    equal(part, "deleting during redis-py's scan_iter", [deleted, client.dbsize()], [20, 980])


def _benchmark(part: Part, node: Node) -> None:
    done = _run(node, "redis-benchmark", "-t", "ping,set,get,incr,mset", "-n", "1000", "--csv")
    tests: list[str] = [line.split('"')[1] for line in done.stdout.splitlines()[1:]]
    equal(part, "redis-benchmark", [done.returncode, done.stderr, tests],
          [0, "", ["PING_INLINE", "PING_MBULK", "SET", "GET", "INCR", "MSET (10 keys)"]])
    equal(part, "redis-benchmark's counter", _client(node).get("counter:__rand_int__"), b"1000")
