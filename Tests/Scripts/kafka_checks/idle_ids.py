"""Flink takes a new transactional id for each subtask and checkpoint, and never uses it again."""
import contextlib
import itertools
import struct
from collections.abc import Iterator, Sequence

from harness import Node, Part

from . import messages
from .coordination import expect
from .transactions import FENCED, INVALID_STATE, UNKNOWN_PRODUCER, begin, finish
from .versions import transactor
from .wire import RETRIABLE, Wire, codes

IDS: int = 500_000
# All coordinators are full after 160,000 ids.
FULL: int = 200_000
CONNECTIONS: int = 200
ALLOCATED: str = 'strata_malloc_bytes{state="allocated"}'
EVICTIONS: str = 'strata_evictions_total{kind="transactional_id"}'
# A coordinator keeps 10,000 ids in memory.
CROWD: int = 10_500
# An id that stayed would take over 100 bytes.
GROWTH_BYTES_MAX: int = 40 * (IDS - FULL)


def idle_ids(part: Part) -> None:
    with part.cluster(1, tls="off") as cluster, contextlib.ExitStack() as stack:
        node = cluster.nodes[0]
        wires = [stack.enter_context(Wire(node)) for _ in range(CONNECTIONS)]
        wires[0].must(messages.find_coordinator("first", 1))
        sizes = []
        for numbers in (range(FULL), range(FULL, IDS)):
            refusals = take(wires, numbers)
            part.check(f"none of {numbers.stop} ids is refused", not refusals, refusals)
            sizes.append(allocated(node))
        part.check("memory does not grow with them", sizes[1] - sizes[0] < GROWTH_BYTES_MAX, sizes)
        evicted = node.metric(EVICTIONS)
        part.check("a metric counts the evicted ones", IDS - 160_000 <= evicted < IDS - 150_000, evicted)
        part.notes.append(" and ".join(f"{size / 2**20:.0f}" for size in sizes) + f" MiB after {FULL} and {IDS} ids")


def evicted_ids(part: Part) -> None:
    """When Flink restores a checkpoint, it commits that checkpoint's transaction again, perhaps days later."""
    numbers = of_one_coordinator()
    with part.cluster(1, tls="off") as cluster, contextlib.ExitStack() as stack:
        node = cluster.nodes[0]
        wires = [stack.enter_context(Wire(node)) for _ in range(CONNECTIONS)]
        wires[0].must(messages.create_topic("sink"))
        # A request may bring an id back into memory, so each moment has its own ids.
        moments = {moment: past_producers(wires[0], numbers) for moment in ("the eviction", "a crash", "a restart")}
        refusals = take(wires, list(itertools.islice(numbers, CROWD)))
        part.check("no new id is refused", not refusals, refusals)
        part.eventually("the oldest ids are evicted", lambda: node.metric(EVICTIONS) >= CROWD - 10_000)
        part.eventually("the eviction is logged", lambda: "evict" in node.log.read_text().lower())
        stack.close()
        for (moment, producers), end in zip(moments.items(), (None, node.kill, node.stop), strict=True):
            if end:
                end()
                cluster.start()
            part.step(outcomes, node, moment, *producers)


def of_one_coordinator() -> Iterator[int]:
    """The numbers whose ids belong to the first coordinator; see Docs/Formats/consumer-groups.md."""
    for number in itertools.count():
        value = 0xcbf29ce484222325
        for byte in b"sink-%08d" % number:
            value = (value ^ byte) * 0x100000001b3 % 2**64
        if (value ^ value >> 32) % 16 == 0:
            yield number


def past_producers(wire: Wire, numbers: Iterator[int]) -> list[messages.Transactor]:
    """One that has committed, one that has aborted, and one whose successor has fenced it and then committed."""
    committed, aborted, zombie = producers = [
        begin(wire, f"sink-{next(numbers):08}", "sink", transaction_timeout_ms=900_000) for _ in range(3)]
    for producer in producers:
        wire.must(messages.produce_in_transaction(producer, "sink", 0, b"x"))
    finish(wire, committed)
    finish(wire, aborted, commits=False)
    finish(wire, begin(wire, zombie.id, "sink"))
    return producers


def outcomes(part: Part, node: Node, moment: str, *producers: messages.Transactor) -> None:
    committed, aborted, zombie = producers
    with Wire(node) as wire:
        for case, message, expected in (
                ("a commit can be repeated", messages.end_transaction(committed), []),
                ("a commit stands", messages.end_transaction(committed, False), [INVALID_STATE]),
                ("an abort stands", messages.end_transaction(aborted), [INVALID_STATE]),
                ("a zombie can't commit", messages.end_transaction(zombie), [FENCED]),
                ("a zombie can't begin", messages.add_to_transaction(zombie, "sink"), [FENCED])):
            expect(part, f"after {moment}, {case}", wire.settle(message), *expected)
        heir = transactor(wire, committed.id)
        found = codes(wire.settle(messages.add_to_transaction(committed, "sink")))
        part.check(f"after {moment}, a new instance fences the old one", found in ({FENCED}, {UNKNOWN_PRODUCER}), found)
        expect(part, f"after {moment}, the new instance goes on",
               wire.settle(messages.add_to_transaction(heir, "sink")))


def allocated(node: Node) -> float:
    """Without the logs' tails, which have a bound of their own and fill slowly."""
    return node.metric(ALLOCATED) - node.metric("strata_log_tail_bytes")


def take(wires: list[Wire], numbers: Sequence[int]) -> set[int]:
    """Returns the errors that a client would not retry. The frames are made here, because kafka-python is slow."""
    pattern, refusals = messages.init_producer("sink-########").frame(1), set()
    for first in range(0, len(numbers), len(wires)):
        waiting = list(zip(wires, numbers[first:first + len(wires)], strict=False))
        while waiting:
            for wire, number in waiting:
                wire.socket.sendall(pattern.replace(b"########", b"%08d" % number))
            found = [struct.unpack_from(">h", wire.receive(), 8)[0] for wire, _ in waiting]
            refusals |= set(found) - RETRIABLE - {0}
            waiting = [each for each, code in zip(waiting, found, strict=True) if code in RETRIABLE]
    return refusals
