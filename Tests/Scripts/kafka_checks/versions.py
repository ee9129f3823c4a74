"""Every advertised version of every API against Apache Kafka's definitions, and the rules that clients rely on."""
import re
import time
from collections.abc import Callable
from typing import Any

from harness import Part, wait

from . import messages
from .wire import Message, Wire, codes, schema

OFFSET_OUT_OF_RANGE, UNKNOWN_TOPIC, MESSAGE_TOO_LARGE, OUT_OF_ORDER_SEQUENCE, MEMBER_ID_REQUIRED = 1, 3, 10, 45, 79
UNSUPPORTED_VERSION, SECURITY_DISABLED = 35, 54
# The part `security` sends these.
SASL_APIS: list[str] = ["SaslHandshake", "SaslAuthenticate"]


def first_partition(answer: Any) -> Any:
    """Of an answer about one partition."""
    answer = answer.groups[0] if getattr(answer, "groups", None) else answer
    topic = (getattr(answer, "topics", None) or answer.responses)[0]
    return (getattr(topic, "partitions", None) or topic.partition_responses)[0]


def joined(wire: Wire, group: str, version: int | None = None) -> Any:
    answer = wire.settle(messages.join(group, "fixed"), version)
    if codes(answer) == {MEMBER_ID_REQUIRED}:
        answer = wire.must(messages.join(group, "fixed", answer.member_id), version)
    return answer


def synced(wire: Wire, group: str) -> Any:
    member = joined(wire, group)
    wire.must(messages.sync(group, member.member_id, member.generation_id))
    return member


def with_offset(wire: Wire, group: str) -> str:
    wire.must(messages.commit(group, "fixed", 1, "note"))
    return group


def with_record(wire: Wire, topic: str) -> str:
    wire.must(messages.create_topic(topic))
    wire.must(messages.produce(topic, messages.batch(b"one")))
    return topic


def transactor(wire: Wire, name: str, version: int | None = None, **fields: int) -> messages.Transactor:
    answer = wire.must(messages.init_producer(name, **fields), version)
    return messages.Transactor(name, answer.producer_id, answer.producer_epoch)


def transaction_state(wire: Wire, name: str) -> str:
    return wire.must(messages.describe_transaction(name)).transaction_states[0].transaction_state


def transaction_trials(wire: Wire, name: str, version: int) -> dict[str, Callable[[], Any]]:
    def opened() -> messages.Transactor:
        wire.must(messages.add_group(producer := transactor(wire, name), name))
        return producer

    def opens(make: Callable[[messages.Transactor, str], Message]) -> bool:
        wire.must(make(transactor(wire, name), "fixed"), version)
        return transaction_state(wire, name) == "Ongoing"

    def commits() -> bool:
        wire.must(messages.commit_in_transaction(producer := opened(), name, "fixed", 1), version)
        wire.must(messages.end_transaction(producer))
        return wait("the offset", lambda: first_partition(
            wire.must(messages.committed(name, "fixed"))).committed_offset == 1)

    def lists() -> bool:
        found = wire.must(messages.list_transactions(producer_id_filters=[opened().producer_id]), version)
        return [(each.transactional_id, each.transaction_state) for each in found.transaction_states] == [
            (name, "Ongoing")]

    return {
        "AddPartitionsToTxn": lambda: opens(messages.add_to_transaction),
        "AddOffsetsToTxn": lambda: opens(messages.add_group),
        "EndTxn": lambda: wire.must(messages.end_transaction(opened()), version)
        and transaction_state(wire, name) in ("PrepareCommit", "CompleteCommit"),
        "TxnOffsetCommit": commits,
        "DescribeTransactions": lambda: opened().producer_id
        == wire.must(messages.describe_transaction(name), version).transaction_states[0].producer_id,
        "ListTransactions": lists,
    }


