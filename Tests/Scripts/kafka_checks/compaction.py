"""Compacted topics, and the settings that applications send.

All topics are filled while `min.compaction.lag.ms` protects their records. Then the lag is lifted, and all cases share
one wait for the cleaner.
"""
import asyncio
import json
import subprocess
import time

import aiokafka
import confluent_kafka
import confluent_kafka.admin as confluent
import kafka
from confluent_kafka import KafkaError, TopicPartition
from harness import WAIT_SECONDS, Failure, Part, wait

from . import messages
from .admin import error_of, only
from .clients import CLIENTS, POLL_SECONDS, Client, Pair, Settings
from .logs import Entry, Log, entry, log_of, newest
from .records import CODECS, PAIRS
from .stage import Stage, write
from .wire import Wire, codes

INVALID_CONFIG, OUT_OF_ORDER_SEQUENCE = 40, 45
LOG_APPEND_TIME: int = 1
PROTECTED: dict[str, str] = {"cleanup.policy": "compact", "min.compaction.lag.ms": "3600000", "segment.ms": "1"}
EXPIRING: dict[str, str] = {"delete.retention.ms": "100"}
# What the topics have beside PROTECTED.
TOPICS: dict[str, dict[str, str]] = {
    **{f"by-{client}": {} for client in CLIENTS}, "timed": {}, "retried": {}, "tail": EXPIRING, "gone": EXPIRING,
    "both": {"cleanup.policy": "compact,delete"}, "stamped": {"message.timestamp.type": "LogAppendTime"}}
GIVEN: dict[str, str] = {
    "cleanup.policy": "compact", "delete.retention.ms": "86400000", "min.compaction.lag.ms": "1000",
    "max.compaction.lag.ms": "60000", "min.cleanable.dirty.ratio": "0.25", "min.insync.replicas": "1",
    "flush.messages": "1", "flush.ms": "1000", "preallocate": "false", "remote.storage.enable": "false",
    "segment.ms": "600000", "message.timestamp.type": "CreateTime", "compression.type": "producer"}
REFUSED: list[tuple[str, str]] = [
    ("cleanup.policy", "tidy"), ("min.cleanable.dirty.ratio", "1.5"), ("min.insync.replicas", "2"),
    ("preallocate", "yes"), ("message.timestamp.type", "Now"), ("compression.type", "brotli")]


def compaction(part: Part) -> None:
    with part.cluster(1, tls="off") as cluster, Wire((stage := Stage(cluster)).node) as wire:
        for topic, own in (TOPICS | {"young": {}}).items():
            wire.must(messages.create_topic(topic, settings=PROTECTED | own))
        part.side_by_side([(fill_in_each_codec, stage, client) for client in CLIENTS] + [(fill_others, stage)])
        producer = wire.must(messages.init_producer())
        identity = producer.producer_id, producer.producer_epoch
        for batch in (messages.batch(b"a", b"b", producer=(*identity, 0)), messages.batch(b"another producer's")):
            wire.must(messages.produce("retried", batch))
        written = {topic: log_of(cluster, topic) for topic in TOPICS}
        for topic in TOPICS:
            wire.must(messages.change_setting(topic, "min.compaction.lag.ms", "0"))
        part.side_by_side([(check, stage) for check in (settings, keyless, append_time, compression_type)])
        kept = {topic: cleaned(part, stage, topic, log) for topic, log in written.items()}
        part.check("min.compaction.lag.ms protects young records", not log_of(cluster, "young").holes)
        part.side_by_side([(reaches_the_end, stage, reader, kept) for reader in READERS])
        part.step(swift_reads, stage, kept)
        part.step(times_in_holes, stage, written["timed"], kept["timed"])
        part.step(delete_records, stage, kept["both"])
        part.step(retry, wire, identity)
        part.notes.append(f"{sum(log.holes for log in kept.values())} holes in "
                          f"{sum(log.end for log in kept.values())} offsets")


def updates(name: str) -> list[Pair]:
    """One key in 20 is never written again, so cleaning thins the batches and does not only drop them."""
    return [(f"{name}-{number}" if number % 20 == 7 else f"key-{number % 3}", f"{number} " + "again " * 30)
            for number in range(200)]


