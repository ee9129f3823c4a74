"""Makes Kafka's Python clients importable. They come from PyPI, once, into .build/kafka-clients.

The variable KAFKA_CLIENTS names another folder for them.
"""
from harness import packages

PACKAGES: list[str] = ["confluent-kafka==2.16.2", "kafka-python==3.0.13", "aiokafka==0.15.0", "cramjam==2.15.1",
                       "lz4==4.4.5", "python-snappy==0.7.3", "zstandard==0.26.0", "crc32c==2.9.post0"]


def provide() -> None:
    packages.provide("Kafka", PACKAGES)
