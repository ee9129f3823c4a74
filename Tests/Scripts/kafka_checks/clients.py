"""Kafka's clients behind one interface, so that each case runs with all of them. A setting that is None stays as the
client has it by default."""
import asyncio
import contextlib
import dataclasses
import json
import logging
import pathlib
import ssl
import subprocess
import tempfile
import threading
from collections.abc import Callable, Iterable
from typing import IO, Any, NamedTuple

import aiokafka
import confluent_kafka
import kafka
from aiokafka.coordinator.assignors import range as aio_range
from aiokafka.coordinator.assignors import roundrobin as aio_roundrobin
from aiokafka.coordinator.assignors.sticky import sticky_assignor as aio_sticky
from harness import WAIT_SECONDS
from kafka.coordinator.assignors import cooperative_sticky, roundrobin
from kafka.coordinator.assignors import range as ranges
from kafka.coordinator.assignors.sticky import sticky_assignor

# The one header of every record.
HEADER: tuple[str, str] = ("origin", "check")
POLL_SECONDS: float = 0.1

Pair = tuple[str, str | None]  # A key and a value.


class Record(NamedTuple):
    partition: int
    offset: int
    key: str
    value: str | None
    headers: tuple[tuple[str, str], ...]

    @property
    def pair(self) -> Pair:
        return self.key, self.value


@dataclasses.dataclass
class Delivery:
    """What a producer was told."""
    acknowledged: list[Pair] = dataclasses.field(default_factory=list)
    errors: list[str] = dataclasses.field(default_factory=list)

    def note(self, pair: Pair, error: object) -> None:
        if error:
            self.errors.append(repr(error))
        else:
            self.acknowledged.append(pair)


@dataclasses.dataclass(frozen=True)
class Settings:
    bootstrap: str
    codec: str | None = None
    is_idempotent: bool | None = None
    acks: int | None = None
    group: str | None = None
    assignor: str | None = None
    instance: str | None = None
    # Only librdkafka has the protocol "consumer", in which the server runs the assignor.
    group_protocol: str | None = None
    server_assignor: str | None = None
    # How often the Python consumers ask for metadata.
    metadata_age_ms: int | None = None
    authority: pathlib.Path | None = None
    certificate: pathlib.Path | None = None
    user: str | None = None
    password: str | None = None
    mechanism: str = "PLAIN"
    # Keeps kcat running when it has lost all its connections.
    outlasts_outages: bool = False

    def but(self, **changes: Any) -> "Settings":
        return dataclasses.replace(self, **changes)

    @property
    def protocol(self) -> str:
        return ("SASL_" if self.user else "") + ("SSL" if self.authority else "PLAINTEXT")

    @property
    def librdkafka(self) -> dict[str, Any]:
        return _given({
            "bootstrap.servers": self.bootstrap, "compression.codec": self.codec, "acks": self.acks,
            "enable.idempotence": self.is_idempotent, "partition.assignment.strategy": self.assignor,
            "group.instance.id": self.instance, "security.protocol": self.protocol, "ssl.ca.location": self.authority,
            "group.protocol": self.group_protocol, "group.remote.assignor": self.server_assignor,
            "ssl.certificate.location": self.certificate,
            "ssl.key.location": self.certificate and self.certificate.with_suffix(".key"),
            "sasl.mechanism": self.user and self.mechanism, "sasl.username": self.user, "sasl.password": self.password})

    @property
    def python(self) -> dict[str, Any]:
        """How kafka-python and aiokafka connect."""
        context = self.authority and ssl.create_default_context(cafile=self.authority)
        if context and self.certificate:
            context.load_cert_chain(self.certificate, self.certificate.with_suffix(".key"))
        return _given({
            "bootstrap_servers": self.bootstrap.split(","), "security_protocol": self.protocol, "ssl_context": context,
            "sasl_mechanism": self.user and self.mechanism, "sasl_plain_username": self.user,
            "sasl_plain_password": self.password})

    @property
    def python_producer(self) -> dict[str, Any]:
        return self.python | _given(
            {"compression_type": self.codec, "enable_idempotence": self.is_idempotent, "acks": self.acks})

    def python_consumer(self, assignors: dict[str, Any]) -> dict[str, Any]:
        return self.python | _given({
            "group_id": self.group, "group_instance_id": self.instance, "auto_offset_reset": "earliest",
            "metadata_max_age_ms": self.metadata_age_ms,
            "partition_assignment_strategy": self.assignor and [assignors[self.assignor]]})

    @property
    def confluent(self) -> dict[str, Any]:
        return {name: str(value) for name, value in self.librdkafka.items()} | {"logger": logging.getLogger("rdkafka")}

    @property
    def kcat(self) -> list[str]:
        words = ["kcat", "-b", self.bootstrap, *(["-E"] if self.outlasts_outages else [])]
        return words + [f"-X{name}={value}" for name, value in self.librdkafka.items() if name != "bootstrap.servers"]


