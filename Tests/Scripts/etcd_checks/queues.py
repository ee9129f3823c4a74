"""The services of locks and elections: their answers against etcd's, and their queues shared with etcdctl's recipes."""
import concurrent.futures
import contextlib
import http.client
import json
from collections.abc import Iterator

from harness import WAIT_SECONDS, Node, Part, wait

from . import servers
from .answers import difference
from .api import ALL_KEYS, Client, Gateway, as_json, encoded
from .etcdctl import LOCK_TIME, Etcdctl, Running
from .servers import Plan

TERM: dict = {"name": b"e", "key": b"e/ff", "rev": 6, "lease": 255}
# None of these calls waits. A repeated Lock or Campaign is left out, because Strata writes its key again.
CALLS: list[tuple[str, dict]] = [
    ("LeaseGrant", {"TTL": 600, "ID": 255}), ("LeaseGrant", {"TTL": 600, "ID": -5}),
    ("Lock", {"name": b"a", "lease": 255}), ("Lock", {"name": b"b", "lease": -5}), ("Lock", {"lease": 255}),
    ("Lock", {"name": b"c", "lease": 7}), ("Range", ALL_KEYS),
    ("Unlock", {"key": b"a/ff"}), ("Unlock", {"key": b"a/ff"}), ("Unlock", {}),
    ("Leader", {"name": b"e"}), ("Campaign", {"name": b"e", "lease": 7}),
    ("Campaign", {"name": b"e", "lease": 255, "value": b"1"}), ("Leader", {"name": b"e"}),
    ("Proclaim", {"leader": TERM, "value": b"2"}), ("Proclaim", {"leader": {**TERM, "rev": 5}}),
    ("Proclaim", {"leader": {**TERM, "rev": -1}}), ("Proclaim", {"leader": {**TERM, "lease": 7}}), ("Proclaim", {}),
    ("Resign", {"leader": {**TERM, "rev": 5}}), ("Resign", {"leader": {"rev": 5}}), ("Resign", {}),
    ("Leader", {"name": b"e"}), ("Resign", {"leader": TERM}), ("Leader", {"name": b"e"}),
    ("Proclaim", {"leader": TERM}), ("LeaseRevoke", {"ID": -5}), ("Range", ALL_KEYS)]


def queues(part: Part, plan: Plan) -> None:
    for kind in (Client, Gateway):
        part.step(_same_answers, plan, kind)
    with (concurrent.futures.ThreadPoolExecutor() as pool, servers.strata(part, plan, 3) as nodes,
          Etcdctl(plan, [node.address("grpc") for node in nodes]) as tool,
          Client(plan.api, nodes[0].address("grpc")) as client):
        for check in (_lock_beside_etcdctl, _election_beside_etcdctl, _waiters_that_leave):
            part.step(check, client, tool, pool)
        part.step(_leader_killed, client, pool, nodes)


def _same_answers(part: Part, plan: Plan, kind: type) -> None:
    with (servers.reference(plan) as address, servers.strata(part, plan, 1) as (node,),
          contextlib.ExitStack() as ending):
        theirs, ours = (kind(plan.api, each) for each in (address, node.address("grpc")))
        for caller in (theirs, ours) if kind is Client else ():
            ending.enter_context(caller)
        for name, fields in CALLS:
            found: str | None = difference(theirs.call(name, **fields), ours.call(name, **fields))
            part.check(f"{name} {fields} by a {kind.__name__} is answered as by etcd", not found, found)


def _lease(client: Client) -> int:
    return int(client.must("LeaseGrant", TTL=600)["ID"])


def _count(client: Client, name: bytes) -> int:
    return int(client.must("Range", key=name + b"/", range_end=name + b"0").get("count", 0))


def _lock_beside_etcdctl(part: Part, client: Client, tool: Etcdctl, pool: concurrent.futures.Executor) -> None:
    for caller in (client, Gateway(client.api, client.address)):
        holder: Running = tool.start("lock", LOCK_TIME, "shared")
        holder.lines(1)
        lease: int = _lease(client)
        ours = pool.submit(caller.call, "Lock", name=b"shared", lease=lease)
        tool.wait_for_keys("shared/", 2)
        last: Running = tool.start("lock", LOCK_TIME, "shared")
        tool.wait_for_keys("shared/", 3)
        part.check("Lock waits for etcdctl", not ours.done())
        holder.stop()
        key: bytes = f"shared/{lease:x}".encode()
        part.check("Lock follows etcdctl", ours.result().get("key") == encoded(key), ours.result())
        part.check("etcdctl waits for Lock", _count(client, b"shared") == 2 and not last.lines())
        caller.call("Unlock", key=key)
        part.check("etcdctl follows Unlock", last.lines(1)[0].startswith("shared/"))
        last.stop()


