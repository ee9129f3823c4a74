"""The clients of check-resizing. Each has a process of its own, so that none waits for another's interpreter."""
import multiprocessing
import os
import pathlib
import time
from collections.abc import Callable
from typing import Any, NamedTuple

import confluent_kafka
from harness import LONG_WAIT_SECONDS, Failure

TOPIC: str = "resized"
BULK_BYTES: int = 10_000
PROBE_SECONDS: float = 0.1
_PROCESSES = multiprocessing.get_context("fork")


class Outcome(NamedTuple):
    """The numbers of the records that a client has written or read, and what went wrong."""
    numbers: list[int]
    errors: list[str]
    #: Of each write: when it began on the monotonic clock, and how many seconds it took.
    waits: list[tuple[float, float]]


class Client:
    """Runs `work(client, *arguments)` until `finish`. The work keeps `count` up to date, and ends at `stop`."""

    def __init__(self, work: Callable[..., Outcome], *arguments: object) -> None:
        self.stop, self.count = _PROCESSES.Event(), _PROCESSES.RawValue("q", 0)
        self._outcome, sender = _PROCESSES.Pipe(duplex=False)
        self._process = _PROCESSES.Process(target=lambda: sender.send(work(self, *arguments)), daemon=True)
        self._process.start()
        sender.close()

    def finish(self) -> Outcome:
        self.stop.set()
        if not self._outcome.poll(5 * LONG_WAIT_SECONDS):
            raise Failure("a client does not end")
        outcome: Outcome = self._outcome.recv()
        self._process.join()
        return outcome


def produce(client: Client, bootstrap: str, partitions: int, first: int, count: int | None, rate: int = 0) -> Outcome:
    """Writes `count` large records as fast as it can, or without a count `rate` small ones in a second."""
    outcome = Outcome([], [], [])

    def note(error: Any, message: Any) -> None:
        if error:
            return outcome.errors.append(str(error))
        outcome.numbers.append(int(message.key()))
        outcome.waits.append((time.monotonic() - message.latency(), message.latency()))
        client.count.value += 1

    producer = confluent_kafka.Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True, "log_level": 0,
                                         "on_delivery": note})
    value, number, begin = os.urandom(BULK_BYTES if count else 100), first, time.monotonic()
    while number < first + count if count else not client.stop.is_set():
        partition = number * partitions // count if count else number * 7919 % partitions
        producer.produce(TOPIC, value, str(number), partition)
        number += 1
        producer.poll(0)
        while len(producer) > 5000:
            producer.poll(0.01)
        while not count and (pause := begin + (number - first) / rate - time.monotonic()) > 0:
            producer.poll(pause)
    if left := producer.flush(LONG_WAIT_SECONDS):
        outcome.errors.append(f"{left} records were never answered")
    return outcome


def consume(client: Client, bootstrap: str, group: str, protocol: str) -> Outcome:
    outcome = Outcome([], [], [])
    consumer = confluent_kafka.Consumer({"bootstrap.servers": bootstrap, "group.id": group, "group.protocol": protocol,
                                         "auto.offset.reset": "earliest", "log_level": 4})
    consumer.subscribe([TOPIC])
    while not client.stop.is_set():
        for message in consumer.consume(500, 0.2):
            if message.error():
                outcome.errors.append(str(message.error()))
            else:
                outcome.numbers.append(int(message.key() or -1))
        client.count.value = len(outcome.numbers)
    consumer.close()
    return outcome


def probe_disk(client: Client, path: pathlib.Path) -> Outcome:
    """Syncs a file ten times a second. Its waits tell a stall of the machine from one of the nodes."""
    outcome = Outcome([], [], [])
    with path.open("wb", buffering=0) as file:
        while not client.stop.is_set():
            begin = time.monotonic()
            time.sleep(PROBE_SECONDS)
            os.pwrite(file.fileno(), b"probe", 0)
            os.fdatasync(file.fileno())
            outcome.waits.append((begin, time.monotonic() - begin - PROBE_SECONDS))
    return outcome
