"""The rules of partitions that clients rely on but seldom meet, request by request against three nodes."""
from typing import Any

from harness import Node, Part, wait

from . import messages
from .versions import first_partition
from .wire import Message, Wire, codes

OUT_OF_RANGE, CORRUPT, UNKNOWN_TOPIC, NOT_LEADER, NOT_ENOUGH_REPLICAS, INVALID_ACKS = 1, 2, 3, 6, 19, 21
INVALID_REQUEST: int = 42
OUT_OF_ORDER, OLD_PRODUCER_EPOCH, NO_SESSION, FENCED_EPOCH, UNKNOWN_EPOCH = 45, 47, 70, 74, 75
MAX_TIMESTAMP, ANY_REPLICA = -3, -2
# Longer than any check waits, so only a record or an error can end such a fetch in time.
FOREVER_MS: int = 600_000


def partitions(part: Part) -> None:
    with part.cluster(3, tls="off") as cluster:
        for rule in (refusals, epochs, least_bytes, producers, mixed_codecs, long_requests, times):
            topic = rule.__name__
            with Wire(cluster.nodes[0]) as wire:
                wire.must(messages.create_topic(topic))
            node, _ = leader(cluster.nodes, topic)
            with Wire(node) as wire:
                wire.must(messages.list_offsets(topic))
                part.step(rule, wire, topic)
        part.step(followers, cluster.nodes, "epochs")


def leader(nodes: list[Node], topic: str) -> tuple[Node, int]:
    """The leader of partition 0, and its epoch."""
    with Wire(nodes[0]) as wire:
        answer = wire.must(messages.metadata([topic]))
    found = first_partition(answer)
    port = next(broker.port for broker in answer.brokers if broker.node_id == found.leader_id)
    return next(node for node in nodes if node.ports["grpc"] == port), found.leader_epoch


def expect(part: Part, case: str, answer: Any, *expected: int) -> None:
    part.check(case, codes(answer) == set(expected), answer)


def with_epoch(message: Message, epoch: int) -> Message:
    message.fields["topics"][0]["partitions"][0]["current_leader_epoch"] = epoch
    return message


def reads(topic: str) -> list[Message]:
    return [messages.fetch(topic, max_wait_ms=FOREVER_MS), messages.list_offsets(topic), messages.epoch_end(topic, 1)]


def pipeline(wire: Wire, topic: str, batches: list[bytes]) -> list[Any]:
    """Sends all batches before it reads the first answer."""
    version = max(wire.versions("Produce"))
    frames = [messages.produce(topic, each).frame(version, number) for number, each in enumerate(batches)]
    wire.socket.sendall(b"".join(frames))
    return [first_partition(wire.answer("Produce", version, number)) for number in range(len(batches))]


def refusals(part: Part, wire: Wire, topic: str) -> None:
    one = messages.batch(b"one")
    expect(part, "acks=2 is refused", wire.ask(messages.produce(topic, one, acks=2)), INVALID_ACKS)
    for index in (-1, 1):
        expect(part, f"partition {index} takes nothing",
               wire.ask(messages.produce(topic, one, partition=index)), UNKNOWN_TOPIC)
        expect(part, f"partition {index} gives nothing",
               wire.ask(messages.fetch(topic, 0, [index], max_wait_ms=FOREVER_MS)), UNKNOWN_TOPIC)
    expect(part, "a negative offset is out of range", wire.ask(messages.fetch(topic, -5)), OUT_OF_RANGE)
    expect(part, "an unknown session is refused",
           wire.ask(messages.fetch(topic, session_id=7, session_epoch=1)), NO_SESSION)
    wire.must(messages.produce(topic, one))
    answer = wire.must(messages.fetch(topic, session_id=0, session_epoch=0, isolation_level=1))
    found = first_partition(answer)
    part.check("a session is declined, and committed records are stable",
               (answer.session_id, found.last_stable_offset, found.high_watermark) == (0, 1, 1), answer)


def epochs(part: Part, wire: Wire, topic: str) -> None:
    wire.must(messages.produce(topic, messages.batch(b"one")))
    epoch = first_partition(wire.must(messages.metadata([topic]))).leader_epoch
    for message in reads(topic):
        for change, expected in ((-1, [FENCED_EPOCH]), (0, []), (1, [UNKNOWN_EPOCH])):
            expect(part, f"{message.api} with the epoch {change:+}",
                   wire.ask(with_epoch(message, epoch + change)), *expected)
    ends = [first_partition(wire.must(messages.epoch_end(topic, each))).end_offset
            for each in (epoch - 1, epoch, epoch + 1)]
    part.check("each epoch has its end", ends == [0, 1, -1], ends)


