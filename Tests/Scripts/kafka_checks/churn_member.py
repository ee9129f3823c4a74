"""A member for churn.py, started as `PROGRAM BOOTSTRAP NAME`. It leaves its group at SIGTERM.

It prints "read" and each value. It also prints "assign", "revoke" or "lost", the time, and the partitions.
"""
import contextlib
import signal
import sys
import time
from collections.abc import Callable

from confluent_kafka import Consumer, KafkaException, TopicPartition


def reporter(event: str) -> Callable[[Consumer, list[TopicPartition]], None]:
    # All processes of a machine share the monotonic clock.
    return lambda _, partitions: say(event, time.monotonic(), *(each.partition for each in partitions))


def say(*words: object) -> None:
    """One write, so that no line of librdkafka's log gets into it."""
    sys.stdout.write(" ".join(map(str, words)) + "\n")
    sys.stdout.flush()


signals: list[int] = []
signal.signal(signal.SIGTERM, lambda number, _: signals.append(number))
consumer = Consumer({
    "bootstrap.servers": sys.argv[1], "client.id": sys.argv[2], "group.id": "churn", "group.protocol": "consumer",
    "auto.offset.reset": "earliest", "enable.auto.offset.store": False, "auto.commit.interval.ms": 1000,
    "socket.timeout.ms": 2000, "reconnect.backoff.max.ms": 500, "topic.metadata.refresh.interval.ms": 1000})
consumer.subscribe(["churn"], on_assign=reporter("assign"), on_revoke=reporter("revoke"), on_lost=reporter("lost"))
while not signals:
    if (record := consumer.poll(0.1)) is None:
        continue
    if error := record.error():
        say("error", error.name(), error.str())
    else:
        say("read", record.value().decode())
        # The partition may be gone by now.
        with contextlib.suppress(KafkaException):
            consumer.store_offsets(record)
consumer.close()
