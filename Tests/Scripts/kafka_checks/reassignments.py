"""Given replicas and reassignments, on four nodes. A move to a node that is down stays in progress."""
import contextlib
import re
from typing import Any

import confluent_kafka.admin as confluent
import kafka
from harness import STEADY_LEADER, Node, Part, wait

from . import faults, messages
from .admin import PAIRS, only
from .clients import Confluent
from .coordination import INVALID_ASSIGNMENT, INVALID_FACTOR, INVALID_REQUEST, UNKNOWN_TOPIC, but, expect
from .logs import leader
from .partitions import ANY_REPLICA
from .stage import Stage, write
from .versions import first_partition
from .wire import RETRIABLE, Closed, Message, Wire, codes

NOTHING_TO_CANCEL: int = 85
ALL: range = range(faults.PARTITIONS)


def reassignments(part: Part) -> None:
    with part.cluster(4, STEADY_LEADER, tls="off") as cluster:
        stage = Stage(cluster)
        for node in cluster.nodes:
            with Wire(node) as wire:
                wait(f"{node.name} to hear the others", lambda: len(wire.must(messages.metadata([])).brokers) == 4)
        part.side_by_side([(case, stage) for case in (given_replicas, refusals, factors)])
        part.step(throttles, stage)
        faults.run(part, stage, stage.settings, under_load)


def ask(stage: Stage, message: Message) -> Any:
    """The first answer of a running node that a client would not retry."""
    def attempt() -> list[Any]:
        for node in filter(Node.is_running, stage.cluster.nodes):
            with contextlib.suppress(Closed, ConnectionError), Wire(node) as wire:
                if not codes(answer := wire.ask(message)) & RETRIABLE:
                    return [answer]
        return []
    return wait(f"an answer to {message.api}", attempt)[0]


def create(topic: str, *lists: list[int], first: int = 0, **fields: int) -> Message:
    message = messages.create_topic(topic, -1)
    given = [{"partition_index": index, "broker_ids": each} for index, each in enumerate(lists, first)]
    return but(message, topics=[message.fields["topics"][0] | {"assignments": given, **fields}])


def extend(topic: str, count: int, *lists: list[int]) -> Message:
    given = [{"broker_ids": each} for each in lists]
    return but(messages.add_partitions(topic, count), topics=[{"name": topic, "count": count, "assignments": given}])


def replicas(stage: Stage, topic: str) -> list[list[int]]:
    found = stage.persist(messages.metadata([topic]))[1].topics[0].partitions
    return [each.replica_nodes for each in sorted(found, key=lambda each: each.partition_index)]


def listed(stage: Stage, message: Message) -> dict[tuple[str, int], tuple[list[int], ...]]:
    """All, added and removed replicas of each partition that moves."""
    return {(topic.name, each.partition_index):
            (sorted(each.replicas), each.adding_replicas, each.removing_replicas)
            for topic in stage.persist(message)[1].topics for each in topic.partitions}


def completes(part: Part, stage: Stage, topic: str, *lists: list[int]) -> None:
    wait(f"the end of {topic}'s move", lambda: not listed(stage, messages.reassignments(topic, range(len(lists)))))
    part.eventually(f"{topic} has the replicas {lists}", lambda: replicas(stage, topic) == list(lists))


def has_records(part: Part, node: Node, topic: str, count: int) -> None:
    with Wire(node) as wire:
        part.eventually(f"{node.name} has {count} records of {topic}", lambda: first_partition(
            wire.ask(messages.list_offsets(topic, replica_id=ANY_REPLICA))).offset >= count)


def given_replicas(part: Part, stage: Stage) -> None:
    client = confluent.AdminClient(stage.settings.confluent)
    only(client.create_topics([confluent.NewTopic("given", 2, replica_assignment=[[3, 1, 2], [2, 4, 3]])]))
    part.check("a topic gets the given replicas", (found := replicas(stage, "given")) == [[3, 1, 2], [2, 4, 3]], found)
    part.eventually("the first one leads", lambda: leader(stage.cluster, "given") is stage.cluster.nodes[2])
    only(client.create_partitions([confluent.NewPartitions("given", 3, replica_assignment=[[4, 1, 2]])]))
    part.eventually("a new partition gets the given replicas",
                    lambda: replicas(stage, "given") == [[3, 1, 2], [2, 4, 3], [4, 1, 2]])


