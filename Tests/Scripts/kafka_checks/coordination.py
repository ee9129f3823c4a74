"""The rules of groups and topics that clients rely on but seldom meet, request by request against three nodes."""
import contextlib
from typing import Any

from harness import Node, Part
from kafka.protocol.consumer import ConsumerProtocolAssignment

from . import messages
from .wire import Message, Wire, codes

UNKNOWN_TOPIC, METADATA_TOO_LARGE, NOT_COORDINATOR, ILLEGAL_GENERATION, UNKNOWN_MEMBER = 3, 12, 16, 22, 25
INVALID_SESSION_TIMEOUT, REBALANCING, TOPIC_EXISTS, INVALID_PARTITIONS, INVALID_FACTOR = 26, 27, 36, 37, 38
INVALID_ASSIGNMENT, INVALID_CONFIG, INVALID_REQUEST, NON_EMPTY_GROUP, GROUP_NOT_FOUND = 39, 40, 42, 68, 69
MEMBER_ID_REQUIRED, FENCED_INSTANCE, SUBSCRIBED, UNKNOWN_TOPIC_ID = 79, 82, 86, 100
BROKER_RESOURCE: int = 4


def but(message: Message, **fields: Any) -> Message:
    return Message(message.api, {**message.fields, **fields})


def coordination(part: Part) -> None:
    with part.cluster(3, tls="off") as cluster:
        with Wire(cluster.nodes[0]) as wire:
            wire.must(messages.create_topic("work", 2))
            wire.must(messages.create_topic("past"))
        part.side_by_side([(rule, cluster.nodes) for rule in (rebalance, static_members, offsets, lists)]
                          + [(topics, node) for node in cluster.nodes])


def coordinator(nodes: list[Node], group: str) -> Node:
    with Wire(nodes[0]) as wire:
        port = wire.must(messages.find_coordinator(group)).coordinators[0].port
    return next(node for node in nodes if node.ports["grpc"] == port)


def ask(nodes: list[Node], message: Message, version: int | None = None) -> Any:
    """Asks the group's coordinator on a new connection, and follows it if it moves."""
    for _ in range(100):
        with Wire(coordinator(nodes, message.fields["group_id"])) as wire:
            if NOT_COORDINATOR not in codes(answer := wire.ask(message, version)):
                break
    return answer


def expect(part: Part, case: str, answer: Any, *expected: int) -> None:
    part.check(case, codes(answer) == set(expected), answer)


def rebalance(part: Part, nodes: list[Node]) -> None:
    group = "rebalance"
    join = messages.join(group, "work")
    expect(part, "a session has bounds", ask(nodes, but(join, session_timeout_ms=1)), INVALID_SESSION_TIMEOUT)
    expect(part, "an invented id can't join", ask(nodes, but(join, member_id="invented")), UNKNOWN_MEMBER)
    expect(part, "a new member learns its id first", offer := ask(nodes, join), MEMBER_ID_REQUIRED)
    first = ask(nodes, but(join, member_id=offer.member_id))
    member, generation = first.member_id, first.generation_id
    part.check("the first member leads", first.leader == member == offer.member_id and len(first.members) == 1, first)
    found = ask(nodes, messages.sync(group, member, generation))
    part.check("an assignment may be empty", not codes(found) and found.assignment == b"", found)
    expect(part, "an old generation is refused", ask(nodes, messages.heartbeat(group, member, generation - 1)),
           ILLEGAL_GENERATION)
    commit = messages.commit(group, "work", 1)
    expect(part, "only members commit in a group that has some", ask(nodes, commit), UNKNOWN_MEMBER)
    expect(part, "offsets that members use stay", ask(nodes, messages.delete_offsets(group, "work")), SUBSCRIBED)
    own = {"member_id": member, "generation_id_or_member_epoch": generation}
    expect(part, "a member commits for another topic", ask(nodes, but(messages.commit(group, "past", 1), **own)))
    expect(part, "offsets that no member uses go", ask(nodes, messages.delete_offsets(group, "past")))
    with Wire(coordinator(nodes, group)) as wire:
        expect(part, "a group with members stays", wire.ask(messages.delete_group(group)), NON_EMPTY_GROUP)
        wire.socket.sendall(but(join, member_id=wire.ask(join).member_id).frame(5, 99))
        part.eventually("a heartbeat tells of the rebalance",
                        lambda: codes(ask(nodes, messages.heartbeat(group, member, generation))) == {REBALANCING})
        expect(part, "a member commits before it joins again",
               ask(nodes, but(commit, member_id=member, generation_id_or_member_epoch=generation)))
        again, second = ask(nodes, but(join, member_id=member)), wire.answer("JoinGroup", 5, 99)
    part.check("only the leader is told the members", (len(again.members), len(second.members)) == (2, 0), second)
    found = ask(nodes, but(messages.leave(group, ""), members=[{"member_id": each} for each in (member, "nobody")]))
    part.check("each leaving member has its own answer",
               [found.error_code] + [each.error_code for each in found.members] == [0, 0, UNKNOWN_MEMBER], found)


