"""A member that hears nothing from the others ends the streams that need a leader, and keeps its connections."""
import contextlib
import queue
from collections.abc import Iterator

import grpc
from harness import WAIT_SECONDS, Part, wait
from harness.relay import Relay
from security_checks.clients import RPC, UNAVAILABLE, Caller

from . import servers
from .api import Client, WatchStream
from .etcdctl import Etcdctl
from .servers import Plan

PLAIN: Caller = Caller(is_plain=True)


@contextlib.contextmanager
def _cluster(part: Part) -> Iterator[list[Relay]]:
    """The leader of the keys is last."""
    with part.cluster(3, ["--history", "on"], start=False, tls="off") as cluster, contextlib.ExitStack() as stack:
        relays = [stack.enter_context(Relay(node)) for node in cluster.nodes]
        for relay in relays:
            stack.callback(relay.shutdown)
        cluster.start()
        for node in cluster.nodes:
            node.must("POST", "/v3/kv/range", {"key": "YQ=="})
        yield sorted(relays, key=lambda relay: servers.is_leader(relay.node))


def cut_off(part: Part, plan: Plan) -> None:
    with _cluster(part) as (relay, *_), Client(plan.api, relay.node.address("grpc")) as client:
        part.step(_streams_end, relay, client)
        part.step(_deadlines, client)


def _streams_end(part: Part, relay: Relay, client: Client) -> None:
    def begin(name: str, **fields: object) -> Iterator[bytes] | None:
        """A stream after its first answer; None during an election."""
        method, requests = client.api.methods[name], queue.SimpleQueue()
        requests.put(method.request(**fields).SerializeToString())
        stack.callback(requests.put, None)
        call = client.channel.stream_stream(method.path)(
            iter(requests.get, None), timeout=WAIT_SECONDS, metadata=[("hasleader", "true")])
        with contextlib.suppress(grpc.RpcError):
            next(call)
            return call
        return None

    with contextlib.ExitStack() as stack:
        streams = {"renewals": wait("a renewal", lambda: begin("LeaseKeepAlive", ID=1)),
                   "watches": wait("a watch", lambda: begin("Watch", create_request={"key": b"a"}))}
        health = RPC("Health.Watch").stream(client.channel, PLAIN)
        relay.is_cut = True
        for name, stream in streams.items():
            outcome = RPC.outcome(stream)
            part.check(f"a stream of {name} ends", "UNAVAILABLE etcdserver: no leader" in outcome.text, outcome)
        part.check("the health turns", any(answer.status == answer.NOT_SERVING for answer in health))
        outcome = RPC.outcome(RPC("Lease.LeaseKeepAlive", ID=1).stream(client.channel, PLAIN))
        part.expect("a renewal without hasleader", outcome, UNAVAILABLE)


def _deadlines(part: Part, client: Client) -> None:
    """The client cancels the calls itself, or the server's timer might be first."""
    get = RPC("KeyValue.Get", key=b"a")
    with contextlib.closing(WatchStream(client)) as stream:
        responses = stream.responses()
        for _ in range(2):
            calls = [client.channel.unary_unary(get.path).future(get.message, timeout=WAIT_SECONDS) for _ in range(250)]
            stream.send(create_request={"key": b"a"})
            part.check("a stream outlasts the calls that its client gives up", next(responses).created)
            for call in calls:
                call.cancel()


def keep_alive(part: Part, plan: Plan) -> None:
    """etcdctl keeps leases of 7 s. Each process chooses its member. The verdict depends on the speed of the machine."""
    for role, place in [("follower", 0), ("leader", -1)]:
        with _cluster(part) as relays, Etcdctl(plan, [relay.node.address("grpc") for relay in relays]) as tool:
            keepers = [tool.start("lease", "keep-alive", tool("lease", "grant", 7).split()[1]) for _ in range(12)]
            counts = [len(keeper.lines(1)) for keeper in keepers]
            relays[place].is_cut = True
            for keeper, count in zip(keepers, counts, strict=True):
                lines = keeper.lines(count + 5)
                part.check(f"a lease outlasts the cut of a {role}", all("TTL(7)" in line for line in lines), lines)
