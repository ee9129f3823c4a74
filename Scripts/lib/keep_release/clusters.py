"""What a kept cluster holds. A feature that stores something new adds its writes here, from its feature level on.

Nothing may vanish on a later date. Sessions, groups, leases and history age by log time, which stands still in an
archive. Records age by their timestamps, so they are old only in topics that promise to keep them. The one exception is
noted as such: the brief keys.
"""
import pathlib
import time

from harness import Failure, wait

from . import batches, journal, kafka
from .batches import Record
from .contents import Contents
from .keyspace import Keyspace
from .nodes import GRPC_PORTS, NAMES, Document, Nodes, run

# Milliseconds since 1970, in the years 2001 and 2286.
LONG_AGO, FAR_AHEAD = 10**12, 10**13
# About 300 years, as a setting in milliseconds.
CENTURIES = str(10**13)
# A small log of keys is soon trimmed, which makes the store flush.
LOG_RETAINED_BYTES = 65536


def some_records(name: str, count: int, timestamp: int) -> list[Record]:
    """Records with absent, empty and binary keys, values and headers."""
    records = []
    for index in range(count):
        key = (b"key %d" % index, None, b"", b"\0\xff%c" % index)[index % 4]
        value = (f"{name} {index}".encode(), "grüße".encode(), None, b"", bytes(range(250, 256)))[index % 5]
        headers: list[tuple[str, bytes | None]] = [("trace", b"%d" % index), ("none", None), ("trace", b"")]
        records.append(Record(timestamp + 7 * index, key, value, headers[:index % 4]))
    return records


def write_records(contents: Contents, topic: str, partition: int, records: list[Record], codec: str = "none") -> None:
    contents.produce(topic, partition, records, batches.encode(records, codec))


def write_users(contents: Contents) -> str:
    """Returns a token of the user who owns the sessions."""
    contents.bootstrap("admin", "admin's password")
    contents.add_token("admin")
    contents.set_role("shop", ["read:key:shop/*"])
    contents.set_role("shop", ["read:key:shop/*", "write:key:shop/*", "write:topic:events"])
    contents.set_role("readers", ["read:topic:*", "read:group:billing"])
    contents.set_role("removed", ["manage:cluster"])
    contents.remove_role("removed")
    contents.add_user("shop", ["shop"])
    contents.add_user("reader", ["shop"])
    contents.change_user("reader", {"password": "reader's password", "roles": ["monitor", "readers"]})
    contents.add_user("removed", ["admin"])
    contents.remove_user("removed")
    contents.revoke("shop", contents.add_token("shop"))
    contents.add_token("reader", seconds=3650 * 86400)
    contents.add_token("reader", seconds=1)
    return str(contents.add_token("shop")["token"])


def write_topics(contents: Contents, level: int) -> None:
    if level < 5:
        contents.create_topic("events", 3, 0, {})
    else:
        contents.create_topic("events", 2, 3, {"retention.ms": "-1"})
        contents.add_partitions("events", 3)
    # The last partition stays empty.
    for partition in (0, 1):
        for codec in batches.CODECS:
            write_records(contents, "events", partition, some_records(f"{codec} {partition}", 6, LONG_AGO), codec)


def write_topics_with_settings(contents: Contents) -> None:
    contents.create_topic("plain", 1, 3, {})
    write_records(contents, "plain", 0, some_records("deleted", 3, FAR_AHEAD))
    contents.delete_topic("plain")
    contents.create_topic("plain", 2, 1, {})
    for partition in (0, 1):
        write_records(contents, "plain", partition, some_records(f"plain {partition}", 5, FAR_AHEAD))
    settings = {"retention.ms": "-1", "retention.bytes": "1000000000", "segment.bytes": "65536", "segment.ms": "-1"}
    contents.create_topic("tuned", 1, 3, settings | {"max.message.bytes": "1000"})
    contents.change_topic("tuned", {"max.message.bytes": "100000", "flush": "interval"})
    # Once the first segment is deleted, only the file `producers` knows this producer.
    contents.produce_once("tuned", 0, [some_records("trimmed", 2, LONG_AGO)])
    for index in range(8):
        write_records(contents, "tuned", 0, [Record(LONG_AGO, None, b"large %d " % index * 2500, [])])
    contents.delete_records("tuned", 0, before=6)
    wait("the first segment is deleted", lambda: are_trimmed(contents.nodes, "*tuned*"))
    contents.produce_once("events", 1, [some_records(f"once {part}", 2, LONG_AGO) for part in range(3)])


