"""Measures confluent-kafka's producer against three nodes and against librdkafka's mock cluster, in turn.

The mock cluster runs inside the client and stores nothing on disk, so it shows what the client itself can do.
"""
import itertools
import pathlib
import time
from typing import Any

import confluent_kafka
from bounds import Bounds
from harness import WAIT_SECONDS, Cluster, Failure

from .stage import Stage

VALUE: bytes = b"v" * 100
# What the mock cluster gives a new topic.
PARTITIONS: int = 4
RECORDS_PER_POLL: int = 1000


def rate(settings: dict[str, Any], topic: str, seconds: float) -> float:
    """Acknowledged records a second, from the first record of the window until the last answer."""
    errors: list[object] = []
    producer = confluent_kafka.Producer(settings | {
        "acks": "all", "delivery.report.only.error": True, "on_delivery": lambda error, _: errors.append(error)})
    for partition in range(PARTITIONS):
        producer.produce(topic, VALUE, partition=partition)
    producer.flush(WAIT_SECONDS)
    count, begin = 0, time.monotonic()
    while time.monotonic() - begin < seconds:
        try:
            for _ in range(RECORDS_PER_POLL):
                producer.produce(topic, VALUE)
                count += 1
            producer.poll(0)
        except BufferError:
            producer.poll(0.001)
    if producer.flush(WAIT_SECONDS) or errors:
        raise Failure(f"not all records were delivered: {errors[:2]}")
    return count / (time.monotonic() - begin)


def benchmark(server: str, rounds: int, seconds: float) -> None:
    print(f"confluent-kafka {confluent_kafka.version()}: 100 B, acks=all, {PARTITIONS} partitions, 3 nodes, fsync")
    mock, numbers = {"test.mock.num.brokers": 3, "log_level": 3}, itertools.count(1)
    with Cluster(server, 3, tls="off") as cluster:
        cluster.start()
        stage = Stage(cluster)

        def sample() -> list[float]:
            topic = f"sample-{next(numbers)}"
            stage.add_topic(topic, PARTITIONS)
            figure = rate(stage.settings.confluent, topic, seconds)
            stage.command("topics", "delete", topic)
            return [figure]

        bounds = Bounds(pathlib.Path(server).with_name("LoadGen"), rounds)
        bounds.compare(lambda: [rate(mock, "sample", seconds)], {"Strata ÷ mock": sample}, figures=["rate=ops/s"])
