"""Makes a killed node's folder look as after a power cut. Docs/Formats/journal.md describes the file that this reads.

A kill leaves every byte in the page cache, so the logs would be whole without the journal.
"""
import os
import pathlib
import struct
from collections.abc import Iterator

PATH = "node/journal"
BLOCK_BYTES = 4096
# Magic, version, id, sequence, length of the body, and two checksums.
HEADER = struct.Struct("<4sIQQIII")
# Kind, length of the name, position in the segment, and count of bytes.
RECORD = struct.Struct("<IIII")
SEGMENT_BYTES = 1


def records(journal: bytes) -> Iterator[tuple[int, str, range]]:
    """The kind, the name and the positions of each record after the checkpoint, the oldest first."""
    headers = [(HEADER.unpack_from(journal, start), start) for start in range(0, len(journal), BLOCK_BYTES)]
    (magic, _, own, first, *_), _ = max(headers[:2], key=lambda block: block[0][3])
    batches = [(header[3], start + HEADER.size, header[4]) for header, start in headers[2:]
               if (header[0], header[2]) == (magic, own) and header[3] >= first]
    for _, at, length in sorted(batches):
        end = at + length
        while at < end:
            kind, name_length, position, count = RECORD.unpack_from(journal, at)
            at += RECORD.size
            yield kind, journal[at:at + name_length].decode(), range(position, position + count)
            at += name_length + count


def cut_power(data: pathlib.Path) -> list[pathlib.Path]:
    """Removes the bytes that only the journal has made durable from the ends of the logs. Returns those segments."""
    tails: dict[str, range] = {}
    for kind, name, positions in records((data / PATH).read_bytes()):
        if kind != SEGMENT_BYTES:
            tails = {stem: tail for stem, tail in tails.items() if os.path.dirname(stem) != name}
        elif name in tails and tails[name].stop == positions.start:
            tails[name] = range(tails[name].start, positions.stop)
        else:
            # The log has written the bytes in between itself, and so has synced all earlier ones.
            tails[name] = positions
    cut = []
    for stem, tail in tails.items():
        segment = data / f"{stem}.log"
        if segment.exists() and not any(segment.read_bytes()[tail.stop:]):
            os.truncate(segment, tail.start)
            cut.append(segment)
    return cut
