"""A partition's batches as its leader sends them, holes included."""
import dataclasses
from collections.abc import Iterable
from typing import Any, NamedTuple

from harness import Cluster, Failure, Node, wait

from . import messages
from .wire import Wire, codes


class Entry(NamedTuple):
    """All that a consumer sees of a record."""
    offset: int
    timestamp: int
    key: bytes | None
    value: bytes | None
    headers: tuple[tuple[str, bytes], ...]


def entry(record: Any) -> Entry:
    """From a record of kafka-python or aiokafka."""
    return Entry(record.offset, record.timestamp, record.key, record.value, tuple(record.headers))


def newest(entries: Iterable[Entry]) -> list[Entry]:
    """The last record of each key, in the order of the log."""
    return sorted({each.key: each for each in entries}.values())


@dataclasses.dataclass
class Log:
    start: int
    end: int
    entries: list[Entry] = dataclasses.field(default_factory=list)
    # The batches that have records. They can't be iterated again.
    batches: list[Any] = dataclasses.field(default_factory=list)

    @property
    def holes(self) -> int:
        return self.end - self.start - len(self.entries)


def leader(cluster: Cluster, topic: str) -> Node:
    """The running node that leads partition 0."""
    def leads(node: Node) -> bool:
        with Wire(node) as wire:
            found = wire.ask(messages.metadata([topic]))
        own = {broker.node_id for broker in found.brokers if broker.port == node.ports["grpc"]}
        return any(each.partition_index == 0 and each.leader_id in own for each in found.topics[0].partitions)

    return wait(f"a leader of {topic}", lambda: next(filter(leads, filter(Node.is_running, cluster.nodes)), None))


def log_of(cluster: Cluster, topic: str) -> Log:
    """Reads partition 0, and begins again if its leader changes."""
    def attempt() -> Log | None:
        with Wire(leader(cluster, topic)) as wire:
            bounds = [wire.ask(messages.list_offsets(topic, time)) for time in (messages.EARLIEST, messages.LATEST)]
            if codes(bounds):
                return None
            log = Log(*(answer.topics[0].partitions[0].offset for answer in bounds))
            offset = log.start
            while offset < log.end:
                if codes(answer := wire.ask(messages.fetch(topic, offset, max_wait_ms=1000))):
                    return None
                batches = messages.batches(answer)
                if not batches or batches[-1].base_offset + batches[-1].last_offset_delta < offset:
                    raise Failure(f"a fetch of {topic} at {offset} makes no progress towards {log.end}: {answer}")
                for batch in batches:
                    entries = [entry(record) for record in batch
                               if offset <= record.offset < log.end and not batch.is_control_batch]
                    log.entries += entries
                    log.batches += [batch] if entries else []
                    offset = batch.base_offset + batch.last_offset_delta + 1
            return log

    return wait(f"the log of {topic}", attempt)
