"""Single requests, for the cases that a client would retry, hide or never send.

kafka-python encodes and decodes them from Apache Kafka's own message definitions, so they share no code with Strata.
"""
import dataclasses
import socket
import ssl
import struct
from typing import Any

from harness import HOST, WAIT_SECONDS, Failure, Node, poll
from kafka.protocol import admin, consumer, metadata, producer, sasl

from . import definitions

# The errors after which a client asks again: no leader or coordinator yet, another one, a time-out, too few replicas,
# a transaction that is still ending.
RETRIABLE: set[int] = {5, 6, 7, 14, 15, 16, 19, 41, 51, 74, 75, 78}


class Closed(Failure):
    """The node has closed the connection."""


def schema(name: str) -> Any:
    return next(getattr(module, name) for module in (admin, consumer, metadata, producer, sasl, definitions)
                if hasattr(module, name))


def _filled(kind: Any, fields: dict[str, Any]) -> Any:
    def value(name: str, given: Any) -> Any:
        field = kind.fields[name]
        return [_filled(field.data_class, each) for each in given] if given and field.is_struct_array() else given
    return kind(**{name: value(name, given) for name, given in fields.items()})


@dataclasses.dataclass(frozen=True)
class Message:
    """A request of any version: each version sends the fields that it has."""
    api: str
    fields: dict[str, Any]

    @property
    def kind(self) -> Any:
        return schema(f"{self.api}Request")

    def frame(self, version: int, correlation: int = 1) -> bytes:
        request = _filled(self.kind, self.fields)
        request.API_VERSION = version
        request.with_header(correlation_id=correlation, client_id="check-kafka")
        return bytes(request.encode(header=True, framed=True))


def codes(answer: Any) -> set[int]:
    """The error codes at every depth of an answer, without 0."""
    if isinstance(answer, list):
        return set().union(*map(codes, answer))
    if not hasattr(answer, "to_dict"):
        return set()
    own = {getattr(answer, name) for name in ("error_code", "partition_error_code") if name in answer.fields}
    return own.union(*(codes(getattr(answer, name)) for name in answer.fields)) - {0}


class Wire:
    """One connection."""

    def __init__(self, node: Node, context: ssl.SSLContext | None = None) -> None:
        self.node: Node = node
        self.socket: socket.socket = socket.create_connection((HOST, node.ports["grpc"]), WAIT_SECONDS)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if context:
            self.socket = context.wrap_socket(self.socket, server_hostname=HOST)
        self.correlation: int = 0
        self._ranges: dict[int, range] = {}

    def __enter__(self) -> "Wire":
        return self

    def __exit__(self, *_: object) -> None:
        self.socket.close()

    @property
    def ranges(self) -> dict[int, range]:
        """The versions that the node advertises, by API key."""
        if not self._ranges:
            keys = self.ask(Message("ApiVersions", {}), 0).api_keys
            self._ranges = {key.api_key: range(key.min_version, key.max_version + 1) for key in keys}
        return self._ranges

    def versions(self, api: str) -> list[int]:
        """The versions that the node advertises and that kafka-python can write."""
        kind = schema(f"{api}Request")
        return [number for number in self.ranges.get(kind.API_KEY, ())
                if kind.min_version <= number <= kind.max_version]

    def _read(self, count: int) -> bytes:
        received = bytearray()
        while len(received) < count:
            try:
                chunk = self.socket.recv(min(count - len(received), 1 << 20))
            except (ConnectionError, ssl.SSLError):
                chunk = b""
            if not chunk:
                raise Closed("the node closed the connection")
            received += chunk
        return bytes(received)

    def receive(self) -> bytes:
        """The next frame, without its length."""
        return self._read(struct.unpack(">i", self._read(4))[0])

    def answer(self, api: str, version: int, correlation: int) -> Any:
        """Decodes the next frame, and fails unless it has exactly the fields of this version."""
        frame, kind = self.receive(), schema(f"{api}Response")
        # A flexible header ends with its tagged fields, of which there are none. That of ApiVersions is never flexible.
        header = struct.pack(">i", correlation) + bytes(kind.flexible_version_q(version) and api != "ApiVersions")
        if not frame.startswith(header):
            raise Failure(f"{api} v{version}: the answer to request {correlation} begins with {frame[:5].hex()}")
        answer = kind.decode(frame[len(header):], version=version)
        answer._header = None  # `decode` leaves it unset, and `encode` reads it.
        if len(header) + len(answer.encode(version=version)) != len(frame):
            raise Failure(f"{api} v{version}: the answer does not fit its schema: {frame[:200].hex()}")
        return answer

    def ask(self, message: Message, version: int | None = None) -> Any:
        """Sends one request, by default in the newest version that both sides know."""
        if version is None:
            version = max(self.versions(message.api), default=None)
            if version is None:
                raise Failure(f"the node does not advertise {message.api}")
        self.correlation += 1
        self.socket.sendall(message.frame(version, self.correlation))
        try:
            return self.answer(message.api, version, self.correlation)
        except Closed:
            raise Closed(f"the node closed the connection after {message.api} v{version}") from None

    def settle(self, message: Message, version: int | None = None) -> Any:
        """Like `ask`, but asks again after an error that a client would retry."""
        return poll(lambda: self.ask(message, version), until=lambda answer: not codes(answer) & RETRIABLE,
                    pause_seconds=0.05)

    def must(self, message: Message, version: int | None = None) -> Any:
        """Like `settle`, but fails at any other error."""
        if codes(answer := self.settle(message, version)):
            raise Failure(f"{message.api} v{version} failed: {answer}")
        return answer

    def sign_in(self, user: str, password: str) -> set[int]:
        """Runs SASL PLAIN, and returns its errors."""
        return codes(self.ask(Message("SaslHandshake", {"mechanism": "PLAIN"}))) or codes(
            self.ask(Message("SaslAuthenticate", {"auth_bytes": f"\0{user}\0{password}".encode()})))