def trials(wire: Wire, port: int, name: str, version: int) -> dict[str, Callable[[], Any]]:
    """For each API a trial of one version, which is true if the answer is right. `name` is not in use yet."""
    def ask(message: Message) -> Any:
        return wire.must(message, version)

    def coordinator(key_type: int) -> Any:
        answer = ask(messages.find_coordinator(name, key_type))
        return (answer.coordinators or [answer])[0]

    def sync() -> Any:
        member = joined(wire, name)
        return ask(messages.sync(name, member.member_id, member.generation_id))

    def heartbeat() -> Any:
        member = synced(wire, name)
        return ask(messages.heartbeat(name, member.member_id, member.generation_id))

    def offset() -> int:
        return first_partition(wire.must(messages.committed(name, "fixed"))).committed_offset

    def changes(make: Callable[[str, str, str], Message]) -> bool:
        ask(make(with_record(wire, name), "retention.ms", "7654321"))
        return "'7654321'" in str(wire.must(messages.describe_settings(name)))

    def produce() -> bool:
        found = first_partition(wire.settle(messages.produce(with_record(wire, name), messages.batch(b"two")), version))
        # The versions before record batches are only advertised.
        return (found.error_code, found.base_offset) == ((0, 1) if version >= 3 else (UNSUPPORTED_VERSION, -1))

    def epoch() -> int:
        return first_partition(wire.must(messages.metadata(["fixed"]))).leader_epoch

    def log_dirs() -> bool:
        [folder] = ask(messages.log_dirs("fixed")).results
        return (folder.log_dir.startswith("/") and first_partition(folder).partition_size > 0
                and (version < 4 or 0 < folder.usable_bytes <= folder.total_bytes))

    def producers() -> bool:
        producer = wire.must(messages.init_producer()).producer_id
        wire.must(messages.produce(with_record(wire, name), messages.batch(b"a", b"b", producer=(producer, 0, 0))))
        found = first_partition(ask(messages.producers(name))).active_producers
        return [(each.producer_id, each.producer_epoch, each.last_sequence) for each in found] == [(producer, 0, 1)]

    def consumer() -> Any:
        """From version 1 on, the client chooses its member id."""
        found = ask(messages.consumer_join(name, name if version else "", "fixed"))
        return found.member_epoch > 0 and found.member_id

    def consumers() -> bool:
        member, [group] = consumer(), ask(messages.describe_consumer_group(name)).groups
        return [(each.member_id, each.subscribed_topic_names, each.member_type) for each in group.members] == [
            (member, ["fixed"], 1 if version else -1)]

    software = {"client_software_name": "check-kafka", "client_software_version": "1"}
    return transaction_trials(wire, name, version) | {
        "ApiVersions": lambda: len(ask(Message("ApiVersions", software)).api_keys) == len(wire.ranges),
        "Metadata": lambda: (found := ask(messages.metadata(["fixed"]))).brokers[0].port == port
        and first_partition(found).isr_nodes == [first_partition(found).leader_id] == [found.brokers[0].node_id],
        "DescribeCluster": lambda: ask(messages.describe_cluster()).brokers[0].port == port,
        "Produce": produce,
        "Fetch": lambda: [each.value for each in messages.batches(ask(messages.fetch("fixed")))[0]] == [b"one"],
        "ListOffsets": lambda: first_partition(ask(messages.list_offsets("fixed"))).offset == 1,
        "OffsetForLeaderEpoch": lambda: first_partition(ask(messages.epoch_end("fixed", epoch()))).end_offset == 1,
        "InitProducerId": lambda: ask(messages.init_producer()).producer_id >= 0
        and transactor(wire, name, version).epoch < transactor(wire, name, version).epoch,
        "FindCoordinator": lambda: coordinator(0).port == coordinator(1).port == port,
        "JoinGroup": lambda: (found := joined(wire, name, version)).leader == found.members[0].member_id,
        "SyncGroup": lambda: sync().assignment == b"",
        "Heartbeat": heartbeat,
        "LeaveGroup": lambda: ask(messages.leave(name, synced(wire, name).member_id))
        and not wire.settle(messages.describe_group(name)).groups[0].members,
        "ConsumerGroupHeartbeat": lambda: ask(messages.consumer_heartbeat(name, consumer(), -1)).member_epoch == -1,
        "ConsumerGroupDescribe": consumers,
        "ShareGroupHeartbeat": lambda: "no share groups" in wire.ask(messages.share_join(name), version).error_message,
        "OffsetCommit": lambda: ask(messages.commit(name, "fixed", 1)) and offset() == 1,
        "OffsetFetch": lambda: first_partition(ask(messages.committed(with_offset(wire, name),
                                                                      "fixed"))).metadata == "note",
        "OffsetDelete": lambda: ask(messages.delete_offsets(with_offset(wire, name), "fixed")) and offset() == -1,
        "ListGroups": lambda: with_offset(wire, name) in [each.group_id for each in ask(messages.list_groups()).groups],
        "DescribeGroups": lambda: synced(wire, name).member_id
        == ask(messages.describe_group(name)).groups[0].members[0].member_id,
        "DeleteGroups": lambda: ask(messages.delete_group(with_offset(wire, name))) and offset() == -1,
        "CreateTopics": lambda: ask(messages.create_topic(name)) and wire.must(messages.metadata([name])),
        "DeleteTopics": lambda: ask(messages.delete_topic(with_record(wire, name)))
        and codes(wire.ask(messages.metadata([name]))) == {UNKNOWN_TOPIC},
        "CreatePartitions": lambda: ask(messages.add_partitions(with_record(wire, name), 2))
        and len(wire.must(messages.metadata([name])).topics[0].partitions) == 2,
        "AlterPartitionReassignments": lambda: first_partition(
            ask(messages.reassign(with_record(wire, name), [1]))).partition_index == 0,
        "ListPartitionReassignments": lambda: ask(messages.reassignments("fixed")).topics == [],
        "DeleteRecords": lambda: first_partition(ask(messages.delete_records(with_record(wire, name),
                                                                             1))).low_watermark == 1,
        "DescribeConfigs": lambda: "retention.ms" in str(ask(messages.describe_settings("fixed"))),
        "IncrementalAlterConfigs": lambda: changes(messages.change_setting),
        "AlterConfigs": lambda: changes(messages.replace_settings),
        "DescribeLogDirs": log_dirs,
        "DescribeProducers": producers,
        "DescribeAcls": lambda: codes(wire.ask(messages.describe_acls(), version)) == {SECURITY_DISABLED},
        "CreateAcls": lambda: codes(wire.ask(messages.create_acl(), version)) == {SECURITY_DISABLED},
        "DeleteAcls": lambda: codes(wire.ask(messages.delete_acls(), version)) == {SECURITY_DISABLED},
    }