def _observe(client: Client, name: bytes) -> Iterator[dict]:
    method = client.api.methods["Observe"]
    answers = client.channel.unary_stream(method.path)(
        method.request(name=name).SerializeToString(), timeout=3 * WAIT_SECONDS)
    return (as_json(method.response.FromString(answer)) for answer in answers)


def _election_beside_etcdctl(part: Part, client: Client, tool: Etcdctl, pool: concurrent.futures.Executor) -> None:
    first: Running = tool.start("elect", "office", "ada")
    first.lines(2)
    listener: Running = tool.start("elect", "--listen", "office")
    observers: list[Iterator[dict]] = [
        _observe(client, b"office"),
        (line["result"] for line in Gateway(client.api, client.address).lines("Observe", name=b"office"))]

    def all_see(value: bytes, lines: int) -> None:
        seen: list[str] = [next(observer)["kv"]["value"] for observer in observers]
        seen += [client.must("Leader", name=b"office")["kv"]["value"], encoded(listener.lines(lines)[-1].encode())]
        part.check(f"Observe, Leader and etcdctl see {value}", set(seen) == {encoded(value)}, seen)
    all_see(b"ada", 2)
    lease: int = _lease(client)
    ours = pool.submit(client.must, "Campaign", name=b"office", lease=lease, value=b"grace")
    tool.wait_for_keys("office/", 2)
    last: Running = tool.start("elect", "office", "edsger")
    tool.wait_for_keys("office/", 3)
    part.check("Campaign waits for etcdctl", not ours.done())
    first.stop()
    term: dict = {"key": f"office/{lease:x}".encode(), "rev": int(ours.result()["leader"]["rev"]), "lease": lease}
    all_see(b"grace", 4)
    client.must("Proclaim", leader=term, value=b"hopper")
    all_see(b"hopper", 6)
    part.check("etcdctl waits for Campaign", not last.lines())
    client.must("Resign", leader=term)
    all_see(b"edsger", 8)
    part.check("etcdctl follows Resign", last.lines(2)[1] == "edsger")


def _waiters_that_leave(part: Part, client: Client, tool: Etcdctl, pool: concurrent.futures.Executor) -> None:
    client.must("Lock", name=b"busy", lease=_lease(client))
    method = client.api.methods["Lock"]
    request = method.request(name=b"busy", lease=_lease(client))
    call = client.channel.unary_unary(method.path).future(request.SerializeToString())
    tool.wait_for_keys("busy/", 2)
    call.cancel()
    part.eventually("a cancelled Lock leaves the queue", lambda: _count(client, b"busy") == 1)
    with contextlib.closing(http.client.HTTPConnection(client.address, timeout=WAIT_SECONDS)) as connection:
        connection.request("POST", "/v3/lock/lock", json.dumps(as_json(request)))
        tool.wait_for_keys("busy/", 2)
    part.eventually("a Lock whose connection is closed leaves the queue", lambda: _count(client, b"busy") == 1)
    waiter = pool.submit(client.call, "Lock", name=b"busy", lease=request.lease)
    tool.wait_for_keys("busy/", 2)
    client.must("LeaseRevoke", ID=request.lease)
    part.check("a Lock fails with its lease", "expired" in waiter.result().get("message", ""), waiter.result())


def _leader_killed(part: Part, client: Client, pool: concurrent.futures.Executor, nodes: list[Node]) -> None:
    """The client's node, which is the first, is not the leader."""
    held, lease = _lease(client), _lease(client)
    client.must("Lock", name=b"survivor", lease=held)
    waiter = pool.submit(client.call, "Lock", name=b"survivor", lease=lease)
    wait("the waiter's key", lambda: _count(client, b"survivor") == 2)
    nodes[-1].kill()
    wait("a new leader", lambda: any(map(servers.is_leader, nodes[:-1])))
    part.check("a waiter outlasts an election", _count(client, b"survivor") == 2 and not waiter.done())
    client.must("LeaseRevoke", ID=held)
    part.check("it gets the lock under the new leader", "key" in waiter.result(), waiter.result())
