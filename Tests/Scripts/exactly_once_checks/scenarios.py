"""What librdkafka's tests 0098, 0103 and 0129 expect of a broker, with confluent-kafka on three healthy nodes."""
import contextlib
import itertools
import logging
import random
import signal
import time
from collections.abc import Callable, Iterator
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, OFFSET_INVALID, Consumer, KafkaException, Producer, TopicPartition
from harness import STEADY_LEADER, WAIT_SECONDS, Failure, Part, wait
from kafka_checks import messages
from kafka_checks.stage import Stage

from .observer import COMMITTED, Observer

ISOLATIONS: tuple[str, str] = ("read_committed", "read_uncommitted")
# Steps on one partition. A letter is a producer, and p has no transactions. + writes, ! commits, ~ aborts.
INTERLEAVINGS: list[str] = [
    "a+ a! a+ a~", "a+ a~ a+ a! a+ a~", "p+ a+ a! p+ a+ a~ p+", "a+ p+ a+ a~ p+ a+ a!", "p+ a+ b+ a+ b+ a! b~",
    "p+ a+ b+ a+ b+ a~ b!", "a+ b+ b! a!", "a+ b+ b~ a~", "a+ b+ a~ a+ b! b+ a! b~ b+ b!", "p+ a+ b+ b! p+"]


class Scene:
    """A new topic. Its name is also that of a group and of a transactional id."""

    def __init__(self, part: Part, stage: Stage, name: str, partitions: int = 1,
                 settings: dict[str, str] | None = None) -> None:
        self.part, self.stage, self.name, self.observer = part, stage, name, Observer(stage.cluster)
        self.common: dict[str, Any] = {"bootstrap.servers": stage.settings.bootstrap, "logger": logging.getLogger()}
        self.observer.add_topic(name, partitions, settings)

    def expect(self, case: str, found: object, wanted: object) -> None:
        self.part.check(f"{self.name}: {case}", found == wanted, f"{str(found)[:180]} instead of {wanted}")

    def producer(self, settings: dict[str, Any] | None = None, is_ready: bool = True) -> Producer:
        producer = Producer({**self.common, "transactional.id": self.name, **(settings or {})})
        if is_ready:
            producer.init_transactions(WAIT_SECONDS)
            # Otherwise its first record may wait a second for the topic's metadata.
            producer.list_topics(self.name, WAIT_SECONDS)
        return producer

    @contextlib.contextmanager
    def consumer(self, isolation: str = ISOLATIONS[0], settings: dict[str, Any] | None = None) -> Iterator[Consumer]:
        with contextlib.closing(Consumer({
                **self.common, "group.id": self.name, "enable.auto.commit": False, "auto.offset.reset": "earliest",
                "isolation.level": isolation, "enable.partition.eof": True, "fetch.wait.max.ms": 50,
                **(settings or {})})) as consumer:
            yield consumer

    def write(self, producer: Producer, values: list[str], partition: int = 0) -> list[str]:
        """Returns the names of the errors."""
        errors = []
        for value in values:
            producer.produce(self.name, value, partition=partition, on_delivery=lambda error, _: errors.append(error))
        if producer.flush(WAIT_SECONDS):
            raise Failure(f"{self.name}: records stay unanswered")
        return [error.name() for error in errors if error]

    def write_plain(self, values: list[str]) -> None:
        self.expect("plain records are written", self.write(Producer(self.common), values), [])

    def transact(self, producer: Producer, values: list[str], should_commit: bool = True) -> None:
        producer.begin_transaction()
        self.expect("a transaction's records are written", self.write(producer, values), [])
        (producer.commit_transaction if should_commit else producer.abort_transaction)(WAIT_SECONDS)

    def settle(self, *names: str) -> None:
        """As in Kafka, EndTxn may be answered before its markers are written."""
        for name in names or [self.name]:
            wait(f"the markers of {name}",
                 lambda name=name: not self.observer.transaction(name).transaction_state.startswith("Prepare"))

    def read(self, isolation: str = ISOLATIONS[0], partition: int = 0, offset: int = OFFSET_BEGINNING,
             settings: dict[str, Any] | None = None) -> tuple[list[str], int]:
        with self.consumer(isolation, settings) as consumer:
            consumer.assign([TopicPartition(self.name, partition, offset)])
            return to_end(consumer)

    def committed(self, consumer: Consumer, seconds: float = WAIT_SECONDS) -> int:
        return consumer.committed([TopicPartition(self.name, 0)], seconds)[0].offset


