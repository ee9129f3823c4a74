"""Sends requests of all protocols to one node, and notes which were served. No answer is a failure, but a hang is.

Connections stay open between requests, so that the check also sees what a node keeps until a connection ends.
"""
import contextlib
import functools
import http.client
import itertools
import json
import socket
import ssl
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

import grpc
from harness import WAIT_SECONDS, Failure, Node, fresh_source
from harness.resp import Command, Connection, Reply
from kafka_checks.wire import Closed, Message, Wire, codes
from security_checks.clients import RPC, Caller, channel, connect

# One lost copy of it is more than any round may add.
VALUE: str = "v" * 16_000
# These exist on each node. The first topic has one record; the cases write to the second.
KEY, TOPIC, SINK, GROUP = "kept", "kept", "sink", "kept"
ENDED: tuple[type[Exception], ...] = (ConnectionError, ssl.SSLError, http.client.HTTPException, Closed)
_numbers: Iterator[int] = itertools.count(1_000_000)


def fresh() -> str:
    """A new name, which shows what a node keeps for each name that it has seen."""
    return f"n{next(_numbers)}"


class Case(NamedTuple):
    """Requests that leave no more data behind, however often they are repeated."""
    name: str
    run: Callable[["Client"], object]


def case(name: str, function: Callable[..., object], *arguments: object) -> Case:
    return Case(name, lambda client: function(client, *arguments))


def named(*functions: Callable[["Client"], object]) -> list[Case]:
    return [Case(function.__name__.replace("_", " "), function) for function in functions]