def write_compacted_topic(contents: Contents) -> None:
    def write_pairs(codec: str, *pairs: tuple[bytes, bytes | None]) -> None:
        records = [Record(LONG_AGO + index, key, value, [("trace", key)]) for index, (key, value) in enumerate(pairs)]
        write_records(contents, "compacted", 0, records, codec)

    settings = {"cleanup.policy": "compact", "delete.retention.ms": CENTURIES, "max.compaction.lag.ms": "1"}
    contents.create_topic("compacted", 1, 3, settings)
    # The first batch goes whole. The second gets a hole, and is long enough to stay compressed.
    write_pairs("none", (b"changed", b"1"), (b"deleted", b"1"))
    write_pairs("zstd", (b"long", b"long " * 100), (b"changed", b"2"), (b"twice", b"1"))
    write_pairs("none", (b"deleted", None), (b"changed", b"3"), (b"", b""))
    contents.await_cleaning("compacted")
    # From here on no record is old enough for a round, so these stay in the log, and their keys' values in the base.
    contents.change_topic("compacted", {"min.compaction.lag.ms": CENTURIES, "max.compaction.lag.ms": CENTURIES})
    write_pairs("none", (b"twice", b"2"), (b"long", None), (b"late", b"1"))


def write_further_settings(contents: Contents) -> None:
    """The topic stays empty, because its records would get times that no request names."""
    contents.create_topic("stamped", 1, 3, {
        "cleanup.policy": "compact,delete", "min.cleanable.dirty.ratio": "0.25", "retention.ms": str(2**63 - 1),
        "message.timestamp.type": "LogAppendTime", "compression.type": "lz4", "min.insync.replicas": "1",
        "flush.messages": "1000", "flush.ms": "2000", "segment.index.bytes": "5000000", "preallocate": "false"})


def write_kafka_settings(contents: Contents) -> None:
    contents.create_topic("moved", 1, 3, {
        "index.interval.bytes": "8192", "file.delete.delay.ms": "1000", "compression.zstd.level": "7",
        "max.message.bytes": str(20 << 20)})


def write_assignments(contents: Contents) -> None:
    """The group's member leaves again, because its session would end during a slow test."""
    first, second, third = kafka.brokers()
    contents.create_assigned_topic("assigned", [third, first], [second, third])
    for partition in (0, 1):
        write_records(contents, "assigned", partition, some_records(f"assigned {partition}", 3, LONG_AGO))
    kafka.reassign("assigned", 0, [first, second])
    contents.commit("visitors", "assigned", 0, 2)
    kafka.visit("visitors", "assigned")


def write_transactions(contents: Contents) -> None:
    """The last transaction stays open. The backup has it, and puts it into the files of its coordinator's store."""
    def transact(name: str, commits: bool, stays_open: bool = False) -> None:
        records = some_records(f"{name} {'commits' if commits else 'aborts'}", 3, LONG_AGO)
        contents.transact(name, "transfers", records, "auditors", commits=commits, stays_open=stays_open)

    contents.create_topic("transfers", 2, 3, {"retention.ms": "-1", "segment.bytes": "65536"})
    for _ in range(4):
        write_records(contents, "transfers", 0, [Record(LONG_AGO, None, b"filler " * 2900, [])])
    transact("teller", commits=True)
    transact("cashier", commits=False)
    transact("cashier", commits=True)
    transact("teller", commits=False)
    transact("clerk", commits=False, stays_open=True)
    # Before the first segment is deleted, the partition writes its transactions to the file `producers`.
    contents.delete_records("transfers", 0, before=4)
    wait("the first segment is deleted", lambda: are_trimmed(contents.nodes, "*transfers-0*"))


