"""Starts the two sides of a comparison: a real Valkey or Redis, and a cluster that is ready for Redis's commands."""
import contextlib
import re
import subprocess
import tempfile
from collections.abc import Iterator
from typing import NamedTuple

from harness import HOST, Failure, Node, Part, free_port, wait
from harness.resp import Connection, Reply


class Reference(NamedTuple):
    port: int
    name: str
    # Valkey 9 or newer, whose commands and texts Strata has.
    is_current: bool


@contextlib.contextmanager
def reference(program: str) -> Iterator[Reference]:
    """An empty server."""
    described: str = subprocess.run([program, "--version"], capture_output=True, text=True).stdout
    if not (version := re.match(r"(\w+) server v=((\d+)\S+)", described)):
        raise Failure(f"{program} is neither Valkey nor Redis")
    port: int = free_port()
    with tempfile.TemporaryDirectory(prefix="strata-reference-") as folder:
        process = subprocess.Popen(
            [program, "--bind", HOST, "--port", str(port), "--dir", folder, "--save", ""],
            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)
        try:
            wait(f"{program} to answer", lambda: _answers(port))
            yield Reference(port, f"{version[1]} {version[2]}", version[1] == "Valkey" and int(version[3]) >= 9)
        finally:
            process.kill()
            process.wait()


@contextlib.contextmanager
def strata(part: Part, nodes: int, *flags: str) -> Iterator[list[Node]]:
    """The nodes, with the leader of the keys last."""
    with part.cluster(nodes, flags, tls="off") as cluster:
        for node in cluster.nodes:
            wait(f"{node.name} to answer EXISTS", lambda node=node: _answers(node.ports["resp"]))
        yield sorted(cluster.nodes, key=_leads)


def leader(nodes: list[Node]) -> Node:
    return wait("a leader", lambda: next(filter(_leads, nodes), None))


def _leads(node: Node) -> bool:
    return node.must("GET", "/status").json()["isLeader"]


def _answers(port: int) -> bool:
    try:
        with Connection(port) as connection:
            return connection.call("EXISTS", "key") == Reply(":", 0)
    except OSError:
        return False