def refusals(part: Part, stage: Stage) -> None:
    stage.persist(create("fixed", [1, 2]))
    cases = [(f"{message.api} with {case}", message, INVALID_ASSIGNMENT)
             for case, given in (("an unknown broker", [1, 9]), ("a negative id", [1, -1]), ("a broker twice", [1, 1]),
                                 ("no broker", []))
             for message in (messages.reassign("fixed", given), create("refused", given), extend("fixed", 2, given))]
    for case, message, code in cases + [
            ("an unknown topic", messages.reassign("absent", [1, 2]), UNKNOWN_TOPIC),
            ("an unknown partition", messages.reassign("fixed", [1, 2], [1]), UNKNOWN_TOPIC),
            ("cancelling nothing", messages.reassign("fixed", None), NOTHING_TO_CANCEL),
            ("a forbidden change of the factor",
             messages.reassign("fixed", [1, 2, 3], allow_replication_factor_change=False), INVALID_FACTOR),
            ("lists of two lengths", create("refused", [1, 2], [3]), INVALID_ASSIGNMENT),
            ("a topic without partition 0", create("refused", [1, 2], first=1), INVALID_ASSIGNMENT),
            ("a factor beside replicas", create("refused", [1, 2], replication_factor=2), INVALID_REQUEST),
            ("too few lists", extend("fixed", 3, [1, 2]), INVALID_ASSIGNMENT)]:
        expect(part, f"{case} is refused", ask(stage, message), code)
    expect(part, "given replicas can be validated", ask(stage, but(create("refused", [1, 2]), validate_only=True)))
    expect(part, "no topic is made", ask(stage, messages.metadata(["refused"])), UNKNOWN_TOPIC)
    part.check("no replica moves", (found := replicas(stage, "fixed")) == [[1, 2]], found)
    found = ask(stage, messages.reassign("fixed", [2, 1], [0, 5])).responses[0].partitions
    part.check("each partition has its own outcome",
               {each.partition_index: each.error_code for each in found} == {0: 0, 5: UNKNOWN_TOPIC}, found)
    completes(part, stage, "fixed", [2, 1])


def factors(part: Part, stage: Stage) -> None:
    """As Terraform does it. The last replica is on a node that did not have the records at first."""
    stage.persist(create("factor", [1]))
    write(Confluent(), stage.settings, "factor", PAIRS)
    partition = kafka.TopicPartition("factor", 0)
    with contextlib.closing(kafka.KafkaAdminClient(**stage.settings.python)) as client:
        for wanted in ([1, 2, 3], [3]):
            found = client.alter_partition_reassignments({partition: wanted})
            part.check(f"kafka-python asks for {wanted}", found == {partition: None}, found)
            wait("kafka-python to list no move", lambda: partition not in client.list_partition_reassignments())
            completes(part, stage, "factor", wanted)
            has_records(part, stage.cluster.nodes[2], "factor", len(PAIRS))
            found = [each.pair for each in stage.stored("factor")]
            part.check(f"a factor of {len(wanted)} keeps the records", found == PAIRS, found)


def throttles(part: Part, stage: Stage) -> None:
    """As `kafka-reassign-partitions --throttle` sets the rate, and as its `--verify` clears it."""
    client, kinds = confluent.AdminClient(stage.settings.confluent), confluent.AlterConfigOpType

    def change(kind: Any, value: str | None) -> None:
        only(client.incremental_alter_configs([confluent.ConfigResource("broker", "1", incremental_configs=[
            confluent.ConfigEntry(f"{side}.replication.throttled.rate", value, incremental_operation=kind)
            for side in ("leader", "follower")])]))

    def described() -> str:
        found = only(client.describe_configs([confluent.ConfigResource("broker", "2")]))
        return str(found["leader.replication.throttled.rate"].value)

    stage.persist(create("slow", [1]))
    write(Confluent(), stage.settings, "slow", [("key", "v" * 100_000)] * 30)
    change(kinds.SET, "1024")
    part.eventually("another broker describes the throttle", lambda: described() == "1024")
    stage.persist(messages.reassign("slow", [2]))
    part.eventually("cluster status shows the move", lambda: re.search(
        r"0 of 1 done, \d+ KiB to copy at 1 KiB/s for each node; about \d+ min left",
        stage.command("cluster", "status")))
    change(kinds.DELETE, None)
    completes(part, stage, "slow", [2])
    part.check("the rate is the default again", "64 MiB/s" in (found := stage.command("cluster", "throttle")), found)


def under_load(part: Part, stage: Stage, flows: list[faults.Flow]) -> None:
    """Each partition of one flow moves from the first node to the last. Both are killed, one after the other."""
    source, *_, target = stage.cluster.nodes
    topic = flows[1].topic
    stage.persist(messages.reassign(topic, [1, 2, 3], ALL))
    completes(part, stage, topic, *[[1, 2, 3]] * len(ALL))
    faults.go_on(stage, flows, "at the start")
    target.kill()
    moves = {(topic, index): ([1, 2, 3, 4], [4], [1]) for index in ALL}
    stage.persist(move := messages.reassign(topic, [4, 2, 3], ALL))
    part.check("a move is listed at once", (found := listed(stage, messages.reassignments())) == moves, found)
    expect(part, "a move can be cancelled", ask(stage, messages.reassign(topic, None, [1])))
    part.eventually("the old replicas stay", lambda: replicas(stage, topic)[1] == [1, 2, 3])
    part.eventually("a cancelled move is not listed", lambda: not listed(stage, messages.reassignments(topic, [1])))
    found = listed(stage, messages.reassignments(topic, [0]))
    part.check("the others can be listed one by one", list(found) == [(topic, 0)], found)
    stage.persist(move)
    faults.go_on(stage, flows, f"without {target.name}")
    part.check("a move stays listed while its target is down",
               (found := listed(stage, messages.reassignments())) == moves, found)
    count = first_partition(stage.persist(messages.list_offsets(topic))[1]).offset
    source.kill()
    target.start()
    target.wait_until_ready()
    completes(part, stage, topic, *[[4, 2, 3]] * len(ALL))
    has_records(part, target, topic, count)
    faults.go_on(stage, flows, f"without {source.name}")
    if part.is_full:
        source.start()
        source.wait_until_ready()
        faults.go_on(stage, flows, f"after the return of {source.name}")
        completes(part, stage, topic, *[[4, 2, 3]] * len(ALL))
