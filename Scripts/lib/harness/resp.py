"""A connection that keeps the type of each reply. Redis's libraries hide the differences between types."""
import socket
import ssl
from typing import Any, NamedTuple

from .ports import HOST
from .waiting import WAIT_SECONDS, Failure

Command = tuple[bytes, ...]


class Reply(NamedTuple):
    """`kind` is the first character on the wire. The value is bytes, a number, a list of replies, or None."""
    kind: str
    value: Any

    def __repr__(self) -> str:
        return f"{self.kind}{self.value!r}"[:300]


def command(*words: object) -> Command:
    return tuple(word if isinstance(word, bytes) else str(word).encode() for word in words)


def shown(words: Command) -> str:
    return " ".join(repr(word)[2:-1] if word.isalnum() else repr(word)[1:] for word in words)[:200]


def encoded(commands: list[Command]) -> bytes:
    return b"".join(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%b\r\n" % (len(word), word) for word in words)
                    for words in commands)


class Connection:
    def __init__(self, port: int, context: ssl.SSLContext | None = None) -> None:
        self._socket: socket.socket = socket.create_connection((HOST, port), WAIT_SECONDS)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if context:
            self._socket = context.wrap_socket(self._socket, server_hostname=HOST)
        self._input = self._socket.makefile("rb")

    def __enter__(self) -> "Connection":
        return self

    def __exit__(self, *_: object) -> None:
        self._input.close()
        self._socket.close()

    def call(self, *words: object) -> Reply:
        return self.pipeline([command(*words)])[0]

    def pipeline(self, commands: list[Command]) -> list[Reply]:
        """Sends all commands before it reads a reply."""
        self._socket.sendall(encoded(commands))
        return [self._read() for _ in commands]

    def first_leaf(self, *words: object) -> Reply:
        """For a reply of arrays of one element, which may be nested too deeply for recursion."""
        self._socket.sendall(encoded([command(*words)]))
        while (line := self._input.readline()) == b"*1\r\n":
            pass
        return Reply(chr(line[0]), line[1:-2]) if line else Reply("closed", None)

    def _read(self) -> Reply:
        line: bytes = self._input.readline()
        if not line:
            return Reply("closed", None)
        if not line.endswith(b"\r\n"):
            raise Failure(f"a reply ends without CR LF: {line!r}")
        kind, text = chr(line[0]), line[1:-2]
        if kind == "_" or (kind in "$*" and text == b"-1"):
            return Reply(kind, None)
        if kind in "$=":
            return Reply(kind, self._input.read(int(text) + 2)[:-2])
        if kind in "*~%":
            return Reply(kind, [self._read() for _ in range(int(text) * (2 if kind == "%" else 1))])
        return Reply(kind, int(text) if kind == ":" else text)
