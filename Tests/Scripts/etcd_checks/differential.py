"""Sends the same calls to three nodes and to a real etcd, and requires equal answers and events."""
import collections
import contextlib
import itertools
import re
import time
from collections.abc import Iterable, Iterator

from harness import Failure, Node, Part, wait

from . import servers
from .answers import Watches, difference, first_difference, normal, with_previous
from .api import ALL_KEYS, Client, Gateway, Unavailable, encoded, revision_of
from .sequence import Call, Sequence
from .servers import Plan

FAILURES_MAX: int = 10
ATTEMPTS_MAX: int = 3
# The calls that a member answers from what it has, which may be old.
LOCAL_CALLS: set[str] = {"Watch", "LeaseTimeToLive", "LeaseLeases", "LeaseKeepAlive"}
# The errors of a put that depend on the store, and the fields that cause them.
PUT_FAULTS: dict[str, set[str]] = {
    "etcdserver: requested lease not found": {"lease"}, "etcdserver: key not found": {"ignore_value", "ignore_lease"}}


def answers(part: Part, plan: Plan) -> None:
    with servers.reference(plan) as address, servers.strata(part, plan, 3) as nodes, contextlib.ExitStack() as stack:
        etcd, *members = (stack.enter_context(Client(plan.api, each))
                          for each in [address, *(node.address("grpc") for node in nodes)])
        for name, fields in [("Range", ALL_KEYS), ("Put", {"key": b"first"})]:
            found: str | None = difference(etcd.call(name, **fields), members[0].call(name, **fields))
            part.check(f"{name} in a new cluster", found is None, found)
        counts: collections.Counter = collections.Counter()
        cases: dict[str, int | list[Call]] = {**dict(_scripts()), **{f"seed {seed}": seed for seed in plan.seeds}}
        for number, (name, case) in enumerate(cases.items(), 1):
            comparison = Comparison(plan, etcd, members, nodes, counts)
            found = comparison.first_difference(case)
            part.check(f"{name}: {found}", found is None)
            if part.failed >= FAILURES_MAX:
                break
            if number % 100 == 0:
                print(f"  {number} of {len(cases)} sequences", flush=True)
        part.step(_gateway_forms, plan, etcd, nodes)
        part.step(_expiry, etcd, members[0])
        part.step(_missing_previous, etcd, members[0])
        part.notes.append(f"{counts['calls']} calls ({counts['refused']} refused, {counts['gateway']} as JSON) and "
                          f"{counts['reports']} reports of watches compared with etcd {plan.version}")


def _scripts() -> Iterator[tuple[str, list[Call]]]:
    """What random sequences rarely or never contain."""
    def puts(numbers: range, size: int = 1, **fields: object) -> list[dict]:
        return [{"request_put": {"key": b"k%04d" % number, "value": b"%0*d" % (size, number * 7 % 1009), **fields}}
                for number in numbers]

    def watch(**fields: object) -> Call:
        return Call("Watch", {"create_request": {**ALL_KEYS, **fields}})

    yield "a thousand keys of one lease", [
        Call("LeaseGrant", {"ID": 1, "TTL": 3600}),
        *(Call("Txn", {"success": puts(range(start, 1000, 8), lease=1)}, start % 3) for start in range(8)),
        Call("Range", {**ALL_KEYS, "limit": 500}), Call("Range", {**ALL_KEYS, "limit": 1000, "keys_only": True}),
        Call("Range", {**ALL_KEYS, "limit": 7, "sort_target": "VALUE", "sort_order": "DESCEND"}),
        Call("LeaseTimeToLive", {"ID": 1, "keys": True}), Call("LeaseRevoke", {"ID": 1})]
    yield "megabytes in one answer and in one revision", [
        *(Call("Txn", {"success": puts(range(start, start + 1), 10**6)}) for start in range(5)),
        Call("Range", ALL_KEYS), Call("Range", {**ALL_KEYS, "limit": 4}, 2),
        watch(prev_kv=True), watch(prev_kv=True, fragment=True), Call("DeleteRange", {**ALL_KEYS, "prev_kv": True})]
    yield "the most steps", [
        Call("Txn", {"success": puts(range(count))}) for count in (128, 129)] + [
        Call("Txn", {"compare": [{"key": b"k"}] * count}) for count in (128, 129)] + [
        Call("Txn", {"failure": [{"request_txn": {"success": puts(range(count))}}]}) for count in (127, 128)]
    yield "a nested comparison does not see the steps before it", [Call("Txn", {"success": [
        *puts(range(1)), {"request_txn": {"compare": [{"key": b"k0000"}], "success": puts(range(1, 2))}}]})]