def fill_in_each_codec(part: Part, stage: Stage, client: Client) -> None:
    for codec in (None, *CODECS):
        pairs = updates(codec or "plain") + [(f"{codec or 'plain'}-27", None)]
        write(client, stage.settings.but(codec=codec, is_idempotent=True), f"by-{client}", pairs)


def fill_others(part: Part, stage: Stage) -> None:
    pairs = updates("once")
    for topic in ("young", "both", "stamped", "tail", "gone"):
        write(CLIENTS[1], stage.settings, topic, pairs)
    write(CLIENTS[1], stage.settings, "tail", [(f"key-{number}", None) for number in range(3)])
    write(CLIENTS[1], stage.settings, "gone", [(key, None) for key in dict(pairs)])
    # Of these small batches every second one goes as a whole, and the others lose their first and last records.
    producer, first = confluent_kafka.Producer(stage.settings.confluent | {"batch.num.messages": 10}), now() - 10_000
    for number, (key, value) in enumerate(pairs):
        producer.produce("timed", value, key, timestamp=first + 10 * number, headers=[("n", str(number)), ("n", "")])
    part.check("records with times are written", not producer.flush(WAIT_SECONDS))


def now() -> int:
    return int(time.time() * 1000)


def cleaned(part: Part, stage: Stage, topic: str, written: Log) -> Log:
    wanted = [each for each in newest(written.entries)
              if each.value is not None or TOPICS[topic] != EXPIRING or each.offset == written.end - 1]
    part.check(f"{topic} has no holes at first", not written.holes, written.holes)
    wait(f"{topic} to be cleaned", lambda: len(log_of(stage.cluster, topic).entries) <= len(wanted))
    log = log_of(stage.cluster, topic)
    part.check(f"{topic} keeps each key's last record with its offset, time and headers", log.entries == wanted,
               sorted(set(log.entries) ^ set(wanted))[:2])
    part.check(f"{topic} keeps its first and last offset", (log.start, log.end) == (0, written.end),
               (log.start, log.end))

    # A batch may end earlier than it did, and loses its codec if that no longer makes it smaller.
    def headers(log: Log) -> set[tuple[int, ...]]:
        return {(each.base_offset, each.timestamp_type, each.producer_id, each.base_sequence) for each in log.batches}

    part.check(f"{topic}'s batches keep their first offset and their producer", headers(log) <= headers(written),
               headers(log) - headers(written))
    if topic.startswith("by-"):
        found = {batch.compression_type for batch in log.batches}
        part.check(f"{topic} has thinned batches of all codecs", found == {0, *CODECS.values()}, found)
    return log


def by_kcat(settings: Settings, topic: str, start: int, end: int) -> list[Entry]:
    done = subprocess.run([*settings.kcat, "-C", "-t", topic, "-o", str(start), "-e", "-J", "-Xcheck.crcs=true"],
                          capture_output=True, text=True, timeout=WAIT_SECONDS)
    if done.returncode or f"at offset {end}:" not in done.stderr:
        raise Failure(f"kcat did not end at {end} of {topic}: {done.stderr}")
    return [Entry(found["offset"], found["ts"], found["key"].encode(), found["payload"] and found["payload"].encode(),
                  tuple(zip(flat[::2], map(str.encode, flat[1::2]), strict=True)))
            for found in map(json.loads, done.stdout.splitlines()) for flat in [found.get("headers", [])]]


def by_confluent(settings: Settings, topic: str, start: int, end: int) -> list[Entry]:
    entries, consumer = [], confluent_kafka.Consumer(settings.confluent | {
        "group.id": "unused", "enable.auto.commit": False, "enable.partition.eof": True, "check.crcs": True,
        "fetch.wait.max.ms": 10})
    try:
        consumer.assign([TopicPartition(topic, 0, start)])
        while (found := consumer.poll(WAIT_SECONDS)) is not None and not found.error():
            entries.append(Entry(found.offset(), found.timestamp()[1], found.key(), found.value(),
                                 tuple(found.headers() or ())))
        if found is None or (found.error().code(), found.offset()) != (KafkaError._PARTITION_EOF, end):
            raise Failure(f"confluent-kafka did not end at {end} of {topic}: {found is not None and found.error()}")
        # Quix Streams waits for this. An empty batch does not move librdkafka's position, but a control batch does.
        if (position := consumer.position([TopicPartition(topic, 0)])[0].offset) != end:
            raise Failure(f"confluent-kafka's position stays at {position} of {topic}, which ends at {end}")
        return entries
    finally:
        consumer.close()


