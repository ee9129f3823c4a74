"""The calls of one connection don't hold each other up, and what a request says is obeyed or refused."""
import contextlib
import http.client
import os
import pathlib
import socket
import struct
import time
from collections.abc import Iterator
from unittest import mock

from harness import HOST, ROOT, WAIT_SECONDS, Node, Part, packages

from . import servers
from .api import Client, Gateway, WatchStream
from .servers import Plan

NEW_NGHTTP2: str = "1.68.1"
DATA, HEADERS, SETTINGS, WINDOW_UPDATE = 0, 1, 4, 8
END_STREAM, END_HEADERS = 1, 4
# More than the node's own limit for a request.
UPLOAD_SECONDS: int = 11


def connections(part: Part, plan: Plan) -> None:
    with _slow_upload(part, plan), servers.strata(part, plan, 1) as (node,):
        for check in (_escapes, _enums, _old_http, _no_call, _turns, _many_streams):
            part.step(check, plan, node)


def new_nghttp2(part: Part, plan: Plan) -> None:
    """From version 1.65 on, the library has another scheduler. From 1.67 on, it counts the DATA of closed streams."""
    folder = ROOT / f".build/libnghttp2-{NEW_NGHTTP2}"
    packages.install_from_conda(folder, "lib/libnghttp2.so.14", [f"libnghttp2={NEW_NGHTTP2}"], "--no-deps")
    path = ":".join(filter(None, [str(folder / "lib"), os.environ.get("LD_LIBRARY_PATH")]))
    with mock.patch.dict(os.environ, LD_LIBRARY_PATH=path), servers.strata(part, plan, 1) as (node,):
        part.check("the node has loaded it", folder.name in pathlib.Path(f"/proc/{node.process.pid}/maps").read_text())
        for check in (_no_call, _turns, _many_streams, _refused_calls):
            part.step(check, plan, node)


@contextlib.contextmanager
def _slow_upload(part: Part, plan: Plan) -> Iterator[None]:
    """The other checks run between the two halves of a request. A quick disk would answer before any deadline."""
    body: bytes = b'{"key":"c2xvdw==","value":"MQ=="}'
    with (servers.strata(part, plan, 1, "--fault", "disk-slow=200") as (node,),
          contextlib.closing(http.client.HTTPConnection(node.address("grpc"), timeout=WAIT_SECONDS)) as connection):
        connection.request("POST", "/v3/kv/put", body[:10], {"Content-Length": str(len(body))})
        end: float = time.monotonic() + UPLOAD_SECONDS
        yield
        time.sleep(max(0, end - time.monotonic()))
        connection.send(body[10:])
        answer = connection.getresponse()
        part.check("a write that was long on its way succeeds", answer.status == 200, answer.read())


def _escapes(part: Part, plan: Plan, node: Node) -> None:
    gateway = Gateway(plan.api, node.address("grpc"))
    for written, stored in [(r"MQ\u003d\u003d", "MQ=="), (r"Pj4\u002B", "Pj4+"), (r"Pz8\/\r\nMg==\n", "Pz8/Mg==")]:
        put = rf'{{"other":["\"",{{"key":"\\"}}],"k\u0065y":"aw\u003d=","value":"{written}"}}'
        for path, body in [("kv/put", put), ("kv/txn", f'{{"success":[{{"requestPut":{put}}}]}}')]:
            answer = gateway.post(path, body)
            found = gateway.call("DeleteRange", key=b"k", prev_kv=True).get("prev_kvs", [{}])[0].get("value")
            part.check(f"{path} stores {written}", found == stored, answer)
    for written in (r"MQ\u0022,\u0022a\u0022:\u0022", r"MQ\\u003d=", r"MQ\u013d=", r"MQ\u003", r"MQ\u+03d=", "!", "M"):
        answer = gateway.post("kv/put", f'{{"key":"aw==","value":"{written}"}}')
        part.check(f"{written} is no base64", answer["status"] == 400, answer)


def _enums(part: Part, plan: Plan, node: Node) -> None:
    def transaction(fields: str) -> str:
        return f'{{"compare":[{{"key":"ZQ==",{fields}}}],"success":[{{"request_put":{{"key":"ZQ=="}}}}]}}'

    gateway = Gateway(plan.api, node.address("grpc"))
    wrong = [transaction(fields) for fields in ('"result":"NOTEQUAL"', '"other":1,"target":"mod"', '"result":9')]
    for path, body in [
            *(("kv/txn", body) for body in wrong), ("kv/txn", f'{{"success":[{{"request_txn":{wrong[0]}}}]}}'),
            ("kv/range", '{"key":"ZQ==","sort_order":"DESC"}'), ("kv/range", '{"key":"ZQ==","sortTarget":""}'),
            ("maintenance/alarm", '{"action":"DISARM"}'), ("maintenance/alarm", '{"alarm":9}')]:
        answer = gateway.post(path, body)
        part.check(f"{body} is refused", answer["status"] == 400, answer)
    part.check("nothing was written", "kvs" not in gateway.call("Range", key=b"e"))
    answer = gateway.post("kv/txn", transaction(r'"result":"\u0045QUAL","target":"MOD","other":{"result":"any"}'))
    part.check("known names and unknown fields pass", answer.get("succeeded"), answer)
    for case, body, timeout in [("an unknown filter", {"create_request": {"filters": ["NOPUT", "NO_DELETE"]}}, "5S"),
                                ("a malformed deadline", {}, "5s")]:
        path = "/v3/watch" if body else "/v3/maintenance/status"
        part.check(f"{case} is refused", node.call("POST", path, body, headers={"Grpc-Timeout": timeout}).status == 400)
    with Client(plan.api, node.address("grpc")) as client, contextlib.closing(WatchStream(client)) as stream:
        stream.send(create_request={"key": b"e", "filters": [9]})
        part.check("a filter's unknown number is refused", "filter 9" in next(stream.responses()).cancel_reason)