def versions(part: Part) -> None:
    with part.cluster(1, tls="off") as cluster:
        node = cluster.nodes[0]

        def attempt(part: Part, api: str, version: int) -> None:
            with Wire(node) as wire:
                part.check(f"{api} v{version} answers rightly",
                           trials(wire, node.ports["grpc"], f"{api}-{version}", version)[api]())

        with Wire(node) as wire:
            with_record(wire, "fixed")
            apis = list(trials(wire, 0, "", 0))
            keys = {schema(f"{api}Request").API_KEY for api in apis + SASL_APIS}
            part.check("the advertised APIs are those that are tried", keys == set(wire.ranges),
                       keys ^ set(wire.ranges))
            part.side_by_side([(attempt, api, version) for api in apis for version in wire.versions(api)])
        for rule in (topic_lists, reading, offsets_by_time, sequences, pipelining, tools):
            with Wire(node) as wire:
                part.step(rule, wire)


def topic_lists(part: Part, wire: Wire) -> None:
    part.check("an empty list of topics means none", wire.must(messages.metadata([])).topics == [])
    part.check("null means all topics", "fixed" in [topic.name for topic in wire.must(messages.metadata(None)).topics])
    part.check("a topic is created only if the client allows it",
               codes(wire.ask(messages.metadata(["absent"]))) == {UNKNOWN_TOPIC})
    wire.must(messages.create_topic("small", settings={"max.message.bytes": "1000"}))
    found = codes(wire.settle(messages.produce("small", messages.batch(b"x" * 2000))))
    part.check("max.message.bytes holds", found == {MESSAGE_TOO_LARGE}, found)


