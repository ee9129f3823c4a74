"""Runs libraries that need scripts and databases, all unmodified: redis-py's Lock, Flask-Limiter and django-redis."""
import concurrent.futures
import itertools
import time
from collections.abc import Callable

import django.core.cache
import flask
import flask_limiter
import redis
from harness import WAIT_SECONDS, Failure, Node, Part

from . import servers
from .applications import DAY_SECONDS, django_caches, equal

WORKERS: int = 8
INCREMENTS: int = 50


def libraries(part: Part) -> None:
    with servers.strata(part, 3) as nodes:
        for step in (_lock, _mutual_exclusion, _limiter, _django_redis):
            part.step(step, nodes)


def _url(node: Node) -> str:
    return f"redis://{node.address('resp')}/1?socket_timeout={WAIT_SECONDS}"


def _is_refused(action: Callable[[], object]) -> bool:
    try:
        action()
    except redis.exceptions.LockNotOwnedError:
        return True
    return False


def _lock(part: Part, nodes: list[Node]) -> None:
    client, other = (redis.from_url(_url(node)) for node in nodes[:2])
    lock, rival = (each.lock("lock", timeout=DAY_SECONDS, blocking=False) for each in (client, other))

    def days_left() -> int:
        return round(other.ttl("lock") / DAY_SECONDS)

    equal(part, "Lock's acquire", [lock.acquire(), rival.acquire(), lock.owned(), rival.locked()],
          [True, False, True, True])
    equal(part, "Lock's extend", [lock.extend(2 * DAY_SECONDS), days_left()], [True, 3])
    equal(part, "Lock's extend to a time", [lock.extend(5 * DAY_SECONDS, replace_ttl=True), days_left()], [True, 5])
    equal(part, "Lock's reacquire", [lock.reacquire(), days_left()], [True, 1])
    client.script_flush()
    lock.release()
    equal(part, "Lock's release after SCRIPT FLUSH", [rival.locked(), lock.acquire()], [False, True])
    client.pexpire("lock", 1)
    part.eventually("a lock ends at its deadline", rival.acquire)
    refusals: list[bool] = [_is_refused(action) for action in (lambda: lock.extend(1), lock.reacquire, lock.release)]
    equal(part, "a former owner's extend, reacquire and release", [refusals, rival.owned()], [[True] * 3, True])


def _mutual_exclusion(part: Part, nodes: list[Node]) -> None:
    def count(node: Node) -> None:
        client: redis.Redis = redis.from_url(_url(node))
        for _ in range(10):
            with client.lock("mutex", timeout=DAY_SECONDS, sleep=0.005, blocking_timeout=WAIT_SECONDS):
                client.set("count", int(client.get("count") or 0) + 1)

    with concurrent.futures.ThreadPoolExecutor(6) as pool:
        list(pool.map(count, nodes * 2))
    equal(part, "GET and SET under a Lock on all nodes", redis.from_url(_url(nodes[0])).get("count"), b"60")


def _limiter(part: Part, nodes: list[Node]) -> None:
    def site(node: Node, strategy: str) -> tuple[flask.Flask, flask_limiter.Limiter]:
        application = flask.Flask("check")
        application.add_url_rule("/", "page", lambda: "hello")
        return application, flask_limiter.Limiter(
            lambda: "ada", app=application, default_limits=["10 per day"], storage_uri=_url(node), strategy=strategy,
            headers_enabled=True)

    for strategy in ("fixed-window", "sliding-window-counter"):
        applications, limiters = zip(*(site(node, strategy) for node in nodes), strict=True)
        with concurrent.futures.ThreadPoolExecutor(6) as pool:
            answers = list(pool.map(lambda application: application.test_client().get("/"), applications * 8))
        equal(part, f"Flask-Limiter's {strategy} on all nodes", sorted(answer.status_code for answer in answers),
              [200] * 10 + [429] * 14)
        waits: list[int] = [int(answer.headers["Retry-After"]) for answer in answers if answer.status_code == 429]
        part.check(f"the {strategy} has a deadline", all(0 < wait <= 2 * DAY_SECONDS + 1 for wait in waits), waits)
        limiters[0].reset()
        equal(part, f"a request after a reset of the {strategy}", applications[1].test_client().get("/").text, "hello")


def _django_redis(part: Part, nodes: list[Node]) -> None:
    with django_caches({node.name: {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": _url(node),
                                    "TIMEOUT": DAY_SECONDS} for node in nodes}):
        cache = django.core.cache.caches[nodes[0].name]
        cache.set_many({"page:1": {"title": "a"}, "page:2": [2], "n": 1})
        equal(part, "django-redis's incr and decr", [cache.incr("n", 10), cache.decr("n"), cache.ttl("n") > 0],
              [11, 10, True])
        equal(part, "django-redis's patterns", [sorted(cache.keys("page:*")), cache.delete_pattern("page:*")],
              [["page:1", "page:2"], 2])
        equal(part, "database 0 beside django-redis", redis.from_url(f"redis://{nodes[0].address('resp')}").keys(), [])
        _increments(part, nodes, victim=None)
        for _ in range(3 if part.is_full else 1):
            leader: Node = servers.leader(nodes)
            _increments(part, nodes, victim=leader)
            if part.is_full:
                leader.start()
                leader.wait_until_ready()


def _increments(part: Part, nodes: list[Node], victim: Node | None) -> None:
    """django-redis answers any error reply to its script with GET and SET, which loses the increments of others."""
    values: list[int] = []
    unknown: list[redis.RedisError] = []
    turns, deadline = itertools.count(1), time.monotonic() + WAIT_SECONDS

    def work(place: int) -> None:
        done: int = 0
        while done < INCREMENTS:
            if time.monotonic() > deadline:
                raise Failure(f"only {len(values)} increments in {WAIT_SECONDS} s; the last error: {unknown[-1:]}")
            try:
                values.append(django.core.cache.caches[nodes[place % len(nodes)].name].incr("hits"))
                done += 1
            except redis.RedisError as error:
                if "connecting to" not in str(error):
                    unknown.append(error)
                place += 1
                time.sleep(0.05)
            if next(turns) == 2 * INCREMENTS and victim:
                victim.kill()

    cache = django.core.cache.caches[next(node for node in nodes if node is not victim).name]
    cache.set("hits", 0)
    with concurrent.futures.ThreadPoolExecutor(WORKERS) as pool:
        list(pool.map(work, range(WORKERS)))
    total, least = cache.get("hits"), WORKERS * INCREMENTS
    case: str = f"django-redis's {WORKERS} × {INCREMENTS} increments{' while the leader is killed' if victim else ''}"
    part.check(f"{case} all count", least <= total <= least + len(unknown), f"{total}, with {len(unknown)} unknown")
    equal(part, f"the number of different results of {case}", len(set(values)), least)
    if victim:
        part.notes.append(f"{total} increments with {len(unknown)} unknown")
