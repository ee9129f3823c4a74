"""confluent-kafka with group.protocol=consumer (KIP-848), and the rules of that protocol by single requests."""
import contextlib
from collections.abc import Callable
from typing import Any

import confluent_kafka
from confluent_kafka import ConsumerGroupState, ConsumerGroupType, KafkaError
from confluent_kafka.admin import AdminClient
from harness import PASSWORD, WAIT_SECONDS, Failure, Node, Part, wait

from . import member_epochs, messages
from .admin import only
from .clients import Confluent
from .coordination import expect
from .groups import PARTITIONS, Group
from .member_epochs import INVALID_PATTERN, UNRELEASED_INSTANCE, UNSUPPORTED_ASSIGNOR
from .stage import Reader, Stage
from .wire import Wire

CLIENT: Confluent = Confluent()
TOPIC_DENIED, GROUP_DENIED = 29, 30
RULES: list[Callable[[Part, Wire, str], None]] = [
    member_epochs.handover, member_epochs.commits, member_epochs.instances, member_epochs.assignors,
    member_epochs.patterns, member_epochs.removals, member_epochs.no_mixing]


class ConsumerGroup(Group):
    """A group of the new protocol, as confluent-kafka's AdminClient describes it."""

    def __init__(self, stage: Stage, name: str, **settings: Any) -> None:
        super().__init__(stage, name, group_protocol="consumer", **settings)
        self.admin: AdminClient = AdminClient(stage.settings.confluent)

    def describe(self) -> Any:
        return only(self.admin.describe_consumer_groups([self.name]))

    def divided(self, count: int) -> Any:
        found = self.describe()
        shares = [[each.partition for each in member.assignment.topic_partitions] for member in found.members]
        return found if (found.state == ConsumerGroupState.STABLE and len(shares) == count and all(shares)
                         and sorted(sum(shares, [])) == [*range(PARTITIONS)]) else None

    def listed(self, **filters: Any) -> list[ConsumerGroupType]:
        found = self.admin.list_consumer_groups(**filters).result(WAIT_SECONDS)
        return [each.type for each in found.valid if each.group_id == self.name]


def consumer_protocol(part: Part) -> None:
    def run(part: Part, rule: Callable[[Part, Wire, str], None], node: Node) -> None:
        with Wire(node) as wire:
            wire.must(messages.create_topic(rule.__name__, PARTITIONS))
            part.step(rule, wire, rule.__name__)

    with part.cluster(1, tls="off") as cluster:
        stage = Stage(cluster)
        part.side_by_side([(run, rule, stage.node) for rule in RULES] + [(member_epochs.sessions,), (permissions,)]
                          + [(case, stage) for case in (share, static, pattern, change, transaction)])
        part.step(member_epochs.crash, stage.node)


def refusal(reader: Reader) -> str:
    """The error with which a consumer ends; empty if it gets a record or goes on waiting."""
    with contextlib.suppress(Failure), reader:
        reader.until("an error", lambda: reader.records)
    try:
        reader.check()
    except Failure as failure:
        return str(failure)
    return ""


def is_refused(part: Part, case: str, reader: Reader, code: int) -> None:
    text, error = refusal(reader), KafkaError(code)
    part.check(f"confluent-kafka reports {case}", error.str() in text or error.name() in text, text)


def share(part: Part, stage: Stage) -> None:
    group = ConsumerGroup(stage, "shared", server_assignor="range")
    with group.member(CLIENT) as first:
        with group.member(CLIENT) as second:
            found = second.until("two members", lambda: group.divided(2))
            part.check("the group is described", (found.type, found.partition_assignor)
                       == (ConsumerGroupType.CONSUMER, "range"), vars(found))
            part.check("its members are described", all(
                (each.client_id, each.host) == ("rdkafka", "/127.0.0.1")
                and each.target_assignment.topic_partitions == each.assignment.topic_partitions
                for each in found.members), [vars(each) for each in found.members])
            for filters, expected in (({}, [ConsumerGroupType.CONSUMER]), ({"types": {ConsumerGroupType.CLASSIC}}, []),
                                      ({"types": {ConsumerGroupType.CONSUMER}}, [ConsumerGroupType.CONSUMER])):
                part.check(f"the list with {filters} has {expected}", (found := group.listed(**filters)) == expected,
                           found)
            group.deal(part, "two members share the records", first, second)
            text = stage.command("groups", "describe", group.name)
            part.check("Server groups describe shows who reads", text.count("rdkafka") >= PARTITIONS, text)
        first.until("one member", lambda: group.divided(1))
        group.deal(part, "one member takes over", first)
    part.eventually("the group is empty", lambda: group.describe().state == ConsumerGroupState.EMPTY)
    is_refused(part, "an unknown assignor", group.member(CLIENT, server_assignor="sticky"), UNSUPPORTED_ASSIGNOR)


