"""Clients with Sentinel's settings write on within two seconds when one of three nodes fails.

Each fault meets a leader and a follower. A client of redis-py begins at each node, so that every fault meets the
client's own node and another one. The clients' settings are those of Docs/Use/RESP.md.
"""
import contextlib
import itertools
import signal
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

import django_redis.cache
import redis
from harness import HOST, PASSWORD, WAIT_SECONDS, Cluster, Failure, Node, Part, wait
from harness.relay import Relay

from . import go_redis, servers
from .applications import django_caches

PAUSE_SECONDS_MAX: float = 2
TIMEOUTS: dict[str, float] = {"socket_timeout": 0.5, "socket_connect_timeout": 0.5}
USER: str = "shop"


class Round(NamedTuple):
    # A frozen node is silent towards everybody, and so is like one whose cable is pulled.
    fault: str
    meets_leader: bool
    meets_go_redis: bool


ROUNDS: list[Round] = [Round(fault, *meets) for fault in ("killed", "cut off", "frozen")
                       for meets in ((True, True), (False, True), (True, False))]


class Writer(threading.Thread):
    """Writes one command after the other. `write` returns the counter that it has incremented, if it has one."""

    def __init__(self, name: str, write: Callable[[], int | None]) -> None:
        super().__init__(name=name, daemon=True)
        self._write: Callable[[], int | None] = write
        self.times: list[float] = []
        self.errors: list[str] = []
        self.miscounts: list[str] = []
        self.is_done: threading.Event = threading.Event()
        self.start()

    def run(self) -> None:
        count, doubtful = 0, 0
        while not self.is_done.wait(0.01):
            try:
                found = self._write()
            except Exception as error:
                text = str(error.__cause__ or error)
                self.errors.append(text)
                doubtful += not any(words in text for words in ("now a slave", "nothing was", "No master found"))
                continue
            self.times.append(time.monotonic())
            if found is not None and not count < found <= count + 1 + doubtful:
                self.miscounts.append(f"{found} after {count} and {doubtful} writes of unknown outcome")
            count, doubtful = found or 0, 0

    def has_written_since(self, moment: float) -> bool:
        return bool(self.times) and self.times[-1] > moment

    def longest_pause(self, since: float) -> float:
        return max(later - earlier for earlier, later in itertools.pairwise(self.times) if later > since)


class Scene(NamedTuple):
    cluster: Cluster
    relays: list[Relay]
    # The options of redis-py for TLS and the user.
    access: dict[str, Any]
    go_call: Callable[[str], str]


def failover(part: Part) -> None:
    _run(part, is_secure=False)


def secure_failover(part: Part) -> None:
    """With TLS, and a user who may only read and write keys."""
    _run(part, is_secure=True)


def _run(part: Part, is_secure: bool) -> None:
    with (part.cluster(3, start=False, tls="require" if is_secure else "off") as cluster, django_caches({}),
          contextlib.ExitStack() as stack):
        relays = [stack.enter_context(Relay(node)) for node in cluster.nodes]
        for relay in relays:
            stack.callback(relay.shutdown)
        cluster.start()
        access: dict[str, Any] = {}
        if is_secure:
            cluster.add_user(USER, ["read:key:*", "write:key:*"], password=PASSWORD)
            access = {"username": USER, "password": PASSWORD, "ssl": True, "ssl_ca_certs": str(cluster.authority)}
        go_access = [str(cluster.authority), USER, PASSWORD] if is_secure else []
        go_call = stack.enter_context(go_redis.client(cluster, *go_access))
        pauses: dict[str, dict[str, float]] = {}
        for number, turn in enumerate(ROUNDS):
            for library, pause in _round(part, Scene(cluster, relays, access, go_call), turn, number):
                longest = pauses.setdefault(turn.fault, {})
                longest[library] = max(pause, longest.get(library, 0))
        part.notes += [f"{fault}: " + ", ".join(f"{library} {pause:.2f} s" for library, pause in longest.items())
                       for fault, longest in pauses.items()]