class Comparison:
    """One sequence, from an empty store with the same revision on both sides."""

    def __init__(self, plan: Plan, etcd: Client, members: list[Client], nodes: list[Node],
                 counts: collections.Counter) -> None:
        self._plan, self._etcd, self._members, self._nodes, self._counts = plan, etcd, members, nodes, counts
        self._revision: int = 0
        self._floor: int = 0
        # The highest start of a watch. Progress is not reported before it.
        self._last_start: int = 0
        self._begin: float = time.monotonic()

    def first_difference(self, case: int | list[Call]) -> str | None:
        for _ in range(ATTEMPTS_MAX):
            with contextlib.suppress(Unavailable):
                return self._run(case)
        raise Failure(f"the cluster was unavailable in {ATTEMPTS_MAX} attempts at one sequence")

    def _run(self, case: int | list[Call]) -> str | None:
        self._reset()
        is_seed: bool = isinstance(case, int)
        sequence = Sequence(case if is_seed else 0, self._plan.is_current)
        self._watcher: int = case % len(self._members) if is_seed else 0
        self._watches: list[Watches] = [Watches(self._etcd, is_reference=True), Watches(self._members[self._watcher])]
        first = Call("Watch", {"create_request": {**ALL_KEYS, "prev_kv": True}})
        calls: Iterable[Call] = itertools.chain([first], sequence.calls() if is_seed else case)
        try:
            for number, call in enumerate(calls):
                if found := self._watch(call.fields) if call.name == "Watch" else self._call(call):
                    shown: str = re.sub(r"(.)\1{20,}", r"\1…", str(call))[:1500]
                    return f"{found}\n    at call {number}, revision {self._revision}, floor {self._floor}: {shown}\n"
                sequence.revision, sequence.floor = self._revision, self._floor
            return self._settle() or (self._replay(case // 4) if is_seed and case % 4 == 0 else None)
        except TimeoutError as error:
            raise Failure(f"{error} in {f'seed {case}' if is_seed else 'a fixed sequence'}") from None
        finally:
            self._counts["reports"] += sum(map(len, self._watches[0].reports.values()))
            for watches in self._watches:
                watches.stream.close()

    def _reset(self) -> None:
        """Equal revisions, even after a sequence that failed."""
        sides: list[Client] = [self._etcd, self._members[-1]]
        for side in sides:
            for lease in side.must("LeaseLeases").get("leases", []):
                side.call("LeaseRevoke", ID=int(lease["ID"]))
        target: int = max(side.revision() for side in sides) + 1
        for side in sides:
            while revision_of(side.must("Put", key=b"filler")) < target:
                pass
            side.must("Compact", revision=revision_of(side.must("DeleteRange", **ALL_KEYS)))
        self._revision = self._floor = target + 1

    def _call(self, call: Call) -> str | None:
        if call.name == "Compact":
            # etcd 3.4 reports progress too early. Once it has served a replay, its other watches have caught up too.
            if found := (None if self._plan.is_current else self._replay(0)) or self._settle():
                return found
        if call.name in LOCAL_CALLS or "'serializable'" in str(call.fields):
            self._wait_for(call.member)
        sides: list = [self._etcd, self._members[call.member]]
        if call.gateway:
            sides = [Gateway(self._plan.api, address)
                     for address in (self._etcd.address, self._nodes[call.member].address(call.gateway))]
        expected, found = (side.call(call.name, **call.fields) for side in sides)
        self._counts.update(calls=1, refused="code" in expected, gateway=bool(call.gateway))
        if "header" in expected:
            self._revision = revision_of(expected)
            self._floor = call.fields["revision"] if call.name == "Compact" else self._floor
        fields: dict = call.fields
        for _ in PUT_FAULTS:
            # If the errors differ, etcd must give Strata's once the fault that it has named is removed.
            if "code" in found and expected.get("message") in PUT_FAULTS.keys() - {found["message"]}:
                fields = _without(fields, PUT_FAULTS[expected["message"]], call.name == "Put")
                expected = sides[0].call(call.name, **fields)
        return difference(expected, found, time.monotonic() - self._begin)

    def _wait_for(self, member: int) -> None:
        client: Client = self._members[member]
        client.revision()
        wait("a member to catch up", lambda: client.revision(serializable=True) >= self._revision)

    def _watch(self, fields: dict) -> str | None:
        if "cancel_request" in fields and (found := self._settle()):
            return found
        self._wait_for(self._watcher)
        for watches in self._watches:
            if "cancel_request" in fields:
                watches.cancel(fields["cancel_request"]["watch_id"])
            else:
                watches.create(fields["create_request"], self._floor)
                self._last_start = max(self._last_start, fields["create_request"].get("start_revision", 0))
        self._counts["calls"] += 1
        return None

    def _settle(self) -> str | None:
        """Compares the watches once they have reported everything."""
        while self._revision < self._last_start:
            if found := self._call(Call("Put", {"key": b"b"})):
                return found
        for watches in self._watches:
            watches.catch_up(self._revision)
        self._watches[0].catch_up_with(self._watches[1])
        expected, found = ({watch: reports for watch, reports in side.reports.items() if reports}
                           for side in self._watches)
        return first_difference(expected, found, "watch")

    def _replay(self, number: int) -> str | None:
        """A watch through the gateway, from the floor to a last key."""
        def reports(address: str) -> Iterator[dict]:
            gateway = Gateway(self._plan.api, address)
            for line in gateway.watch(**ALL_KEYS, start_revision=self._floor + 1, prev_kv=True):
                for report in line.get("result", {}).get("events", [normal(line)]):
                    yield report
                    if report.get("kv", {}).get("key") == encoded(b"last"):
                        return

        if found := self._call(Call("Put", {"key": b"last"})):
            return found
        self._wait_for(self._watcher)
        ours: str = self._nodes[self._watcher].address(["grpc", "http"][number % 2])
        expected: list[dict] = [with_previous(report, self._etcd) for report in reports(self._etcd.address)]
        return first_difference(expected, list(reports(ours)), "the gateway's watch")


def _without(fields: object, names: set[str], is_put: bool) -> object:
    """A request whose puts, at any depth, lack some fields."""
    if isinstance(fields, list):
        return [_without(item, names, False) for item in fields]
    if isinstance(fields, dict):
        return {name: _without(value, names, name == "request_put") for name, value in fields.items()
                if not (is_put and name in names)}
    return fields


def _gateway_forms(part: Part, plan: Plan, etcd: Client, nodes: list[Node]) -> None:
    """JSON as people write it. Of malformed JSON only the code is compared."""
    bodies: list[tuple[str, str]] = [
        ("kv/put", '{"key": "Zm9ybQ==", "value": null, "lease": 0, "unknown": [{}]}'),
        ("kv/put", '{"key": "+/8=", "value": "YQ==", "prevKv": true}'), ("kv/range", '{"key": "+/8="}'),
        ("kv/range", '{"key": "Zm9ybQ==", "rangeEnd": "AA==", "limit": 1, "sort_order": 2, "sortTarget": "KEY"}'),
        ("kv/txn", '{"compare": [{"key": "Zm9ybQ==", "target": "CREATE", "createRevision": "0"}], '
                   '"failure": [{"requestRange": {"key": "Zm9ybQ=="}}]}'),
        ("kv/range", ""), ("kv/lease/timetolive", '{"ID": 99}'), ("kv/lease/revoke", '{"ID": "99"}')]
    malformed: list[str] = ["{", "[]", '{"key": "!"}', '{"key": 1}', '{"key": "YQ==", "limit": "many"}']
    for listener in ("grpc", "http"):
        sides = [Gateway(plan.api, address) for address in (etcd.address, nodes[-1].address(listener))]
        for path, body in bodies:
            found: str | None = difference(*(side.post(path, body) for side in sides))
            part.check(f"{path} {body} on the {listener} port", found is None, found)
        for body in malformed:
            expected, answer = (side.post("kv/range", body) for side in sides)
            part.check(f"{body} on the {listener} port is refused",
                       all(expected[name] == answer.get(name) for name in ("code", "status")), answer)


def _expiry(part: Part, *sides: Client) -> None:
    """The server chooses the lease's number, and raises its time to a minimum of its own."""
    def lease_with_key(side: Client) -> int | None:
        lease: int = int(side.must("LeaseGrant", TTL=-1)["ID"])
        return lease if "header" in side.call("Put", key=b"brief", lease=lease) else None

    leases: list[int] = [wait("a short lease", lambda side=side: lease_with_key(side)) for side in sides]
    for side, lease in zip(sides, leases, strict=True):
        part.eventually("a lease ends with its key", lambda side=side: "kvs" not in side.must("Range", key=b"brief"))
        part.check("a chosen lease number is positive, and unknown after its end",
                   lease > 0 and side.must("LeaseTimeToLive", ID=lease)["TTL"] == "-1")


def _missing_previous(part: Part, etcd: Client, member: Client) -> None:
    """etcd rarely leaves `prev_kv` out by itself, so here its watch does not ask for it."""
    def history(side: Client, prev_kv: bool) -> list[dict]:
        start: int = revision_of(side.must("Put", key=b"again", value=b"old"))
        side.must("Put", key=b"again", value=b"new")
        side.must("DeleteRange", key=b"again")
        lines = Gateway(side.api, side.address).watch(key=b"again", start_revision=start, prev_kv=prev_kv)
        return list(itertools.islice((event for line in lines for event in line["result"].get("events", [])), 3))

    completed: list[dict] = [with_previous(event, etcd) for event in history(etcd, prev_kv=False)]
    values: list[list] = [[event.get("prev_kv", {}).get("value") for event in events]
                          for events in (completed, history(member, prev_kv=True))]
    part.check("a previous record that etcd has left out is read from it",
               values == [[None, encoded(b"old"), encoded(b"new")]] * 2, values)
