"""What is served and what is not: our .proto files against etcd's, the other calls, and a cluster without history."""
import re
import subprocess
import tempfile
from collections.abc import Iterable, Iterator

import grpc
from google.protobuf import descriptor_pb2
from harness import ROOT, Failure, Part

from .api import Client, Gateway, WatchStream
from .etcdctl import Etcdctl
from .servers import Plan

ADVICE: str = "--history on"


def surface(part: Part, plan: Plan) -> None:
    ours: dict[str, object] = dict(_declarations(_our_files()))
    _compare(part, plan, ours, dict(_declarations(plan.api.files)))
    with part.cluster(1, tls="off") as cluster, Client(plan.api, cluster.nodes[0].address("grpc")) as client:
        unknown: list[str] = [method.path for method in plan.api.methods.values() if method.path not in ours]
        for path in [*unknown, "/etcdserverpb.KV/RangeStream"]:
            answer: bytes | dict = client.send(path, b"")
            part.check(f"{path} is UNIMPLEMENTED", _has_code(answer, grpc.StatusCode.UNIMPLEMENTED), answer)
            if path in unknown:
                part.step(_check_advice, path, answer["message"])
        part.step(_without_history, plan, client, cluster.nodes[0].address("http"))
        part.notes.append(f"{len(ours)} declarations, {len(unknown)} calls that are not served")


def _check_advice(part: Part, path: str, message: str) -> None:
    commands: list[str] = re.findall(r"`Server ([^`]+)`", message)
    part.check(f"{path} names a command", commands, message)
    for command in commands:
        words: str = command.partition(" --")[0]
        usage: str = subprocess.run([part.server, *words.split(), "--help"], capture_output=True, text=True).stdout
        part.check(f"Server {words} is a command", re.search(rf"USAGE: \S+ {words}\b", usage), usage)


def _compare(part: Part, plan: Plan, ours: dict[str, object], theirs: dict[str, object]) -> None:
    if not plan.is_current:
        theirs[".etcdserverpb.MemberListRequest/linearizable"] = ours[".etcdserverpb.MemberListRequest/linearizable"]
    wrong: list[str] = [name for name in ours if theirs.get(name) != ours[name]]
    part.check("each declaration is etcd's", not wrong, wrong)
    missing: list[str] = [name for name in theirs if name not in ours and name.rpartition("/")[0] in ours]
    part.check("no message or enumeration lacks a part", not missing, missing)


def _our_files() -> Iterable[descriptor_pb2.FileDescriptorProto]:
    with tempfile.NamedTemporaryFile() as output:
        subprocess.run(["protoc", "--include_imports", "-o", output.name, "etcd/lock.proto", "etcd/election.proto"],
                       cwd=ROOT / "Sources/Protocols/GRPC/Proto", check=True)
        return descriptor_pb2.FileDescriptorSet.FromString(output.read()).file


def _declarations(files: Iterable[descriptor_pb2.FileDescriptorProto]) -> Iterator[tuple[str, object]]:
    """All that decides the bytes of gRPC and the names of JSON."""
    def enumerations(scope: str, enums: Iterable) -> Iterator[tuple[str, object]]:
        for enum in enums:
            yield f"{scope}.{enum.name}", "enum"
            yield from ((f"{scope}.{enum.name}/{value.name}", value.number) for value in enum.value)

    for file in files:
        yield from enumerations(f".{file.package}", file.enum_type)
        for message in file.message_type:
            name: str = f".{file.package}.{message.name}"
            yield name, "message"
            yield from enumerations(name, message.enum_type)
            for field in message.field:
                yield f"{name}/{field.name}", (
                    field.number, field.label, field.type, field.type_name, field.HasField("oneof_index"))
        for service in file.service:
            for method in service.method:
                yield f"/{file.package}.{service.name}/{method.name}", (
                    method.input_type, method.output_type, method.client_streaming, method.server_streaming)


def _has_code(answer: bytes | dict, code: grpc.StatusCode) -> bool:
    return isinstance(answer, dict) and answer.get("code") == code.value[0]


def _without_history(part: Part, plan: Plan, client: Client, http_address: str) -> None:
    key: dict = {"key": b"key"}
    for name, fields in [("Range", key), ("Put", key), ("DeleteRange", key), ("Compact", {"revision": 1}),
                         ("Txn", {"success": [{"request_put": key}]})]:
        for caller in (client, Gateway(plan.api, client.address), Gateway(plan.api, http_address)):
            answer: dict = caller.call(name, **fields)
            part.check(f"{name} says how to turn history on",
                       _has_code(answer, grpc.StatusCode.FAILED_PRECONDITION) and ADVICE in answer["message"], answer)
    stream = WatchStream(client)
    stream.send(create_request=key)
    try:
        said: str = next(stream.responses()).cancel_reason
    except Failure as error:
        said = str(error)
    stream.close()
    part.check("Watch says how to turn history on", ADVICE in said, said)
    with Etcdctl(plan, [client.address]) as etcdctl:
        done = etcdctl.attempt("put", "key", "value")
        part.check("etcdctl shows how to turn history on", done.returncode != 0 and ADVICE in done.stderr, done.stderr)
        part.check("etcdctl lists the members without history", "node1" in etcdctl("member", "list"))
        part.check("etcdctl shows the status without history", "true" in etcdctl("endpoint", "status"))
