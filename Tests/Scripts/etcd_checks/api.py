"""etcd's API as the real etcd describes it, and calls to a member over gRPC and through the JSON gateway.

The descriptions are read from the etcd program, where Go's protobuf library keeps them compressed. So a wrong name or
number in Strata's .proto files is never repeated by the client that checks them.
"""
import base64
import contextlib
import http.client
import json
import pathlib
import queue
import re
import zlib
from collections.abc import Iterator
from typing import NamedTuple

import grpc
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message, message_factory
from harness import WAIT_SECONDS, Failure

PACKAGES: list[str] = ["mvccpb", "authpb", "etcdserverpb", "v3lockpb", "v3electionpb"]
GATEWAY_PATHS: dict[str, str] = {
    "Range": "kv/range", "Put": "kv/put", "DeleteRange": "kv/deleterange", "Txn": "kv/txn", "Compact": "kv/compaction",
    "Watch": "watch", "LeaseGrant": "lease/grant", "LeaseRevoke": "lease/revoke", "LeaseKeepAlive": "lease/keepalive",
    "LeaseTimeToLive": "lease/timetolive", "LeaseLeases": "lease/leases", "MemberList": "cluster/member/list",
    "Status": "maintenance/status", "Alarm": "maintenance/alarm", "HashKV": "maintenance/hashkv",
    "Defragment": "maintenance/defragment", "Lock": "lock/lock", "Unlock": "lock/unlock",
    **{name: f"election/{name.lower()}" for name in ("Campaign", "Proclaim", "Leader", "Observe", "Resign")}}
ALL_KEYS: dict[str, bytes] = {"key": b"\0", "range_end": b"\0"}


class Method(NamedTuple):
    path: str
    request: type[message.Message]
    response: type[message.Message]
    is_stream: bool


class API:
    def __init__(self, program: str) -> None:
        self.files: list[descriptor_pb2.FileDescriptorProto] = sorted(
            _descriptions(pathlib.Path(program).read_bytes()), key=lambda file: PACKAGES.index(file.package))
        pool = descriptor_pool.DescriptorPool()
        factory = message_factory.MessageFactory(pool)
        self.methods: dict[str, Method] = {}
        for number, file in enumerate(self.files):
            # The other imports only define options for Go's code generators.
            file.dependency[:] = [earlier.name for earlier in self.files[:number]]
            pool.Add(file)
            for service in file.service:
                for method in service.method:
                    request, response = (factory.GetPrototype(pool.FindMessageTypeByName(name[1:]))
                                         for name in (method.input_type, method.output_type))
                    self.methods[method.name] = Method(
                        f"/{file.package}.{service.name}/{method.name}", request, response, method.client_streaming)
        if "Range" not in self.methods:
            raise Failure(f"{program} holds no description of etcd's API; name an etcd 3.4 or 3.5 with --reference")


def _descriptions(program: bytes) -> Iterator[descriptor_pb2.FileDescriptorProto]:
    for start in re.finditer(b"\x1f\x8b\x08\0\0\0\0\0\x02\xff", program):
        with contextlib.suppress(zlib.error, message.DecodeError):
            packed: bytes = program[start.start():start.start() + 65536]
            file = descriptor_pb2.FileDescriptorProto.FromString(zlib.decompressobj(wbits=31).decompress(packed))
            if file.package == "mvccpb" or file.package in PACKAGES and (file.service or file.package == "authpb"):
                yield file


def as_json(value: message.Message) -> dict:
    """In the gateway's form: 64-bit numbers are strings, bytes are base64, and zeros are left out."""
    return json_format.MessageToDict(value, preserving_proto_field_name=True)


def encoded(value: bytes) -> str:
    return base64.b64encode(value).decode()


def revision_of(answer: dict) -> int:
    return int(answer["header"].get("revision", 0))


class Unavailable(Failure):
    """A member had no leader, which a slow machine can cause."""


