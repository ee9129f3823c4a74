"""Three nodes of a release, and calls to them by HTTP, RESP and gRPC. It needs a network namespace of its own."""
import http.client
import json
import pathlib
import re
import socket
import subprocess
import time
from collections.abc import Callable
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[2]
WAIT_SECONDS = 60
# The nodes store these ports. IANA has assigned none of them, and a test's free ports are far above.
GRPC_PORTS = (12, 14, 16)
HTTP_PORTS = (8001, 8002, 8003)
RESP_PORTS = (6001, 6002, 6003)
NAMES = ("node1", "node2", "node3")
# Refusals after which nothing was written, so the call may go to the next node.
TRY_ELSEWHERE = re.compile(r"NOT_LEADER|NOT_ENOUGH_REPLICAS|NOT_COORDINATOR|NOT_AVAILABLE|status (9|14):")

Document = dict[str, Any]


class Failure(Exception):
    """The release can't be kept."""


def wait_until(what: str, holds: Callable[[], object]) -> None:
    deadline = time.monotonic() + WAIT_SECONDS
    while not holds():
        if time.monotonic() > deadline:
            raise Failure(f"not within {WAIT_SECONDS} s: {what}")
        time.sleep(0.05)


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


class Nodes:
    """A running cluster whose data folders are in `folder`. Its logs are beside that folder."""

    def __init__(self, server: pathlib.Path, folder: pathlib.Path, flags: list[list[str]]) -> None:
        self.server, self.folder = server, folder
        self.processes = []
        for index, name in enumerate(NAMES):
            peers = ",".join(f":{port}" for port in GRPC_PORTS if port != GRPC_PORTS[index])
            line = [
                str(server), "--id", name, "--data", name, "--peers", peers, "--address", f":{GRPC_PORTS[index]}",
                "--http", f":{HTTP_PORTS[index]}", "--resp", f":{RESP_PORTS[index]}", *flags[index]]
            with (folder.parent / f"{folder.name}-{name}.log").open("w") as log:
                self.processes.append(subprocess.Popen(line, cwd=folder, stdout=log, stderr=log))
        wait_until("the nodes serve", lambda: all(self.serves(index) for index in range(len(NAMES))))

    def serves(self, node: int) -> bool:
        if self.processes[node].poll() is not None:
            log = self.folder.parent / f"{self.folder.name}-{NAMES[node]}.log"
            raise Failure(f"{NAMES[node]} has ended: {log.read_text()[-2000:]}")
        try:
            return bool(self.http("GET", "/hash?group=kv", node=node) and self.http("GET", "/health", node=node))
        except (OSError, Failure):
            return False

    def end(self) -> None:
        """Kills the first node and stops the others, so that both kinds of folder are kept."""
        self.processes[0].kill()
        for process in self.processes[1:]:
            process.terminate()
        if [process.wait(WAIT_SECONDS) for process in self.processes][1:] != [0, 0]:
            raise Failure("a node did not stop well")

    def http(self, method: str, path: str, body: Document | None = None, token: str = "", node: int = 0) -> Document:
        headers = {"Authorization": f"Bearer {token}"} if token else {}
        if body is not None:
            headers["Content-Type"] = "application/json"
        connection = http.client.HTTPConnection("127.0.0.1", HTTP_PORTS[node], timeout=WAIT_SECONDS)
        try:
            connection.request(method, path, None if body is None else json.dumps(body), headers)
            answer = connection.getresponse()
            text = answer.read().decode()
        finally:
            connection.close()
        if answer.status != 200:
            raise Failure(f"{method} {path} got {answer.status}: {text}")
        document: Document = json.loads(text)
        return document

    def resp(self, *words: bytes) -> None:
        """Sends a write."""
        with socket.create_connection(("127.0.0.1", RESP_PORTS[0]), WAIT_SECONDS) as connection:
            connection.sendall(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%b\r\n" % (len(w), w) for w in words))
            answer = connection.makefile("rb").readline()
        if not answer.startswith((b"+", b":")):
            raise Failure(f"{words[:2]} got {answer!r}")

    def grpc(self, method: str, message: str) -> str:
        """Calls the node that is in charge. Both messages are in protobuf's text format."""
        deadline = time.monotonic() + WAIT_SECONDS
        while time.monotonic() < deadline:
            for port in GRPC_PORTS:
                line = [str(ROOT / "Scripts/call"), method, message, f"127.0.0.1:{port}"]
                ended = subprocess.run(line, capture_output=True, text=True, timeout=WAIT_SECONDS, check=False)
                said = ended.stdout + ended.stderr
                if ended.returncode == 0 and not re.search("^error", said, re.MULTILINE):
                    return ended.stdout
                if not TRY_ELSEWHERE.search(said):
                    raise Failure(f"{method} {message[:200]} got: {said}")
        raise Failure(f"no node took {method} within {WAIT_SECONDS} s")