class Client:
    def __init__(self, node: Node, token: str | None, note: Callable[[str, bool], None]) -> None:
        """`note` gets the name of each request, and whether it was served."""
        self.node: Node = node
        self.caller: Caller = Caller(token, is_plain=node.tls == "off")
        self.note: Callable[[str, bool], None] = note
        self._context: ssl.SSLContext | None = None if self.caller.is_plain else node.cluster.context()
        self._closing: contextlib.ExitStack = contextlib.ExitStack()
        self._resp: Connection | None = None
        self._kafka: Wire | None = None
        self._http: dict[str, http.client.HTTPConnection] = {}

    def __enter__(self) -> "Client":
        return self

    def __exit__(self, *_: object) -> None:
        self._closing.close()

    @property
    def connections(self) -> int:
        """How many it has open, at most."""
        return bool(self._resp) + bool(self._kafka) + len(self._http) + ("channel" in vars(self))

    def another(self) -> "Client":
        return Client(self.node, self.caller.token, self.note)

    def resp(self, *commands: Command) -> list[Reply]:
        if not self._resp:
            self._resp = self._closing.enter_context(Connection(self.node.ports["resp"], self._context))
            if self.caller.token:
                self.note("AUTH", self._resp.call("AUTH", self.caller.token).kind == "+")
        replies = [Reply("closed", None)] * len(commands)
        with contextlib.suppress(*ENDED):
            replies = self._resp.pipeline(list(commands))
        if replies[-1].kind == "closed":
            self._resp = self._resp.__exit__()
        for words, reply in zip(commands, replies, strict=True):
            for name in (words[0], b" ".join(words[:2])):
                self.note(name.decode(), reply.kind not in ("-", "closed"))
        return replies

    def http(self, method: str, path: str, body: object = None, headers: dict[str, str] | None = None,
             listener: str = "http") -> dict[str, Any]:
        """The fields of the answer, if it is a JSON object."""
        if listener not in self._http:
            kind = (functools.partial(http.client.HTTPSConnection, context=self._context) if self._context
                    else http.client.HTTPConnection)
            self._http[listener] = kind(self.node.address(listener), timeout=WAIT_SECONDS)
            self._closing.callback(self._http[listener].close)
        connection = self._http[listener]
        try:
            connection.request(method, path, _bytes(body), dict(self.caller.metadata) | (headers or {}))
            answer = connection.getresponse()
            text = answer.read()
        except ENDED:
            connection.close()
            return {}
        self.note(f"{path.partition('?')[0]} {method}", answer.status < 300)
        return json.loads(text) if text.startswith(b"{") else {}

    def http_bytes(self, method: str, path: str, body: object = None) -> bytes:
        fields = [("Host", "localhost"), ("Content-Length", len(_bytes(body))), *self.caller.metadata]
        lines = [f"{method} {path} HTTP/1.1", *(f"{name}: {value}" for name, value in fields), "\r\n"]
        return "\r\n".join(lines).encode() + _bytes(body)

    @contextlib.contextmanager
    def http_stream(self, method: str, path: str, body: object = None) -> Iterator[None]:
        """Waits for the start of the answer, and drops the connection when the block ends."""
        with connect(self.node, "http", self.caller, fresh_source()) as connection:
            connection.sendall(self.http_bytes(method, path, body))
            self.note(f"{path.partition('?')[0]} {method}", connection.recv(4096).startswith(b"HTTP/1.1 200"))
            yield

    @functools.cached_property
    def channel(self) -> grpc.Channel:
        return self._closing.enter_context(channel(self.node, self.caller))

    def start(self, request: RPC, message: bytes | None = None) -> Any:
        call = self.channel.unary_stream(request.path, response_deserializer=request.answer.FromString)
        return call(message or request.message, metadata=self.caller.metadata, timeout=WAIT_SECONDS)

    def read(self, request: RPC, call: Any, count: int | None = None) -> Any:
        """Reads all answers, or `count` of them. Returns the last, or an empty one if the call was refused."""
        try:
            answer = [request.answer(), *itertools.islice(call, count)][-1]
        except grpc.RpcError as error:
            if error.code() == grpc.StatusCode.DEADLINE_EXCEEDED and not call.time_remaining():
                raise Failure(f"{request} got no answer") from None
            self.note(request.path[1:], False)
            return request.answer()
        refusal = getattr(answer, "error", 0)
        self.note(request.path[1:], not getattr(refusal, "code", refusal))
        return answer

    def send(self, request: RPC, message: bytes | None = None) -> Any:
        return self.read(request, self.start(request, message))

    def rpc(self, method: str, /, **fields: object) -> Any:
        return self.send(RPC(method, **fields))

    def kafka(self, message: Message) -> Any:
        """The answer; None if the node closed the connection."""
        try:
            if not self._kafka:
                self._kafka = self._closing.enter_context(Wire(self.node, self._context))
                if self.caller.token:
                    self.kafka(Message("SaslHandshake", {"mechanism": "PLAIN"}))
                    self.kafka(Message("SaslAuthenticate", {"auth_bytes": f"\0token\0{self.caller.token}".encode()}))
            answer = self._kafka and self._kafka.ask(message)
        except ENDED:
            answer = self._kafka = self._kafka and self._kafka.__exit__()
        self.note(f"Kafka's API {message.kind.API_KEY}", answer is not None and not codes(answer))
        return answer

    def drop(self, listener: str, request: bytes) -> None:
        """Ends one connection right after the request, and another before the request's last byte."""
        for sent in (request, request[:-1]):
            with connect(self.node, listener, Caller(is_plain=True), fresh_source()) as plain:
                with contextlib.suppress(*ENDED), self._secured(plain, sent) as connection:
                    connection.sendall(sent)
                    if sent is not request:
                        _wait_for_end(connection)

    def _secured(self, plain: socket.socket, sent: bytes) -> socket.socket:
        if not self._context:
            return plain
        context = self.node.cluster.context()
        if sent.startswith(b"PRI "):
            context.set_alpn_protocols(["h2"])
        return context.wrap_socket(plain, server_hostname="localhost")


def _wait_for_end(connection: socket.socket) -> None:
    """Keeps the check from opening connections faster than the node ends them."""
    with contextlib.suppress(OSError):
        connection.shutdown(socket.SHUT_WR)
    while connection.recv(65536):
        pass


def _bytes(body: object) -> bytes:
    return b"" if body is None else (body if isinstance(body, str) else json.dumps(body)).encode()
