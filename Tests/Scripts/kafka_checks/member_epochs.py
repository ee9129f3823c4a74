"""The rules of Kafka's consumer protocol (KIP-848), request by request. `consumer_protocol` runs them.

Each rule has a group and a topic of its own name.
"""
import time
import uuid
from typing import Any

from harness import Node, Part, wait

from . import messages
from .coordination import GROUP_NOT_FOUND, ILLEGAL_GENERATION, NON_EMPTY_GROUP, UNKNOWN_MEMBER, but, expect
from .groups import PARTITIONS
from .transactions import finish
from .versions import first_partition, synced, transactor
from .wire import RETRIABLE, Wire, codes

FENCED_EPOCH, UNRELEASED_INSTANCE, UNSUPPORTED_ASSIGNOR, STALE_EPOCH = 110, 111, 112, 113
#: INVALID_REQUEST. librdkafka ignores Kafka's own code for this, and would wait for good.
INVALID_PATTERN = 42
LEAVES, RETURNS = -1, -2

Partition = tuple[uuid.UUID, int]  # A topic's id and an index.


class Member:
    """A member that sends a heartbeat only when it is told to."""

    def __init__(self, wire: Wire, group: str, *topics: str, **fields: Any) -> None:
        self.wire, self.group, self.id, self.epoch = wire, group, str(uuid.uuid4()), 0
        self.instance: str | None = fields.get("instance_id")
        self.assigned: set[Partition] = set()
        self._adopt(wire.must(messages.consumer_join(group, self.id, *topics, **fields)))

    def _adopt(self, answer: Any) -> Any:
        self.epoch = answer.member_epoch
        if answer.assignment is not None:
            self.assigned = {(topic.topic_id, each) for topic in answer.assignment.topic_partitions
                             for each in topic.partitions}
        return answer

    def heartbeat(self, **fields: Any) -> Any:
        """Confirms the last assignment."""
        owned = [{"topic_id": topic, "partitions": [index for each, index in self.assigned if each == topic]}
                 for topic in {topic for topic, _ in self.assigned}]
        return self._adopt(self.wire.must(
            messages.consumer_heartbeat(self.group, self.id, self.epoch, topic_partitions=owned, **fields)))

    def leave(self, epoch: int = LEAVES) -> None:
        self.wire.must(messages.consumer_heartbeat(self.group, self.id, epoch, instance_id=self.instance))


def described(wire: Wire, group: str) -> Any:
    return wire.must(messages.describe_consumer_group(group)).groups[0]


def settle(count: int, *members: Member) -> None:
    """Sends heartbeats until the group is stable, and its members have `count` partitions."""
    def is_settled() -> bool:
        is_stable = described(members[0].wire, members[0].group).group_state == "Stable"
        before = [member.assigned for member in members]
        for member in members:
            member.heartbeat()
        return is_stable and before == [member.assigned for member in members] and sum(map(len, before)) == count

    wait(f"{count} partitions in the group {members[0].group}", is_settled)


def partitions(wire: Wire, *topics: str) -> set[Partition]:
    return {(topic.topic_id, each.partition_index) for topic in wire.must(messages.metadata(list(topics))).topics
            for each in topic.partitions}


def handover(part: Part, wire: Wire, name: str) -> None:
    settle(PARTITIONS, first := Member(wire, name, name))
    part.check("an assignment has the topic ids of Metadata", first.assigned == partitions(wire, name), first.assigned)
    part.eventually("the usual interval is 5 s", lambda: first.heartbeat().heartbeat_interval_ms == 5000)
    second = Member(wire, name, name)
    wait("a smaller assignment", lambda: first.heartbeat() and len(first.assigned) < PARTITIONS)
    kept, answer = first.assigned, second.heartbeat()
    part.check("a partition moves only after its owner has confirmed", not second.assigned, second.assigned)
    part.check("the interval is shorter meanwhile", 0 < answer.heartbeat_interval_ms <= 3000, answer)
    part.check("the group reconciles", (found := described(wire, name)).group_state == "Reconciling", found)
    settle(PARTITIONS, first, second)
    part.check("each has a half", first.assigned == kept and len(kept) == PARTITIONS // 2
               and second.assigned == partitions(wire, name) - kept, (kept, first.assigned, second.assigned))
    wire.must(messages.add_partitions(name, PARTITIONS + 2))
    settle(PARTITIONS + 2, first, second)
    part.check("new partitions are shared", len(first.assigned) == len(second.assigned), first.assigned)
    second.leave()
    settle(PARTITIONS + 2, first)
    expect(part, "a member that has left is unknown",
           wire.settle(messages.consumer_heartbeat(name, second.id, second.epoch)), UNKNOWN_MEMBER)
    expect(part, "a group with a member stays", wire.settle(messages.delete_group(name)), NON_EMPTY_GROUP)
    expect(part, "a heartbeat with a wrong epoch is fenced",
           wire.settle(messages.consumer_heartbeat(name, first.id, first.epoch + 9)), FENCED_EPOCH)
    expect(part, "an unknown group is not found",
           wire.settle(messages.describe_consumer_group("absent")), GROUP_NOT_FOUND)


