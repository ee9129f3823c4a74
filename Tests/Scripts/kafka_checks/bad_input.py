"""Bad input gets the protocol's error or a closed connection, takes bounded memory, and stores nothing."""
import contextlib
import random
import socket
import struct

from harness import Node, Part, wait

from . import messages
from .stage import Stage
from .wire import RETRIABLE, Closed, Wire, codes

UNSUPPORTED_VERSION: int = 35
GROWTH_BYTES_MAX: int = 256 << 20
INT32_MAX: bytes = b"\x7f\xff\xff\xff"


def framed(key: int, version: int, body: bytes = b"") -> bytes:
    return struct.pack(">ihhih", 10 + len(body), key, version, 1, -1) + body


def resident(node: Node) -> float:
    return node.metric("process_resident_memory_bytes")


def bad_input(part: Part) -> None:
    with part.cluster(1, tls="off") as cluster:
        stage = Stage(cluster)
        node = stage.node
        with Wire(node) as wire:
            for topic in ("empty", "large", "garbage"):
                wire.must(messages.create_topic(topic))
            wire.must(messages.produce("large", messages.batch(b"x" * 1_000_000)))
        before = resident(node)
        for check in (frames, batches, cut_frames, deaf_reader, garbage):
            part.step(check, node)
            part.check(f"memory is bounded after {check.__name__}", resident(node) - before < GROWTH_BYTES_MAX)
        part.check("nothing is stored", stage.stored("empty") == [])
        with Wire(node) as wire:
            part.check("the node still serves", messages.batches(wire.must(messages.fetch("large"))))


def frames(part: Part, node: Node) -> None:
    """The sender keeps its side open, so the node must close without waiting for more."""
    cases = {
        "a length of 2 GiB": INT32_MAX, "a negative length": b"\x80\0\0\0", "a length of 0": bytes(4),
        "a frame shorter than a header": b"\0\0\0\3abc", "an unknown API": framed(9999, 0),
        "a negative API": framed(-1, 0), "an unknown version": framed(3, 9999), "a negative version": framed(3, -1),
        "a count of 2^31 - 1": framed(3, 1, INT32_MAX), "a count of 2^31": framed(3, 1, b"\x80\0\0\0"),
        "a compact count of 2^31": framed(3, 9, b"\0\x81\x80\x80\x80\x08"),
        "an endless varint": framed(3, 9, b"\0" + b"\xff" * 20),
        "a string beyond its frame": framed(3, 1, b"\0\0\0\1\x7f\xffab"),
        "records beyond their frame": framed(0, 3,
                                             struct.pack(">hhiih5sii", -1, -1, 1000, 1, 5, b"empty", 1, 0) + INT32_MAX)}
    for case, sent in cases.items():
        for is_first in (True, False):
            with Wire(node) as wire:
                if not is_first:
                    wire.must(messages.metadata([]))
                # A first byte other than 0 is not taken for Kafka. HTTP/2 then waits for its whole preface.
                wire.socket.sendall(sent + bytes(24) if is_first and sent[0] else sent)
                part.check(f"{case} ends the connection", ends(wire))
    with Wire(node) as wire:
        wire.socket.sendall(framed(18, 9999))
        answer = wire.answer("ApiVersions", 0, 1)
        part.check("an unknown version of ApiVersions is told the known ones",
                   codes(answer) == {UNSUPPORTED_VERSION} and answer.api_keys, answer)
        part.check("the client can then ask again", wire.ranges)


def ends(wire: Wire) -> bool:
    try:
        while wire.socket.recv(1 << 16):
            pass
    except TimeoutError:
        return False
    except ConnectionError:
        pass
    return True


