"""Each client shares a topic with each of its assignors, as a static member, and with the other clients."""
import contextlib
import re
from typing import Any

from harness import Part
from kafka.protocol.consumer import ConsumerProtocolAssignment

from . import messages
from .clients import CLIENTS, Client, Settings
from .stage import Reader, Stage
from .wire import Wire, codes

PARTITIONS: int = 4


class Group:
    """A group and its topic, which have the same name."""

    def __init__(self, stage: Stage, name: str, **settings: Any) -> None:
        self.stage, self.name, self.rounds = stage, name, 0
        self.settings: Settings = stage.settings.but(group=name, **settings)
        stage.add_topic(name, PARTITIONS)

    def member(self, client: Client, **settings: Any) -> Reader:
        return Reader(client, self.settings.but(**settings), self.name)

    def describe(self) -> Any:
        with Wire(self.stage.node) as wire:
            return wire.settle(messages.describe_group(self.name)).groups[0]

    def divided(self, count: int) -> Any:
        """The description, once `count` members have all partitions and each has some."""
        found = self.describe()
        if found.group_state != "Stable" or len(found.members) != count:
            return None
        shares = [[number
                   for topic in ConsumerProtocolAssignment.decode(bytes(member.member_assignment)).assigned_partitions
                   for number in topic.partitions] for member in found.members if member.member_assignment]
        return found if len(shares) == count and all(shares) and sorted(sum(shares,
                                                                            [])) == [*range(PARTITIONS)] else None

    def generation(self, member: str) -> int | None:
        """No answer tells it, so this asks which one the coordinator accepts."""
        with Wire(self.stage.node) as wire:
            return next((number for number in range(50)
                         if not codes(wire.settle(messages.heartbeat(self.name, member, number)))), None)

    def write_round(self) -> None:
        """Appends one record to each partition."""
        with Wire(self.stage.node) as wire:
            for number in range(PARTITIONS):
                wire.must(messages.produce(self.name, messages.batch(b"work"), partition=number))
        self.rounds += 1

    def deal(self, part: Part, case: str, *members: Reader) -> None:
        """Writes a round, and checks that exactly one member gets each record of it."""
        self.write_round()

        def shares() -> list[list[int]]:
            for member in members:
                member.check()
            return [[each.partition for each in member.records if each.offset == self.rounds - 1] for member in members]

        members[0].until(f"round {self.rounds}", lambda: len(set(sum(shares(), []))) == PARTITIONS)
        part.check(f"{self.name}: {case}", all(shares()) and len(sum(shares(), [])) == PARTITIONS, shares())


def groups(part: Part) -> None:
    with part.cluster(1, tls="off") as cluster:
        stage = Stage(cluster)
        part.side_by_side([(share, stage, client, None) for client in CLIENTS] + [(visible, stage)]
                          + [(static, stage, client) for client in (CLIENTS if part.is_full else CLIENTS[1:2])])
        if part.is_full:
            part.side_by_side([(share, stage, client, assignor) for client in CLIENTS for assignor in client.assignors]
                              + [(mixed, stage)])


def share(part: Part, stage: Stage, client: Client, assignor: str | None) -> None:
    group = Group(stage, f"{client}-{assignor or 'default'}", assignor=assignor)
    with group.member(client) as first:
        with group.member(client) as second:
            found = second.until("two members", lambda: group.divided(2))
            part.check(f"{group.name} uses its assignor", assignor in (None, found.protocol_data), found)
            group.deal(part, "two members share the records", first, second)
        first.until("one member", lambda: group.divided(1))
        group.deal(part, "one member takes over", first)
    with group.member(client) as later:
        group.deal(part, "a later member reads on", later)
    part.check(f"{group.name} resumes at its commits", len(later.records) == PARTITIONS, later.records)


def static(part: Part, stage: Stage, client: Client) -> None:
    group = Group(stage, f"{client}-static")
    with group.member(client, instance="stays") as stays:
        # So it leads. kafka-python joins twice if the answer comes between two polls, and a leader's second join asks
        # for a rebalance. The part `coordination` restarts a leader.
        stays.until("one member", lambda: group.divided(1))
        with group.member(client, instance="restarts") as restarts:
            found = restarts.until("two members", lambda: group.divided(2))
            group.deal(part, "static members share the records", stays, restarts)
            member = next(each.member_id for each in found.members if each.group_instance_id == "stays")
            before = group.generation(member)
        with group.member(client, instance="restarts") as again:
            group.deal(part, "a static member gets its partitions back", stays, again)
            after = group.generation(member)
            part.check(f"{group.name}: a restart causes no rebalance", before is not None and before == after,
                       (before, after))


def mixed(part: Part, stage: Stage) -> None:
    group = Group(stage, "mixed", assignor="range")
    with contextlib.ExitStack() as stack:
        members = [stack.enter_context(group.member(client)) for client in CLIENTS]
        members[0].until("all members", lambda: group.divided(len(members)))
        group.deal(part, "different clients share the records", *members)


def visible(part: Part, stage: Stage) -> None:
    group = Group(stage, "watched")

    def listed() -> list[str]:
        """The row of `Server groups list`: group, state, members, lag."""
        rows = [line.split() for line in stage.command("groups", "list").splitlines()]
        return next((row for row in rows if row[0] == group.name), [""] * 4)

    with group.member(CLIENTS[1]) as member:
        found = member.until("one member", lambda: group.divided(1))
        group.deal(part, "one member reads all", member)
        part.check("Server groups list shows the member", listed()[2] == "1", listed())
        text = stage.command("groups", "describe", group.name)
        part.check("Server groups describe shows who reads", text.count(found.members[0].client_id) >= PARTITIONS, text)
        text = stage.node.must("GET", "/console/groups").text
        part.check("the console shows the group", f'"{group.name}"' in text, text)
    group.write_round()
    part.check("Server groups list shows the lag", listed()[2:] == ["0", str(PARTITIONS)], listed())
    sample = rf'^strata_consumer_group_lag_records{{.*group="{group.name}".*}} {PARTITIONS}(\.0)?$'
    part.eventually("the metrics show the lag",
                    lambda: re.search(sample, stage.node.must("GET", "/metrics").text, re.M))