def commits(part: Part, wire: Wire, name: str) -> None:
    """All commits are for a partition that has moved from one member to the other."""
    def offset() -> int:
        found = wire.must(messages.committed(name, None)).groups[0].topics
        return found[0].partitions[0].committed_offset

    def topics(number: int) -> list[dict[str, Any]]:
        return [{"name": name, "partitions": [{"partition_index": min(owner.assigned)[1], "committed_offset": number}]}]

    settle(PARTITIONS, former := Member(wire, name, name))
    old_epoch = former.epoch
    settle(PARTITIONS, former, owner := Member(wire, name, name))
    cases = [("the owner", owner.id, owner.epoch, [], []),
             ("an old epoch", former.id, old_epoch, [STALE_EPOCH], [ILLEGAL_GENERATION]),
             ("a stranger", "stranger", owner.epoch, [UNKNOWN_MEMBER], [UNKNOWN_MEMBER])]
    for number, (case, member, epoch, expected, _) in enumerate([*cases, ("no member", "", -1, [UNKNOWN_MEMBER], [])]):
        expect(part, f"a commit of {case} gets {expected}", wire.settle(but(
            messages.commit(name, name), topics=topics(number), member_id=member,
            generation_id_or_member_epoch=epoch)), *expected)
    part.check("only the owner's commit counts", (found := offset()) == 0, found)
    wire.must(messages.add_group(producer := transactor(wire, name, transaction_timeout_ms=900_000), name))
    for number, (case, member, epoch, _, expected) in enumerate(cases, 10):
        expect(part, f"a transaction's commit of {case} gets {expected}", wire.settle(but(
            messages.commit_in_transaction(producer, name, name), topics=topics(number), member_id=member,
            generation_id=epoch)), *expected)
    finish(wire, producer)
    part.check("only the owner's commit in the transaction counts", (found := offset()) == 10, found)


def instances(part: Part, wire: Wire, name: str) -> None:
    stays, restarts = (Member(wire, name, name, instance_id=each) for each in ("stays", "restarts"))
    settle(PARTITIONS, stays, restarts)
    expect(part, "an instance id has one live member",
           wire.settle(messages.consumer_join(name, "twin", name, instance_id="restarts")), UNRELEASED_INSTANCE)
    before = stays.epoch, stays.assigned
    restarts.leave(RETURNS)
    stays.heartbeat()
    settle(PARTITIONS, stays, again := Member(wire, name, name, instance_id="restarts"))
    part.check("an instance gets its partitions back", again.assigned == restarts.assigned, again.assigned)
    part.check("the other member notices nothing", (stays.epoch, stays.assigned) == before, stays.epoch)
    again.leave()
    settle(PARTITIONS, stays)


def removals(part: Part, wire: Wire, name: str) -> None:
    """An administrator removes members by LeaveGroup."""
    def remove(member: str, instance: str | None) -> Any:
        return wire.settle(but(messages.leave(name, member),
                               members=[{"member_id": member, "group_instance_id": instance}]))

    stays, plain = Member(wire, name, name), Member(wire, name, name)
    crashed, closed = (Member(wire, name, name, instance_id=each) for each in ("crashed", "closed"))
    settle(PARTITIONS, stays, plain, crashed, closed)
    closed.leave(RETURNS)
    expect(part, "an unknown instance is not removed", remove("", "absent"), UNKNOWN_MEMBER)
    for member, instance in ((plain.id, None), ("", "crashed"), ("", "closed")):
        expect(part, f"the member with the instance id {instance} is removed", remove(member, instance))
    settle(PARTITIONS, stays, Member(wire, name, name, instance_id="crashed"))


