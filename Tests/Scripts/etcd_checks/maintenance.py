"""What an operator of etcd runs: probes, metrics, hashes, the move of leadership, and the settings of limits."""
import contextlib
import http.client
import json

from harness import WAIT_SECONDS, Node, Part, wait

from . import servers
from .answers import difference
from .api import Client, Gateway
from .etcdctl import Etcdctl
from .servers import Plan

PROBES: list[str] = [
    "/health", "/health?serializable=true&exclude=NOSPACE", "/livez", "/livez?verbose", "/livez/serializable_read",
    "/livez?verbose&exclude=serializable_read", "/readyz", "/readyz?verbose", "/readyz/data_corruption",
    "/readyz?verbose=false&exclude=data_corruption&exclude=other", "/readyz/serializable_read?verbose",
    "/readyz/linearizable_read?verbose&exclude=linearizable_read"]
OPERATIONS: int = 1000
REQUEST_BYTES: int = 4 << 20


def maintenance(part: Part, plan: Plan) -> None:
    part.step(_beside_etcd, plan)
    with servers.strata(part, plan, 3) as nodes, Etcdctl(plan, [node.address("grpc") for node in nodes]) as tool:
        for check in (_hashes, _advice, _move_leader):
            part.step(check, tool, nodes)


def _get(address: str, path: str) -> tuple[int, str]:
    with contextlib.closing(http.client.HTTPConnection(address, timeout=WAIT_SECONDS)) as connection:
        connection.request("GET", path)
        answer = connection.getresponse()
        return answer.status, answer.read().decode()


def _beside_etcd(part: Part, plan: Plan) -> None:
    with (servers.reference(plan, f"--max-txn-ops={OPERATIONS}", f"--max-request-bytes={REQUEST_BYTES}") as address,
          servers.strata(part, plan, 1, f"--etcd-txn-operations={OPERATIONS}", f"--etcd-request-bytes={REQUEST_BYTES}",
                         f"--etcd-version={plan.version}") as (node,),
          Client(plan.api, address) as theirs, Client(plan.api, node.address("grpc")) as ours):
        for path in ["/version", *(PROBES if plan.is_current else [])]:
            # etcd lists its checks in any order.
            expected, found = ((status, sorted(text.splitlines()))
                               for status, text in (_get(each.address, path) for each in (theirs, ours)))
            part.check(f"{path} is answered as by etcd", found == expected, (found, expected))
        status, text = _get(ours.address, "/metrics")
        part.check("/metrics has the node's metrics", status == 200 and "\nstrata_requests_total{" in text, text)
        puts: list[dict] = [{"request_put": {"key": b"%d" % number}} for number in range(OPERATIONS + 1)]
        calls: list[tuple[str, dict]] = [
            ("Txn", {"success": puts[1:]}), ("Txn", {"success": puts}),
            *(("Put", {"key": b"k", "value": bytes(REQUEST_BYTES + more)}) for more in (-1000, 1000)),
            ("HashKV", {"revision": 99}), ("Compact", {"revision": 3}), ("HashKV", {"revision": 2}),
            ("MoveLeader", {"targetID": 5})]
        for name, fields in calls:
            found = difference(theirs.call(name, **fields), ours.call(name, **fields))
            part.check(f"{name} of {len(str(fields))} characters is answered as by etcd", not found, found)
        gateway = Gateway(plan.api, ours.address)
        for name, fields in [calls[0], calls[2], ("HashKV", {}), ("Defragment", {})]:
            answer: dict = gateway.call(name, **fields)
            part.check(f"the gateway serves {name}", answer["status"] == 200, answer)


def _hashes(part: Part, tool: Etcdctl, _: list[Node]) -> None:
    def hashes(*flags: str) -> set[int]:
        done = tool.attempt("endpoint", "hashkv", "--write-out=json", *flags)
        return {entry["HashKV"]["hash"] for entry in json.loads(done.stdout)} if done.returncode == 0 else set()

    def agreed(value: str) -> tuple[str, set[int]]:
        flag: str = f"--rev={tool.json('put', 'hashed', value)['header']['revision']}"
        found: set[int] = wait("all members to have a revision", lambda: hashes(flag))
        part.check("all members have the same hash", len(found) == 1, found)
        return flag, found
    (earlier, first), (_, second) = agreed("1"), agreed("2")
    part.check("a hash changes with a value", first != second)
    part.check("the hash of an old revision stays", hashes(earlier) == first)
    part.check("no revision means the newest", hashes() == second)
    part.check("defrag succeeds at each member", tool("defrag").count("Finished defragmenting") == 3)


def _advice(part: Part, tool: Etcdctl, nodes: list[Node]) -> None:
    for words, command in [(("snapshot", "save", nodes[0].cluster.folder / "copy"), "Server backup"),
                           (("member", "remove", "5"), "Server cluster remove"),
                           (("user", "list"), "Server users list")]:
        done = tool.attempt(*words, at=[nodes[0].address("grpc")])
        part.check(f"{words[:2]} names {command}", done.returncode != 0 and command in done.stderr, done.stderr[-300:])


def _move_leader(part: Part, tool: Etcdctl, nodes: list[Node]) -> None:
    target: Node = next(node for node in nodes if not servers.is_leader(node))
    number: int = next(each["ID"] for each in tool.json("member", "list")["members"] if each["name"] == target.name)
    said: str = tool("move-leader", f"{number:x}")
    part.check("move-leader names the target", said.endswith(f"to {number:x}"), said)
    part.eventually("the target leads", lambda: servers.is_leader(target))
