"""Runs the unmodified etcdctl against three nodes, also while their leader is killed."""
import json
import pathlib
import subprocess
import tempfile
import time

from harness import WAIT_SECONDS, Failure, Node, Part, wait

from . import servers
from .servers import Plan

# Longer than any wait, so that no lock is lost to a slow machine.
LOCK_TIME: str = f"--ttl={5 * WAIT_SECONDS}"
# etcdctl asks that its watch be ended if a member has no leader for long. Up to this time, that must not happen.
LEADERLESS_SECONDS: float = 1.5


class Running:
    """A command that goes on until it is stopped."""

    def __init__(self, words: list[str], output: pathlib.Path) -> None:
        self._words, self._output = words, output
        with output.open("w") as file:
            self.process = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=file, env=servers.environment())

    def lines(self, at_least: int = 0) -> list[str]:
        def are_there() -> bool:
            has_ended: bool = self.process.poll() is not None
            if (count := self._output.read_text().count("\n")) < at_least and has_ended:
                raise Failure(f"{self._words[4:]} ended after {count} lines")
            return count >= at_least
        wait(f"{at_least} lines of {self._words[4:]}", are_there)
        return self._output.read_text().splitlines()

    def stop(self) -> None:
        self.process.terminate()
        self.process.wait(WAIT_SECONDS)


class Etcdctl:
    """Leaving the block ends what it has started."""

    def __init__(self, plan: Plan, addresses: list[str]) -> None:
        self._program, self._addresses = plan.etcdctl, addresses
        self._folder = tempfile.TemporaryDirectory(prefix="strata-etcdctl-")
        self._started: list[Running] = []

    def __enter__(self) -> "Etcdctl":
        return self

    def __exit__(self, *_: object) -> None:
        for running in self._started:
            running.process.kill()
            running.process.wait()
        self._folder.cleanup()

    def __call__(self, *words: object, **options) -> str:
        if (done := self.attempt(*words, **options)).returncode:
            raise Failure(f"etcdctl {words}: {done.stdout}{done.stderr[-300:]}")
        return done.stdout.strip()

    def attempt(self, *words: object, at: list[str] | None = None, typed: str = "") -> subprocess.CompletedProcess:
        return subprocess.run(self._words(words, at), input=typed, capture_output=True, text=True,
                              timeout=3 * WAIT_SECONDS, env=servers.environment())

    def json(self, *words: object, **options) -> dict:
        return json.loads(self(*words, "--write-out=json", **options))

    def start(self, *words: object, at: list[str] | None = None) -> Running:
        self._started.append(Running(self._words(words, at), pathlib.Path(self._folder.name, str(len(self._started)))))
        return self._started[-1]

    def wait_for_keys(self, prefix: str, count: int, **options) -> None:
        wait(f"{count} keys in {prefix}", lambda: self.json("get", "--prefix", prefix, **options).get("count") == count)

    def _words(self, words: tuple, at: list[str] | None) -> list[str]:
        return [self._program, f"--endpoints={','.join(at or self._addresses)}", f"--command-timeout={WAIT_SECONDS}s",
                f"--dial-timeout={WAIT_SECONDS}s", *map(str, words)]


def etcdctl(part: Part, plan: Plan) -> None:
    with servers.strata(part, plan, 3) as nodes, Etcdctl(plan, [node.address("grpc") for node in nodes]) as tool:
        part.step(_members, tool, nodes)
        for check in (_keys, _transactions, _watches, _leases, _locks, _elections):
            part.step(check, tool)
        part.step(_mirror, tool, plan, nodes[0])
        part.step(_leader_killed, tool, nodes)


def performance(part: Part, plan: Plan) -> None:
    """etcdctl's own verdict on a minute of writes. It depends on the speed of the machine."""
    with servers.strata(part, plan, 3) as nodes, Etcdctl(plan, [node.address("grpc") for node in nodes]) as tool:
        done = tool.attempt("check", "perf")
        verdicts: list[str] = [line for line in done.stdout.splitlines() if line.startswith(("PASS", "FAIL"))]
        part.check("check perf passes", done.returncode == 0 and verdicts[-1:] == ["PASS"], verdicts or done.stderr)
        part.notes += verdicts[:-1]


def _same(part: Part, case: str, found: str | list[str], expected: str) -> None:
    words: list[str] = found.split() if isinstance(found, str) else found
    part.check(f"{case} gives {expected!r}", words == expected.split(), words)


