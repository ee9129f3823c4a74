"""All clients write to three nodes and read in groups, while a leader is killed and all nodes restart in turn.

Nothing that was acknowledged may be lost. With idempotence every record is stored once, and each key's are in order.
"""
import collections
import contextlib
import itertools
import re
import threading
from collections.abc import Callable, Iterable, Iterator

from harness import PASSWORD, WAIT_SECONDS, Failure, Part, wait

from .clients import CLIENTS, Client, Delivery, Pair, Record, Settings
from .records import CODECS
from .stage import Reader, Stage

PARTITIONS, KEYS = 3, 16
# A writer pauses after each burst, so that the load stays below what a debug build carries.
BURST, PAUSE_SECONDS = 10, 0.05


class Flow:
    """One producer and one consumer of a topic of their own."""

    def __init__(self, client: Client, settings: Settings, topic: str, stop: threading.Event) -> None:
        self.client, self.settings, self.topic, self.stop = client, settings, topic, stop
        self.sent: list[Pair] = []
        self.delivery: Delivery | None = None
        self.reader: Reader = Reader(client, settings.but(group=topic, codec=None, is_idempotent=None, acks=None),
                                     topic)
        self.writer: threading.Thread = threading.Thread(target=self._write, daemon=True)

    def _pairs(self) -> Iterator[Pair]:
        for number in itertools.count():
            if number % BURST == 0 and self.stop.wait(PAUSE_SECONDS):
                return
            self.sent.append((f"key-{number % KEYS}", f"{number} " + "filler " * 20))
            yield self.sent[-1]

    def _write(self) -> None:
        try:
            self.delivery = self.client.produce(self.settings, self.topic, self._pairs())
        except Exception as error:
            self.delivery = Delivery(errors=[repr(error)])

    def has_passed(self, count: int) -> bool:
        """Whether the consumer has got, from each partition, a record that was sent after the first `count`."""
        if self.delivery:
            raise Failure(f"the producer of {self.topic} has ended: {self.delivery.errors[:2]}")
        return len({each.partition for each in self.reader.records
                    if int(each.value.split()[0]) >= count}) == PARTITIONS


def by_key(pairs: Iterable[Pair]) -> dict[str, list[str | None]]:
    values = collections.defaultdict(list)
    for key, value in pairs:
        values[key].append(value)
    return values


def faults(part: Part) -> None:
    with part.cluster(3, tls="off") as cluster:
        stage = Stage(cluster)
        run(part, stage, stage.settings, kill_and_restart)


def faults_secured(part: Part) -> None:
    with part.cluster(3) as cluster:
        cluster.add_user("ada", ["read:topic:*", "write:topic:*", "read:group:*"], password=PASSWORD)
        stage = Stage(cluster)
        run(part, stage, stage.settings.but(user="ada", password=PASSWORD), kill_and_restart)


def run(part: Part, stage: Stage, settings: Settings, disturb: Callable[[Part, Stage, list[Flow]], None]) -> None:
    stop, settings = threading.Event(), settings.but(outlasts_outages=True)
    flows = [Flow(client, settings.but(is_idempotent=True, codec=codec, assignor=list(client.assignors)[-1]),
                  f"once-{client}", stop) for client, codec in zip(CLIENTS, CODECS, strict=True)]
    if part.is_full:
        # aiokafka's default is acks=1. The others default to all.
        flows += [Flow(client, settings, f"default-{client}", stop) for client in CLIENTS]
    for flow in flows:
        stage.add_topic(flow.topic, PARTITIONS)
    with contextlib.ExitStack() as stack:
        stack.callback(stop.set)
        for flow in flows:
            stack.enter_context(flow.reader)
            flow.writer.start()
        disturb(part, stage, flows)
        stop.set()
        for flow in flows:
            part.step(judge, stage, flow)
    part.notes.append(f"{sum(len(flow.sent) for flow in flows)} records")


def go_on(stage: Stage, flows: list[Flow], when: str) -> None:
    for flow, count in [(flow, len(flow.sent)) for flow in flows]:
        try:
            flow.reader.until(f"new records {when}", lambda flow=flow, count=count: flow.has_passed(count))
        except Failure as failure:
            # Tells a producer that stands still from a consumer that does.
            stored, read = (dict(collections.Counter(each.partition for each in records))
                            for records in (stage.stored(flow.topic), list(flow.reader.records)))
            raise Failure(f"{failure}; {len(flow.sent)} sent, by partition {stored} stored, {read} read") from None


def kill_and_restart(part: Part, stage: Stage, flows: list[Flow]) -> None:
    go_on(stage, flows, "at the start")
    described = wait("a leader",
                     lambda: re.search(r"leader (\S+:\d+)", stage.command("topics", "describe", flows[0].topic)))
    leader = next(node for node in stage.cluster.nodes if node.address("grpc") == described[1])
    leader.kill()
    go_on(stage, flows, f"without the leader {leader.name}")
    if part.is_full:
        leader.start()
        leader.wait_until_ready()
        for node in stage.cluster.nodes:
            node.restart()
            go_on(stage, flows, f"after the restart of {node.name}")


def judge(part: Part, stage: Stage, flow: Flow) -> None:
    flow.writer.join(2 * WAIT_SECONDS)
    if not flow.delivery:
        raise Failure(f"the producer of {flow.topic} does not end")
    stored = stage.stored(flow.topic)
    pairs = [record.pair for record in stored]
    part.check(f"{flow.topic}: every record is acknowledged", len(flow.delivery.acknowledged) == len(flow.sent),
               flow.delivery.errors[:2])
    lost = set(flow.delivery.acknowledged) - set(pairs)
    part.check(f"{flow.topic}: nothing is lost", not lost, f"{len(lost)} records")
    part.check(f"{flow.topic}: nothing is made up", set(pairs) <= set(flow.sent))
    if flow.settings.is_idempotent:
        part.check(f"{flow.topic}: nothing is stored twice", len(set(pairs)) == len(pairs),
                   len(pairs) - len(set(pairs)))
        part.check(f"{flow.topic}: each key's records are in order", by_key(pairs) == by_key(flow.sent))
    flow.reader.until("all records", lambda: len(set(flow.reader.records)) >= len(stored))
    # After a rebalance a consumer may read again what it had not committed.
    seen: list[Record] = sorted(dict.fromkeys(flow.reader.records), key=lambda record: record.partition)
    part.check(f"{flow.topic}: the group reads the log in order", seen == sorted(stored))
