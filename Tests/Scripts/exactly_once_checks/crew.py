"""The processes and threads of a chain: its workers, the source of its input, and a reader of its output.

A worker is started as `PROGRAM BOOTSTRAP TRANSACTIONAL_ID TIMEOUT_MS NAME`. For the input "N" it writes "N", or with
state "N COUNT". While the file NAME.hold exists, it prints "holding" and waits inside a transaction, after its records
and before its offsets. It prints "error" and the name of each error, and ends if it can't go on.
"""
import contextlib
import logging
import pathlib
import re
import threading
import time
from collections.abc import Callable, Iterator

from application_checks.scene import Program
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
from harness import WAIT_SECONDS, Failure
from kafka_checks.relay import Relays

INPUT, OUTPUT, GROUP = "input", "output", "chain"
PARTITIONS: range = range(3)
KEY_COUNT: int = 12
RECORDS_PER_SECOND: int = 30
STARTS_MAX: int = 40
# The second worker's long timeout leaves its fencing to the group.
TIMEOUTS_MS: dict[str, int] = {"worker-0": 10_000, "worker-1": 60_000, "worker-2": 10_000}
# A client soon gives up on a frozen node.
IMPATIENT: dict[str, object] = {"socket.timeout.ms": 2000, "socket.connection.setup.timeout.ms": 1000,
                                "reconnect.backoff.max.ms": 500, "topic.metadata.refresh.interval.ms": 1000,
                                "logger": logging.getLogger()}


class Worker(Program):
    """One process. Its successors have the same transactional id."""

    def __init__(self, identity: str, number: int, folder: pathlib.Path, words: list[object]) -> None:
        name = f"{identity}.{number}"
        super().__init__(name, folder, [*words, identity, TIMEOUTS_MS[identity], name])
        self.identity: str = identity
        self.hold_file: pathlib.Path = folder / f"{name}.hold"
        self.process = None

    def is_running(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def printed(self, word: str) -> list[str]:
        return re.findall(rf"^{word} ?(.*)\n", self.log.read_text(errors="replace"), re.M)

    def release(self) -> None:
        self.hold_file.unlink(missing_ok=True)


class Crew(contextlib.ExitStack):
    """Keeps one worker running for each transactional id, as a supervisor does."""

    def __init__(self, folder: pathlib.Path, words: list[object], relays: Relays) -> None:
        super().__init__()
        self.folder, self.words, self.relays = folder, words, relays
        self.current: dict[str, Worker] = {}
        self.all: list[Worker] = []

    def start(self, identity: str) -> None:
        if len(self.all) == STARTS_MAX:
            raise Failure(f"the workers keep ending: {self.all[-2].printed('error')}")
        self.all.append(worker := Worker(identity, len(self.all), self.folder, self.words))
        self.relays.add(worker)
        self.current[identity] = self.enter_context(worker)

    def dismiss(self, worker: Worker) -> None:
        """The worker gets no successor until `start`."""
        del self.current[worker.identity]

    def supervise(self) -> None:
        for worker in list(self.current.values()):
            if not worker.is_running():
                self.start(worker.identity)


@contextlib.contextmanager
def repeating(step: Callable[[], None]) -> Iterator[None]:
    """Calls `step` again and again on another thread."""
    def run() -> None:
        while not stop.is_set():
            step()

    stop, thread = threading.Event(), threading.Thread(target=run, daemon=True)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join(WAIT_SECONDS)


class Source:
    """Writes the numbers from 0. A number's key is its remainder by KEY_COUNT."""

    def __init__(self, bootstrap: str) -> None:
        self.settings: dict[str, object] = {"bootstrap.servers": bootstrap, **IMPATIENT}
        self.producer: Producer = Producer(self.settings | {"enable.idempotence": True, "request.timeout.ms": 2000})
        self.count: int = 0
        self.errors: list[object] = []

    def write_aborted(self) -> None:
        """No worker may see these records."""
        producer = Producer(self.settings | {"transactional.id": "source"})
        producer.init_transactions(WAIT_SECONDS)
        producer.begin_transaction()
        for partition in PARTITIONS:
            producer.produce(INPUT, "-1", str(partition), partition)
        producer.flush(WAIT_SECONDS)
        producer.abort_transaction(WAIT_SECONDS)

    def step(self) -> None:
        key = self.count % KEY_COUNT
        self.producer.produce(INPUT, str(self.count), str(key), key % len(PARTITIONS),
                              on_delivery=lambda error, _: error and self.errors.append(error))
        self.count += 1
        self.producer.poll(0)
        time.sleep(1 / RECORDS_PER_SECOND)

    def finish(self) -> None:
        if self.producer.flush(WAIT_SECONDS) or self.errors:
            raise Failure(f"the input was not written: {self.errors[:3]}")


class Reader:
    """Reads the output from its start."""

    def __init__(self, bootstrap: str, isolation: str) -> None:
        self.consumer: Consumer = Consumer({
            "bootstrap.servers": bootstrap, "group.id": "reader", "enable.auto.commit": False,
            "isolation.level": isolation, "enable.partition.eof": True, "auto.offset.reset": "error", **IMPATIENT})
        self.consumer.assign([TopicPartition(OUTPUT, each, OFFSET_BEGINNING) for each in PARTITIONS])
        # Partition, offset and value.
        self.records: list[tuple[int, int, str]] = []
        self.ends: dict[int, int] = {}

    def step(self) -> None:
        for message in self.consumer.consume(1000, 0.2):
            if not (error := message.error()):
                self.records.append((message.partition(), message.offset(), message.value().decode()))
            elif error.name() == "_PARTITION_EOF":
                self.ends[message.partition()] = message.offset()

    def finish(self, ends: dict[int, int]) -> list[tuple[int, int, str]]:
        deadline = time.monotonic() + WAIT_SECONDS
        with contextlib.closing(self.consumer):
            while self.ends != ends:
                if time.monotonic() > deadline:
                    raise Failure(f"a reader stays at {self.ends}, and the output ends at {ends}")
                self.step()
        return sorted(self.records)
