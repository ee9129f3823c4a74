"""Unusual values in the fields of requests are obeyed or refused, never ignored."""
import struct
import time

import zstandard
from harness import Part

from . import messages
from .coordination import INVALID_CONFIG, INVALID_REQUEST, but, expect
from .partitions import NO_SESSION
from .stage import Stage
from .wire import Wire

INCONSISTENT_PROTOCOL: int = 23
BATCH_HEADER_BYTES: int = 61


def fields(part: Part) -> None:
    with part.cluster(1, tls="off") as cluster:
        stage = Stage(cluster)
        part.side_by_side([(check, stage) for check in (settings, refusals, protocols, binary_note, zstd_levels)])
        part.step(short_waits, stage)


def settings(part: Part, stage: Stage) -> None:
    largest = str(2**63 - 1)
    with Wire(stage.node) as wire:
        for name in ("retention.ms", "retention.bytes", "segment.ms"):
            for message in (messages.create_topic(name, settings={name: largest}),
                            messages.change_setting(name, name, largest),
                            messages.replace_settings(name, name, largest)):
                wire.must(message)
                found = {each.name: each.value
                         for each in wire.must(messages.describe_settings(name)).results[0].configs}
                part.check(f"{message.api} takes the largest {name} as given", found[name] == largest, found[name])
                wire.must(messages.change_setting(name, name, str(2**62 - 1)))
        for name, value in (("retention.ms", -2**63), ("segment.ms", 2**64), ("segment.bytes", 2**63 - 1),
                            ("max.message.bytes", 2**31)):
            expect(part, f"{name}={value} is refused",
                   wire.settle(messages.create_topic("refused", settings={name: str(value)})), INVALID_CONFIG)


def refusals(part: Part, stage: Stage) -> None:
    with Wire(stage.node) as wire:
        wire.must(messages.create_topic("plain"))
        for message, changes, code in (
                (messages.find_coordinator("plain"), {"key_type": 2}, INVALID_REQUEST),
                (messages.fetch("plain"), {"isolation_level": 2}, INVALID_REQUEST),
                (messages.list_offsets("plain"), {"isolation_level": -1}, INVALID_REQUEST),
                (messages.fetch("plain"), {"session_id": 0, "session_epoch": 1}, NO_SESSION)):
            expect(part, f"{message.api} refuses {changes}", wire.settle(but(message, **changes)), code)


def protocols(part: Part, stage: Stage) -> None:
    with Wire(stage.node) as wire:
        joined = wire.must(messages.join("protocols", "plain"), 3)
        sync = messages.sync("protocols", joined.member_id, joined.generation_id)
        for changes in ({"protocol_type": "connect"}, {"protocol_name": "sticky"}):
            expect(part, f"SyncGroup refuses {changes}", wire.settle(but(sync, **changes)), INCONSISTENT_PROTOCOL)
        wire.must(sync)


def binary_note(part: Part, stage: Stage) -> None:
    with Wire(stage.node) as wire:
        wire.must(messages.create_topic("notes"))
        wire.must(commit := messages.commit("notes", "notes", note="a???b"))
        wire.socket.sendall(commit.frame(2).replace(b"???", b"-\xff-"))
        expect(part, "a commit's metadata need not be UTF-8", wire.answer("OffsetCommit", 2, 1))
        found = wire.must(messages.committed("notes", "notes"), 2).topics[0].partitions[0].metadata
        part.check("its bad byte is replaced", found == "a-\ufffd-b", found)


def zstd_levels(part: Part, stage: Stage) -> None:
    """A stream of level 22 declares a window of 128 MiB, because it does not know its length."""
    plain, parameters = messages.batch(b"small"), zstandard.ZstdCompressionParameters(window_log=27)
    stream = zstandard.ZstdCompressor(compression_params=parameters).compressobj()
    batch = bytearray(plain[:BATCH_HEADER_BYTES] + stream.compress(plain[BATCH_HEADER_BYTES:]) + stream.flush())
    struct.pack_into(">i", batch, 8, len(batch) - 12)  # The length.
    struct.pack_into(">h", batch, 21, 4)  # The codec.
    with Wire(stage.node) as wire:
        wire.must(messages.create_topic("zstd"))
        wire.must(messages.produce("zstd", messages.resealed(bytes(batch))))
    part.check("the window of level 22 is read", {each.value for each in stage.stored("zstd")} == {"small"})


def short_waits(part: Part, stage: Stage) -> None:
    """With a timer that ticks every 50 ms no attempt can succeed. A slow machine only needs more attempts."""
    def is_prompt() -> bool:
        begin = time.monotonic()
        for _ in range(20):
            wire.must(messages.fetch("empty", max_wait_ms=2))
        return time.monotonic() - begin < 0.9

    with Wire(stage.node) as wire:
        wire.must(messages.create_topic("empty"))
        part.eventually("a short wait of a Fetch is not rounded up", is_prompt)