def followers(part: Part, nodes: list[Node], topic: str) -> None:
    leading, _ = leader(nodes, topic)
    with Wire(leading) as wire:
        producer, stamp = wire.must(messages.init_producer()), 1_700_000_000_000
        batch = messages.batch(b"x", times=[stamp], producer=(producer.producer_id, producer.producer_epoch, 0))
        offset = first_partition(wire.must(messages.produce(topic, batch))).base_offset
    with Wire(next(node for node in nodes if node is not leading)) as wire:
        for message in [messages.produce(topic, messages.batch(b"x")), *reads(topic)]:
            expect(part, f"a follower refuses {message.api}", wire.ask(message, 10 if message.api == "Fetch" else None),
                   NOT_LEADER)
        for version, replica in ((11, -1), (4, ANY_REPLICA)):
            answer = wire.ask(messages.fetch(topic, offset, max_wait_ms=FOREVER_MS, replica_id=replica), version)
            part.check(f"a follower serves Fetch v{version} of replica {replica}", messages.batches(answer), answer)
        found = first_partition(wire.ask(messages.list_offsets(topic, replica_id=ANY_REPLICA)))
        part.check("a follower tells tools its end", found.offset == offset + 1, found)
        found = first_partition(wire.settle(messages.producers(topic)))
        part.check("a follower describes producers, with their last time",
                   [(each.producer_id, each.last_timestamp) for each in found.active_producers]
                   == [(producer.producer_id, stamp)], found)


def least_bytes(part: Part, wire: Wire, topic: str) -> None:
    batch, version = messages.batch(b"x" * 1000), max(wire.versions("Fetch"))
    wire.must(messages.produce(topic, batch))
    found = messages.batches(wire.must(messages.fetch(topic, min_bytes=3 * len(batch), max_wait_ms=50)))
    part.check("a fetch gives what there is when its time is over", len(found) == 1, len(found))
    wire.socket.sendall(messages.fetch(topic, min_bytes=3 * len(batch), max_wait_ms=FOREVER_MS).frame(version, 99))
    with Wire(wire.node) as other:
        for _ in range(2):
            other.must(messages.produce(topic, batch))
    found = messages.batches(wire.answer("Fetch", version, 99))
    part.check("a fetch waits for its least bytes", len(found) == 3, len(found))


def producers(part: Part, wire: Wire, topic: str) -> None:
    identity = wire.must(messages.init_producer()).producer_id

    def numbered(sequence: int, epoch: int = 0) -> bytes:
        return messages.batch(b"x", producer=(identity, epoch, sequence))

    found = [each.error_code for each in pipeline(wire, topic, [numbered(0)[:-1] + b"?", numbered(1), numbered(2)])]
    part.check("no batch passes a first one that failed",
               found == [CORRUPT, NOT_ENOUGH_REPLICAS, NOT_ENOUGH_REPLICAS], found)
    found = [each.base_offset for each in pipeline(wire, topic, [numbered(each) for each in range(3)])]
    part.check("they are stored when they come again", found == [0, 1, 2], found)
    expect(part, "a new epoch begins at 0", wire.ask(messages.produce(topic, numbered(3, epoch=1))), OUT_OF_ORDER)
    expect(part, "a producer raises its own epoch", wire.ask(messages.produce(topic, numbered(0, epoch=1))))
    expect(part, "its old epoch is over", wire.ask(messages.produce(topic, numbered(3))), OLD_PRODUCER_EPOCH)


def mixed_codecs(part: Part, wire: Wire, topic: str) -> None:
    batches = [messages.batch(b"x" * 50_000, codec=1) if number % 7 == 3 else messages.batch(b"x")
               for number in range(200)]
    found = [each.base_offset for each in pipeline(wire, topic, batches)]
    part.check("plain batches do not overtake compressed ones", found == list(range(200)), found)


def long_requests(part: Part, wire: Wire, topic: str) -> None:
    message = messages.produce(topic, messages.batch(b"x"))
    message.fields["topic_data"][0]["partition_data"] *= 5000
    found = [each.base_offset for each in wire.ask(message).responses[0].partition_responses]
    part.check("more batches than the broker takes at a time keep their order", found == list(range(5000)), found[-3:])
    found = codes(wire.ask(messages.fetch(topic, 0, [0] * 10_001)))
    part.check("a fetch of more partitions than a cluster has is refused", found == {INVALID_REQUEST}, found)


def times(part: Part, wire: Wire, topic: str) -> None:
    """The log is long enough for the index to have several spans."""
    def find(timestamp: int) -> tuple[int, int]:
        found = first_partition(wire.must(messages.list_offsets(topic, timestamp)))
        return found.offset, found.timestamp

    part.check("an empty partition has no newest record", find(MAX_TIMESTAMP) == (-1, -1))
    future = 4_000_000_000_000
    for each in (9, 1, 2, 3, 7, 2, 7, 1):
        wire.must(messages.produce(topic, messages.batch(b"x", b"x" * 2_200_000, times=[future + each, future])))
    part.check("the newest record is found", (found := find(MAX_TIMESTAMP)) == (0, future + 9), found)
    wire.must(messages.delete_records(topic, 1))
    wait("the removal", lambda: find(messages.EARLIEST)[0] == 1)
    part.check("a removed record is not the newest", (found := find(MAX_TIMESTAMP)) == (8, future + 7), found)
    part.check("a search gives the record's time", (found := find(future + 3)) == (6, future + 3), found)
    expect(part, "a removed offset is out of range", wire.ask(messages.fetch(topic, 0)), OUT_OF_RANGE)
