"""Addresses on loopback.

A port is unused until its node starts, and again while the node restarts. So each process reserves whole blocks of
ports, by binding an abstract Unix socket with the block's name. The kernel frees that name when the process ends.
"""
import contextlib
import itertools
import os
import random
import socket
import threading

from .waiting import Failure

HOST = "127.0.0.1"
BLOCK_PORTS = 50
# Below the ephemeral range, so that no outgoing connection takes a port.
BLOCKS = range(10_000, 30_000, BLOCK_PORTS)

_lock = threading.Lock()
_reservations: list[socket.socket] = []
_unused: list[int] = []
_source_numbers = itertools.count()
# The rest of a block stays with the parent.
os.register_at_fork(after_in_child=_unused.clear)


def free_port() -> int:
    """A port that nothing listens on, and that no other call gets, in this process or another."""
    with _lock:
        while True:
            if not _unused:
                _unused.extend(_reserve_block())
            with socket.socket() as probe, contextlib.suppress(OSError):
                probe.bind((HOST, port := _unused.pop()))
                return port


def _reserve_block() -> range:
    reservation = socket.socket(socket.AF_UNIX)
    for first in random.sample(BLOCKS, len(BLOCKS)):
        with contextlib.suppress(OSError):
            reservation.bind(f"\0strata-ports-{first}")
            _reservations.append(reservation)
            return range(first, first + BLOCK_PORTS)
    raise Failure(f"all ports from {BLOCKS.start} to {BLOCKS.stop} are reserved")


def fresh_source() -> str:
    """Another loopback address at each call, so that the penalty for a failed attempt hits no other request."""
    number = next(_source_numbers)
    return f"127.1.{number // 250 % 250}.{number % 250 + 1}"