def to_end(consumer: Consumer) -> tuple[list[str], int]:
    """The values up to the end of the partition, and the offset of that end."""
    values = []
    while (message := consumer.poll(WAIT_SECONDS)) is not None:
        if not (error := message.error()):
            values.append(message.value().decode())
        elif error.name() == "_PARTITION_EOF":
            return values, message.offset()
        else:
            raise Failure(f"a consumer fails: {error}")
    raise Failure(f"a consumer reaches no end after {len(values)} records")


def outcome(call: Callable[..., Any], *arguments: object) -> str:
    """ "done", or the error's name and what it asks of the application."""
    try:
        call(*arguments)
        return "done"
    except KafkaException as failure:
        error = failure.args[0]
        kinds = {"fatal": error.fatal(), "abortable": error.txn_requires_abort(), "retriable": error.retriable()}
        return " ".join([error.name(), *filter(kinds.get, kinds)])


def numbers(count: int, first: int = 0) -> list[str]:
    return [str(number) for number in range(first, first + count)]


def scenarios(part: Part, chance: random.Random) -> None:
    steps: list[tuple[Any, ...]] = [
        (misuse,), (deleted_records,), (control_message,), (timeout,), (watermarks,), (unstable_offsets,), (copying,),
        (only_aborted,), (basic, "none"), (basic, "lz4"), (fencing, False), (fencing, True),
        *((empty, *choice) for choice in itertools.product((False, True), repeat=2)),
        *((interleaved, *each) for each in enumerate(INTERLEAVINGS))]
    chance.shuffle(steps)
    with part.cluster(3, STEADY_LEADER, tls="off") as cluster:
        stage = Stage(cluster)
        for first in range(0, len(steps), 7):
            part.side_by_side([(step, stage, *more) for step, *more in steps[first:first + 7]])
        part.step(slow_calls, stage)


def basic(part: Part, stage: Stage, codec: str) -> None:
    scene = Scene(part, stage, f"basic-{codec}", 4)
    producer, wanted = scene.producer({"compression.codec": codec}), []
    for turn, (should_flush, should_commit) in enumerate(itertools.product((True, False), (True, False, True))):
        producer.begin_transaction()
        values = numbers(2000, turn * 2000)
        for index, value in enumerate(values):
            producer.produce(scene.name, value, partition=index % 4)
        if should_flush:
            producer.flush(WAIT_SECONDS)
        (producer.commit_transaction if should_commit else producer.abort_transaction)(WAIT_SECONDS)
        wanted += values if should_commit else []
    scene.settle()
    for partition in range(4):
        scene.expect("only committed records are read", scene.read(partition=partition)[0], wanted[partition::4])


def copying(part: Part, stage: Stage) -> None:
    """Each transaction has a new member of the group, which starts at the committed offset."""
    source, target = Scene(part, stage, "copying"), Scene(part, stage, "copied")
    source.transact(source.producer(), numbers(30))
    source.settle()
    producer = target.producer()
    for should_commit in (True, False, True, True):
        with source.consumer(settings={"enable.partition.eof": False}) as consumer:
            consumer.subscribe([source.name])
            values = [each.value().decode() for each in consumer.consume(10, WAIT_SECONDS)]
            producer.begin_transaction()
            target.write(producer, values)
            producer.send_offsets_to_transaction(
                consumer.position(consumer.assignment()), consumer.consumer_group_metadata(), WAIT_SECONDS)
            (producer.commit_transaction if should_commit else producer.abort_transaction)(WAIT_SECONDS)
    target.settle()
    target.expect("each record is copied once", target.read()[0], numbers(30))


def misuse(part: Part, stage: Stage) -> None:
    scene = Scene(part, stage, "misuse")
    producer = scene.producer({"transaction.timeout.ms": 2**31 - 1}, is_ready=False)
    scene.expect("a timeout has a limit", outcome(producer.init_transactions, WAIT_SECONDS),
                 "INVALID_TRANSACTION_TIMEOUT fatal")
    producer = scene.producer(is_ready=False)
    wait("a start in short calls", lambda: any(outcome(producer.init_transactions, 0.001) == "done" for _ in range(50)))
    scene.expect("a producer starts once", outcome(producer.init_transactions, 1), "_STATE")
    scene.expect("a commit needs a transaction", outcome(producer.commit_transaction, 1), "_STATE")
    scene.transact(producer, ["kept"])
    scene.settle()
    scene.expect("the producer still works", scene.read(), (["kept"], 2))