def assignors(part: Part, wire: Wire, name: str) -> None:
    for topic in (topics := [f"{name}-left", f"{name}-right"]):
        wire.must(messages.create_topic(topic, 3))
    for assignor, sizes in (("uniform", [3, 3]), ("range", [2, 4]), (None, [3, 3])):
        group = f"{name}-{assignor}"
        settle(6, *(members := [Member(wire, group, *topics, server_assignor=assignor) for _ in range(2)]))
        shares = [member.assigned for member in members]
        part.check(f"the assignor {assignor} gives {sizes} partitions", sorted(map(len, shares)) == sizes
                   and shares[0] | shares[1] == partitions(wire, *topics), shares)
        part.check("the assignor is described",
                   (found := described(wire, group)).assignor_name == (assignor or "uniform"), found)
        if assignor == "range":
            part.check("range keeps the partitions of one index together",
                       not {index for _, index in shares[0]} & {index for _, index in shares[1]}, shares)
    expect(part, "another assignor is refused",
           wire.settle(messages.consumer_join(name, "member", name, server_assignor="sticky")), UNSUPPORTED_ASSIGNOR)


def patterns(part: Part, wire: Wire, name: str) -> None:
    def gets(case: str, *topics: str) -> None:
        wanted = partitions(wire, *topics)
        part.eventually(case, lambda: member.heartbeat() and member.assigned == wanted)

    for topic in ("log-1", "log-1x", "xlog-1"):
        wire.must(messages.create_topic(topic))
    member = Member(wire, name, subscribed_topic_regex=r"log-\d+")
    gets("a pattern matches whole names", "log-1")
    wire.must(messages.create_topic("log-22"))
    gets("it matches a later topic", "log-1", "log-22")
    wire.must(messages.delete_topic("log-1"))
    gets("a deleted topic is revoked", "log-22")
    member.heartbeat(subscribed_topic_names=[name])
    gets("names add to the pattern", "log-22", name)
    member.heartbeat(subscribed_topic_regex="")
    gets("an empty pattern ends it", name)
    # RE2 has no back references and no look-ahead.
    for pattern in ("[", "(a", "*", r"(a)\1", "(?=a)a"):
        expect(part, f"the pattern {pattern} is refused",
               wire.settle(messages.consumer_join(name, "bad", subscribed_topic_regex=pattern)), INVALID_PATTERN)


def no_mixing(part: Part, wire: Wire, name: str) -> None:
    def is_refusal(answer: Any) -> bool:
        return bool(codes(answer)) and not codes(answer) & (RETRIABLE | {UNKNOWN_MEMBER, FENCED_EPOCH})

    wire.must(messages.commit(name, name, 7))
    classic = synced(wire, name)
    found = wire.settle(messages.consumer_join(name, "new", name))
    part.check("a classic group refuses the new protocol, and says why", is_refusal(found) and found.error_message,
               found)
    expect(part, "its member goes on", wire.settle(messages.heartbeat(name, classic.member_id, classic.generation_id)))
    wire.must(messages.leave(name, classic.member_id))
    settle(PARTITIONS, member := Member(wire, name, name))
    # From version 4 on, the first answer may only hand out a member id.
    found = wire.settle(messages.join(name, name), 3)
    part.check("a group of the new protocol refuses a classic member", is_refusal(found), found)
    part.check("its member goes on", member.heartbeat() and len(member.assigned) == PARTITIONS, member.assigned)
    found = first_partition(wire.must(messages.committed(name, name)))
    part.check("the offset stays", found.committed_offset == 7, found)


def crash(part: Part, node: Node) -> None:
    """A coordinator that forgot a member would give its partitions a second owner."""
    with Wire(node) as wire:
        wire.must(messages.create_topic("crash", PARTITIONS))
        settle(PARTITIONS, member := Member(wire, "crash", subscribed_topic_regex="crash"))
    node.kill()
    node.cluster.start()
    with Wire(node) as member.wire:
        newcomer = Member(member.wire, "crash", "crash")
        newcomer.heartbeat()
        part.check("a member keeps its partitions through a crash", not newcomer.assigned, newcomer.assigned)
        settle(PARTITIONS, member, newcomer)
        part.check("it keeps its pattern", len(member.assigned) == PARTITIONS // 2, member.assigned)


def sessions(part: Part) -> None:
    with part.cluster(1, ["--kafka-session-timeout", 1500], tls="off") as cluster, Wire(cluster.nodes[0]) as wire:
        wire.must(messages.create_topic("silent"))
        wire.must(messages.find_coordinator("silent"))
        for instance in (None, "static"):
            begin = time.monotonic()
            answer = wire.must(messages.consumer_join("silent", f"member-{instance}", "silent", instance_id=instance))
            part.check("the interval is a third of the session", 0 < answer.heartbeat_interval_ms <= 500, answer)
            part.eventually("a silent member is removed", lambda: not described(wire, "silent").members)
            part.check("it stays for its session", (seconds := time.monotonic() - begin) > 1.4, seconds)
