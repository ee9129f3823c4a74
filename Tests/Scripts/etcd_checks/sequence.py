"""Seeded random calls, valid and invalid. Never sent, because etcd's answer is an accident:
- a limit with a sort target but no order, where etcd sorts only the first keys;
- a put and a delete of one key in a transaction where etcd overlooks the duplicate, which can even crash it;
- a negative revision in a transaction, which etcd calls compacted there and takes for the newest elsewhere;
- unknown values of enumerations.
"""
import random
from collections.abc import Iterator
from typing import NamedTuple

# At most twelve, because Go sorts longer lists unstably. Keys that begin with 00 FF are reserved in Strata.
KEYS: list[bytes] = [b"\0", b"a", b"a\0", b"a/1", b"a/2", b"ab", b"b", b"c", "é".encode(), b"\xff", b"\xff\xff"]
ENDS: list[bytes] = [*KEYS, b"\0", b"\0", b"a0", b"d", b"\xff\xff\0"]
VALUES: list[bytes] = [b"", b"1", b"2", b"10", b"\0", b"\xff\"\n", b"v" * 127, b"w" * 128, b"x" * 20000]
LEASES: list[int] = [1, 2, -3, 2**63 - 1]
WATCH_IDS: list[int] = [1, 2, 3, 5, -7, 2**40]
TARGETS: list[str] = ["version", "create_revision", "mod_revision", "value", "lease"]
CALLS: int = 60


class Call(NamedTuple):
    # A method of the API. For "Watch", the fields are those of one request on the stream.
    name: str
    fields: dict
    # Which member of the cluster is asked, and through which of its gateways, if any.
    member: int = 0
    gateway: str | None = None