def write_logged_transactions(contents: Contents) -> None:
    """The second transaction stays open, and is only in the logs."""
    contents.create_topic("payments", 2, 3, {"retention.ms": "-1"})
    for name, stays_open in (("paid", False), ("pending", True)):
        records = some_records(name, 2, LONG_AGO)
        contents.transact("porter", "payments", records, "payers", commits=True, stays_open=stays_open)


def begin_journal(contents: Contents) -> None:
    """Writes to many logs at once until the first node has a journal."""
    def has_journal() -> bool:
        contents.produce_together("busy", some_records("busy", 1, LONG_AGO))
        return (contents.nodes.folder / NAMES[0] / journal.PATH).exists()

    contents.create_topic("busy", 48, 1, {"retention.ms": "-1"})
    wait("the first node has a journal", has_journal)
    contents.delete_topic("busy")
    # With one replica, no peer can make up for a journal that is not read.
    contents.create_topic("journaled", 9, 1, {"retention.ms": "-1"})
    wait("the first node leads its partitions",
               lambda: len(contents.produce_together("journaled", some_records("synced", 1, LONG_AGO))) > 1)


def end_with_power_cut(contents: Contents) -> None:
    """Kills the first node before its logs are idle, and so before it syncs them."""
    for index in range(8):
        contents.produce_together("journaled", some_records(f"journaled {index}", 1, LONG_AGO))
    contents.nodes.end()
    data = contents.nodes.folder / NAMES[0]
    contents.unsettled = sorted(str(segment.relative_to(data)) for segment in journal.cut_power(data))
    if not any("journaled" in segment for segment in contents.unsettled):
        raise Failure("the first node has synced its logs before it was killed; try again on an idle machine")


def write_groups(contents: Contents) -> None:
    contents.commit("billing", "events", 0, 3)
    contents.commit("billing", "events", 0, 17, "a note")
    contents.commit("billing", "tuned", 0, 8)
    contents.join("workers", "worker-1", "events")
    contents.commit("workers", "events", 1, 30)
    contents.commit("deleted", "events", 0, 1)
    contents.delete_group("deleted")


def are_trimmed(nodes: Nodes, pattern: str) -> bool:
    """Whether every node has deleted the first segment of the log whose path matches."""
    for name in NAMES:
        firsts = [int(path.stem) for path in (nodes.folder / name).rglob("0*.log") if path.match(f"{pattern}/*")]
        if not firsts or min(firsts) <= 1:
            return False
    return True


def write_flushed_keys(contents: Contents, token: str) -> Document:
    """Returns a session that is in the store's files."""
    for index in range(60):
        contents.put(b"key/%03d" % index, b"value %d" % index)
    contents.put(b"\0\x01 binary \xff\r\n", bytes(range(256)))
    contents.put(b"empty", b"")
    contents.put(b"long/" + b"k" * 500, b"a long key")
    contents.put(b"shop/open", "geöffnet".encode())
    for index in range(0, 60, 10):
        contents.put(b"key/%03d" % index, b"overwritten %d" % index)
        contents.delete(b"key/%03d" % (index + 1))
    session = contents.open_session("shop/flushed", token)
    for _ in range(3):
        contents.increment(session)
    # Without history, the keys so far were written before the store kept revisions.
    if contents.keyspace:
        contents.keyspace.write("flushed")
    for index in range(16):
        contents.put(b"large/%d" % (index % 4), b"large %d " % index * 1000)
    wait("the keys are flushed", lambda: are_trimmed(contents.nodes, "keyvalue/log"))
    return session


