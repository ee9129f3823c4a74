"""The loads on topics: producers of large batches, consumers that catch up, and consumers that don't read."""
import contextlib
import os
import select
import subprocess
import tempfile
import time
import zlib
from collections.abc import Iterable, Iterator

from harness import WAIT_SECONDS, Cluster, Failure, Node, wait
from harness.checks import require
from kafka_checks import messages
from kafka_checks.wire import Wire, codes
from security_checks.clients import RPC

from .scene import (
    BACKLOG,
    BATCH_RECORDS,
    FETCH,
    FILLER,
    LARGE,
    PARTITIONS,
    PRODUCE,
    RECORD_BYTES,
    RETURNS,
    Batches,
    Leaders,
    Scene,
    Tally,
    call,
    channel,
    in_threads,
    sleep_until,
)

# All producers send one batch at the same moment.
PRODUCERS, BURST_SECONDS = 32, 10
CONSUMER_BYTES_PER_SECOND: int = 16_000_000
# Consumers that don't read are replaced after this time, because a node may have closed their connections.
STALL_SECONDS: int = 30
STALLED_FETCHES, STREAMS_PER_CONNECTION = 16, 100
BATCH_HEADER_BYTES: int = 61


def checksum(batch: bytes) -> int:
    """Without the header, which a node changes."""
    return zlib.crc32(memoryview(batch)[BATCH_HEADER_BYTES:])


def produce(wire: Wire, topic: str, partition: int, batch: bytes) -> int:
    """Returns the batch's first offset."""
    answer = wire.ask(messages.produce(topic, batch, partition=partition), PRODUCE)
    require(not codes(answer), f"Produce: {codes(answer)}")
    return answer.responses[0].partition_responses[0].base_offset


def fetch(wire: Wire, topic: str, partition: int, offset: int) -> tuple[Batches, int]:
    """Returns the batches from this offset on, and the offset behind them."""
    answer = wire.ask(messages.fetch(topic, offset, [partition], bytes_max=8 << 20), FETCH)
    require(not codes(answer), f"Fetch: {codes(answer)}")
    rest, found = memoryview(answer.responses[0].partitions[0].records or b""), {}
    # The last batch may be cut off.
    while len(rest) >= (size := 12 + int.from_bytes(rest[8:12], "big")):
        first, count = int.from_bytes(rest[:8], "big"), int.from_bytes(rest[57:BATCH_HEADER_BYTES], "big")
        found[partition, first], offset, rest = checksum(rest[:size]), first + count, rest[size:]
    return found, offset


def _produce_by_kafka(node: Node, partition: int, batch: bytes) -> int:
    with Wire(node) as wire:
        return produce(wire, LARGE, partition, batch)


def _produce_by_grpc(node: Node, partition: int, batch: bytes) -> int:
    answer = call(node, RPC("LogBroker.Produce", topic=LARGE, partition=partition, record_batch=batch))
    require(not answer.error, f"gRPC's Produce: {answer.error} {answer.error_message}")
    return answer.base_offset


def _store(number: int, leaders: Leaders, tally: Tally, by_grpc: bool = False) -> bool:
    """One attempt to store the batch with this number. Returns whether it was acknowledged."""
    batch = messages.batch(*[FILLER[:RECORD_BYTES]] * BATCH_RECORDS, keys=[b"%d" % number] * BATCH_RECORDS)
    partition = number % PARTITIONS
    with tally.attempt(pause_seconds=0.5), leaders.of(partition) as leader:
        offset = (_produce_by_grpc if by_grpc else _produce_by_kafka)(leader, partition, batch)
        if tally.batches.setdefault((partition, offset), checksum(batch)) != checksum(batch):
            tally.wrong.append(f"two batches were acknowledged with offset {offset} of partition {partition}")
        return True
    return False


def write_backlog(cluster: Cluster) -> Batches:
    leaders, tally = Leaders(cluster, LARGE), Tally("batches")
    in_threads(lambda number: wait("a batch to be stored", lambda: _store(number, leaders, tally)), range(BACKLOG), 4)
    return tally.batches


