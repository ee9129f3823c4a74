"""Each client aborts one transaction, commits one, and leaves one to be fenced. Each has records and an offset."""
import asyncio
from collections.abc import Callable

import aiokafka
import confluent_kafka
import kafka
from harness import WAIT_SECONDS, Part, wait

from .clients import POLL_SECONDS, Settings
from .stage import Stage

PARTITIONS: range = range(3)
# The value of each transaction's records, and its offset.
STEPS: list[tuple[bytes, int]] = [(b"aborted", 1), (b"committed", 2), (b"zombie", 3)]
# A client gets the name of its topic, its group and its transactional id. It returns whether the zombie was fenced, and
# the values that its consumer has read, up to LAST in each partition.
Client = Callable[[Settings, str], tuple[bool, list[bytes]]]
LAST: bytes = b"last"


def is_complete(values: list[bytes]) -> bool:
    return values.count(LAST) >= len(PARTITIONS)


def by_confluent(settings: Settings, name: str) -> tuple[bool, list[bytes]]:
    consumer = confluent_kafka.Consumer(settings.confluent | {"group.id": name, "enable.auto.commit": False})

    def start() -> confluent_kafka.Producer:
        producer = confluent_kafka.Producer(settings.confluent | {"transactional.id": name})
        producer.init_transactions(WAIT_SECONDS)
        return producer

    def write(producer: confluent_kafka.Producer, value: bytes, offset: int | None = None) -> None:
        producer.begin_transaction()
        for partition in PARTITIONS:
            producer.produce(name, value, partition=partition)
        if offset:
            producer.send_offsets_to_transaction([confluent_kafka.TopicPartition(name, 0, offset)],
                                                 consumer.consumer_group_metadata(), WAIT_SECONDS)
        producer.flush(WAIT_SECONDS)

    zombie, is_fenced, values = start(), False, []
    for step, end in zip(STEPS, (zombie.abort_transaction, zombie.commit_transaction, None), strict=True):
        write(zombie, *step)
        if end:
            end(WAIT_SECONDS)
    heir = start()
    try:
        zombie.commit_transaction(WAIT_SECONDS)
    except confluent_kafka.KafkaException as error:
        is_fenced = error.args[0].fatal() and error.args[0].code() == confluent_kafka.KafkaError._FENCED
    write(heir, LAST)
    heir.commit_transaction(WAIT_SECONDS)
    consumer.assign([confluent_kafka.TopicPartition(name, each, 0) for each in PARTITIONS])
    wait("the last records", lambda: values.extend(
        each.value() for each in consumer.consume(100, POLL_SECONDS)) or is_complete(values))
    consumer.close()
    return is_fenced, values


def by_kafka_python(settings: Settings, name: str) -> tuple[bool, list[bytes]]:
    def start() -> kafka.KafkaProducer:
        producer = kafka.KafkaProducer(**settings.python, transactional_id=name)
        producer.init_transactions()
        return producer

    def write(producer: kafka.KafkaProducer, value: bytes, offset: int | None = None) -> None:
        producer.begin_transaction()
        for partition in PARTITIONS:
            producer.send(name, value, partition=partition)
        if offset:
            producer.send_offsets_to_transaction(
                {kafka.TopicPartition(name, 0): kafka.OffsetAndMetadata(offset, "", -1)}, name)
        producer.flush(WAIT_SECONDS)

    zombie, is_fenced, values = start(), False, []
    for step, end in zip(STEPS, (zombie.abort_transaction, zombie.commit_transaction, None), strict=True):
        write(zombie, *step)
        if end:
            end()
    heir = start()
    try:
        zombie.commit_transaction()
    except kafka.errors.ProducerFencedError:
        is_fenced = True
    write(heir, LAST)
    heir.commit_transaction()
    consumer = kafka.KafkaConsumer(**settings.python, isolation_level="read_committed", auto_offset_reset="earliest")
    consumer.assign([kafka.TopicPartition(name, each) for each in PARTITIONS])
    wait("the last records", lambda: values.extend(
        each.value for records in consumer.poll(POLL_SECONDS * 1000).values() for each in records)
        or is_complete(values))
    for client in (zombie, heir, consumer):
        client.close()
    return is_fenced, values


def by_aiokafka(settings: Settings, name: str) -> tuple[bool, list[bytes]]:
    async def write(producer: aiokafka.AIOKafkaProducer, value: bytes, offset: int | None = None) -> None:
        await producer.begin_transaction()
        await asyncio.gather(*(producer.send_and_wait(name, value, partition=each) for each in PARTITIONS))
        if offset:
            await producer.send_offsets_to_transaction({aiokafka.TopicPartition(name, 0): offset}, name)

    async def run() -> tuple[bool, list[bytes]]:
        is_fenced, values = False, []
        async with aiokafka.AIOKafkaProducer(**settings.python, transactional_id=name) as zombie:
            for step, end in zip(STEPS, (zombie.abort_transaction, zombie.commit_transaction, None), strict=True):
                await write(zombie, *step)
                if end:
                    await end()
            async with aiokafka.AIOKafkaProducer(**settings.python, transactional_id=name) as heir:
                try:
                    await zombie.commit_transaction()
                except aiokafka.errors.ProducerFenced:
                    is_fenced = True
                await write(heir, LAST)
                await heir.commit_transaction()
        async with aiokafka.AIOKafkaConsumer(name, **settings.python, isolation_level="read_committed",
                                             auto_offset_reset="earliest") as consumer:
            while not is_complete(values):
                values.append((await consumer.getone()).value)
        return is_fenced, values

    return asyncio.run(asyncio.wait_for(run(), 2 * WAIT_SECONDS))


CLIENTS: list[Client] = [by_confluent, by_kafka_python, by_aiokafka]


def check(part: Part, stage: Stage, client: Client) -> None:
    name = client.__name__
    stage.add_topic(name, len(PARTITIONS))
    is_fenced, values = client(stage.settings, name)
    part.check(f"{name}: the zombie is fenced", is_fenced)
    expected = sorted([b"committed", LAST] * len(PARTITIONS))
    part.check(f"{name}: only committed records are read", sorted(values) == expected, values)
    part.eventually(f"{name}: Server consume reads the same",
                    lambda: sorted(each.value.encode() for each in stage.stored(name)) == expected)
    consumer = confluent_kafka.Consumer(stage.settings.confluent | {"group.id": name})
    [found] = consumer.committed([confluent_kafka.TopicPartition(name, 0)], WAIT_SECONDS)
    consumer.close()
    part.check(f"{name}: only the committed offset counts", found.offset == 2, found)


def administration(part: Part, stage: Stage) -> None:
    names = sorted(client.__name__ for client in CLIENTS)
    admin = kafka.KafkaAdminClient(**stage.settings.python)
    try:
        found = sorted(each.transactional_id for listed in admin.list_transactions().values() for each in listed)
        part.check("the brokers together list each id once", found == names, found)
        part.eventually("each id is described", lambda: ["CompleteCommit"] * len(names) == [
            each.state.value for each in admin.describe_transactions(names).values()])
    finally:
        admin.close()
