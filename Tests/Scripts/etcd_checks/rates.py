"""A rate slows a client down, and never costs it a watch, a lease or its place in a group."""
import contextlib

from harness import Node, Part, fresh_source
from security_checks.clients import LIMITED, OK, RPC, Caller

from . import servers
from .api import Client, Gateway, WatchStream
from .servers import Plan

PLAIN: Caller = Caller(is_plain=True)
KEEPS_ALIVE: list[RPC] = [RPC("Health.Check"), RPC("ConsumerGroups.Heartbeat"), RPC("ConsumerGroups.LeaveGroup")]
CARRIES_NO_DATA: list[RPC] = [
    RPC("LogBroker.FetchMetadata"), RPC("ConsumerGroups.CommitOffsets"), RPC("ConsumerGroups.FetchOffsets")]


def rates(part: Part, plan: Plan) -> None:
    with servers.strata(part, plan, 1, "--limit-client-requests", "5") as (node,):
        part.step(_watches, plan, node)
        part.step(_renewals, plan, node, KEEPS_ALIVE)
    with servers.strata(part, plan, 1, "--limit-client-bytes", "10000") as (node,):
        put = RPC("KeyValue.Put", key=b"debt", value=bytes(1 << 20))
        part.eventually("a client reaches the rate of bytes", lambda: put(node, PLAIN).verdict == LIMITED)
        part.step(_watches, plan, node)
        part.step(_renewals, plan, node, KEEPS_ALIVE + CARRIES_NO_DATA)


def _watches(part: Part, plan: Plan, node: Node) -> None:
    with Client(plan.api, node.address("grpc")) as client, contextlib.closing(WatchStream(client)) as stream:
        for _ in range(10):
            stream.send(create_request={"key": b"watched"})
        responses = stream.responses()
        created = [next(responses).watch_id for _ in range(10)]
        part.check(f"watches begin in their order with {node.flags}", created == list(range(10)), created)


def _renewals(part: Part, plan: Plan, node: Node, calls: list[RPC]) -> None:
    node.must("POST", "/v3/lease/grant", {"ID": 7, "TTL": 600}, source=fresh_source())
    with Client(plan.api, node.address("grpc")) as client:
        for side in (client, Gateway(plan.api, node.address("grpc"))):
            answers = [side.call("LeaseKeepAlive", ID=7) for _ in range(10)]
            part.check(f"renewals pass {node.flags}",
                       all(answer.get("result", answer).get("TTL") == "600" for answer in answers), answers[-1])
    statuses = {node.call("POST", "/v1/leases/7/renew").status for _ in range(10)}
    part.check(f"renewals over HTTP pass {node.flags}", statuses == {200}, statuses)
    for call in calls:
        verdicts = {call(node, PLAIN).verdict for _ in range(10)}
        part.check(f"{call} passes {node.flags}", verdicts == {OK}, verdicts)