def batches(part: Part, node: Node) -> None:
    good = messages.batch(b"one", b"two")
    cases = {"a wrong checksum": good[:-1] + b"?", "a cut batch": good[:-5],
             "an old format": good[:16] + b"\1" + good[17:],
             "a batch of 2 GiB": good[:8] + INT32_MAX + good[12:], "no batch": b"",
             "2^31 - 1 records": messages.resealed(good[:57] + INT32_MAX + good[61:]),
             "an unknown codec": messages.resealed(good[:22] + b"\7" + good[23:]),
             "gzip that is none": messages.resealed(good[:22] + b"\1" + good[23:])}
    requests = {case: messages.produce("empty", batch) for case, batch in cases.items()}
    requests |= {"acks=7": messages.produce("empty", good, acks=7),
                 "a negative partition": messages.produce("empty", good, partition=-1)}
    with Wire(node) as wire:
        for case, message in requests.items():
            found = codes(wire.settle(message))
            part.check(f"{case} is refused", found - RETRIABLE, found)


def cut_frames(part: Part, node: Node) -> None:
    whole = messages.produce("empty", messages.batch(b"one")).frame(7)
    for length in range(1, len(whole), 7):
        with Wire(node) as wire:
            wire.socket.sendall(whole[:length])
            wire.socket.shutdown(socket.SHUT_WR)
            part.check(f"a frame cut after {length} bytes ends the connection", ends(wire))
    # Each announces 8 MB. Together that is more than the memory that the node may gain.
    before = resident(node)
    with contextlib.ExitStack() as stack:
        for _ in range(100):
            stack.enter_context(Wire(node)).socket.sendall(struct.pack(">i", 8_000_000) + whole[4:])
        stack.enter_context(Wire(node)).must(messages.metadata([]))
        part.check("announced bytes take no memory", resident(node) - before < GROWTH_BYTES_MAX)


def deaf_reader(part: Part, node: Node) -> None:
    """It asks for 2 GB and reads none of it."""
    before, seen = resident(node), []

    def is_steady() -> bool:
        seen.append(resident(node) - before)
        return seen[-1] >= GROWTH_BYTES_MAX or len(seen) >= 10 and max(seen[-10:]) - min(seen[-10:]) < 1 << 20

    with Wire(node) as deaf, Wire(node) as other:
        deaf.socket.settimeout(1)
        with contextlib.suppress(TimeoutError, ConnectionError):
            deaf.socket.sendall(messages.fetch("large").frame(11) * 2000)
        wait("the node's memory to settle", is_steady)
        part.check("a reader that never reads takes bounded memory", max(seen) < GROWTH_BYTES_MAX, max(seen))
        part.check("others are served meanwhile", messages.batches(other.must(messages.fetch("large"))))


def garbage(part: Part, node: Node) -> None:
    """Valid requests with a few bytes changed behind the API key."""
    chance = random.Random(1)
    samples = [messages.metadata(["garbage"]), messages.produce("garbage", messages.batch(b"x")),
               messages.fetch("garbage"),
               messages.list_offsets("garbage"), messages.epoch_end("garbage", 1), messages.commit("g", "garbage"),
               messages.committed("g", "garbage"), messages.sync("g", "m", 1), messages.describe_settings("garbage"),
               messages.delete_records("garbage", 0), messages.find_coordinator("g"), messages.leave("g", "m"),
               messages.add_to_transaction(messages.Transactor("t"), "garbage"),
               messages.commit_in_transaction(messages.Transactor("t"), "g", "garbage"),
               messages.list_transactions(producer_id_filters=[1])]
    with Wire(node) as wire:
        seeds = [message.frame(version) for message in samples for version in wire.versions(message.api)]
    for _ in range(5000 if part.is_full else 300):
        damaged = bytearray(chance.choice(seeds))
        for _ in range(chance.randint(1, 3)):
            damaged[chance.randrange(6, len(damaged))] = chance.choice((0, 1, 0x7F, 0x80, 0xFF, chance.randrange(256)))
        with Wire(node) as wire, contextlib.suppress(Closed, TimeoutError):
            # A damaged request may be a valid one that waits, or that gets no answer.
            wire.socket.settimeout(0.05)
            wire.socket.sendall(damaged)
            wire.receive()
    part.check("the node survives damaged requests", node.is_running())