def _given(settings: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in settings.items() if value is not None}


def _bytes(text: str | None) -> bytes | None:
    return None if text is None else text.encode()


def _record(partition: int, offset: int, key: bytes, value: bytes | None, headers: Any) -> Record:
    return Record(partition, offset, key.decode(), None if value is None else value.decode(),
                  tuple((name, text.decode()) for name, text in headers or ()))


HEADERS: list[tuple[str, bytes]] = [(HEADER[0], HEADER[1].encode())]


class Client:
    name: str
    assignors: Iterable[str]

    def __str__(self) -> str:
        return self.name

    def produce(self, settings: Settings, topic: str, pairs: Iterable[Pair]) -> Delivery:
        """Sends all pairs without waiting in between, then waits for all answers."""
        raise NotImplementedError

    def consume(self, settings: Settings, topic: str, deliver: Callable[[Record], None], stop: threading.Event) -> None:
        """Reads from the beginning, or from the group's offsets, until `stop` is set. Then it commits and leaves."""
        raise NotImplementedError


class Kcat(Client):
    name, assignors = "kcat", ("range", "roundrobin", "cooperative-sticky")

    def produce(self, settings: Settings, topic: str, pairs: Iterable[Pair]) -> Delivery:
        sent: list[Pair] = []
        words = [*settings.kcat, "-P", "-t", topic, "-K", "\t", "-Z", "-H", "=".join(HEADER)]
        with tempfile.TemporaryFile("w+") as said:
            process = subprocess.Popen(words, stdin=subprocess.PIPE, stdout=said, stderr=said, bufsize=0)
            try:
                with process.stdin:
                    for key, value in pairs:
                        process.stdin.write(f"{key}\t{value or ''}\n".encode())
                        sent.append((key, value))
            except BrokenPipeError:
                pass
            status, text = self._ended(process, said)
        # kcat tells only whether all were delivered.
        is_delivered = status == 0 and "Delivery failed" not in text
        return Delivery(sent) if is_delivered else Delivery(errors=[f"{status} {text}"])

    def consume(self, settings: Settings, topic: str, deliver: Callable[[Record], None], stop: threading.Event) -> None:
        def relay(lines: IO[bytes]) -> None:
            for found in map(json.loads, lines):
                flat = found.get("headers", [])
                deliver(Record(found["partition"], found["offset"], found["key"], found["payload"],
                               tuple(zip(flat[::2], flat[1::2], strict=True))))

        how = ["-Xauto.offset.reset=earliest", "-G", settings.group, topic] if settings.group else ["-C", "-t", topic]
        with tempfile.TemporaryFile("w+") as said:
            process = subprocess.Popen([*settings.kcat, "-J", "-u", "-q", *how], stdin=subprocess.DEVNULL,
                                       stdout=subprocess.PIPE, stderr=said)
            relaying = threading.Thread(target=relay, args=[process.stdout], daemon=True)
            relaying.start()
            while process.poll() is None and not stop.wait(POLL_SECONDS):
                pass
            process.terminate()
            status, text = self._ended(process, said)
        relaying.join()
        if status:
            raise RuntimeError(f"kcat ended with {status}: {text}")

    @staticmethod
    def _ended(process: subprocess.Popen[bytes], said: IO[str]) -> tuple[int, str]:
        try:
            process.wait(WAIT_SECONDS)
        except subprocess.TimeoutExpired:
            process.kill()
        said.seek(0)
        return process.wait(), said.read()[-1000:]


