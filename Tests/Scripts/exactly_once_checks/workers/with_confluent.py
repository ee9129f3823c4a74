"""Copies records with confluent-kafka, and handles errors as librdkafka's manual says. See ../crew.py."""
import sys
import time
from collections.abc import Callable, Iterator
from typing import Any

import orders
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition


def retrying(call: Callable[..., Any], *arguments: object) -> Any:
    while True:
        try:
            return call(*arguments)
        except KafkaException as failure:
            if not failure.args[0].retriable():
                raise


def send_offsets_to_transaction(ends: dict[int, int], group: bytes) -> None:
    producer.send_offsets_to_transaction([TopicPartition("input", *each) for each in ends.items()], group)


def abort(positions: dict[int, int]) -> None:
    retrying(producer.abort_transaction)
    for each in consumer.assignment():
        if each.partition in positions:
            consumer.seek(TopicPartition("input", each.partition, positions[each.partition]))


def copy(records: list[Any], should_commit: bool) -> bool:
    group = consumer.consumer_group_metadata()
    producer.begin_transaction()
    for record in records:
        producer.produce("output", record.value(), record.value())
    producer.flush()
    if should_commit:
        orders.hold()
        ends = {record.partition(): record.offset() + 1 for record in records}
        retrying(send_offsets_to_transaction, ends, group)
        retrying(producer.commit_transaction)
    return should_commit


def batches() -> Iterator[list[Any]]:
    """Drops the records in hand of revoked partitions, because those start again at the committed offsets."""
    def drop(_: Consumer, revoked: list[TopicPartition]) -> None:
        records[:] = [record for record in records if record.partition() not in {each.partition for each in revoked}]

    records: list[Any] = []
    consumer.subscribe(["input"], on_revoke=drop)
    while True:
        deadline = time.monotonic() + orders.PAUSE_SECONDS
        while time.monotonic() < deadline:
            if (record := consumer.poll(0.05)) is not None and not record.error():
                records.append(record)
        if records:
            yield records
            records.clear()


def work() -> None:
    retrying(producer.init_transactions)
    for number, records in enumerate(batches(), 1):
        try:
            if copy(records, number % orders.ABORT_EVERY > 0):
                continue
        except KafkaException as failure:
            if not failure.args[0].txn_requires_abort():
                raise
            orders.report(failure.args[0].name(), failure)
        abort({record.partition(): record.offset() for record in reversed(records)})


producer = Producer({"bootstrap.servers": orders.BOOTSTRAP, **orders.PRODUCER})
consumer = Consumer({"bootstrap.servers": orders.BOOTSTRAP, "group.id": "chain", "enable.auto.commit": False,
                     "auto.offset.reset": "earliest", **orders.CONSUMER})
orders.watch_for_hang()
try:
    work()
except KafkaException as failure:
    orders.report(failure.args[0].name(), failure)
    consumer.close()
    sys.exit(1)