def static(part: Part, stage: Stage) -> None:
    group = ConsumerGroup(stage, "static", instance="one")
    with group.member(CLIENT) as first:
        group.deal(part, "a static member reads", first)
        is_refused(part, "an instance id in use", group.member(CLIENT), UNRELEASED_INSTANCE)
    found = [(each.group_instance_id, len(each.assignment.topic_partitions)) for each in group.describe().members]
    part.check("a closed instance keeps its partitions", found == [("one", PARTITIONS)], found)
    with group.member(CLIENT) as again:
        group.deal(part, "it reads on after its restart", again)
    part.check("it resumes at its commits", len(again.records) == PARTITIONS, again.records)


def pattern(part: Part, stage: Stage) -> None:
    settings = stage.settings.but(group="pattern", group_protocol="consumer")
    with Reader(CLIENT, settings, "^events-[ab]") as reader:
        for topic in ("events-a", "events-c", "events-b"):
            stage.command("produce", "--topic", topic, "--key", "key", "--message", topic)
            reader.until(topic, lambda topic=topic: topic == "events-c" or topic in str(reader.records))
    found = [each.value for each in reader.records]
    part.check("confluent-kafka reads the topics that come to match", found == ["events-a", "events-b"], found)
    # The client's own parser accepts this one.
    is_refused(part, "a bad pattern", Reader(CLIENT, settings, r"^(e)v\1nts"), INVALID_PATTERN)


def change(part: Part, stage: Stage) -> None:
    group = ConsumerGroup(stage, "changes")
    for protocol, other in (("classic", "consumer"), ("consumer", "classic"), ("classic", None)):
        with group.member(CLIENT, group_protocol=protocol) as member:
            group.deal(part, f"a {protocol} member reads", member)
            part.check(f"the group's type is {protocol}",
                       (found := group.listed()) == [ConsumerGroupType[protocol.upper()]], found)
            if other:
                part.check(f"a {other} newcomer gets an error", refusal(group.member(CLIENT, group_protocol=other)))
        part.check(f"round {group.rounds} resumes at the commits", len(member.records) == PARTITIONS, member.records)
        wait("an empty group", lambda: not group.describe().members)


def transaction(part: Part, stage: Stage) -> None:
    group = ConsumerGroup(stage, "copied")
    group.write_round()
    producer = confluent_kafka.Producer(stage.settings.confluent | {"transactional.id": group.name})
    producer.init_transactions(WAIT_SECONDS)
    settings = {"group.id": group.name, "auto.offset.reset": "earliest", "enable.auto.commit": False}
    with contextlib.closing(confluent_kafka.Consumer(group.settings.confluent | settings)) as consumer:
        consumer.subscribe([group.name])
        consumer.consume(PARTITIONS, WAIT_SECONDS)
        producer.begin_transaction()
        producer.send_offsets_to_transaction(consumer.position(consumer.assignment()),
                                             consumer.consumer_group_metadata(), WAIT_SECONDS)
        producer.commit_transaction(WAIT_SECONDS)
        found = [each.offset for each in consumer.committed(consumer.assignment(), WAIT_SECONDS)]
    part.check("confluent-kafka commits offsets in a transaction", found == [1] * PARTITIONS, found)


def permissions(part: Part) -> None:
    with part.cluster(1) as cluster:
        stage = Stage(cluster)
        cluster.add_user("ada", ["read:topic:open-*", "write:topic:drop-*", "read:group:open-*"], password=PASSWORD)
        for topic in ("closed-log", "drop-log", "open-log"):
            stage.command("produce", "--topic", topic, "--key", "key", "--message", topic)
        settings = stage.settings.but(user="ada", password=PASSWORD, group="open-group", group_protocol="consumer")
        with Reader(CLIENT, settings, "^.*-log") as reader, Wire(stage.node, cluster.context()) as wire:
            reader.until("a record", lambda: reader.records)
            wire.sign_in("token", cluster.token)
            [member] = member_epochs.described(wire, "open-group").members
            found = [each.topic_name for each in member.target_assignment.topic_partitions]
            part.check("a pattern matches only topics that the user may read", found == ["open-log"], found)
            member_epochs.settle(1, member_epochs.Member(wire, "open-other", "closed-log"))
        with Wire(stage.node, cluster.context()) as wire:
            wire.sign_in("ada", PASSWORD)
            for case, message, code in (
                    ("another topic", messages.consumer_join("open-group", "m", "closed-log"), TOPIC_DENIED),
                    ("another group", messages.consumer_join("closed", "m", "open-log"), GROUP_DENIED),
                    ("describing another group", messages.describe_consumer_group("closed"), GROUP_DENIED)):
                expect(part, f"{case} is refused", wire.settle(message), code)
            found = wire.settle(messages.describe_consumer_group("open-other"))
            part.check("a description hides the assignments of other topics", not [
                topic for member in found.groups[0].members for topic in member.assignment.topic_partitions], found)