def reading(part: Part, wire: Wire) -> None:
    wire.must(messages.create_topic("read", 3))
    wire.must(messages.produce("read", messages.batch(b"a", b"b", b"c")))
    for case, message in (("inside a batch", messages.fetch("read", 1)),
                          ("of 1 byte", messages.fetch("read", bytes_max=1))):
        found = [batch.base_offset for batch in messages.batches(wire.must(message))]
        part.check(f"a fetch {case} returns the whole batch", found == [0], found)
    part.check("a fetch at the end is empty", not messages.batches(wire.must(messages.fetch("read", 3))))
    part.check("a fetch beyond the end is refused",
               codes(wire.settle(messages.fetch("read", 4))) == {OFFSET_OUT_OF_RANGE})
    # The node may wait longer than this check does, so only the record can end the wait in time.
    version = max(wire.versions("Fetch"))
    wire.socket.sendall(messages.fetch("read", 0, (1, 2), max_wait_ms=600_000).frame(version, 99))
    with Wire(wire.node) as other:
        other.must(messages.produce("read", messages.batch(b"late"), partition=2))
    found = [bool(each.records) for each in wire.answer("Fetch", version, 99).responses[0].partitions]
    part.check("a record in any partition ends a fetch's wait", found == [False, True], found)


def offsets_by_time(part: Part, wire: Wire) -> None:
    now = int(time.time() * 1000)
    wire.must(messages.create_topic("times"))
    for times in ((10, 50, 20), (30,), (5,), (70, 60)):
        wire.must(messages.produce("times", messages.batch(*[b"x"] * len(times), times=[now + each for each in times])))
    for after, offset in ((0, 0), (11, 1), (25, 1), (50, 1), (51, 5), (71, -1)):
        found = first_partition(wire.must(messages.list_offsets("times", now + after))).offset
        part.check(f"the first record at or after {after} ms is at {offset}", found == offset, found)


def sequences(part: Part, wire: Wire) -> None:
    wire.must(messages.create_topic("numbered"))
    producer = wire.must(messages.init_producer())

    def send(sequence: int) -> Any:
        batch = messages.batch(b"x", producer=(producer.producer_id, producer.producer_epoch, sequence))
        return first_partition(wire.settle(messages.produce("numbered", batch)))

    found = [send(sequence).base_offset for sequence in (0, 1, 0, 1, 2)]
    part.check("a repeated batch gets its first offset", found == [0, 1, 0, 1, 2], found)
    part.check("a gap in the sequence is refused", send(9).error_code == OUT_OF_ORDER_SEQUENCE)


def tools(part: Part, wire: Wire) -> None:
    def size() -> int:
        return first_partition(wire.must(messages.log_dirs("sized")).results[0]).partition_size

    with_record(wire, "sized")
    before = size()
    wire.must(messages.produce("sized", messages.batch(b"x" * 100_000)))
    part.check("a partition's size grows by its batch", 100_000 < size() - before < 110_000, (before, size()))
    found = first_partition(wire.must(messages.producers("sized", (0, 0))))
    part.check("a partition without idempotent producers lists none", found.active_producers == [], found)
    for message in (messages.producers("sized", (1, -1)), messages.producers("absent")):
        part.check(f"{message} finds no partition", codes(found := wire.settle(message)) == {UNKNOWN_TOPIC}, found)
    synced(wire, "hosts")
    found = wire.must(messages.describe_group("hosts")).groups[0].members[0].client_host
    part.check("a member's host has no port", found == f"/{wire.socket.getsockname()[0]}", found)
    found = [topic.name for topic in wire.must(messages.log_dirs()).results[0].topics]
    listed = [topic.name for topic in wire.must(messages.metadata(None)).topics]
    part.check("the folder has the topics that are listed", "sized" in found and set(found) <= set(listed), found)
    ids = {wire.must(message).cluster_id for message in (messages.metadata([]), messages.describe_cluster())}
    part.check("Java's Uuid reads the cluster's id", len(ids) == 1 and re.fullmatch(r"\w[\w-]{21}", min(ids)), ids)


def pipelining(part: Part, wire: Wire) -> None:
    """Requests that are sent at once take effect and are answered in order. With acks=0 there is no answer."""
    with_record(wire, "pipelined")
    version, numbers = max(wire.versions("Produce")), range(1, 201)
    wire.socket.sendall(b"".join(
        messages.produce("pipelined", messages.batch(b"x"), acks=-1 if number % 5 else 0).frame(version, number)
        for number in numbers))
    answered = [number for number in numbers if number % 5]
    found = [first_partition(wire.answer("Produce", version, number)).base_offset for number in answered]
    part.check("pipelined batches keep their order", found == answered, found)
