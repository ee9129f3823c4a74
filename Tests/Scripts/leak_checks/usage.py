"""What a node uses: bytes, descriptors and threads."""
import collections
import contextlib
import os
from typing import NamedTuple

from harness import Failure, Node, wait
from harness.resp import command

from .client import SINK, Client

ALLOCATED: str = 'strata_malloc_bytes{state="allocated"}'
BUFFERS: list[str] = ["strata_keys_watch_buffer_bytes", "strata_log_tail_bytes"]
PEER_CONNECTIONS_MAX: int = 8
# More than `LogTail.keptBytesMax`, so that it pushes all older entries of its log out of memory.
BALLAST: bytes = bytes((4 << 20) + 1)
# What an entry in memory needs beside its bytes, at most.
ENTRY_BYTES: int = 256
# The numbers of two Raft groups. The written topic is the first that is made.
KEYS_GROUP, SINK_GROUP = 1, 16


def metrics(node: Node) -> dict[str, float]:
    """Each sample with its labels, and under the bare name their sum."""
    found: dict[str, float] = collections.defaultdict(float)
    for line in node.must("GET", "/metrics").text.splitlines():
        if line and not line.startswith("#"):
            sample, _, value = line.rpartition(" ")
            for name in {sample, sample.partition("{")[0]}:
                found[name] += float(value)
    if not found[ALLOCATED]:
        raise Failure(f"{node.name} does not report its allocated bytes")
    return dict(found)


def disk_bytes(node: Node) -> int:
    total = 0
    for folder, _, names in os.walk(node.data):
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                total += os.stat(f"{folder}/{name}").st_blocks * 512
    return total


class Usage(NamedTuple):
    bytes: float
    descriptors: float
    threads: float


class Gauge:
    """Measures nodes without their bounded buffers, which would take hours to fill with every kind of request.

    The changes for watches are subtracted. The newest entries of the keys and of the written topic are pushed out of
    memory. The other logs take no entry that is large enough, so theirs are estimated. The store has its own allocator.
    """

    def __init__(self, client: Client) -> None:
        self._client: Client = client
        self._pushed: dict[int, int] = {}
        self._estimated: set[int] = set(self._positions()) - {KEYS_GROUP, SINK_GROUP}
        self._peer_connections: int = PEER_CONNECTIONS_MAX * len(client.node.peers)

    def read(self, user: Client) -> list[Usage]:
        """The usage of each node, once the connections that `user` has dropped are gone."""
        # One more asks for the metrics.
        kept = self._peer_connections + self._client.connections + user.connections + 1
        wait("dropped connections to end", lambda: metrics(user.node)["strata_connections"] <= kept)
        positions = self._positions()
        for group, push in ((KEYS_GROUP, self._push_keys), (SINK_GROUP, self._push_records)):
            if positions[group] != self._pushed.get(group):
                push()
        self._pushed = self._positions()
        entries = sum(self._pushed[group] for group in self._estimated)
        return [Usage(found[ALLOCATED] - sum(found[name] for name in BUFFERS) - entries * ENTRY_BYTES,
                      found["process_open_fds"], found["process_threads"])
                for found in map(metrics, self._client.node.cluster.nodes)]

    def _positions(self) -> dict[int, int]:
        groups = wait("the node's logs", lambda: self._client.rpc("Admin.DescribeNode").groups)
        return {group.group: group.last for group in groups}

    def _push_keys(self) -> None:
        """The writes reach the log and store nothing. The second pushes out the first."""
        for value in (BALLAST, b""):
            self._client.resp(command("SET", "missing", value, "XX"))

    def _push_records(self) -> None:
        for value in (BALLAST, b""):
            offset = self._client.rpc("LogBroker.Produce", topic=SINK, records=[{"value": value}]).base_offset
        self._client.rpc("Admin.DeleteRecords", topic=SINK, before_offset=offset)
