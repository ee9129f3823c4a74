"""Two clients with small requests. Each writes and reads back, and times both from the moment when they were due."""
import contextlib
import time
from collections.abc import Callable, Iterator

from harness.checks import require
from harness.resp import Connection
from kafka_checks import messages
from kafka_checks.wire import Wire

from . import records
from .scene import SMALL, Leaders, Scene, Tally

PERIOD_SECONDS: float = 0.1

# Makes one round on an open connection.
Exchange = Callable[[int], None]


def pair(number: int) -> tuple[bytes, bytes]:
    return b"small/%d" % number, b"%0100d" % number


def _timed(scene: Scene, tally: Tally, connect: Callable[[], contextlib.AbstractContextManager[Exchange]]) -> Tally:
    """Repeats a refused round on a new connection. A round that is never made has waited until the end."""
    count = scene.count(PERIOD_SECONDS)
    tally.needed, numbers = count * 3 // 4, scene.rounds(PERIOD_SECONDS)
    number = next(numbers, None)
    while number is not None and not scene.is_over:
        with tally.attempt(pause_seconds=PERIOD_SECONDS), connect() as exchange:
            while number is not None:
                exchange(number)
                tally.seconds.append(time.monotonic() - scene.begin - number * PERIOD_SECONDS)
                number = next(numbers, None)
    tally.done = len(tally.seconds)
    tally.seconds += [scene.seconds - missed * PERIOD_SECONDS for missed in range(tally.done, count)]
    return tally


def small_keys(scene: Scene) -> Tally:
    tally = Tally("SET and GET")

    @contextlib.contextmanager
    def connect() -> Iterator[Exchange]:
        def exchange(number: int) -> None:
            key, value = pair(number)
            require((reply := connection.call("SET", key, value)).kind == "+", f"SET: {reply}")
            require((reply := connection.call("GET", key)).kind == "$", f"GET: {reply}")
            if reply.value != value:
                tally.wrong.append(f"GET {key.decode()}: {reply}")

        with Connection(scene.keys_leader.ports["resp"]) as connection:
            yield exchange

    return _timed(scene, tally, connect)


def small_records(scene: Scene) -> Tally:
    tally, leaders = Tally("Produce and Fetch"), Leaders(scene.cluster, SMALL)

    @contextlib.contextmanager
    def connect() -> Iterator[Exchange]:
        def exchange(number: int) -> None:
            batch = messages.batch(pair(number)[1])
            place = (0, records.produce(wire, SMALL, 0, batch))
            tally.batches[place] = records.checksum(batch)
            found, _ = records.fetch(wire, SMALL, *place)
            require(found, "Fetch: no records")
            if found.get(place) != tally.batches[place]:
                tally.wrong.append(f"Fetch has another record at offset {place[1]}")

        with leaders.of(0) as leader, Wire(leader) as wire:
            yield exchange

    return _timed(scene, tally, connect)
