"""Writes to a cluster, and notes what the cluster must hold afterwards.

The notes come from the requests, not from reading the cluster back. Only names that the cluster chooses, such as tokens
and the numbers of sessions, come from its answers. Tests/StoredDataTests/Contents.swift reads the notes.
"""
import base64
import json
import pathlib
import socket

from harness import WAIT_SECONDS, Failure, wait

from . import batches, kafka
from .batches import Record
from .keyspace import Keyspace
from .nodes import GRPC_PORTS, RESP_PORTS, Document, Nodes, number, run


def text(content: bytes | None) -> str | None:
    return None if content is None else base64.b64encode(content).decode()


def settings_text(settings: dict[str, str]) -> str:
    return " ".join(f'settings {{ key: "{name}" value: "{value}" }}' for name, value in settings.items())


class Contents:
    """Each method changes the cluster and the notes in the same way."""

    def __init__(self, nodes: Nodes, level: int) -> None:
        self.nodes, self.level = nodes, level
        self.keys: dict[bytes, bytes | None] = {}
        # The values in the databases 1 to 15, by the database's number and the key.
        self.databases: dict[str, dict[str, str]] = {}
        self.expiring: dict[str, list[str]] = {}
        self.sessions: list[Document] = []
        self.topics: dict[str, Document] = {}
        self.producers: list[Document] = []
        self.transactional_ids: list[str] = []
        self.open_transactions: list[Document] = []
        # The segments of the first node that lack bytes which its journal holds.
        self.unsettled: list[str] = []
        self.groups: dict[str, Document] = {}
        self.roles: dict[str, list[str]] = {}
        self.users: dict[str, Document] = {}
        self.keyspace: Keyspace | None = None

    def save(self, folder: pathlib.Path) -> None:
        document = {
            "keys": [{"key": text(key), "value": text(value)} for key, value in self.keys.items()],
            "sessions": self.sessions, "topics": self.topics, "producers": self.producers, "groups": self.groups,
            "transactionalIDs": self.transactional_ids, "databases": self.databases, "expiring": self.expiring,
            "openTransactions": self.open_transactions, "unsettled": self.unsettled, "featureLevel": self.level,
            "roles": self.roles, "users": self.users, "keyspace": self.keyspace.document() if self.keyspace else None}
        (folder / "contents.json").write_text(json.dumps(document))

    # Keys and sessions

    def put(self, key: bytes, value: bytes) -> None:
        self.nodes.resp(b"SET", key, value)
        self.keys[key] = value

    def delete(self, key: bytes, command: bytes = b"DELETE") -> None:
        self.nodes.resp(command, key)
        self.keys[key] = None

    def put_by_script(self, database: int, key: str, value: str) -> None:
        script = b"redis.call('SELECT', ARGV[1]) return redis.call('SET', KEYS[1], ARGV[2])"
        self.nodes.resp(b"EVAL", script, b"1", key.encode(), b"%d" % database, value.encode())
        self.databases.setdefault(str(database), {})[key] = value

    def pipeline(self, *steps: tuple[str, str]) -> None:
        """Sends RESP commands at once, and compares their answers. The caller notes what they change."""
        expected = "".join(f"{line}\r\n" for _, answer in steps for line in answer.split()).encode()
        with socket.create_connection(("127.0.0.1", RESP_PORTS[0]), WAIT_SECONDS) as connection:
            connection.sendall("".join(f"{command}\r\n" for command, _ in steps).encode())
            answers = connection.makefile("rb").read(len(expected))
        if answers != expected:
            raise Failure(f"{steps} got {answers!r}")

    def write_chain(self, key: str) -> None:
        """Pipelines writes that depend on each other. The transaction reads a part of the value."""
        self.pipeline(
            (f"SET {key} a NX", "+OK"), (f"APPEND {key} b", ":2"), (f"SET {key} x NX", "$-1"), ("MULTI", "+OK"),
            (f"APPEND {key} c", "+QUEUED"), (f"STRLEN {key}", "+QUEUED"), ("EXEC", "*2 :3 :3"))
        self.keys[key.encode()] = b"abc"

    def write_databases(self, name: str) -> None:
        """Moves a key to database 2, gives one there a deadline in a century, and empties database 3."""
        moved, expiring = f"{name}-moved", f"{name}-expiring"
        self.pipeline(
            (f"SET {moved} moved", "+OK"), (f"MOVE {moved} 2", ":1"), ("SELECT 2", "+OK"),
            (f"SET {expiring} expiring EX {36500 * 86400}", "+OK"), ("SELECT 3", "+OK"), (f"SET {name} gone", "+OK"),
            ("FLUSHDB", "+OK"))
        self.keys[moved.encode()] = None
        self.databases.setdefault("2", {}).update({moved: "moved", expiring: "expiring"})
        self.databases["3"] = {}
        self.expiring.setdefault("2", []).append(expiring)

    def open_session(self, counter: str, token: str) -> Document:
        """Opens a session whose writes each add 1 to the key `counter`."""
        client = self.nodes.http("POST", "/session", token=token)["client"]
        self.sessions.append({"client": client, "token": token, "counter": counter, "writes": 0, "isOpen": True})
        return self.sessions[-1]

    def increment(self, session: Document) -> None:
        session["writes"] += 1
        query = f"key={session['counter']}&client={session['client']}&sequence={session['writes']}"
        self.nodes.http("POST", f"/increment?{query}", token=session["token"])
        self.keys[session["counter"].encode()] = b"%d" % session["writes"]

    def close_session(self, session: Document) -> None:
        self.nodes.http("DELETE", f"/session?client={session['client']}", token=session["token"])
        session["isOpen"] = False

    # Topics

    def create_topic(self, name: str, partitions: int, factor: int, settings: dict[str, str]) -> None:
        """A factor of 0 is for a release that put a replica on every member."""
        self.nodes.grpc(
            "LogBroker/CreateTopic",
            f'name: "{name}" partitions: {partitions} replication_factor: {factor} {settings_text(settings)}')
        self.topics[name] = {"replicationFactor": factor, "settings": dict(settings), "partitions": []}
        self.note_partitions(name, partitions)

    def create_assigned_topic(self, name: str, first: list[int], added: list[int]) -> None:
        """The lists are the brokers of its two partitions, and have the same length."""
        kafka.create_assigned(name, first, added)
        self.topics[name] = {"replicationFactor": len(first), "settings": {"retention.ms": "-1"}, "partitions": []}
        self.note_partitions(name, 2)

    def note_partitions(self, topic: str, count: int) -> None:
        partitions = self.topics[topic]["partitions"]
        partitions += [{"start": 0, "records": [], "holes": [], "aborted": []} for _ in range(count - len(partitions))]

    def add_partitions(self, topic: str, count: int) -> None:
        self.nodes.grpc("Admin/AddPartitions", f'name: "{topic}" count: {count}')
        self.note_partitions(topic, count)

    def change_topic(self, topic: str, settings: dict[str, str]) -> None:
        self.nodes.grpc("Admin/ChangeTopic", f'name: "{topic}" {settings_text(settings)}')
        self.topics[topic]["settings"].update(settings)

    def delete_topic(self, topic: str) -> None:
        self.nodes.grpc("Admin/DeleteTopic", f'name: "{topic}"')
        del self.topics[topic]

    def delete_records(self, topic: str, partition: int, before: int) -> None:
        self.nodes.grpc("Admin/DeleteRecords", f'topic: "{topic}" partition: {partition} before_offset: {before}')
        noted = self.topics[topic]["partitions"][partition]
        count = len(set(range(noted["start"], before)).difference(noted["holes"]))
        noted.update(start=before, records=noted["records"][count:])
        for name in ("holes", "aborted"):
            noted[name] = [offset for offset in noted[name] if offset >= before]

    def await_cleaning(self, topic: str) -> None:
        """Waits until each key has only its newest record. The topic must have one partition, and no holes so far."""
        (noted,) = self.topics[topic]["partitions"]
        records = dict(enumerate(noted["records"], noted["start"]))
        line = [str(self.nodes.server), "topics", "describe", topic, "--endpoint", f":{GRPC_PORTS[0]}"]
        wait(f"{topic} is cleaned", lambda: f"cleaned to {max(records) + 1} " in run(line, self.nodes.folder))
        kept = sorted({record["key"]: offset for offset, record in records.items()}.values())
        noted.update(records=[records[offset] for offset in kept], holes=sorted(records.keys() - kept))
        noted["cleaned"] = max(records) + 1

    def produce(self, topic: str, partition: int, records: list[Record], batch: bytes) -> int:
        """Sends the batch that holds `records`, and returns its offset."""
        escaped = "".join(f"\\{byte:03o}" for byte in batch)
        answer = self.nodes.grpc(
            "LogBroker/Produce", f'topic: "{topic}" partition: {partition} record_batch: "{escaped}"')
        noted = self.topics[topic]["partitions"][partition]
        offset: int = noted["start"] + len(noted["records"]) + len(noted["holes"])
        if number("base_offset", answer) != offset:
            raise Failure(f"a batch of {topic}-{partition} belongs at offset {offset}, but got: {answer}")
        self.note_records(topic, partition, records)
        return offset

    def note_records(self, topic: str, partition: int, records: list[Record]) -> None:
        for record in records:
            headers = [{"name": name, "value": text(value)} for name, value in record.headers]
            self.topics[topic]["partitions"][partition]["records"].append(
                {"timestamp": record.timestamp, "key": text(record.key), "value": text(record.value),
                 "headers": headers})

    def produce_together(self, topic: str, records: list[Record]) -> list[int]:
        """Writes to all partitions that the first node leads at once, so that it can use its journal. Returns them."""
        count = len(self.topics[topic]["partitions"])
        partitions = kafka.produce(GRPC_PORTS[0], topic, count, batches.encode(records))
        for partition in partitions:
            self.note_records(topic, partition, records)
        return partitions

    def produce_once(self, topic: str, partition: int, parts: list[list[Record]]) -> None:
        """Writes a batch for each part, as a new idempotent producer. Notes the batches for a test to send again."""
        producer = number("producer_id", self.nodes.grpc("LogBroker/InitProducer", ""))
        sent, sequence = [], 0
        for records in parts:
            batch = batches.encode(records, "none", producer, sequence)
            sent.append({"bytes": text(batch), "offset": self.produce(topic, partition, records, batch)})
            sequence += len(records)
        self.producers.append({"id": producer, "topic": topic, "partition": partition, "batches": sent})

    # Transactions

    def transact(self, name: str, topic: str, records: list[Record], group: str, *, commits: bool,
                 stays_open: bool = False) -> None:
        """Takes the transactional id `name`, writes to each partition, and moves the group to the first one's end.

        A transaction that stays open is noted with the outcome that the test gives it. It must be its topic's last
        write, and follow a commit for its group.
        """
        answer = self.nodes.grpc("Transactions/InitTransactions", f'transactional_id: "{name}" timeout_ms: 900000')
        producer, epoch = number("producer_id", answer), number("producer_epoch", answer)
        sender = f'producer {{ transactional_id: "{name}" producer_id: {producer} producer_epoch: {epoch} }}'
        partitions = self.topics[topic]["partitions"]
        numbers = list(range(len(partitions)))
        answer = self.nodes.grpc(
            "Transactions/AddParticipants",
            f'{sender} topics {{ topic: "{topic}" partitions: {numbers} }} groups: "{group}"')
        ends = []
        for partition, noted in enumerate(partitions):
            first = self.produce(topic, partition, records, batches.encode(records, "none", producer, 0, epoch))
            ends.append(first + len(records))
            if not commits:
                del noted["records"][-len(records):]
                noted["holes"] += range(first, ends[-1])
                noted["aborted"] += range(first, ends[-1])
            # The marker.
            noted["holes"].append(ends[-1])
        self.nodes.grpc(
            "Transactions/CommitTransactionOffsets",
            f'{sender} commit {{ group: "{group}" offsets {{ topic: "{topic}" offset: {ends[0]} }} }}')
        if stays_open:
            self.open_transactions.append({
                "id": name, "producer": producer, "epoch": epoch, "number": number("number", answer),
                "commits": commits, "topic": topic, "firstOffsets": [end - len(records) for end in ends],
                "group": group, "groupOffset": self.groups[group]["offsets"][0]["offset"]})
        else:
            self.nodes.grpc(
                "Transactions/EndTransaction",
                f'{sender} number: {number("number", answer)} commit: {int(commits)}')
            wait("the markers are written", lambda: '"Complete' in self.nodes.grpc(
                "Transactions/DescribeTransaction", f'transactional_id: "{name}"'))
        if commits:
            offset = {"topic": topic, "partition": 0, "offset": ends[0], "metadata": ""}
            self.groups[group] = {"member": None, "offsets": [offset]}
        self.transactional_ids = sorted({name, *self.transactional_ids})

    # Consumer groups

    def join(self, group: str, member: str, topic: str) -> None:
        """Makes a static member the only one of a group. Its session lasts five minutes from each start."""
        answer = self.nodes.grpc(
            "ConsumerGroups/Heartbeat",
            f'group: "{group}" member_id: "{member}" instance_id: "{member}" session_timeout_ms: 300000 '
            f'subscribed_topics {{ names: "{topic}" }}')
        partitions = len(self.topics[topic]["partitions"])
        noted = {"id": member, "epoch": number("member_epoch", answer), "topic": topic, "partitions": partitions}
        self.groups[group] = {"member": noted, "offsets": []}

    def join_classic(self, group: str, topic: str, offset: int) -> None:
        """Makes a Kafka client the only member of a group, and lets it commit for the first partition."""
        partitions = len(self.topics[topic]["partitions"])
        member, generation = kafka.join(group, topic, partitions)
        kafka.commit(kafka.sender(group, member, generation), topic, 0, offset, "from Kafka")
        self.groups[group] = {
            "member": {"id": member, "epoch": generation, "topic": topic, "partitions": partitions, "isClassic": True},
            "offsets": [{"topic": topic, "partition": 0, "offset": offset, "metadata": "from Kafka"}]}

    def commit(self, group: str, topic: str, partition: int, offset: int, metadata: str = "") -> None:
        noted = self.groups.setdefault(group, {"member": None, "offsets": []})
        member = noted["member"] or {"id": "", "epoch": 0}
        self.nodes.grpc(
            "ConsumerGroups/CommitOffsets",
            f'group: "{group}" member_id: "{member["id"]}" member_epoch: {member["epoch"]} '
            f'offsets {{ topic: "{topic}" partition: {partition} offset: {offset} metadata: "{metadata}" }}')
        others = [old for old in noted["offsets"] if (old["topic"], old["partition"]) != (topic, partition)]
        noted["offsets"] = [*others, {"topic": topic, "partition": partition, "offset": offset, "metadata": metadata}]

    def delete_group(self, group: str) -> None:
        self.nodes.grpc("ConsumerGroups/DeleteGroup", f'group: "{group}"')
        del self.groups[group]

    # Users and roles

    def bootstrap(self, name: str, password: str) -> None:
        token = (self.nodes.folder / "node1/bootstrap-token").read_text().strip()
        self.nodes.http("POST", "/bootstrap", {"token": token, "name": name, "password": password})
        self.users[name] = {"password": password, "roles": ["admin"], "tokens": []}

    def set_role(self, name: str, permissions: list[str]) -> None:
        self.nodes.http("PUT", f"/roles/{name}", {"permissions": permissions})
        self.roles[name] = permissions

    def remove_role(self, name: str) -> None:
        self.nodes.http("DELETE", f"/roles/{name}")
        del self.roles[name]

    def add_user(self, name: str, roles: list[str]) -> None:
        self.nodes.http("POST", "/users", {"name": name, "roles": roles})
        self.users[name] = {"roles": roles, "tokens": []}

    def change_user(self, name: str, change: Document) -> None:
        self.nodes.http("PATCH", f"/users/{name}", change)
        self.users[name].update(change)

    def remove_user(self, name: str) -> None:
        self.nodes.http("DELETE", f"/users/{name}")
        del self.users[name]

    def add_token(self, user: str, seconds: int | None = None) -> Document:
        token = self.nodes.http("POST", f"/users/{user}/tokens", {"seconds": seconds} if seconds else None)
        token["isRevoked"] = False
        self.users[user]["tokens"].append(token)
        return token

    def revoke(self, user: str, token: Document) -> None:
        self.nodes.http("DELETE", f"/users/{user}/tokens/{token['id']}")
        token["isRevoked"] = True
