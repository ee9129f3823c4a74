"""Two nodes of Patroni, without PostgreSQL, hand their leader's key over through the JSON gateway.

Patroni's threads never end, so it runs in a process of its own.
"""
import os
import subprocess
import sys

from harness import ROOT, WAIT_SECONDS, Part, packages, wait

from . import servers

PACKAGES: list[str] = ["patroni[etcd3]==4.1.5", "psycopg2-binary==2.9.13"]


def patroni(part: Part, plan: servers.Plan) -> None:
    packages.provide("Patroni", PACKAGES)
    with servers.strata(part, plan, 3) as nodes:
        for listener in ("grpc", "http"):
            run = subprocess.run([sys.executable, "-B", "-m", __name__, listener, nodes[0].address(listener)],
                                 cwd=ROOT / "Tests/Scripts",
                                 env={**os.environ, "PYTHONPATH": str(ROOT / "Scripts/lib")},
                                 capture_output=True, text=True, timeout=4 * WAIT_SECONDS)
            part.check(f"Patroni, begun at the {listener} port", run.returncode == 0, run.stderr[-400:])


def _hand_over(scope: str, address: str) -> None:
    packages.provide("Patroni", PACKAGES)
    from patroni.dcs.etcd3 import Etcd3
    from patroni.postgresql.mpp import Null
    one, two = (Etcd3({"scope": scope, "name": name, "ttl": 5 * WAIT_SECONDS, "retry_timeout": WAIT_SECONDS,
                       "loop_wait": 1, "hosts": [address]}, Null()) for name in ("one", "two"))

    def leader_seen_by(node) -> str | None:
        leader = node.get_cluster().leader
        return leader and leader.name

    assert leader_seen_by(one) is None and leader_seen_by(two) is None
    assert one.initialize(sysid="7") and not two.initialize(sysid="8")
    assert one.touch_member({"state": "running"}) and two.touch_member({"state": "running"})
    assert one.attempt_to_acquire_leader() and not two.attempt_to_acquire_leader()
    wait("both watches to report the leader", lambda: leader_seen_by(one) == leader_seen_by(two) == "one")
    assert sorted(member.name for member in two.get_cluster().members) == ["one", "two"]
    assert one._client.lease_keepalive(one._lease) == str(5 * WAIT_SECONDS)
    assert one.update_leader(one.get_cluster(), None) and one.delete_leader(one.get_cluster().leader)
    wait("the watch to report the deletion", lambda: leader_seen_by(two) is None)
    assert two.attempt_to_acquire_leader()
    wait("the watch to report the new leader", lambda: leader_seen_by(one) == "two")


if __name__ == "__main__":
    _hand_over(*sys.argv[1:])