def fencing(part: Part, stage: Stage, writes_again: bool) -> None:
    scene = Scene(part, stage, f"fencing-{writes_again}")
    zombie = scene.producer()
    zombie.begin_transaction()
    scene.write(zombie, numbers(10))
    successor = scene.producer()
    if writes_again:
        # confluent-kafka raises a fatal error from whichever call serves it.
        with contextlib.suppress(KafkaException, SystemError):
            scene.write(zombie, numbers(10))
    scene.expect("the zombie can't commit", outcome(zombie.commit_transaction, WAIT_SECONDS), "_FENCED fatal")
    scene.transact(successor, ["successor"])
    scene.settle()
    scene.expect("only the successor's record is read", scene.read(), (["successor"], 13))


def deleted_records(part: Part, stage: Stage) -> None:
    """Kafka before 2.5 forgot a producer with its records, which was a fatal error of idempotence."""
    scene = Scene(part, stage, "deleted")
    producer = scene.producer({"batch.num.messages": 1})
    scene.transact(producer, numbers(6))
    scene.settle()
    scene.observer.ask(messages.delete_records(scene.name, 6))
    scene.transact(producer, numbers(4, 6))
    scene.transact(producer, numbers(1, 10))
    scene.settle()
    scene.expect("the producer goes on", scene.read(), (numbers(5, 6), 14))


def empty(part: Part, stage: Stage, sends_offsets: bool, should_commit: bool) -> None:
    scene = Scene(part, stage, f"empty-{sends_offsets}-{should_commit}")
    scene.write_plain(numbers(10))
    producer = scene.producer()
    with scene.consumer() as consumer:
        consumer.subscribe([scene.name])
        to_end(consumer)
        producer.begin_transaction()
        if sends_offsets:
            producer.send_offsets_to_transaction(
                consumer.position(consumer.assignment()), consumer.consumer_group_metadata(), WAIT_SECONDS)
        (producer.commit_transaction if should_commit else producer.abort_transaction)(WAIT_SECONDS)
        scene.expect("the offset", scene.committed(consumer), 10 if sends_offsets and should_commit else OFFSET_INVALID)
    scene.expect("the topic has no marker", scene.read(), (numbers(10), 10))


def control_message(part: Part, stage: Stage) -> None:
    """A consumer's position passes an abort's marker, and can be committed with the marker's leader epoch."""
    scene = Scene(part, stage, "control")
    scene.transact(scene.producer(), ["aborted"], should_commit=False)
    scene.settle()
    with scene.consumer() as consumer:
        consumer.subscribe([scene.name])
        scene.expect("nothing is read", to_end(consumer), ([], 2))
        consumer.commit(asynchronous=False)
        found = consumer.committed(consumer.assignment(), WAIT_SECONDS)[0]
    marker = messages.batches(scene.observer.ask(messages.fetch(scene.name, 1)))[-1]
    scene.expect("the offset is behind the marker", (found.offset, found.leader_epoch), (2, marker.leader_epoch))
    scene.expect("the marker is Kafka's", (marker.is_control_batch, marker.is_transactional, next(iter(marker)).key),
                 (True, True, bytes(4)))


def timeout(part: Part, stage: Stage) -> None:
    scene = Scene(part, stage, "timeout")
    producer = scene.producer({"transaction.timeout.ms": 5000})
    producer.begin_transaction()
    scene.expect("the record is written", scene.write(producer, ["late"]), [])
    scene.write_plain(["plain"])
    wait("the timeout", lambda: scene.observer.end(scene.name, 0, COMMITTED))
    scene.expect("the commit is refused", outcome(producer.commit_transaction, WAIT_SECONDS), "_FENCED fatal")
    scene.expect("the transaction is aborted", scene.read(), (["plain"], 3))


def slow_calls(part: Part, stage: Stage) -> None:
    """A call that times out while the nodes are frozen is repeated, and takes effect once."""
    def interrupt(call: Callable[..., Any], *arguments: object) -> None:
        for node in stage.cluster.nodes:
            node.process.send_signal(signal.SIGSTOP)
        # A signal takes a moment to stop every thread.
        time.sleep(0.1)
        found = outcome(call, *arguments, 0.2)
        for node in stage.cluster.nodes:
            node.process.send_signal(signal.SIGCONT)
        scene.expect(f"{call.__name__} times out", found, "_TIMED_OUT retriable")
        scene.expect(f"{call.__name__} is resumed", outcome(call, *arguments, WAIT_SECONDS), "done")

    scene = Scene(part, stage, "slow")
    producer = scene.producer(is_ready=False)
    interrupt(producer.init_transactions)
    with scene.consumer() as consumer:
        for offset, end in enumerate((producer.commit_transaction, producer.abort_transaction), 1):
            producer.begin_transaction()
            scene.write(producer, [end.__name__])
            producer.send_offsets_to_transaction(
                [TopicPartition(scene.name, 0, offset)], consumer.consumer_group_metadata(), WAIT_SECONDS)
            interrupt(end)
        scene.settle()
        scene.expect("the first offset is committed", scene.committed(consumer), 1)
    scene.expect("the first record is committed", scene.read(), (["commit_transaction"], 4))


