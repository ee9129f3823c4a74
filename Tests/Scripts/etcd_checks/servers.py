"""Starts the two sides of a comparison: a real etcd, and a cluster that is ready for etcd's calls."""
import contextlib
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from typing import NamedTuple

from harness import HOST, Failure, Node, Part, free_port, wait

from .api import API, Client


class Plan(NamedTuple):
    reference: str
    version: str
    api: API
    etcdctl: str
    seeds: range

    @property
    def is_current(self) -> bool:
        """Whether the reference has the behaviour that Strata has."""
        return tuple(map(int, self.version.split("."))) >= (3, 5, 16)


def version_of(program: str) -> str:
    described: str = subprocess.run([program, "--version"], capture_output=True, text=True).stdout
    if not (version := re.match(r"etcd Version: (\d+\.\d+\.\d+)", described)):
        raise Failure(f"{program} is not etcd")
    return version[1]


def environment() -> dict[str, str]:
    """Without the user's settings for etcd and etcdctl, which may name a real cluster."""
    return {name: value for name, value in os.environ.items() if not name.startswith("ETCD")}


@contextlib.contextmanager
def reference(plan: Plan, *flags: str) -> Iterator[str]:
    """The address of an empty etcd."""
    address, peer = f"{HOST}:{free_port()}", f"http://{HOST}:{free_port()}"
    with tempfile.TemporaryDirectory(prefix="strata-reference-") as folder, tempfile.TemporaryFile("w+") as log:
        process = subprocess.Popen(
            [plan.reference, "--data-dir", folder, "--unsafe-no-fsync", "--logger", "zap", "--log-level", "panic",
             "--listen-client-urls", f"http://{address}", "--advertise-client-urls", f"http://{address}",
             "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", f"default={peer}",
             "--heartbeat-interval", "20", "--election-timeout", "200", *flags],
            stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment())
        try:
            wait(f"{plan.reference} to answer", lambda: _answers(plan, address) or process.poll() is not None)
            yield address
        finally:
            if process.poll() is not None:
                log.seek(0)
                print(f"--- {plan.reference} has ended", log.read(2000), sep="\n", file=sys.stderr)
            process.kill()
            process.wait()


@contextlib.contextmanager
def strata(part: Part, plan: Plan, nodes: int, *flags: str) -> Iterator[list[Node]]:
    """Nodes with history, the leader of the keys last."""
    with part.cluster(nodes, ["--history", "on", *flags], tls="off") as cluster:
        for node in cluster.nodes:
            wait(f"{node.name} to answer Range", lambda node=node: _answers(plan, node.address("grpc")))
        yield sorted(cluster.nodes, key=is_leader)


def is_leader(node: Node) -> bool:
    return node.must("GET", "/status").json()["isLeader"]


def _answers(plan: Plan, address: str) -> bool:
    with contextlib.suppress(Failure), Client(plan.api, address) as client:
        return client.revision() > 0
    return False
