"""Copies one partition with aiokafka, which can't send a group's generation with its offsets. See ../crew.py."""
import asyncio
import itertools
import logging
import os

import orders
from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition

PARTITION: TopicPartition = TopicPartition("input", int(orders.IDENTITY[-1]))
CONNECTIONS: dict[str, object] = {"bootstrap_servers": orders.BOOTSTRAP, "client_id": orders.NAME,
                                  "request_timeout_ms": 2000, "metadata_max_age_ms": 1000}


async def work() -> None:
    # The producer starts first: it ends its predecessor's transaction, and so settles the committed offset.
    producer = AIOKafkaProducer(transactional_id=orders.IDENTITY, transaction_timeout_ms=orders.TIMEOUT_MS,
                                **CONNECTIONS)
    await producer.start()
    consumer = AIOKafkaConsumer(group_id="chain", enable_auto_commit=False, auto_offset_reset="earliest",
                                isolation_level="read_committed", **CONNECTIONS)
    await consumer.start()
    consumer.assign([PARTITION])
    for number in itertools.count(1):
        await asyncio.sleep(orders.PAUSE_SECONDS)
        if not (records := (await consumer.getmany(timeout_ms=1000)).get(PARTITION)):
            continue
        await producer.begin_transaction()
        await asyncio.gather(*[await producer.send("output", record.value, record.value) for record in records])
        if number % orders.ABORT_EVERY:
            await asyncio.to_thread(orders.hold)
            await producer.send_offsets_to_transaction({PARTITION: records[-1].offset + 1}, "chain")
            await producer.commit_transaction()
        else:
            await producer.abort_transaction()
            consumer.seek(PARTITION, records[0].offset)


async def main() -> None:
    # Only its log has the reason for a general error of aiokafka's sender.
    logged: list[object] = []

    def note(record: logging.LogRecord) -> bool:
        logged.extend(record.exc_info[1:2] if record.exc_info else ())
        return True

    logging.getLogger("aiokafka.producer.sender").addFilter(note)
    try:
        await work()
    except Exception as error:
        orders.report(type(error.__cause__ or error).__name__, [error, *logged[-1:]])
        # The clients' own tasks would keep the process alive.
        os._exit(1)


asyncio.run(main())