def by_kafka_python(settings: Settings, topic: str, start: int, end: int) -> list[Entry]:
    entries, partition, consumer = [], kafka.TopicPartition(topic, 0), kafka.KafkaConsumer(**settings.python)

    def has_arrived() -> bool:
        entries.extend(map(entry, consumer.poll(POLL_SECONDS * 1000).get(partition, ())))
        return consumer.position(partition) == end

    try:
        consumer.assign([partition])
        consumer.seek(partition, start)
        wait(f"kafka-python to reach {end} of {topic}", has_arrived)
        return entries
    finally:
        consumer.close()


def by_aiokafka(settings: Settings, topic: str, start: int, end: int) -> list[Entry]:
    async def read() -> list[Entry]:
        entries, partition, deadline = [], aiokafka.TopicPartition(topic, 0), time.monotonic() + WAIT_SECONDS
        async with aiokafka.AIOKafkaConsumer(**settings.python) as consumer:
            consumer.assign([partition])
            consumer.seek(partition, start)
            while (position := await consumer.position(partition)) != end:
                if time.monotonic() > deadline:
                    raise Failure(f"aiokafka stays at {position} of {topic}, which ends at {end}")
                entries += map(entry, (await consumer.getmany(timeout_ms=POLL_SECONDS * 1000)).get(partition, ()))
        return entries
    return asyncio.run(read())


# Each reads from `start` until the client itself says that it is at `end`.
READERS = (by_kcat, by_confluent, by_kafka_python, by_aiokafka)


def reaches_the_end(part: Part, stage: Stage, reader, kept: dict[str, Log]) -> None:
    starts = [(topic, 0) for topic in kept] + [("timed", 8), ("tail", kept["tail"].end - 2)]
    for topic, start in starts:
        found = reader(stage.settings, topic, start, kept[topic].end)
        part.check(f"{topic} is read from {start} to its end {reader.__name__}",
                   found == [each for each in kept[topic].entries if each.offset >= start], found[:2])


def swift_reads(part: Part, stage: Stage, kept: dict[str, Log]) -> None:
    for topic, log in kept.items():
        found = [(record.offset, record.key.encode()) for record in stage.stored(topic)]
        part.check(f"Server reads {topic}", found == [(each.offset, each.key) for each in log.entries], found[:5])


def times_in_holes(part: Part, stage: Stage, written: Log, kept: Log) -> None:
    """The time of a removed record leads to the next record that is left."""
    consumer = confluent_kafka.Consumer(stage.settings.confluent | {"group.id": "unused"})
    try:
        wrong = []
        for asked in [each.timestamp for each in written.entries] + [written.entries[-1].timestamp + 1]:
            found = consumer.offsets_for_times([TopicPartition("timed", 0, asked)], WAIT_SECONDS)[0].offset
            wanted = next((each.offset for each in kept.entries if each.timestamp >= asked), confluent_kafka.OFFSET_END)
            wrong += [f"{found} for {wanted}"] if found != wanted else []
        part.check("offsets_for_times skips holes", not wrong, wrong)
    finally:
        consumer.close()


def delete_records(part: Part, stage: Stage, both: Log) -> None:
    client, start = confluent.AdminClient(stage.settings.confluent), 50
    found = error_of(client.delete_records([TopicPartition("timed", 0, start)]))
    part.check("compact alone refuses DeleteRecords", found == KafkaError.POLICY_VIOLATION, found)
    part.check("a refused DeleteRecords removes nothing", log_of(stage.cluster, "timed").start == 0)
    found = only(client.delete_records([TopicPartition("both", 0, start)])).low_watermark
    log = log_of(stage.cluster, "both")
    part.check("compact,delete may begin in a hole", found == log.start == start
               and log.entries == [each for each in both.entries if each.offset >= start], (found, log))


def retry(part: Part, wire: Wire, identity: tuple[int, int]) -> None:
    """The producer's only batch has been cleaned away (KAFKA-5490)."""
    def send(sequence: int):
        return messages.produce("retried", messages.batch(b"a", b"b", producer=(*identity, sequence)))

    def offset(sequence: int) -> int:
        return wire.must(send(sequence)).responses[0].partition_responses[0].base_offset

    part.check("the retry of a cleaned batch gets its first offset", (found := offset(0)) == 0, found)
    part.check("a gap after it is refused", (found := codes(wire.settle(send(5)))) == {OUT_OF_ORDER_SEQUENCE}, found)
    part.check("the next batch is appended", (found := offset(2)) == 3, found)