def static_members(part: Part, nodes: list[Node]) -> None:
    group = "static"
    join = but(messages.join(group, "work"), group_instance_id="one")
    share = bytes(ConsumerProtocolAssignment(version=0, assigned_partitions=[("work", [0, 1])], user_data=b"").encode())
    old = ask(nodes, join)
    expect(part, "a static member joins at once",
           ask(nodes, messages.sync(group, old.member_id, old.generation_id, share)))
    before_kip_814, new = ask(nodes, join, 5), ask(nodes, join)
    part.check("a restarted leader of an old client does not assign", before_kip_814.leader != before_kip_814.member_id)
    part.check("a restarted leader skips the assignment",
               new.skip_assignment and new.leader == new.member_id and new.generation_id == old.generation_id, new)
    found = ask(nodes, but(messages.sync(group, new.member_id, new.generation_id), assignments=[]))
    part.check("a restarted member keeps its partitions", found.assignment == share, found)
    for message in (messages.heartbeat(group, old.member_id, old.generation_id), but(
            messages.commit(group, "work"), member_id=old.member_id, generation_id_or_member_epoch=old.generation_id)):
        expect(part, f"{message.api} fences the old member", ask(nodes, but(message, group_instance_id="one")),
               FENCED_INSTANCE)
    expect(part, "an instance id alone removes a member",
           ask(nodes, but(messages.leave(group, ""), members=[{"member_id": "", "group_instance_id": "one"}])))


def offsets(part: Part, nodes: list[Node]) -> None:
    group = "offsets"

    def entry(partition: int, note: str = "") -> dict[str, Any]:
        return {"partition_index": partition, "committed_offset": 7, "committed_leader_epoch": 3,
                "committed_metadata": note}

    found = ask(nodes, but(messages.commit(group, "work"), topics=[
        {"name": "work", "partitions": [entry(0, "é"), entry(1, "x" * 5000), entry(2)]},
        {"name": "absent", "partitions": [entry(0)]}]))
    part.check("each partition of a commit has its own answer",
               [each.error_code for topic in found.topics for each in topic.partitions]
               == [0, METADATA_TOO_LARGE, UNKNOWN_TOPIC, UNKNOWN_TOPIC], found)
    for case, wanted, expected in (
            ("null means all offsets", None, [(7, 3, "é")]), ("an empty list means none", [], []),
            ("a missing offset is -1", [{"name": "work", "partition_indexes": [1]}], [(-1, -1, "")])):
        message = but(messages.committed(group, None), topics=wanted, groups=[{"group_id": group, "topics": wanted}])
        for answer in (ask(nodes, message, 7), ask(nodes, message, 8).groups[0]):
            part.check(case, expected == [(each.committed_offset, each.committed_leader_epoch, each.metadata)
                                          for topic in answer.topics for each in topic.partitions], answer)
    expect(part, "a negative offset can be committed", ask(nodes, messages.commit(group, "work", messages.EARLIEST)))
    part.check("it takes the offset back", not (found := ask(nodes, messages.committed(group, None), 7)).topics, found)
    ask(nodes, but(messages.commit(group, "work"), topics=[
        {"name": "work", "partitions": [{**entry(0), "committed_leader_epoch": 0}]}]))
    found = ask(nodes, messages.committed(group, "work"), 7).topics[0].partitions[0]
    part.check("epoch 0 counts as unknown", (found.committed_offset, found.committed_leader_epoch) == (7, -1), found)
    expect(part, "an unknown group has no offsets to delete", ask(nodes, messages.delete_offsets("absent", "work")),
           GROUP_NOT_FOUND)


