"""The large keys, and etcd's ranges over all of them."""
import itertools

from harness import Node, wait
from harness.resp import Connection, command
from security_checks.clients import RPC

from .scene import FILLER, RANGE_KEYS, Scene, Tally, call, in_threads

# All readers ask the same node at the same moment.
READERS, RANGE_SECONDS = 3, 30


def pair(number: int) -> tuple[bytes, bytes]:
    key = b"range/%04d" % number
    return key, key + FILLER[len(key):]


def write_keys(node: Node) -> None:
    def are_stored(numbers: range) -> bool:
        with Tally("keys").attempt(), Connection(node.ports["resp"]) as connection:
            replies = connection.pipeline([command("SET", *pair(number)) for number in numbers])
            return all(reply.kind == "+" for reply in replies)
        return False

    for first in range(0, RANGE_KEYS, 10):
        wait("keys to be stored", lambda first=first: are_stored(range(first, first + 10)))


def lost(node: Node, pairs: dict[bytes, bytes]) -> list[bytes]:
    """The keys that lack their values."""
    with Connection(node.ports["resp"]) as connection:
        return [key for key, value in pairs.items() if connection.call("GET", key).value != value]


def ranges(scene: Scene) -> Tally:
    """A reader that is refused asks the next node."""
    tally, nodes = Tally("ranges of 200 MB", scene.count(RANGE_SECONDS) * READERS * 2 // 3), scene.cluster.nodes
    request = RPC("KV.Range", key=b"range/", range_end=b"range0")

    def is_answered(node: Node) -> bool:
        with tally.attempt(pause_seconds=1):
            records = call(node, request).kvs
            if len(records) != RANGE_KEYS or any((one.key, one.value) != pair(n) for n, one in enumerate(records)):
                tally.wrong.append(f"{node.name} answered with {len(records)} keys, which are not those written")
            return True
        return False

    def work(_: int) -> int:
        done = 0
        for number in scene.rounds(RANGE_SECONDS):
            places = itertools.takewhile(lambda _: not scene.is_over, itertools.count(number))
            done += any(is_answered(nodes[place % len(nodes)]) for place in places)
        return done

    tally.done = sum(in_threads(work, range(READERS), READERS))
    return tally