class Sequence:
    """Its reader keeps `revision` and `floor` up to date, so that calls can name revisions near them."""

    def __init__(self, seed: int, is_current: bool) -> None:
        self.revision: int = 0
        self.floor: int = 0
        self._random, self._is_current = random.Random(seed), is_current

    def calls(self) -> Iterator[Call]:
        choose = self._random.choice
        kinds = [(20, "Put", self._put), (22, "Range", self._range), (5, "DeleteRange", self._delete),
                 (28, "Txn", self._transaction), (2, "Compact", self._compact), (7, "Watch", self._watch),
                 (3, "LeaseGrant", self._grant), (2, "LeaseRevoke", lambda: {"ID": choose([0, *LEASES])}),
                 (2, "LeaseKeepAlive", lambda: {"ID": choose(LEASES)}), (1, "LeaseLeases", dict),
                 (3, "LeaseTimeToLive", lambda: {"ID": choose([0, *LEASES]), "keys": self._chance(0.7)})]
        for lease in LEASES[self._random.randrange(3):]:
            yield Call("LeaseGrant", {"ID": lease, "TTL": 3600})
        for _, name, fields in self._random.choices(kinds, [kind[0] for kind in kinds], k=CALLS):
            yield Call(name, fields(), self._random.randrange(3), choose([None] * 8 + ["grpc", "http"]))

    def _chance(self, share: float) -> bool:
        return self._random.random() < share

    def _some(self, share: float, **fields: object) -> dict:
        return {name: value for name, value in fields.items() if self._chance(share)}

    def _key(self) -> bytes:
        return b"" if self._chance(0.01) else self._random.choice(KEYS)

    def _span(self, share_of_ranges: float) -> dict:
        if not self._chance(share_of_ranges):
            return {"key": self._key()}
        ends: list[bytes] = [self._key(), self._random.choice(ENDS)]
        if ends[1] != b"\0" and self._chance(0.9):
            ends.sort()
        return {"key": b"\0" if self._chance(0.3) else ends[0], "range_end": ends[1]}

    def _revision(self) -> int:
        readable: int = self.floor + int(self._random.random() * (self.revision - self.floor + 1))
        return self._random.choice(
            [readable] * 10 + [self.floor - 1, self.floor, self.revision, self.revision + 1, self.revision + 3, -1])

    def _put(self) -> dict:
        fields: dict = {"key": self._key(), "value": self._random.choice(VALUES), "prev_kv": self._chance(0.4),
                        **self._some(0.25, lease=self._random.choice(LEASES))}
        for name in ("value", "lease"):
            if self._chance(0.07):
                fields[f"ignore_{name}"] = True
                if self._chance(0.9):
                    fields.pop(name, None)
        return fields

    def _range(self) -> dict:
        choose = self._random.choice
        fields: dict = {
            **self._span(0.75), **self._some(0.3, revision=self._revision()),
            **self._some(0.4, limit=choose([1, 1, 2, 3, 5, -1, 2**63 - 1]), sort_order=choose([1, 2]),
                         sort_target=self._random.randrange(5)),
            **self._some(0.15, keys_only=True, count_only=True, serializable=True),
            **self._some(0.1, **{f"{end}_{kind}_revision": self._revision()
                                 for end in ("min", "max") for kind in ("mod", "create")})}
        if fields.get("sort_target") and "sort_order" not in fields:
            fields.pop("limit", None)
        return fields

    def _delete(self) -> dict:
        return {**self._span(0.3), "prev_kv": self._chance(0.5)}

    def _compare(self) -> dict:
        choose = self._random.choice
        operands: dict = {
            "version": choose([0, 0, 1, 2, 3, -1]), "create_revision": choose([0, self._revision()]),
            "mod_revision": choose([0, self._revision()]), "value": choose(VALUES), "lease": choose([0, 0, *LEASES])}
        target: str = choose(TARGETS)
        operand: str = choose(TARGETS) if self._chance(0.05) else target
        return {**self._span(0.25), "target": TARGETS.index(target), "result": self._random.randrange(4),
                **self._some(0.97, **{operand: operands[operand]})}

    def _transaction(self) -> dict:
        while _hides_duplicate(fields := self._nested(0)):
            pass
        return fields

    def _nested(self, depth: int) -> dict:
        def step() -> dict:
            if self._chance(0.003):
                return {}
            if depth < 3 and self._chance(0.2):
                return {"request_txn": self._nested(depth + 1)}
            name, make = self._random.choice([("put", self._put)] * 2 + [("range", self._range)] * 2
                                             + [("delete_range", self._delete)])
            if (fields := make()).get("revision") == -1:
                del fields["revision"]
            return {f"request_{name}": fields}

        def count() -> range:
            return range(self._random.choice([0, 1, 1, 1, 2, 2] if depth else [0, 1, 1, 2, 3, 4]))
        return {"compare": [self._compare() for _ in range(self._random.choice([0, 1, 1, 1, 2]))],
                "success": [step() for _ in count()], "failure": [step() for _ in count()]}

    def _compact(self) -> dict:
        return {"revision": self._revision(), "physical": self._chance(0.3)}

    def _grant(self) -> dict:
        return {"ID": self._random.choice(LEASES), "TTL": self._random.choice([600, 86400, 9 * 10**9, 9 * 10**9 + 1])}

    def _watch(self) -> dict:
        choose = self._random.choice
        if self._chance(0.2):
            return {"cancel_request": {"watch_id": choose(WATCH_IDS)}}
        fields: dict = {**self._span(0.7), **self._some(0.5, prev_kv=True, start_revision=self._revision()),
                        **self._some(0.25, filters=choose([[0], [1], [0, 1], [1, 1]]), watch_id=choose(WATCH_IDS),
                                     fragment=True, progress_notify=True)}
        # Before 3.5.16, a compaction drops the deletions of its own revision.
        if not self._is_current and fields.get("start_revision") == self.floor:
            fields["start_revision"] += 1
        return {"create_request": fields}


def _hides_duplicate(transaction: dict) -> bool:
    """etcd overlooks deletes without an end, and those in a nested transaction after the one with the put."""
    for branch in (transaction["success"], transaction["failure"]):
        for number, step in enumerate(branch):
            is_nested: bool = "request_txn" in step
            if is_nested and _hides_duplicate(step["request_txn"]):
                return True
            others: list[dict] = branch[:number] + branch[number + 1:]
            earlier: list[dict] = [other for other in branch[:number] if is_nested and "request_txn" in other]
            for delete in _steps([step], "request_delete_range"):
                start, end = delete["key"], delete.get("range_end") or delete["key"] + b"\0"
                puts: Iterator[dict] = _steps(others if end == b"\0" else earlier, "request_put")
                if any(start <= put["key"] and (end == b"\0" or put["key"] < end) for put in puts):
                    return True
    return False


def _steps(branch: list[dict], kind: str) -> Iterator[dict]:
    for step in branch:
        if kind in step:
            yield step[kind]
        elif nested := step.get("request_txn"):
            yield from _steps(nested["success"] + nested["failure"], kind)
