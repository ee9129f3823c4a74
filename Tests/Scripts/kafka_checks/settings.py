"""All settings of Kafka 4's topics, and the limits that its operators raise."""
import os
import signal
import time

from harness import Part

from . import messages
from .coordination import BROKER_RESOURCE, INVALID_SESSION_TIMEOUT, but, expect
from .stage import Stage
from .transactions import INVALID_TIMEOUT
from .versions import first_partition
from .wire import Message, Wire, codes

TOO_LARGE, INVALID_TIMESTAMP, INVALID_RECORD = 10, 32, 87
DELETE: int = 1
HOUR_MS: int = 3_600_000
# A value other than the default for each setting in Kafka's documentation, with the ends of ranges.
STORED: dict[str, list[object]] = {
    "cleanup.policy": ["compact", ""], "compression.gzip.level": [1, 9], "compression.lz4.level": [1, 17],
    "compression.type": ["zstd"], "compression.zstd.level": [-131072, 22], "delete.retention.ms": [0],
    "file.delete.delay.ms": [0], "flush.messages": [1], "flush.ms": [0], "index.interval.bytes": [0],
    "local.retention.bytes": [-1, 1 << 40], "local.retention.ms": [-1, 1000], "max.compaction.lag.ms": [1],
    "max.message.bytes": [0, 10485760, 2**31 - 1], "message.timestamp.after.max.ms": [0, HOUR_MS],
    "message.timestamp.before.max.ms": [0], "message.timestamp.type": ["LogAppendTime"],
    "min.cleanable.dirty.ratio": [0.01], "min.compaction.lag.ms": [1], "min.insync.replicas": [1],
    "preallocate": ["true"], "remote.log.copy.disable": ["true"], "remote.log.delete.on.disable": ["true"],
    "remote.storage.enable": ["true"], "retention.bytes": [0], "retention.ms": [0], "segment.bytes": [14, 2**31 - 1],
    "segment.index.bytes": [4], "segment.jitter.ms": [1000], "segment.ms": [1],
    "unclean.leader.election.enable": ["true"]}
NOT_STORED: list[str] = ["leader.replication.throttled.replicas", "follower.replication.throttled.replicas"]


def settings(part: Part) -> None:
    with part.cluster(1, tls="off") as cluster, Wire(cluster.nodes[0]) as wire:
        for rule in (every_setting, deletions, times, keyless):
            part.step(rule, wire)
    flags = ["--topic-batch-bytes", 2000, "--transaction-timeout-max", HOUR_MS, "--group-session-max", HOUR_MS,
             "--group-retention", 2 * HOUR_MS, "--topic-retention", 3 * HOUR_MS, "--rack", "north"]
    with part.cluster(1, flags, tls="off") as cluster, Wire(cluster.nodes[0]) as wire:
        part.step(raised_limits, wire)
    with part.cluster(3, tls="off") as cluster:
        part.step(acks_one, Stage(cluster))
        if part.is_full:
            part.step(large_batch, Stage(cluster))


def described(wire: Wire, message: Message) -> dict[str, str]:
    return {each.name: each.value for each in wire.must(message).results[0].configs}


def every_setting(part: Part, wire: Wire) -> None:
    for name, values in STORED.items():
        first, *others = map(str, values)
        changes = [messages.create_topic(name, settings={name: first}),
                   *(messages.change_setting(name, name, value) for value in others)]
        for value, change in zip([first, *others], changes, strict=True):
            expect(part, f"{name}={value} is taken", wire.settle(change))
            found = {each.name: each.value for each in wire.settle(messages.describe_settings(name)).results[0].configs}
            part.check(f"{name}={value} is described as given", found.get(name) == value, found.get(name))
    for name in NOT_STORED:
        expect(part, f"{name} is taken", wire.settle(messages.create_topic(name, settings={name: "0:1,1:2"})))


def deletions(part: Part, wire: Wire) -> None:
    """MirrorMaker deletes each setting that its source describes and has not set."""
    wire.must(messages.create_topic("mirrored"))
    change = messages.change_setting("mirrored", "retention.ms", "5000")
    change.fields["resources"][0]["configs"].append({"name": "of.a.vendor", "config_operation": DELETE, "value": None})
    expect(part, "an unknown setting can be deleted", wire.settle(change))
    configs = wire.must(but(messages.describe_settings("mirrored"), include_synonyms=True)).results[0].configs
    found = [(each.name, each.value) for config in configs if config.name == "retention.ms" for each in config.synonyms]
    part.check("the change beside it is made, and the default is its synonym",
               found == [("retention.ms", "5000"), ("log.retention.ms", "-1")], found)
    identity = wire.must(messages.metadata(["mirrored"])).topics[0].topic_id
    found = wire.must(messages.delete_topic("mirrored")).responses[0].topic_id
    part.check("DeleteTopics names the id", found == identity, found)


def blamed(answer: object) -> list[int]:
    return [each.batch_index for each in first_partition(answer).record_errors]