def producers(scene: Scene) -> Tally:
    """Half of them use gRPC."""
    leaders, tally = Leaders(scene.cluster, LARGE), Tally("batches", scene.count(BURST_SECONDS) * PRODUCERS * 3 // 4)

    def work(producer: int) -> None:
        for burst in scene.rounds(BURST_SECONDS):
            number = BACKLOG + burst * PRODUCERS + producer
            while not scene.is_over and not _store(number, leaders, tally, by_grpc=producer % 2 == 1):
                pass

    in_threads(work, range(PRODUCERS), PRODUCERS)
    tally.done = len(tally.batches)
    return tally


def lost(cluster: Cluster, topic: str, acknowledged: Batches) -> list[tuple[int, int]]:
    """The acknowledged batches that their leaders lack, or have with other records."""
    leaders, stored = Leaders(cluster, topic), {}

    def read(partition: int) -> bool:
        with Tally("reads").attempt(), leaders.of(partition) as leader, Wire(leader) as wire:
            found, offset = fetch(wire, topic, partition, 0)
            while found:
                stored.update(found)
                found, offset = fetch(wire, topic, partition, offset)
            return True
        return False

    for partition in sorted({partition for partition, _ in acknowledged}):
        wait(f"partition {partition} of {topic} to be read", lambda partition=partition: read(partition))
    return [place for place in acknowledged if stored.get(place) != acknowledged[place]]


def _output(scene: Scene, words: Iterable[object]) -> Iterator[int]:
    """Runs a consumer until the load is over, and yields the sizes of what it prints."""
    with tempfile.TemporaryFile() as errors, subprocess.Popen(
            list(map(str, words)), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=errors,
            pipesize=1 << 20) as process:
        try:
            while not scene.is_over:
                if select.select([process.stdout], [], [], 1)[0]:
                    if not (chunk := os.read(process.stdout.fileno(), 1 << 20)):
                        errors.seek(0)
                        raise Failure(f"it ended: {errors.read().decode(errors='replace').strip()[-90:]}")
                    yield len(chunk)
        finally:
            process.kill()


def _catch_up(scene: Scene, tally: Tally, start: float, words: Iterable[object]) -> int:
    """Paces a consumer through its output, and starts it again if it gives up. Returns how many records it printed."""
    sleep_until(due := scene.moment(start))
    total = 0
    while not scene.is_over:
        with tally.attempt(pause_seconds=1):
            for size in _output(scene, words):
                total += size
                # The shortest pause lets the pipe fill, so that reads are few.
                sleep_until(due := max(due + size / CONSUMER_BYTES_PER_SECOND, time.monotonic() + 0.005))
    return total // (RECORD_BYTES + 1)


def _consumers(scene: Scene, first: Iterable[object], second: Iterable[object]) -> Tally:
    """The second begins when the absent node returns. The slower one counts."""
    offered = scene.seconds * (1 - RETURNS) * CONSUMER_BYTES_PER_SECOND // RECORD_BYTES
    tally = Tally("records", needed=int(min(BACKLOG * BATCH_RECORDS, offered / 4)))
    tally.done = min(in_threads(lambda each: _catch_up(scene, tally, *each), [(0, first), (RETURNS, second)], 2))
    return tally


def kafka_consumers(scene: Scene) -> Tally:
    words = ["kcat", "-b", scene.endpoints, "-C", "-E", "-q", "-m", WAIT_SECONDS, "-t", LARGE, "-o", "beginning"]
    return _consumers(scene, words, words)


def grpc_consumers(scene: Scene) -> Tally:
    words = [scene.cluster.server, "consume", "--topic", LARGE, "--from-beginning", "--endpoint", scene.endpoints]
    return _consumers(scene, [*words, "--group", "readers"], words)


def kafka_stalled(scene: Scene) -> Tally:
    """Each connection asks for as much as a Java consumer does. Counts those that a node has begun to answer."""
    tally = Tally("unread answers", needed=scene.count(STALL_SECONDS) * STALLED_FETCHES // 2)
    request = messages.fetch(LARGE, 0, range(PARTITIONS), bytes_max=50 << 20).frame(FETCH)
    for number in scene.rounds(STALL_SECONDS):
        with contextlib.ExitStack() as stack:
            sockets = []
            for node in scene.cluster.nodes * STALLED_FETCHES:
                with tally.attempt():
                    sockets.append(stack.enter_context(Wire(node)).socket)
                    sockets[-1].sendall(request)
            sleep_until(min(scene.begin + (number + 1) * STALL_SECONDS, scene.moment(1)))
            for readable in select.select(sockets, [], [], 0)[0]:
                with tally.attempt():
                    tally.done += len(readable.recv(1))
    return tally


def grpc_stalled(scene: Scene) -> Tally:
    """Opens a stream of each partition of the backlog at each node. Counts those that stay open."""
    tally = Tally("unread streams", needed=scene.count(STALL_SECONDS) * STREAMS_PER_CONNECTION)
    requests = [RPC("LogBroker.ConsumeBatches" if partition % 4 else "LogBroker.Consume", topic=LARGE,
                    partition=partition, follow=True, allow_follower=True) for partition in range(BACKLOG)]
    for number in scene.rounds(STALL_SECONDS):
        with contextlib.ExitStack() as stack:
            streams = []
            for node in scene.cluster.nodes:
                for first in range(0, BACKLOG, STREAMS_PER_CONNECTION):
                    # With its probes, the library would widen the windows and buffer the answers itself.
                    opened = stack.enter_context(channel(node, ("grpc.http2.bdp_probe", 0)))
                    streams += [opened.unary_stream(request.path)(request.message)
                                for request in requests[first:first + STREAMS_PER_CONNECTION]]
            sleep_until(min(scene.begin + (number + 1) * STALL_SECONDS, scene.moment(1)))
            tally.done += sum(not stream.done() for stream in streams)
            tally.refusals += [stream.code().name for stream in streams if stream.done()]
    return tally
