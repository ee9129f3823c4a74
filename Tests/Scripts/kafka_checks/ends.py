"""A cleaned partition ends as Kafka's does, in a record or a marker. Older clients fail on a batch without records."""
import subprocess

from harness import WAIT_SECONDS, Part, packages, wait

from . import messages
from .logs import log_of
from .stage import Stage
from .transactions import begin, finish
from .wire import Wire

CLEANED: dict[str, str] = {"cleanup.policy": "compact", "delete.retention.ms": "0", "max.compaction.lag.ms": "100"}
# The offsets of the records that stay, and the partition's end.
KEPT: dict[str, tuple[list[int], int]] = {"committed": ([1], 3), "aborted": ([1], 4), "tombstone": ([0, 2], 3)}
# Prints the offsets that it reads. The last polls show that nothing comes twice.
OLD_READER: str = """
import sys, kafka
partition, end = kafka.TopicPartition(sys.argv[2], 0), int(sys.argv[3])
consumer = kafka.KafkaConsumer(bootstrap_servers=sys.argv[1], fetch_max_wait_ms=20)
consumer.assign([partition])
consumer.seek(partition, 0)
polls = 0
while polls < 5:
    for record in consumer.poll(100).get(partition, ()):
        print(record.offset)
    polls += consumer.position(partition) >= end
"""


def ends(part: Part) -> None:
    with part.cluster(1, tls="off") as cluster:
        stage = Stage(cluster)
        fill(stage)
        for topic in KEPT:
            part.step(last_batch, stage, topic)
            part.step(old_reader, stage, topic)


def fill(stage: Stage) -> None:
    with Wire(stage.node) as wire:
        for topic in KEPT:
            wire.must(messages.create_topic(topic, settings=CLEANED))
        wire.must(messages.produce("tombstone", messages.batch(b"1", b"2", None, keys=[b"a", b"b", b"b"])))
        wire.must(messages.produce("aborted", messages.batch(b"1", b"2")))
        for topic, values in (("committed", [b"1", b"2"]), ("aborted", [b"3"])):
            producer = begin(wire, topic)
            wire.must(messages.produce_in_transaction(producer, topic, 0, *values))
            finish(wire, producer, commits=topic == "committed")
    for topic, (offsets, _) in KEPT.items():
        wait(f"{topic} to be cleaned", lambda topic=topic, offsets=offsets: not stage.node.metric(
            f'strata_compaction_dirty_bytes{{topic="{topic}"}}') and len(log_of(stage.cluster, topic).entries) <= len(
                offsets))


def last_batch(part: Part, stage: Stage, topic: str) -> None:
    with Wire(stage.node) as wire:
        for version in wire.versions("Fetch"):
            batches = messages.batches(wire.must(messages.fetch(topic, KEPT[topic][1] - 1), version))
            found = [record.offset for batch in batches for record in batch][-1:]
            part.check(f"Fetch v{version} has a record at the last offset of {topic}",
                       found == [KEPT[topic][1] - 1], found)


def old_reader(part: Part, stage: Stage, topic: str) -> None:
    """kafka-python 2.0.2 does not know markers, so it shows them, as it does with Kafka."""
    python = packages.install("OldKafka", ["kafka-python==2.0.2"]) / "bin" / packages.PYTHON
    offsets, end = KEPT[topic]
    done = subprocess.run([python, "-c", OLD_READER, stage.settings.bootstrap, topic, str(end)], capture_output=True,
                          text=True, timeout=WAIT_SECONDS)
    part.check(f"kafka-python 2.0.2 reads {topic} once",
               not done.returncode and list(map(int, done.stdout.split())) == sorted({*offsets, end - 1}),
               done.stdout + done.stderr[-200:])