def _refused(part: Part, tool: Etcdctl, text: str, *words: object) -> None:
    done = tool.attempt(*words)
    part.check(f"{words} fails with {text!r}", done.returncode != 0 and text in done.stderr, done.stderr[-300:])


def _members(part: Part, tool: Etcdctl, nodes: list[Node]) -> None:
    one: list[str] = [nodes[0].address("grpc")]
    members: list[dict] = tool.json("member", "list", at=one)["members"]
    part.check("member list has each node with its address",
               {member["name"]: member["clientURLs"] for member in members}
               == {node.name: [f"http://{node.address('grpc')}"] for node in nodes}, members)
    _same(part, "member list", [line.split(", ")[1] for line in tool("member", "list").splitlines()], "started " * 3)
    for flags, at in ([], None), (["--cluster"], one):
        def agree(flags: list[str] = flags, at: list[str] | None = at) -> bool:
            states: list[dict] = [entry["Status"] for entry in tool.json("endpoint", "status", *flags, at=at)]
            leader: int = next(member["ID"] for member in members if member["name"] == _leader(nodes).name)
            return (sorted(state["header"]["member_id"] for state in states) == sorted(each["ID"] for each in members)
                    and {(state.get("leader"), state["header"]["cluster_id"], state["version"]) for state in states}
                    == {(leader, states[0]["header"]["cluster_id"], "3.5.24")})
        part.eventually(f"endpoint status {flags} names three members and their leader", agree)
        done = tool.attempt("endpoint", "health", *flags, at=at)
        part.check(f"endpoint health {flags}",
                   done.returncode == 0 and (done.stdout + done.stderr).count(" is healthy") == 3, done.stderr)
    _same(part, "alarm list", tool("alarm", "list"), "")
    _refused(part, tool, "Unimplemented", "user", "list")


def _leader(nodes: list[Node]) -> Node:
    return wait("a leader", lambda: next(filter(servers.is_leader, nodes), None))


def _keys(part: Part, tool: Etcdctl) -> None:
    first: int = tool.json("put", "k/a", "1")["header"]["revision"]
    _same(part, "put", tool("put", "k/b", "2"), "OK")
    _same(part, "put --prev-kv", tool("put", "k/a", "3", "--prev-kv"), "OK k/a 1")
    _same(part, "get", tool("get", "k/a"), "k/a 3")
    _same(part, "get of a missing key", tool("get", "k/c"), "")
    _same(part, "get --prefix", tool("get", "--prefix", "k/"), "k/a 3 k/b 2")
    _same(part, "get --rev", tool("get", "--prefix", "k/", f"--rev={first}"), "k/a 1")
    _same(part, "a sorted get", tool("get", "--from-key", "k", "--sort-by=MODIFY", "--order=DESCEND", "--limit=1",
                                     "--keys-only"), "k/a")
    _same(part, "compaction", tool("compaction", first + 1, "--physical"), f"compacted revision {first + 1}")
    _refused(part, tool, "required revision has been compacted", "get", "k/a", f"--rev={first}")
    _refused(part, tool, "required revision has been compacted", "watch", "k/a", f"--rev={first}")
    _same(part, "del", tool("del", "--prefix", "k/", "--prev-kv"), "2 k/a 3 k/b 2")


def _transactions(part: Part, tool: Etcdctl) -> None:
    typed: str = 'mod("t") = "0"\n\nput t new\nget t\n\nget t\ndel t\n\n'
    _same(part, "txn", tool("txn", typed=typed), "SUCCESS OK t new")
    _same(part, "the same txn", tool("txn", typed=typed), "FAILURE t new 1")


def _watches(part: Part, tool: Etcdctl) -> None:
    first: int = tool.json("put", "w/a", "1")["header"]["revision"]
    watch: Running = tool.start("watch", "--prefix", "w/", "--prev-kv", f"--rev={first}")
    watch.lines(3)
    tool("put", "other", "1")
    tool("put", "w/a", "2")
    tool("del", "w/a")
    _same(part, "watch", " ".join(watch.lines(13)), "PUT w/a 1 PUT w/a 1 w/a 2 DELETE w/a 2 w/a")


