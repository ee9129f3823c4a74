"""Kafka's record batch, as Docs/Formats/record-batch.md describes it."""
import gzip
import struct
import subprocess
from typing import NamedTuple

# In the order of their numbers in a batch's attributes.
CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
TRANSACTIONAL = 0x10


class Record(NamedTuple):
    timestamp: int
    key: bytes | None
    value: bytes | None
    headers: list[tuple[str, bytes | None]]


def unsigned(value: int) -> bytes:
    return bytes([value]) if value < 0x80 else bytes([value & 0x7F | 0x80]) + unsigned(value >> 7)


def signed(value: int) -> bytes:
    return unsigned(value << 1 ^ value >> 63)


def counted(content: bytes | None) -> bytes:
    return signed(-1) if content is None else signed(len(content)) + content


def crc32c(content: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in content:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF


def compress(content: bytes, codec: str) -> bytes:
    if codec == "none":
        return content
    if codec == "gzip":
        return gzip.compress(content, mtime=0)
    if codec == "snappy":
        # The length, and one literal whose own length takes four bytes.
        return unsigned(len(content)) + struct.pack("<BI", 63 << 2, len(content) - 1) + content
    return subprocess.run([codec, "-c"], input=content, capture_output=True, check=True).stdout


def encode(records: list[Record], codec: str = "none", producer: int = -1, sequence: int = -1,
           transaction_epoch: int | None = None) -> bytes:
    """Builds one batch. A batch of an idempotent producer has epoch 0, unless it is part of a transaction."""
    attributes = CODECS.index(codec) | (0 if transaction_epoch is None else TRANSACTIONAL)
    epoch = -1 if producer < 0 else transaction_epoch or 0
    body = b""
    for delta, record in enumerate(records):
        headers = b"".join(counted(name.encode()) + counted(value) for name, value in record.headers)
        body += counted(
            b"\0" + signed(record.timestamp - records[0].timestamp) + signed(delta) + counted(record.key)
            + counted(record.value) + signed(len(record.headers)) + headers)
    checked = struct.pack(
        ">hiqqqhii", attributes, len(records) - 1, records[0].timestamp,
        max(record.timestamp for record in records), producer, epoch, sequence, len(records))
    checked += compress(body, codec)
    return struct.pack(">qiibI", 0, 9 + len(checked), -1, 2, crc32c(checked)) + checked
