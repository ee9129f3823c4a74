"""Three nodes of a release, and calls to them by HTTP, RESP and gRPC. It needs a network namespace of its own."""
import pathlib
import re
import subprocess
from typing import Any

from harness import ROOT, WAIT_SECONDS, Cluster, Failure, Node, resp, wait

# The nodes store these ports. IANA has assigned none of them, and a test's free ports are far above.
GRPC_PORTS = (12, 14, 16)
HTTP_PORTS = (8001, 8002, 8003)
RESP_PORTS = (6001, 6002, 6003)
NAMES = ("node1", "node2", "node3")
# Refusals after which nothing was written, so the call may go to the next node.
TRY_ELSEWHERE = re.compile(r"NOT_LEADER|NOT_ENOUGH_REPLICAS|NOT_COORDINATOR|NOT_AVAILABLE|status (9|14):")

Document = dict[str, Any]


def run(line: list[str], folder: pathlib.Path) -> str:
    """Runs a program to its end, and returns its output."""
    ended = subprocess.run(line, cwd=folder, capture_output=True, text=True, timeout=10 * WAIT_SECONDS, check=False)
    if ended.returncode != 0:
        raise Failure(f"{' '.join(line)} ended with {ended.returncode}: {ended.stderr[-2000:]}")
    return ended.stdout


def number(field: str, message: str) -> int:
    """Reads a field of a message in protobuf's text format, which leaves a 0 out."""
    found = re.search(rf"^ *{field}: (\d+)$", message, re.MULTILINE)
    return int(found[1]) if found else 0


class KeptNode(Node):
    """Its command line has only options that every release knows, and no path of this machine."""

    def __init__(self, cluster: Cluster, index: int, flags: list[str]) -> None:
        super().__init__(cluster, NAMES[index], "off", None, flags)
        self.ports = {"grpc": GRPC_PORTS[index], "http": HTTP_PORTS[index], "resp": RESP_PORTS[index]}
        self.log = cluster.folder.parent / f"{cluster.folder.name}-{self.name}.log"

    def arguments(self) -> list[str]:
        peers = ",".join(f":{port}" for port in GRPC_PORTS if port != self.ports["grpc"])
        return [str(self.cluster.server), "--id", self.name, "--data", self.name, "--peers", peers,
                "--address", f":{self.ports['grpc']}", "--http", f":{self.ports['http']}",
                "--resp", f":{self.ports['resp']}", *map(str, self.flags)]

    def serves(self) -> bool:
        if not self.is_running():
            raise Failure(f"{self.name} has ended: {self.log.read_text()[-2000:]}")
        return all(self.call("GET", path).status == 200 for path in ("/hash?group=kv", "/health"))


class Nodes(Cluster):
    """A running cluster whose data folders are in `folder`. Its logs are beside that folder."""

    def __init__(self, server: pathlib.Path, folder: pathlib.Path, flags: list[list[str]]) -> None:
        super().__init__(server, nodes=0, folder=folder)
        kept = [KeptNode(self, index, flags[index]) for index in range(len(NAMES))]
        self.nodes += kept
        for node in kept:
            node.start()
        wait("the nodes serve", lambda: all(node.serves() for node in kept))

    def end(self) -> None:
        """Kills the first node and stops the others, so that both kinds of folder are kept."""
        first, *others = self.nodes
        first.kill()
        for node in others:
            node.process.terminate()
        if [node.process.wait(WAIT_SECONDS) for node in others] != [0, 0]:
            raise Failure("a node did not stop well")

    def http(self, method: str, path: str, body: Document | None = None, token: str = "", node: int = 0) -> Document:
        answer = self.nodes[node].call(method, path, body, token)
        if answer.status != 200:
            raise Failure(f"{method} {path} got {answer.status}: {answer.text}")
        document: Document = answer.json()
        return document

    def resp(self, *words: bytes) -> None:
        """Sends a write."""
        with resp.Connection(RESP_PORTS[0]) as connection:
            if (reply := connection.call(*words)).kind not in ("+", ":"):
                raise Failure(f"{words[:2]} got {reply}")

    def grpc(self, method: str, message: str) -> str:
        """Calls the node that is in charge. Both messages are in protobuf's text format."""
        def answers() -> list[str]:
            for port in GRPC_PORTS:
                line = [str(ROOT / "Scripts/call"), method, message, f"127.0.0.1:{port}"]
                ended = subprocess.run(line, capture_output=True, text=True, timeout=WAIT_SECONDS, check=False)
                said = ended.stdout + ended.stderr
                if ended.returncode == 0 and not re.search("^error", said, re.MULTILINE):
                    return [ended.stdout]
                if not TRY_ELSEWHERE.search(said):
                    raise Failure(f"{method} {message[:200]} got: {said}")
            return []

        return wait(f"a node takes {method}", answers)[0]
