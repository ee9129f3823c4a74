"""The calls of etcd's API, over gRPC and through the JSON gateway."""
import contextlib
import queue
from collections.abc import Callable
from typing import Any

from google.protobuf import json_format
from harness import PASSWORD
from security_checks.clients import METHODS, RPC, message_class
from security_checks.etcd_requests import PATHS

from .client import KEY, VALUE, Case, Client, case, fresh, named
from .grpc_cases import PAIR, forms

Send = Callable[[Client, RPC], Any]
SPAN: dict[str, bytes] = {"key": KEY.encode(), "range_end": KEY.encode() + b"z"}
REQUESTS: list[RPC] = [
    RPC("KV.Put", prev_kv=True, **PAIR), RPC("KV.Range", **SPAN),
    RPC("KV.Txn", compare=[SPAN],
        failure=[{"request_range": SPAN}, {"request_txn": {"success": [{"request_put": PAIR}]}}]),
    *map(RPC, ("Lease.LeaseLeases", "Cluster.MemberList", "Maintenance.Alarm", "Maintenance.Status",
               "Maintenance.Defragment", "Maintenance.HashKV"))]
REFUSED: list[RPC] = [
    RPC("KV.Put", lease=404, **PAIR), RPC("KV.Range", revision=999_999_999, **SPAN), RPC("KV.DeleteRange"),
    RPC("KV.Txn", success=[{"request_put": PAIR}] * 2), RPC("KV.Compact", revision=999_999_999),
    RPC("Lease.LeaseGrant", TTL=1 << 62), RPC("Maintenance.MoveLeader", targetID=5), RPC("Election.Proclaim"),
    *(RPC(name, name=KEY.encode(), lease=404) for name in ("Lock.Lock", "Election.Campaign")),
    *(RPC(f"Lease.{name}", ID=404) for name in ("LeaseRevoke", "LeaseKeepAlive", "LeaseTimeToLive"))]
WATCH: RPC = RPC("Watch.Watch", create_request=SPAN)
SIGN_IN: RPC = RPC("Auth.Authenticate", name="admin", password=PASSWORD)


def as_http(request: RPC) -> tuple[str, str, dict[str, Any]]:
    message = message_class(METHODS[request.method][1].input_type).FromString(request.message)
    return "POST", f"/v3/{PATHS[request.method]}", json_format.MessageToDict(message)


def post(client: Client, request: RPC, listener: str = "grpc") -> Any:
    fields = client.http(*as_http(request), listener=listener)
    return json_format.ParseDict(fields, request.answer(), ignore_unknown_fields=True)


def refuse_and_drop(client: Client, request: RPC) -> None:
    client.http(*as_http(request)[:2], '{"key":"' + VALUE[:1000])
    client.drop("grpc", client.http_bytes(*as_http(request)))


def lease(client: Client, send: Send) -> None:
    number = send(client, RPC("Lease.LeaseGrant", TTL=900)).ID
    send(client, RPC("KV.Put", key=fresh().encode(), value=VALUE.encode(), lease=number or 404))
    send(client, RPC("Lease.LeaseKeepAlive", ID=number))
    send(client, RPC("Lease.LeaseTimeToLive", ID=number, keys=True))
    send(client, RPC("Lease.LeaseRevoke", ID=number))


def compaction(client: Client, send: Send) -> None:
    key = fresh().encode()
    revision = send(client, RPC("KV.Put", key=key, value=VALUE.encode())).header.revision
    send(client, RPC("KV.DeleteRange", key=key, prev_kv=True))
    send(client, RPC("KV.Range", key=key, revision=revision))
    send(client, RPC("KV.Compact", revision=revision))


def own_leadership(client: Client, send: Send) -> None:
    send(client, RPC("Maintenance.MoveLeader", targetID=send(client, RPC("Maintenance.Status")).leader))


def lock_and_election(client: Client, send: Send) -> None:
    """With an observer, and with a waiter that leaves."""
    name = fresh().encode()
    holder, waiter = (send(client, RPC("Lease.LeaseGrant", TTL=900)).ID or 404 for _ in range(2))
    send(client, RPC("Lock.Unlock", key=send(client, RPC("Lock.Lock", name=name, lease=holder)).key))
    leader = send(client, RPC("Election.Campaign", name=name, lease=holder, value=VALUE.encode())).leader
    waiting, observe = client.start(RPC("Lock.Lock", name=name, lease=waiter)), RPC("Election.Observe", name=name)
    if leader.key and send is post:
        with client.http_stream(*as_http(observe)):
            pass
    elif leader.key:
        client.read(observe, observer := client.start(observe), 1)
        observer.cancel()
    send(client, RPC("Election.Proclaim", leader=leader, value=VALUE.encode()))
    send(client, RPC("Election.Leader", name=name))
    waiting.cancel()
    send(client, RPC("Election.Resign", leader=leader))
    for number in (holder, waiter):
        send(client, RPC("Lease.LeaseRevoke", ID=number))


def metrics(client: Client) -> None:
    client.http("GET", "/metrics", listener="grpc")
    client.drop("grpc", client.http_bytes("GET", "/metrics"))


def watches_of_a_stream(client: Client) -> None:
    """One gets an event and is cancelled, one is refused, and one starts in the past."""
    messages: queue.SimpleQueue[bytes | None] = queue.SimpleQueue()
    with contextlib.ExitStack() as ending:
        call = WATCH.stream(client.channel, client.caller, iter(messages.get, None))
        ending.callback(messages.put, None)
        ending.callback(call.cancel)

        def ask(**fields: object) -> Any:
            messages.put(RPC("Watch.Watch", **fields).message)
            return client.read(WATCH, call, 1)
        first = ask(create_request={"watch_id": 1, "prev_kv": True, **SPAN})
        if first.created and not first.canceled and (revision := client.rpc("KV.Put", **PAIR).header.revision):
            client.read(WATCH, call, 1)
            ask(create_request={"watch_id": 1, "key": VALUE.encode()})
            ask(progress_request={})
            ask(cancel_request={"watch_id": 1})
            ask(create_request={"start_revision": revision, **SPAN})


def watch(client: Client) -> None:
    with client.http_stream(*as_http(WATCH)):
        post(client, RPC("KV.Put", **PAIR))


STEPS: list[Callable[[Client, Send], None]] = [lease, compaction, own_leadership, lock_and_election]
CASES: list[Case] = [
    *forms(REQUESTS, REFUSED, [WATCH]), *named(watches_of_a_stream),
    *(case(steps.__name__, steps, Client.send) for steps in STEPS)]
GATEWAY_CASES: list[Case] = [
    *(case(f"{request.method} on the {port} port", post, request, port)
      for request in REQUESTS for port in ("grpc", "http")),
    *(case(f"refused {request.method}", post, request) for request in REFUSED),
    *(case(f"malformed and dropped {name}", refuse_and_drop, request)
      for name, request in {request.method: request for request in [*REFUSED, *REQUESTS, WATCH]}.items()),
    *(case(steps.__name__, steps, post) for steps in STEPS), *named(watch, metrics)]
USER_CASES: list[Case] = [*forms([SIGN_IN], [], []), case("Auth.Authenticate as JSON", post, SIGN_IN)]