def _old_http(part: Part, plan: Plan, node: Node) -> None:
    for listener, field in [("grpc", b""), ("http", b"Connection: keep-alive\r\n")]:
        with socket.create_connection((HOST, node.ports[listener]), WAIT_SECONDS) as connection:
            connection.sendall(b'POST /v3/lease/keepalive HTTP/1.0\r\n%sContent-Length: 8\r\n\r\n{"ID":1}' % field)
            head, _, body = connection.makefile("rb").read().partition(b"\r\n\r\n")
        part.check("HTTP/1.0 gets a stream without chunks",
                   b"chunked" not in head and body.startswith(b'{"result"') and body.endswith(b"}\n"), head + body)


class _Frames:
    """An HTTP/2 client whose streams have large windows. The connection's window grows only on request."""

    def __init__(self, node: Node) -> None:
        self._socket = socket.create_connection((HOST, node.ports["grpc"]), WAIT_SECONDS)
        self._file = self._socket.makefile("rb")
        self._socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        self.send(SETTINGS, 0, 0, struct.pack(">HI", 4, 1 << 30))

    def send(self, kind: int, flags: int, stream: int, payload: bytes) -> None:
        self._socket.sendall(struct.pack(">IBI", len(payload) << 8 | kind, flags, stream) + payload)

    def begin(self, stream: int, fields: dict[str, str]) -> None:
        self.send(HEADERS, END_HEADERS, stream, "".join(
            f"\0{len(name):c}{name}{len(value):c}{value}" for name, value in fields.items()).encode())

    def request(self, stream: int, fields: dict[str, str], body: bytes = b"") -> None:
        self.begin(stream, fields)
        self.send(DATA, END_STREAM, stream, body)

    def until(self, stream: int, flag: int) -> Iterator[tuple[int, bytes]]:
        """The DATA of all streams, until a frame of this one has the flag."""
        while True:
            first, flags, number = struct.unpack(">IBI", self._file.read(9))
            payload = self._file.read(first >> 8)
            if first & 255 == DATA:
                yield number, payload
            if number == stream and flags & flag:
                return

    def close(self) -> None:
        self._file.close()
        self._socket.close()


def _no_call(part: Part, plan: Plan, node: Node) -> None:
    with contextlib.closing(_Frames(node)) as frames:
        for stream, method in [(1, "GET"), (3, "HEAD")]:
            frames.request(stream, {":method": method, ":path": "/health"})
            text = b"".join(data for _, data in frames.until(stream, END_STREAM))
            part.check(f"the body for {method} over HTTP/2", text.startswith(b"over HTTP/2") == (method == "GET"), text)


def _turns(part: Part, plan: Plan, node: Node) -> None:
    with Client(plan.api, node.address("grpc")) as client, contextlib.closing(_Frames(node)) as frames:
        client.must("Put", key=b"long", value=bytes(1 << 20))
        for stream, method in [(1, plan.api.methods["Range"]), (3, plan.api.methods["Put"])]:
            message = method.request(key=b"long").SerializeToString()
            frames.request(stream, {":method": "POST", ":path": method.path, "content-type": "application/grpc"},
                           struct.pack(">BI", 0, len(message)) + message)
            list(frames.until(stream, END_HEADERS))
        # Both answers wait now.
        frames.send(WINDOW_UPDATE, 0, 0, struct.pack(">I", 1 << 30))
        before = sum(len(data) for stream, data in frames.until(3, END_STREAM) if stream == 1)
        part.check("a short answer passes a long one", before < 1 << 18, f"after {before} bytes")


def _many_streams(part: Part, plan: Plan, node: Node) -> None:
    watch = plan.api.methods["Watch"]
    with Client(plan.api, node.address("grpc")) as client:
        begin = client.channel.unary_stream(watch.path, watch.request.SerializeToString, watch.response.FromString)
        streams = [begin(watch.request(create_request={"key": b"many"}), timeout=WAIT_SECONDS) for _ in range(1100)]
        for stream in streams:
            next(stream)
        client.must("Put", key=b"many")
        part.check("a call passes 1,100 open streams", all(next(stream).events for stream in streams))


def _refused_calls(part: Part, plan: Plan, node: Node) -> None:
    """A client's DATA is still under way when the node refuses the call."""
    fields = {":method": "POST", ":path": plan.api.methods["Put"].path, "content-type": "application/grpc"}
    with contextlib.closing(_Frames(node)) as frames:
        for stream in range(1, 20, 2):
            frames.begin(stream, fields)
            frames.send(DATA, 0, stream, struct.pack(">BI", 0, 1 << 30))
            list(frames.until(stream, END_STREAM))
            for _ in range(300):
                frames.send(DATA, 0, stream, b"x")
        frames.request(21, {":method": "GET", ":path": "/health"})
        part.check("the connection outlasts ten Puts that are too large", list(frames.until(21, END_STREAM)))
