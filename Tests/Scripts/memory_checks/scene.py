"""What all loads share: the data, the clock, the way to a partition's leader, and the form of a result."""
import collections
import concurrent.futures
import contextlib
import dataclasses
import math
import random
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import grpc
from harness import WAIT_SECONDS, Cluster, Failure, Node
from kafka_checks import messages
from kafka_checks.wire import Wire
from security_checks.clients import RPC

LARGE, SMALL = "large", "small"
PARTITIONS: int = 600
# Before the load begins, so many partitions have one batch each.
BACKLOG: int = 300
BATCH_RECORDS, RECORD_BYTES = 100, 10_000
RANGE_KEYS, RANGE_VALUE_BYTES = 1000, 200_000
# It has no line feed, so a consumer prints one line for each record.
FILLER: bytes = random.Random(1).randbytes(RANGE_VALUE_BYTES).replace(b"\n", b" ")
# The shares of the load's time at which one node leaves and returns.
LEAVES, RETURNS = 0.15, 0.5
# Versions of Kafka's requests. Naming them saves each connection a request.
METADATA, PRODUCE, FETCH = 8, 8, 11
# A client tries again after these.
REFUSALS: tuple[type[Exception], ...] = (Failure, OSError, grpc.RpcError)

# The checksum of the records of each batch, by its partition and its first offset.
Batches = dict[tuple[int, int], int]


@dataclasses.dataclass
class Tally:
    """What one load has done. It has made progress if it has `done` at least `needed` of its `unit`."""
    unit: str
    needed: int = 0
    done: int = 0
    wrong: list[str] = dataclasses.field(default_factory=list)
    refusals: list[str] = dataclasses.field(default_factory=list)
    batches: Batches = dataclasses.field(default_factory=dict)
    seconds: list[float] = dataclasses.field(default_factory=list)
    processor_seconds: float = 0

    @contextlib.contextmanager
    def attempt(self, pause_seconds: float = 0) -> Iterator[None]:
        """Notes a refusal that ends the block, and then pauses."""
        try:
            yield
        except REFUSALS as error:
            text = f"{error.code().name} {error.details()}" if isinstance(error, grpc.RpcError) else str(error)
            self.refusals.append(text[:100])
            time.sleep(pause_seconds)

    def percentile(self, share: float) -> float:
        return sorted(self.seconds)[math.ceil(share * len(self.seconds)) - 1]

    def __str__(self) -> str:
        parts = [f"{self.done} {self.unit} (needs {self.needed})", f"{self.processor_seconds:.0f} s of processor time"]
        if self.seconds:
            parts.append(", ".join(f"{name} {self.percentile(share) * 1000:.0f} ms" for name, share in (
                ("p50", 0.5), ("p90", 0.9), ("p99", 0.99), ("max", 1))))
        if self.refusals:
            parts.append(f"{len(self.refusals)} refused, mostly {collections.Counter(self.refusals).most_common(2)}")
        return "; ".join(parts)


@dataclasses.dataclass(frozen=True)
class Scene:
    """One run of the load. Moments are those of `time.monotonic`, which all processes share."""
    cluster: Cluster
    # It never leaves.
    keys_leader: Node
    begin: float
    seconds: int

    @property
    def endpoints(self) -> str:
        return ",".join(node.address("grpc") for node in self.cluster.nodes)

    @property
    def is_over(self) -> bool:
        return time.monotonic() >= self.moment(1)

    def moment(self, share: float) -> float:
        return self.begin + share * self.seconds

    def count(self, period: float) -> int:
        """How many rounds with this period the load has."""
        return math.ceil(self.seconds / period)

    def rounds(self, period: float) -> Iterator[int]:
        """Yields each round's number when it is due. Late rounds follow at once, until the load is over."""
        for number in range(self.count(period)):
            if self.is_over:
                return
            sleep_until(self.begin + number * period)
            yield number


class Leaders:
    """The leaders of a topic's partitions. Any thread may use it."""

    def __init__(self, cluster: Cluster, topic: str) -> None:
        self._nodes: list[Node] = cluster.nodes
        self._topic: str = topic
        self._known: dict[int, Node] = {}
        self._lock: threading.Lock = threading.Lock()

    @contextlib.contextmanager
    def of(self, partition: int) -> Iterator[Node]:
        """If the block fails, the next one asks for the leader again."""
        with self._lock:
            leader = self._known.get(partition) or self._ask().get(partition)
        if not leader:
            raise Failure("a partition has no leader")
        try:
            yield leader
        except REFUSALS:
            with self._lock:
                self._known.pop(partition, None)
            raise

    def _ask(self) -> dict[int, Node]:
        by_port = {node.ports["grpc"]: node for node in self._nodes}
        for node in random.sample(self._nodes, len(self._nodes)):
            with contextlib.suppress(*REFUSALS), Wire(node) as wire:
                answer = wire.ask(messages.metadata([self._topic]), METADATA)
                brokers = {broker.node_id: by_port[broker.port] for broker in answer.brokers}
                self._known = {each.partition_index: brokers[each.leader_id] for each in answer.topics[0].partitions
                               if each.leader_id in brokers}
                break
        return self._known


def sleep_until(moment: float) -> None:
    time.sleep(max(0, moment - time.monotonic()))


def in_threads(work: Callable[[Any], Any], items: Iterable[Any], threads: int) -> list[Any]:
    with concurrent.futures.ThreadPoolExecutor(threads) as pool:
        return list(pool.map(work, items))


def channel(node: Node, *options: tuple[str, int]) -> grpc.Channel:
    """A connection of its own, which takes answers of any size."""
    return grpc.insecure_channel(node.address("grpc"), [
        ("grpc.use_local_subchannel_pool", 1), ("grpc.max_receive_message_length", -1), *options])


def call(node: Node, request: RPC) -> Any:
    with channel(node) as opened:
        send = opened.unary_unary(request.path, response_deserializer=request.answer.FromString)
        return send(request.message, timeout=WAIT_SECONDS)