def _refusal(error: grpc.RpcError) -> dict:
    if error.code() == grpc.StatusCode.UNAVAILABLE:
        raise Unavailable(error.details())
    return {"code": error.code().value[0], "message": error.details()}


class Client:
    """One gRPC connection. An answer is a dictionary; that of a refused call has `code` and `message`."""

    def __init__(self, api: API, address: str) -> None:
        self.api, self.address = api, address
        self.channel: grpc.Channel = grpc.insecure_channel(address, [
            ("grpc.enable_http_proxy", 0), ("grpc.max_receive_message_length", -1),
            ("grpc.use_local_subchannel_pool", 1), ("grpc.initial_reconnect_backoff_ms", 100),
            # The windows keep their size, so a stream that is not read stops its sender.
            ("grpc.http2.bdp_probe", 0)])

    def __enter__(self) -> "Client":
        return self

    def __exit__(self, *_: object) -> None:
        self.channel.close()

    def call(self, name: str, /, **fields: object) -> dict:
        method: Method = self.api.methods[name]
        answer: bytes | dict = self.send(method.path, method.request(**fields).SerializeToString())
        return answer if isinstance(answer, dict) else as_json(method.response.FromString(answer))

    def must(self, name: str, /, **fields: object) -> dict:
        if "code" in (answer := self.call(name, **fields)):
            raise Failure(f"{name} at {self.address}: {answer}")
        return answer

    def send(self, path: str, request: bytes) -> bytes | dict:
        """One message each way, which is also a whole stream of keep-alives."""
        try:
            return self.channel.unary_unary(path)(request, timeout=WAIT_SECONDS)
        except grpc.RpcError as error:
            return _refusal(error)

    def revision(self, **fields: object) -> int:
        return revision_of(self.must("Range", key=b"any", **fields))


class WatchStream:
    """Reads only while its responses are iterated. It ends with its client."""

    def __init__(self, client: Client, seconds: float = WAIT_SECONDS) -> None:
        self._method: Method = client.api.methods["Watch"]
        self._requests: queue.SimpleQueue = queue.SimpleQueue()
        self._call = client.channel.stream_stream(self._method.path)(iter(self._requests.get, None), timeout=seconds)

    def send(self, **fields: object) -> None:
        self._requests.put(self._method.request(**fields).SerializeToString())

    def responses(self) -> Iterator[message.Message]:
        try:
            yield from map(self._method.response.FromString, self._call)
        except grpc.RpcError as error:
            raise Failure(f"a watch stream ended with {_refusal(error)}") from None

    def close(self) -> None:
        self._call.cancel()
        self._requests.put(None)


class Gateway:
    """The same calls as JSON over HTTP/1.1. An answer also has the HTTP `status`."""

    def __init__(self, api: API, address: str) -> None:
        self.api, self.address = api, address

    def call(self, name: str, /, **fields: object) -> dict:
        return self.post(GATEWAY_PATHS[name], json.dumps(as_json(self.api.methods[name].request(**fields))))

    def post(self, path: str, body: str) -> dict:
        with self._response(path, body) as response:
            text: bytes = response.read()
        if response.status == http.HTTPStatus.SERVICE_UNAVAILABLE:
            raise Unavailable(text)
        try:
            return {**json.loads(text), "status": response.status}
        except ValueError:
            return {"text": text, "status": response.status}

    def watch(self, **fields: object) -> Iterator[dict]:
        return self.lines("Watch", create_request=fields)

    def lines(self, name: str, /, **fields: object) -> Iterator[dict]:
        request: dict = as_json(self.api.methods[name].request(**fields))
        with self._response(GATEWAY_PATHS[name], json.dumps(request)) as response:
            yield from map(json.loads, response)

    @contextlib.contextmanager
    def _response(self, path: str, body: str) -> Iterator[http.client.HTTPResponse]:
        with contextlib.closing(http.client.HTTPConnection(self.address, timeout=WAIT_SECONDS)) as connection:
            connection.request("POST", f"/v3/{path}", body, {"Content-Type": "application/json"})
            yield connection.getresponse()