class Confluent(Client):
    name, assignors = "confluent-kafka", Kcat.assignors

    def produce(self, settings: Settings, topic: str, pairs: Iterable[Pair]) -> Delivery:
        delivery, problems = Delivery(), []
        producer = confluent_kafka.Producer(settings.confluent, error_cb=problems.append)
        for pair in pairs:
            producer.produce(topic, _bytes(pair[1]), _bytes(pair[0]), headers=HEADERS,
                             on_delivery=lambda error, _, pair=pair: delivery.note(pair, error))
            producer.poll(0)
        for _ in range(int(WAIT_SECONDS / POLL_SECONDS)):
            if not producer.flush(POLL_SECONDS):
                return delivery
            # librdkafka would repeat a refused sign-in for five minutes.
            if any(problem.code() == confluent_kafka.KafkaError._AUTHENTICATION for problem in problems):
                break
        delivery.errors.append(f"undelivered after {problems[-3:]}")
        producer.purge()
        return delivery

    def consume(self, settings: Settings, topic: str, deliver: Callable[[Record], None], stop: threading.Event) -> None:
        # It wants a group's name even if it joins none.
        alone = {} if settings.group else {"enable.auto.commit": False}
        consumer = confluent_kafka.Consumer(
            settings.confluent | {"group.id": settings.group or "unused", "auto.offset.reset": "earliest"} | alone)
        try:
            if settings.group:
                consumer.subscribe([topic])
            else:
                numbers = consumer.list_topics(topic, WAIT_SECONDS).topics[topic].partitions
                consumer.assign([confluent_kafka.TopicPartition(topic, number, confluent_kafka.OFFSET_BEGINNING)
                                 for number in numbers])
            while not stop.is_set():
                for found in consumer.consume(1000, POLL_SECONDS):
                    if found.error():
                        raise confluent_kafka.KafkaException(found.error())
                    deliver(_record(found.partition(), found.offset(), found.key(), found.value(), found.headers()))
        finally:
            consumer.close()


class KafkaPython(Client):
    name = "kafka-python"
    assignors = {"range": ranges.RangePartitionAssignor, "roundrobin": roundrobin.RoundRobinPartitionAssignor,
                 "sticky": sticky_assignor.StickyPartitionAssignor,
                 "cooperative-sticky": cooperative_sticky.CooperativeStickyAssignor}

    def produce(self, settings: Settings, topic: str, pairs: Iterable[Pair]) -> Delivery:
        delivery, producer = Delivery(), kafka.KafkaProducer(**settings.python_producer)
        try:
            sent = [(pair, producer.send(topic, _bytes(pair[1]), _bytes(pair[0]), HEADERS)) for pair in pairs]
            producer.flush(WAIT_SECONDS)
            for pair, answer in sent:
                delivery.note(pair, not answer.succeeded() and (answer.exception or "no answer"))
        finally:
            producer.close(WAIT_SECONDS)
        return delivery

    def consume(self, settings: Settings, topic: str, deliver: Callable[[Record], None], stop: threading.Event) -> None:
        consumer = kafka.KafkaConsumer(topic, **settings.python_consumer(self.assignors))
        try:
            # If it learns of the partitions after it has joined, it joins again, and loses that assignment for good
            # when the answer comes between two polls.
            consumer.partitions_for_topic(topic)
            while not stop.is_set():
                for found in sum(consumer.poll(POLL_SECONDS * 1000).values(), []):
                    deliver(_record(found.partition, found.offset, found.key, found.value, found.headers))
        finally:
            consumer.close()


class Aiokafka(Client):
    name = "aiokafka"
    assignors = {"range": aio_range.RangePartitionAssignor, "roundrobin": aio_roundrobin.RoundRobinPartitionAssignor,
                 "sticky": aio_sticky.StickyPartitionAssignor}

    def produce(self, settings: Settings, topic: str, pairs: Iterable[Pair]) -> Delivery:
        async def send() -> Delivery:
            delivery, sent, rest = Delivery(), [], iter(pairs)
            producer = aiokafka.AIOKafkaProducer(**settings.python_producer)
            try:
                await producer.start()
                # The source may pause, which must not stop the event loop.
                while pair := await asyncio.to_thread(next, rest, None):
                    sent.append((pair, await producer.send(topic, _bytes(pair[1]), _bytes(pair[0]), headers=HEADERS)))
                if sent:
                    await asyncio.wait([answer for _, answer in sent], timeout=WAIT_SECONDS)
                for pair, answer in sent:
                    delivery.note(pair, answer.exception() if answer.done() else "no answer")
            finally:
                await asyncio.wait_for(producer.stop(), WAIT_SECONDS)
            return delivery
        return asyncio.run(send())

    def consume(self, settings: Settings, topic: str, deliver: Callable[[Record], None], stop: threading.Event) -> None:
        async def read() -> None:
            async with aiokafka.AIOKafkaConsumer(topic, **settings.python_consumer(self.assignors)) as consumer:
                while not stop.is_set():
                    for found in sum((await consumer.getmany(timeout_ms=POLL_SECONDS * 1000)).values(), []):
                        deliver(_record(found.partition, found.offset, found.key, found.value, found.headers))
                # While it stops it does not look for a coordinator that has moved, and repeats its last commit forever.
                if settings.group and consumer.assignment():
                    with contextlib.suppress(aiokafka.errors.CommitFailedError):
                        await consumer.commit()
        asyncio.run(read())


CLIENTS: list[Client] = [Kcat(), Confluent(), KafkaPython(), Aiokafka()]
