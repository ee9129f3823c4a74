"""Writes keys with revisions, deadlines and leases, and notes what the cluster must hold afterwards.

Revisions, times and the ids of leases come from the answers to the writes.
"""
from .nodes import Document, Nodes

DAY_SECONDS = 86400


class Keyspace:
    """`values` are the notes of all keys, with or without revisions."""

    def __init__(self, nodes: Nodes, values: dict[bytes, bytes | None], has_history: bool) -> None:
        self.nodes, self.values, self.has_history = nodes, values, has_history
        self.records: dict[str, Document] = {}
        self.brief: list[Document] = []
        self.leases: dict[str, int] = {}
        self.changes: list[Document] = []
        self.floor = 0

    def document(self) -> Document:
        return {
            "hasHistory": self.has_history, "floor": self.floor, "records": list(self.records.values()),
            "brief": self.brief, "leases": self.leases, "changes": self.changes}

    def send(self, key: str, value: str, seconds: int, lease: str) -> Document:
        """Writes a key, and returns its record."""
        record: Document = {"key": key, "value": value} | ({"lease": lease} if lease else {})
        step = {"op": "put"} | record | ({"ttl": f"{seconds}s"} if seconds else {})
        answer = self.nodes.http("POST", "/v1/txn", {"then": [step]})
        record["modRevision"] = answer["revision"]
        if seconds:
            record["expires"] = answer["now"] + 1000 * seconds
        return record

    def put(self, key: str, value: str, seconds: int = 0, lease: str = "") -> None:
        record = self.send(key, value, seconds, lease)
        if self.has_history:
            old = self.records.get(key, {"createRevision": record["modRevision"], "version": 0})
            record.update(createRevision=old["createRevision"], version=old["version"] + 1)
        self.records[key] = record
        self.values[key.encode()] = value.encode()
        self.changes.append({"key": key, "value": value, "modRevision": record["modRevision"]})

    def put_brief(self, key: str) -> None:
        """Writes a key that outlives the nodes, and expires in the archive."""
        self.brief.append(self.send(key, "brief", 120, ""))

    def note_deletion(self, key: str, revision: int) -> None:
        del self.records[key]
        self.values[key.encode()] = None
        self.changes.append({"key": key, "modRevision": revision})

    def delete(self, key: str) -> None:
        self.note_deletion(key, self.nodes.http("DELETE", f"/v1/kv/{key}")["revision"])

    def grant(self, seconds: int) -> str:
        lease = str(self.nodes.http("POST", "/v1/leases", {"ttl": f"{seconds}s"})["id"])
        self.leases[lease] = seconds
        return lease

    def revoke(self, lease: str) -> None:
        revision = self.nodes.http("DELETE", f"/v1/leases/{lease}")["revision"]
        del self.leases[lease]
        for key in sorted(key for key, record in self.records.items() if record.get("lease") == lease):
            self.note_deletion(key, revision)

    def compact(self) -> None:
        """Forgets the history before the last change."""
        self.floor = self.changes[-1]["modRevision"]
        self.nodes.http("POST", "/v1/compact", {"revision": self.floor})

    def write(self, name: str) -> None:
        """Writes each kind of record and of change once."""
        for value in ("first", "second", "third"):
            self.put("kept/changed", f"{name} {value}")
        if self.has_history and not self.floor:
            self.compact()
        self.put(f"kept/{name}/deleted", "deleted")
        self.delete(f"kept/{name}/deleted")
        self.put(f"kept/{name}/expiring", "in a century", seconds=36500 * DAY_SECONDS)
        self.put_brief(f"brief/{name}")
        held, revoked = self.grant(DAY_SECONDS), self.grant(DAY_SECONDS)
        for key, lease in (("held", held), ("detached", held), ("detached", ""), ("revoked", revoked)):
            self.put(f"kept/{name}/{key}", key, lease=lease)
        self.nodes.http("POST", f"/v1/leases/{held}/renew")
        self.revoke(revoked)
