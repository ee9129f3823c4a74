"""One node on loopback, for the scripts that time a server."""
import contextlib
import http.client
import pathlib
import socket
import subprocess
import time
from collections.abc import Iterator

PATIENCE_SECONDS = 300
PIPELINE = 500
_given_ports: set[int] = set()


def free_ports(count: int) -> list[int]:
    """No port comes twice: the kernel would offer it again until its node has started."""
    ports: list[int] = []
    while len(ports) < count:
        with socket.create_server(("127.0.0.1", 0)) as probe:
            if (port := probe.getsockname()[1]) not in _given_ports:
                _given_ports.add(port)
                ports.append(port)
    return ports


class Node:
    """One node on loopback, with its files below `folder`."""

    def __init__(self, server: pathlib.Path, folder: pathlib.Path, *options: str) -> None:
        self.server, self.folder, self.options, self.pid = server, folder, options, 0
        self.grpc, self.http, self.resp = free_ports(3)

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        words = ["--data", "data", "--address", f":{self.grpc}", "--http", f":{self.http}", "--resp", f":{self.resp}"]
        with open(self.folder / "log", "wb") as log:
            process = subprocess.Popen([self.server, *words, *self.options], cwd=self.folder, stdout=log, stderr=log)
        self.pid = process.pid
        try:
            self.wait_until_ready(process)
            yield
        finally:
            process.terminate()
            try:
                process.wait(30)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()

    def wait_until_ready(self, process: subprocess.Popen[bytes]) -> None:
        deadline = time.monotonic() + 30
        while process.poll() is None and time.monotonic() < deadline:
            with contextlib.suppress(OSError, RuntimeError):
                return self.get("/readyz")
            time.sleep(0.05)
        raise RuntimeError(f"the node did not start:\n{(self.folder / 'log').read_text()}")

    def offline(self, *words: str) -> None:
        done = subprocess.run(
            [str(self.server), *words], cwd=self.folder, capture_output=True, text=True, timeout=PATIENCE_SECONDS)
        if done.returncode != 0:
            raise RuntimeError(f"Server {' '.join(words)}: {done.stderr or done.stdout}")

    def call(self, *words: str) -> None:
        self.offline(*words, "--endpoint", f"127.0.0.1:{self.grpc}")

    def get(self, path: str) -> None:
        self.read(path)

    def read(self, path: str) -> bytes:
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.http, timeout=PATIENCE_SECONDS)) as link:
            link.request("GET", path)
            answer = link.getresponse()
            body = answer.read()
        if answer.status != 200:
            raise RuntimeError(f"GET {path}: {answer.status} {body[:200]!r}")
        return body

    def for_each_key(self, command: str, count: int) -> None:
        """Sends a RESP command for each key; `command` has `{}` in the place of the key."""
        with socket.create_connection(("127.0.0.1", self.resp), PATIENCE_SECONDS) as link, link.makefile("rb") as lines:
            for start in range(0, count, PIPELINE):
                numbers = range(start, min(start + PIPELINE, count))
                link.sendall("".join(command.format(f"key{number:09}") + "\r\n" for number in numbers).encode())
                for _ in numbers:
                    if (line := lines.readline()) != b"+OK\r\n":
                        raise RuntimeError(f"{command}: {line!r}")
