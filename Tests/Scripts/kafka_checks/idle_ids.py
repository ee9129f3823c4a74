"""Flink takes a new transactional id for each subtask and checkpoint, and never uses it again."""
import contextlib
import struct

from harness import Node, Part

from . import messages
from .wire import RETRIABLE, Wire

IDS: int = 500_000
# All coordinators are full after 160,000 ids.
FULL: int = 200_000
CONNECTIONS: int = 200
ALLOCATED: str = 'strata_malloc_bytes{state="allocated"}'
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
        evicted = node.metric('strata_evictions_total{kind="transactional_id"}')
        part.check("a metric counts the evicted ones", IDS - 160_000 <= evicted < IDS - 150_000, evicted)
        part.notes.append(" and ".join(f"{size / 2**20:.0f}" for size in sizes) + f" MiB after {FULL} and {IDS} ids")


def allocated(node: Node) -> float:
    """Without the logs' tails, which have a bound of their own and fill slowly."""
    return node.metric(ALLOCATED) - node.metric("strata_log_tail_bytes")


def take(wires: list[Wire], numbers: range) -> set[int]:
    """Returns the errors that a client would not retry. The frames are made here, because kafka-python is slow."""
    pattern, refusals = messages.init_producer("sink-########").frame(1), set()
    for first in numbers[::len(wires)]:
        waiting = list(zip(wires, range(first, numbers.stop), strict=False))
        while waiting:
            for wire, number in waiting:
                wire.socket.sendall(pattern.replace(b"########", b"%08d" % number))
            codes = [struct.unpack_from(">h", wire.receive(), 8)[0] for wire, _ in waiting]
            refusals |= set(codes) - RETRIABLE - {0}
            waiting = [each for each, code in zip(waiting, codes, strict=True) if code in RETRIABLE]
    return refusals