def _leases(part: Part, tool: Etcdctl) -> None:
    lease: str = tool("lease", "grant", 600).split()[1]
    tool("put", "leased", "1", f"--lease={lease}")
    left: str = tool("lease", "timetolive", lease, "--keys")
    part.check("lease timetolive", "TTL(600s)" in left and "keys([leased])" in left, left)
    _same(part, "lease list", tool("lease", "list"), f"found 1 leases {lease}")
    renewed: str = f"lease {lease} keepalived with TTL(600)"
    _same(part, "lease keep-alive --once", tool("lease", "keep-alive", "--once", lease), renewed)
    _same(part, "lease keep-alive", tool.start("lease", "keep-alive", lease).lines(1)[0], renewed)
    _same(part, "lease revoke", tool("lease", "revoke", lease), f"lease {lease} revoked")
    _same(part, "get of a revoked key", tool("get", "leased"), "")
    _refused(part, tool, "requested lease not found", "put", "leased", "1", f"--lease={lease}")


def _locks(part: Part, tool: Etcdctl) -> None:
    holder: Running = tool.start("lock", LOCK_TIME, "lock")
    holder.lines(1)
    waiters: list[Running] = []
    for count in (2, 3):
        waiters.append(tool.start("lock", LOCK_TIME, "lock", "printenv", "ETCD_LOCK_REV"))
        tool.wait_for_keys("lock/", count)
    part.check("lock waits for the holder", not any(waiter.lines() for waiter in waiters))
    holder.stop()
    revisions: list[int] = [int(waiter.lines(1)[0]) for waiter in waiters]
    part.check("lock runs commands in the order of their arrival", revisions[0] < revisions[1], revisions)


def _elections(part: Part, tool: Etcdctl) -> None:
    first: Running = tool.start("elect", "office", "ada")
    _same(part, "elect", first.lines(2)[1], "ada")
    second, listener = tool.start("elect", "office", "grace"), tool.start("elect", "--listen", "office")
    tool.wait_for_keys("office/", 2)
    listener.lines(2)
    part.check("a second candidate waits", not second.lines())
    first.stop()
    _same(part, "elect after a resignation", second.lines(2)[1], "grace")
    _same(part, "elect --listen", listener.lines(4)[1::2], "ada grace")


def _mirror(part: Part, tool: Etcdctl, plan: Plan, node: Node) -> None:
    with servers.reference(plan) as source:
        tool("txn", at=[source], typed="\n" + "".join(f"put m/{number} {number}\n" for number in range(20)) + "\n\n")
        mirror: Running = tool.start("make-mirror", "--prefix=m/", node.address("grpc"), at=[source])
        tool.wait_for_keys("m/", 20)
        tool("del", "--prefix", "m/1", at=[source])
        tool("put", "m/2", "changed", at=[source])
        expected: str = tool("get", "--prefix", "m/", at=[source])
        part.eventually("make-mirror copies keys and changes", lambda: tool("get", "--prefix", "m/") == expected)
        mirror.stop()


def _leader_killed(part: Part, tool: Etcdctl, nodes: list[Node]) -> None:
    """Of three watches on all members, etcdctl gives each to a member of its choice. The fourth is at a follower."""
    leader: Node = _leader(nodes)
    others: list[str] = [node.address("grpc") for node in nodes if node is not leader]
    first: int = tool.json("put", "f/0", "0")["header"]["revision"]
    watches: list[Running] = [tool.start("watch", "--prefix", "f/", f"--rev={first}", at=at)
                              for at in (None, None, None, others[:1])]
    holder: Running = tool.start("lock", LOCK_TIME, "survivor")
    key: str = holder.lines(1)[0]
    waiter: Running = tool.start("lock", LOCK_TIME, "survivor")
    tool.wait_for_keys("survivor/", 2)
    # A follower may show the key before the leader has answered its write, and etcdctl gives up without that answer.
    tool("put", "answered", "after the waiter")
    for watch in watches:
        watch.lines(3)
    killed: float = time.monotonic()
    leader.kill()
    wait("a new leader", lambda: any(servers.is_leader(node) for node in nodes if node is not leader))
    if time.monotonic() - killed > LEADERLESS_SECONDS:
        part.notes.append("the election was slow, so the watches began again")
        watches = [tool.start("watch", "--prefix", "f/", f"--rev={first}", at=others)]
    for number in range(1, 4):
        # The condition makes a write safe to repeat.
        typed: str = f'mod("f/{number}") = "0"\n\nput f/{number} {number}\n\n\n'
        wait("a write", lambda typed=typed: tool.attempt("txn", at=others, typed=typed).returncode == 0)
    for watch in watches:
        _same(part, "a watch through the leader's end", watch.lines(12), "PUT f/0 0 PUT f/1 1 PUT f/2 2 PUT f/3 3")
    part.check("a lock stays with its holder", key in tool("get", key, at=others) and not waiter.lines())
    holder.stop()
    part.check("a lock passes on under the new leader", waiter.lines(1)[0] not in ("", key))
