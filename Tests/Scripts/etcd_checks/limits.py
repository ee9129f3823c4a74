"""Requests beyond etcd's limits and watchers that never read get etcd's errors, while the node's memory is bounded."""
import contextlib
import pathlib
import re
import time
from collections.abc import Iterator

from harness import WAIT_SECONDS, Failure, Node, Part

from . import servers
from .api import Client, WatchStream, revision_of
from .servers import Plan

MIB: int = 1 << 20
VALUE_BYTES: int = MIB // 4
STALLED_WATCHERS: int = 16
# How much the node's peak memory may grow: by refused requests, and by writes of any amount beside stalled watchers.
REQUESTS_MIB_MAX: int = 96
WATCHERS_MIB_MAX: int = 192
# How a stream ends instead if the writes take so long that the node drops it.
TIMED_OUT: str = "etcdserver: request timed out"
# And if that error is not read either until `EtcdStreams.stallSecondsMax` is over.
RESET: str = "RST_STREAM with error code 2"
RESET_SECONDS: int = 70
# Numbers of fields: TxnRequest.compare and success; RequestOp.request_put and request_txn.
COMPARE, SUCCESS, PUT, TXN = 1, 2, 2, 4


def limits(part: Part, plan: Plan) -> None:
    with servers.strata(part, plan, 1, "--store-memory", str(64 * MIB)) as (node,):
        part.step(_requests, plan, node)
        part.step(_stalled_watchers, plan, node)


def _peak_mib(node: Node) -> int:
    return int(re.search(r"VmHWM:\s*(\d+)", pathlib.Path(f"/proc/{node.process.pid}/status").read_text())[1]) // 1024


def _head(field: int, length: int) -> bytes:
    head = bytearray([field << 3 | 2])
    while length >= 128:
        head.append(length & 127 | 128)
        length >>= 7
    return bytes([*head, length])


def _nested(depth: int) -> bytes:
    """Written by hand, because protobuf's libraries refuse such depths."""
    heads, length = [], 0
    for field in [TXN, SUCCESS] * depth:
        heads.append(_head(field, length))
        length += len(heads[-1])
    return b"".join(reversed(heads))


def _requests(part: Part, plan: Plan, node: Node) -> None:
    def put(size: int) -> bytes:
        return plan.api.methods["Put"].request(key=b"large", value=b"v" * size).SerializeToString()

    def transaction(size: int) -> bytes:
        step: bytes = _head(PUT, len(put(size))) + put(size)
        return _head(SUCCESS, len(step)) + step

    def outcome(answer: bytes | dict) -> object:
        # The size of the message follows in brackets.
        return (answer["code"], answer["message"].partition(" (")[0]) if isinstance(answer, dict) else "accepted"

    # From 17 to 128 levels, only Strata refuses.
    cases: list[tuple[str, str, bytes]] = [
        *((f"{name} of {size} bytes", name, request(size)) for name, request in [("Put", put), ("Txn", transaction)]
          for size in (3 * MIB // 2 - 100, 3 * MIB // 2, 2 * MIB, 128 * MIB)),
        *((f"{depth} nested transactions", "Txn", _nested(depth)) for depth in (15, 129, 5000, 100_000)),
        ("700,000 steps", "Txn", _head(SUCCESS, 0) * 700_000),
        ("700,000 comparisons", "Txn", _head(COMPARE, 0) * 700_000)]
    with (servers.reference(plan) as address, Client(plan.api, address) as etcd,
          Client(plan.api, node.address("grpc")) as client):
        before: int = _peak_mib(node)
        for case, name, request in cases:
            expected, found = (outcome(side.send(plan.api.methods[name].path, request)) for side in (etcd, client))
            part.check(f"{case} should give {expected}", found == expected, found)
            part.check(f"after {case} the connection serves", client.revision() == etcd.revision())
    growth: int = _peak_mib(node) - before
    part.check(f"refused requests take at most {REQUESTS_MIB_MAX} MiB", growth <= REQUESTS_MIB_MAX, growth)
    part.notes.append(f"large requests took {growth} MiB")


def _stalled_watchers(part: Part, plan: Plan, node: Node) -> None:
    """As in etcd, such a watcher falls behind until a compaction overtakes it. It learns that when it reads again."""
    written_mib: int = 640 if part.is_full else 48
    with contextlib.ExitStack() as stack:
        def watcher(client: Client):
            stream = stack.enter_context(contextlib.closing(WatchStream(client, 10 * WAIT_SECONDS)))
            stream.send(create_request={"key": b"busy", "prev_kv": True})
            responses = stream.responses()
            next(responses)
            return responses

        # The writer and a watcher that reads share their connection with one that does not.
        clients = [stack.enter_context(Client(plan.api, node.address("grpc"))) for _ in range(STALLED_WATCHERS)]
        stalled, reader = [watcher(client) for client in clients], watcher(clients[0])
        before: int = _peak_mib(node)
        written, seen, began = [], [], time.monotonic()
        for number in range(written_mib * MIB // VALUE_BYTES):
            written.append(revision_of(clients[0].must("Put", key=b"busy", value=b"%0*d" % (VALUE_BYTES, number))))
            seen += [event.kv.mod_revision for event in next(reader).events]
        part.check("writes and another watch go on beside stalled watchers", seen == written)
        growth: int = _peak_mib(node) - before
        part.check(f"stalled watchers take at most {WATCHERS_MIB_MAX} MiB", growth <= WATCHERS_MIB_MAX, growth)
        part.notes.append(f"{written_mib} MiB of writes beside {STALLED_WATCHERS} stalled watchers took {growth} MiB")
        clients[0].must("Compact", revision=written[-1])
        for responses in stalled[:2]:
            seen, end = _rest(responses, written[-1])
            is_due: bool = end in (f"compacted to {written[-1]}", TIMED_OUT) or (
                RESET in end and time.monotonic() - began >= RESET_SECONDS)
            part.check("a stalled watcher gets events without a gap, and then an error",
                       seen == written[:len(seen)] and is_due, f"{len(seen)} events, then {end}")


def _rest(responses: Iterator, last: int) -> tuple[list[int], str]:
    """The revisions that a watch still reports, and how it ends."""
    seen: list[int] = []
    try:
        for response in responses:
            seen += [event.kv.mod_revision for event in response.events]
            if response.canceled:
                return seen, response.cancel_reason or f"compacted to {response.compact_revision}"
            if seen[-1:] == [last]:
                break
    except Failure as error:
        return seen, str(error)
    return seen, "no error"