def watermarks(part: Part, stage: Stage) -> None:
    def expect_ends(when: str, *ends: tuple[int, int]) -> None:
        for isolation, (count, end) in zip(ISOLATIONS, ends, strict=True):
            with scene.consumer(isolation) as consumer:
                found = consumer.get_watermark_offsets(TopicPartition(scene.name, 0), WAIT_SECONDS)
            scene.expect(f"the watermarks of {isolation} {when}", found, (0, end))
            scene.expect(f"the end of {isolation} {when}", scene.read(isolation), (numbers(count), end))

    scene = Scene(part, stage, "watermarks")
    scene.write_plain(numbers(100))
    producer = scene.producer()
    producer.begin_transaction()
    scene.write(producer, numbers(100, 100))
    expect_ends("before the commit", (100, 100), (200, 200))
    producer.commit_transaction(WAIT_SECONDS)
    # A new producer starts only when the markers are written.
    scene.producer()
    expect_ends("after the commit", (200, 201), (200, 201))


def unstable_offsets(part: Part, stage: Stage) -> None:
    scene = Scene(part, stage, "unstable")
    producer = scene.producer()
    with scene.consumer() as stable, scene.consumer(ISOLATIONS[1]) as unstable:
        stable.commit(offsets=[TopicPartition(scene.name, 0, 1)], asynchronous=False)
        for offset, end, wanted in ((2, producer.abort_transaction, 1), (3, producer.commit_transaction, 3)):
            producer.begin_transaction()
            producer.send_offsets_to_transaction(
                [TopicPartition(scene.name, 0, offset)], stable.consumer_group_metadata(), WAIT_SECONDS)
            scene.expect("read_uncommitted gets the old offset", scene.committed(unstable), 1)
            scene.expect("read_committed waits", outcome(scene.committed, stable, 1).split()[0], "_TIMED_OUT")
            end(WAIT_SECONDS)
            scene.expect(f"the offset after {end.__name__}", scene.committed(stable), wanted)


def only_aborted(part: Part, stage: Stage) -> None:
    """Many fetches in a row bring nothing but aborted records."""
    scene = Scene(part, stage, "aborted", settings={"max.message.bytes": "10000", "segment.bytes": "20000"})
    scene.transact(scene.producer({"message.max.bytes": 10_000}), ["x" * 1000] * 1000, should_commit=False)
    scene.settle()
    for settings in ({}, {"max.partition.fetch.bytes": 10_000}):
        scene.expect("a consumer reaches the end", scene.read(settings=settings), ([], 1001))
    scene.expect("also from the middle", scene.read(offset=500), ([], 1001))


def interleaved(part: Part, stage: Stage, number: int, script: str) -> None:
    scene = Scene(part, stage, f"interleaved-{number}")
    producers = {name: scene.producer({"transactional.id": f"{scene.name}-{name}"}) for name in "ab" if name in script}
    # A record's value is its offset.
    written: list[str] = []
    aborted: list[str] = []
    pending: dict[str, list[str]] = {}
    end = 0
    for name, action in script.split():
        if action == "+":
            written += (values := numbers(3, end))
            end += len(values)
            if name == "p":
                scene.write_plain(values)
                continue
            if name not in pending:
                producers[name].begin_transaction()
            pending.setdefault(name, []).extend(values)
            scene.write(producers[name], values)
        else:
            (producers[name].commit_transaction if action == "!" else producers[name].abort_transaction)(WAIT_SECONDS)
            scene.settle(f"{scene.name}-{name}")
            values = pending.pop(name)
            aborted += values if action == "~" else []
            end += 1
    stable = min((int(values[0]) for values in pending.values()), default=end)
    scene.expect(f"all records of {script}", scene.read(ISOLATIONS[1]), (written, end))
    for first, size in ((0, 1 << 20), (0, 1), (stable // 2, 1 << 20)):
        wanted = [each for each in written if each not in aborted and first <= int(each) < stable]
        scene.expect(f"the committed records of {script} from {first}",
                     scene.read(offset=first, settings={"max.partition.fetch.bytes": size}), (wanted, stable))