def times(part: Part, wire: Wire) -> None:
    wire.must(messages.create_topic("times", settings={
        f"message.timestamp.{side}.max.ms": str(HOUR_MS) for side in ("before", "after")}))
    now = int(time.time() * 1000)
    batch = messages.batch(b"a", b"b", b"c", times=[now - 2 * HOUR_MS, now, now + 2 * HOUR_MS])
    expect(part, "times out of bounds are refused", answer := wire.settle(messages.produce("times", batch)),
           INVALID_TIMESTAMP)
    part.check("the answer names those records", blamed(answer) == [0, 2], answer)
    answer = wire.must(messages.produce("times", messages.batch(b"a", b"b", times=[now - 1000, now + 1000])))
    part.check("others are stored", first_partition(answer).base_offset == 0, answer)


def keyless(part: Part, wire: Wire) -> None:
    wire.must(messages.create_topic("keyed", settings={"cleanup.policy": "compact"}))
    answer = wire.settle(messages.produce("keyed", messages.batch(b"a", b"b", b"c", keys=[b"a", None, b"c"])))
    expect(part, "a record without a key is refused", answer, INVALID_RECORD)
    part.check("the answer names that record", blamed(answer) == [1], answer)


def raised_limits(part: Part, wire: Wire) -> None:
    large = messages.batch(bytes(3000))
    for topic, own, errors in (("small", {}, [TOO_LARGE]), ("large", {"max.message.bytes": "4000"}, [])):
        wire.must(messages.create_topic(topic, settings=own))
        expect(part, f"the node's batch size and {own}", wire.settle(messages.produce(topic, large)), *errors)
    for extra, errors in ((0, []), (1, [INVALID_TIMEOUT])):
        expect(part, f"a transaction of an hour and {extra} ms",
               wire.settle(messages.init_producer("long", transaction_timeout_ms=HOUR_MS + extra)), *errors)
    for extra, errors in ((0, []), (1, [INVALID_SESSION_TIMEOUT])):
        join = but(messages.join(f"long{extra}", "small"), session_timeout_ms=HOUR_MS + extra)
        expect(part, f"a session of an hour and {extra} ms", wire.settle(join, 3), *errors)
    found = described(wire, Message("DescribeConfigs", {"resources": [
        {"resource_type": BROKER_RESOURCE, "resource_name": "1", "configuration_keys": None}]}))
    wanted = {"message.max.bytes": "2000", "transaction.max.timeout.ms": str(HOUR_MS), "broker.rack": "north",
              "group.max.session.timeout.ms": str(HOUR_MS), "offsets.retention.minutes": "120",
              "log.retention.ms": str(3 * HOUR_MS)}
    part.check("the broker describes them", wanted.items() <= found.items(), found)
    wire.must(messages.create_topic("lasting", settings={"retention.ms": "-1"}))
    found = [described(wire, messages.describe_settings(topic))["retention.ms"] for topic in ("small", "lasting")]
    part.check("a new topic gets the node's retention unless it has its own", found == [str(3 * HOUR_MS), "-1"], found)
    for message in (messages.metadata([]), messages.describe_cluster()):
        part.check(f"{message.api} names the rack", wire.must(message).brokers[0].rack == "north")


def acks_one(part: Part, stage: Stage) -> None:
    """A leader whose followers are frozen has not yet noticed that it is alone."""
    for topic, own in (("safe", {}), ("weak", {"kafka.acks.one": "leader"})):
        with Wire(stage.node) as wire:
            wire.must(messages.create_topic(topic, settings=own))
        message = messages.produce(topic, messages.batch(b"a"), acks=1)
        leader, _ = stage.persist(message)
        others = [node for node in stage.cluster.nodes if node is not leader]
        with Wire(leader) as wire:
            wire.must(message)
            for node in others:
                node.process.send_signal(signal.SIGSTOP)
            try:
                for node in others:
                    os.waitid(os.P_PID, node.process.pid, os.WSTOPPED | os.WNOWAIT)
                found = codes(wire.ask(but(message, timeout_ms=500)))
            finally:
                for node in others:
                    node.process.send_signal(signal.SIGCONT)
        part.check(f"acks=1 without a majority, with {own}", bool(found) != bool(own), found)


def large_batch(part: Part, stage: Stage) -> None:
    """Each replica stores it, opens it again, and serves it."""
    value = b"0123456789" * 3_000_000
    with Wire(stage.node) as wire:
        wire.must(messages.create_topic("large", settings={"max.message.bytes": str(2**31 - 1)}))
    stage.persist(messages.produce("large", messages.batch(value, producer=(7, 0, 0))))
    for node in stage.cluster.nodes:
        node.restart()
    for node in stage.cluster.nodes:
        with Wire(node) as wire:
            answer = wire.must(messages.fetch("large", max_wait_ms=messages.TIMEOUT_MS))
        found = [record.value for batch in messages.batches(answer) for record in batch]
        part.check(f"{node.name} serves a batch of 30 MB", found == [value], len(found))
    part.check("Server reads it", [record.value for record in stage.stored("large")] == [value.decode()])