def write_logged_keys(contents: Contents, name: str, first: int, token: str, level: int) -> None:
    """Writes too little for a flush. Overwrites and deletes keys from `first` on, which are in the store's files."""
    for index in range(10):
        contents.put(f"{name}/{index}".encode(), f"{name} {index}".encode())
    contents.delete(f"{name}/0".encode())
    contents.put(b"key/%03d" % first, name.encode())
    contents.delete(b"key/%03d" % (first + 1), b"DEL" if level >= 1 else b"DELETE")
    contents.put(b"key/%03d" % (first - 1), b"deleted, and written again")
    contents.increment(contents.open_session(f"shop/{name}", token))
    closed = contents.open_session(f"shop/{name}-closed", token)
    contents.increment(closed)
    contents.close_session(closed)
    if contents.keyspace:
        contents.keyspace.write(name)
    if level >= 7:
        contents.write_chain(f"{name}/chain")
        contents.write_databases(name)
        contents.put_by_script(1, name, "one")


def has_highest_level(nodes: Nodes) -> bool:
    cluster = nodes.http("GET", "/cluster")
    return all(member.get("featureLevel") == cluster["featureLevel"] for member in cluster["members"])


def start(server: pathlib.Path, folder: pathlib.Path, engine: str) -> tuple[Nodes, int]:
    """Returns the nodes and their feature level. The first release has none, which counts as level 0."""
    options = run([str(server), "help", "serve"], folder)
    flags = [["--engine", engine, "--log-retained", str(LOG_RETAINED_BYTES)] for _ in NAMES]
    if "--feature-level" not in options:
        return Nodes(server, folder, flags), 0
    for own, compression in zip(flags, ("none", "lz4", "zstd"), strict=True):
        own += ["--auth-mode", "optional", "--rack", f"rack-{compression}"]
        own += ["--compression", compression] if engine == "lsm" else []
        own += ["--history", "on"] if engine == "lsm" and "--history" in options else []
    nodes = Nodes(server, folder, flags)
    wait("the members' feature level is the cluster's", lambda: has_highest_level(nodes))
    return nodes, nodes.http("GET", "/cluster")["featureLevel"]


def write(server: pathlib.Path, work: pathlib.Path, engine: str) -> list[pathlib.Path]:
    """Fills a cluster. Returns the folder of its nodes, and that of its backup if the release makes backups."""
    folders = [work / f"nodes-{engine}"]
    folders[0].mkdir()
    nodes, level = start(server, folders[0], engine)
    contents, token = Contents(nodes, level), ""
    write_topics(contents, level)
    if level >= 5:
        wait("a bootstrap token", (nodes.folder / "node1/bootstrap-token").exists)
        token = write_users(contents)
        write_topics_with_settings(contents)
        write_groups(contents)
    if level >= 6:
        contents.join_classic("classic", "events", 11)
        contents.keyspace = Keyspace(nodes, contents.keys, has_history=engine == "lsm")
    if level >= 9:
        write_assignments(contents)
    if level >= 8:
        write_kafka_settings(contents)
    if level >= 7:
        write_compacted_topic(contents)
        write_further_settings(contents)
        write_transactions(contents)
        contents.put_by_script(1, "shared", "one")
        contents.put_by_script(15, "shared", "fifteen")
        contents.write_databases("flushed")
    session = write_flushed_keys(contents, token)
    write_logged_keys(contents, "early", 12, token, level)
    if level >= 5:
        folders.append(work / f"backup-{engine}")
        folders[1].mkdir()
        run([str(server), "backup", "backup", "--endpoint", f":{GRPC_PORTS[0]}"], folders[1])
        contents.save(folders[1])
    # A backup flushes, so these are the keys that are in the log alone.
    write_logged_keys(contents, "late", 22, token, level)
    contents.increment(session)
    write_records(contents, "events", 0, some_records("late", 3, LONG_AGO))
    if level >= 7:
        write_logged_transactions(contents)
        begin_journal(contents)
    # Followers get the last entries meanwhile. One that does not is still a valid member.
    time.sleep(1)
    if level >= 7:
        end_with_power_cut(contents)
    else:
        nodes.end()
    contents.save(folders[0])
    return folders