def settings(part: Part, stage: Stage) -> None:
    client = confluent.AdminClient(stage.settings.confluent)

    def described(topic: str, given: dict[str, str]) -> dict[str, confluent.ConfigEntry]:
        only(client.create_topics([confluent.NewTopic(topic, 1, config=given)]))
        return only(client.describe_configs([confluent.ConfigResource("topic", topic)]))

    for number, given in enumerate([GIVEN, {"cleanup.policy": "compact,delete"}, {"cleanup.policy": "delete,compact"}]):
        found = described(f"given-{number}", given)
        for name, value in given.items():
            part.check(f"{name}={value} is described as given", name in found and (
                found[name].value, found[name].source) == (value, confluent.ConfigSource.DYNAMIC_TOPIC_CONFIG.value),
                found.get(name))
    found = described("defaults", {})
    for name in GIVEN:
        part.check(f"{name} has a default", name in found and found[name].is_default, found.get(name))
    with Wire(stage.node) as wire:
        for name, value in REFUSED:
            answer = wire.settle(messages.create_topic("refused", settings={name: value}))
            part.check(f"{name}={value} is refused by name", codes(answer) == {INVALID_CONFIG}
                       and name in answer.topics[0].error_message, answer)


def delivered(stage: Stage, topic: str, key: str | None, **fields: int) -> confluent_kafka.Message:
    reports, producer = [], confluent_kafka.Producer(stage.settings.confluent)
    producer.produce(topic, "value", key, on_delivery=lambda _, message: reports.append(message), **fields)
    producer.flush(WAIT_SECONDS)
    return reports[0]


def keyless(part: Part, stage: Stage) -> None:
    for policy in ("compact", "compact,delete"):
        topic = f"keyless-{len(policy)}"
        with Wire(stage.node) as wire:
            wire.must(messages.create_topic(topic, settings={"cleanup.policy": policy}))
        error = delivered(stage, topic, None).error()
        part.check(f"{policy} refuses a record without a key", error and error.code() == KafkaError.INVALID_RECORD,
                   error)
        found = delivered(stage, topic, "")
        part.check(f"{policy} takes an empty key", not found.error() and found.offset() == 0, found.error())


def append_time(part: Part, stage: Stage) -> None:
    with Wire(stage.node) as wire:
        wire.must(messages.create_topic("appended", settings={"message.timestamp.type": "LogAppendTime"}))
        before = now()
        kind, stamp = delivered(stage, "appended", "key", timestamp=1000).timestamp()
        part.check("the producer learns the time of the append",
                   kind == confluent_kafka.TIMESTAMP_LOG_APPEND_TIME and before <= stamp <= now(), (kind, stamp))
        found = wire.must(messages.list_offsets("appended", stamp)).topics[0].partitions[0]
        part.check("ListOffsets goes by the time of the append", (found.offset, found.timestamp) == (0, stamp), found)
    part.check("the batch says LogAppendTime",
               log_of(stage.cluster, "appended").batches[0].timestamp_type == LOG_APPEND_TIME)
    for reader in READERS:
        found = [each.timestamp for each in reader(stage.settings, "appended", 0, 1)]
        part.check(f"the time of the append is read {reader.__name__}", found == [stamp], found)


def compression_type(part: Part, stage: Stage) -> None:
    for name, number in (CODECS | {"uncompressed": 0}).items():
        topic = f"stored-{name}"
        with Wire(stage.node) as wire:
            wire.must(messages.create_topic(topic, settings={"compression.type": name}))
        for codec in (None, "gzip", "zstd"):
            write(CLIENTS[1], stage.settings.but(codec=codec, is_idempotent=True), topic, PAIRS)
        log = log_of(stage.cluster, topic)
        found = {batch.compression_type for batch in log.batches}
        part.check(f"compression.type={name} decides the codec", found == {number}, found)
        part.check(f"compression.type={name} keeps the records",
                   [(each.key.decode(), each.value.decode()) for each in log.entries] == PAIRS * 3, log.entries[:1])
        for reader in READERS:
            part.check(f"{topic} is read {reader.__name__}", reader(stage.settings, topic, 0, log.end) == log.entries)