def lists(part: Part, nodes: list[Node]) -> None:
    names = [f"listed-{number}" for number in range(20)]
    for name in names:
        ask(nodes, messages.commit(name, "work"))
    with contextlib.ExitStack() as stack:
        wires = [stack.enter_context(Wire(node)) for node in nodes]

        def listed(**filters: list[str]) -> list[tuple[str, int]]:
            return sorted((each.group_id, wire.node.ports["grpc"]) for wire in wires
                          for each in wire.must(but(messages.list_groups(), **filters)).groups
                          if each.group_id in names)

        def found(wire: Wire) -> list[tuple[str, int]]:
            answer = wire.must(but(messages.find_coordinator(""), coordinator_keys=names))
            return sorted((each.key, each.port) for each in answer.coordinators)

        for wire in wires:
            part.eventually("each group is listed by its coordinator alone", lambda wire=wire: listed() == found(wire))
        part.eventually("states select groups", lambda: len(listed(states_filter=["EMPTY"])) == len(names))
        part.check("types select groups", not listed(types_filter=["consumer"]))
        absent = wires[0].must(messages.describe_group("absent")).groups[0]
        part.check("an unknown group is dead", absent.group_state == "Dead", absent)


def topics(part: Part, node: Node) -> None:
    name = f"on-{node.name}"
    create = messages.create_topic(name, -1)

    def changed(**fields: Any) -> Message:
        return but(create, topics=[{**create.fields["topics"][0], **fields}])

    with Wire(node) as wire:
        for case, message, code in (
                ("an existing topic", changed(name="work"), TOPIC_EXISTS),
                ("no partitions", changed(num_partitions=0), INVALID_PARTITIONS),
                ("too many replicas", changed(replication_factor=4), INVALID_FACTOR),
                ("an unknown broker", changed(assignments=[{"partition_index": 0, "broker_ids": [9]}]),
                 INVALID_ASSIGNMENT),
                ("an unknown policy", messages.create_topic(name, 1, {"cleanup.policy": "tidy"}), INVALID_CONFIG),
                ("a topic twice", but(create, topics=create.fields["topics"] * 2), INVALID_REQUEST),
                ("fewer partitions", messages.add_partitions("work", 1), INVALID_PARTITIONS),
                ("an unknown setting", messages.change_setting("work", "no.such", "1"), INVALID_CONFIG),
                ("an unknown topic", messages.change_setting(name, "retention.ms", "1"), UNKNOWN_TOPIC)):
            for is_trial in (True, False):
                expect(part, f"{case} is refused", wire.settle(but(message, validate_only=is_trial)), code)
        wire.must(but(create, validate_only=True))
        made = wire.must(create).topics[0]
        part.check("a new topic gets the defaults", (made.num_partitions, made.replication_factor) == (1, 3), made)
        for message in (messages.add_partitions(name, 5), messages.change_setting(name, "retention.ms", "12345")):
            wire.must(but(message, validate_only=True))
        found = wire.must(messages.metadata([name]))
        part.check("validation changes nothing", len(found.topics[0].partitions) == 1
                   and "12345" not in str(wire.must(messages.describe_settings(name))), found)
        for broker in found.brokers:
            settings = wire.must(Message("DescribeConfigs", {"resources": [{
                "resource_type": BROKER_RESOURCE, "resource_name": str(broker.node_id),
                "configuration_keys": ["default.replication.factor"]}]})).results[0].configs
            part.check("each node describes each broker", [each.value for each in settings] == ["3"], settings)
        by_id = but(messages.delete_topic(name), topics=[{"name": None, "topic_id": made.topic_id}])
        part.check("a topic is deleted by its id", wire.must(by_id).responses[0].name == name)
        expect(part, "its id is gone with it", wire.settle(by_id), UNKNOWN_TOPIC_ID)
        for software, wanted in (("librdkafka", None), ("apache-kafka-java", "")):
            wire.must(Message("ApiVersions", {"client_software_name": software, "client_software_version": "1"}))
            gone = wire.ask(Message("Metadata", {"topics": by_id.fields["topics"]})).topics[0]
            part.check(f"{software} gets the name that it needs for a deleted id",
                       (gone.error_code, gone.name) == (UNKNOWN_TOPIC_ID, wanted), gone)