def _round(part: Part, scene: Scene, turn: Round, number: int) -> list[tuple[str, float]]:
    """Returns the longest pause of each writer, with its library."""
    victim = _choose_victim(scene, turn)
    writers = list(_writers(scene, victim, turn, number))
    try:
        ready = time.monotonic()
        wait("the first writes", lambda: all(writer.has_written_since(ready) for writer in writers))
        begin = time.monotonic()
        with _fault(scene, victim, turn.fault):
            end = begin + PAUSE_SECONDS_MAX + 1
            wait("writes after the fault", lambda: all(writer.has_written_since(end) for writer in writers))
            if turn.fault == "cut off":
                _check_refusal(part, scene, victim)
    finally:
        for writer in writers:
            writer.is_done.set()
    for writer in writers:
        writer.join()
        case = f"{writer.name}, when the {'leader' if turn.meets_leader else 'follower'} {victim.name} is {turn.fault},"
        pause = writer.longest_pause(begin)
        part.check(f"{case} writes on in time", pause < PAUSE_SECONDS_MAX, f"{pause:.2f} s, {writer.errors[:4]}")
        part.check(f"{case} loses and repeats no write", not writer.miscounts, writer.miscounts)
    return [(writer.name.split()[0], writer.longest_pause(begin)) for writer in writers]


def _choose_victim(scene: Scene, turn: Round) -> Node:
    """go-redis chooses its node itself, so the leadership moves to suit the round."""
    def find_go_redis() -> Node | None:
        with contextlib.suppress(Failure):
            line = scene.go_call("CLIENT INFO")
            return next(node for node in nodes if f" laddr={node.address('resp')} " in line)
        return None

    def leads() -> bool:
        own.call("POST", "/cluster/transfer", {"to": leader.name})
        return servers.leader(nodes) is leader

    nodes = scene.cluster.nodes
    own = wait("go-redis's node", find_go_redis)
    victim = own if turn.meets_go_redis else own.peers[0]
    leader = victim if turn.meets_leader else own.peers[1]
    wait(f"{leader.name} to lead", leads)
    return victim


def _writers(scene: Scene, victim: Node, turn: Round, number: int) -> Iterator[Writer]:
    def addresses(first: Node) -> list[tuple[str, int]]:
        return [(HOST, node.ports["resp"]) for node in [first, *first.peers]]

    def redis_py(name: str, first: Node, options: dict[str, Any]) -> Writer:
        client = redis.Sentinel(addresses(first), sentinel_kwargs=options, **options).master_for("strata")
        return Writer(name, lambda: client.incr(f"{name} {number}"))

    options = TIMEOUTS | scene.access
    for node in scene.cluster.nodes:
        yield redis_py(f"redis-py at {node.name}", node, options)
    if turn.fault != "frozen":
        yield redis_py("redis-py with its default timeouts", victim, scene.access)
    # django-redis keeps one pool for each URL.
    cache = django_redis.cache.RedisCache(f"redis://strata/{number}", {"OPTIONS": {
        "CONNECTION_FACTORY": "django_redis.pool.SentinelConnectionFactory", "SENTINELS": addresses(victim),
        "SENTINEL_KWARGS": options, "CONNECTION_POOL_KWARGS": options}})
    yield Writer("Django", lambda: cache.incr("hits", ignore_key_check=True))
    yield Writer("go-redis", lambda: int(scene.go_call(f"INCR go-redis-{number}")))


@contextlib.contextmanager
def _fault(scene: Scene, victim: Node, fault: str) -> Iterator[None]:
    if fault == "killed":
        victim.kill()
    elif fault == "frozen":
        victim.process.send_signal(signal.SIGSTOP)
    else:
        for relay in scene.relays:
            relay.is_cut, relay.ignored = relay.node is victim, victim
    yield
    # A relay has dropped a part of its streams, so their connections must end.
    victim.kill()
    for relay in scene.relays:
        relay.is_cut, relay.ignored = False, None
    victim.start()
    for node in scene.cluster.nodes:
        node.wait_until_ready()


def _check_refusal(part: Part, scene: Scene, victim: Node) -> None:
    with redis.Redis(HOST, victim.ports["resp"], socket_timeout=WAIT_SECONDS, **scene.access) as client:
        found = [client.sentinel_masters(), client.role()[0]]
    part.check("a node that is cut off is no master", found == [{}, b"slave"], found)
