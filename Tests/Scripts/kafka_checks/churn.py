"""Five members with group.protocol=consumer join, leave, pause and are killed, while nodes are killed and links cut.

Each record must be read, and no partition may have two owners. A member that joins stops no partition that stays.
"""
import contextlib
import itertools
import math
import pathlib
import re
import signal
import time
from collections.abc import Callable
from typing import Any, NamedTuple

import kafka_packages
from application_checks.scene import Program
from confluent_kafka import Producer
from exactly_once_checks.chains import FLAGS, LIBRDKAFKA_OUTAGE
from exactly_once_checks.crew import IMPATIENT, repeating
from exactly_once_checks.observer import Observer
from harness import HOST, WAIT_SECONDS, Failure, Node, Part, packages, wait

from . import messages
from .relay import CLIENT_HOST, Relays
from .stage import Stage

# Of the group and of its topic.
NAME: str = "churn"
PARTITIONS: range = range(10)
MEMBERS: int = 5
SESSION_SECONDS: int = 6
# A step begins when all members are at work. Their last heartbeats are then a third of a session old, or two thirds
# if one is late. So no session ends sooner than this after the step's start.
SAFE_SECONDS: float = SESSION_SECONDS / 3
# librdkafka calls a subscribed topic unknown while its cache lacks it.
EXPLAINED: str = rf"{LIBRDKAFKA_OUTAGE}|Subscribed topic not available"


class Tenure(NamedTuple):
    """The time during which one member has owned one partition."""
    partition: int
    begin: float
    end: float
    owner: str
    # "revoke", "lost" or "killed"; empty while it lasts.
    ending: str


class Member(Program):
    """One process of churn_member.py."""

    def __init__(self, name: str, folder: pathlib.Path, bootstrap: str) -> None:
        python = packages.install("Kafka", kafka_packages.PACKAGES) / "bin" / packages.PYTHON
        super().__init__(name, folder, [python, "-B", pathlib.Path(__file__).with_name("churn_member.py"), bootstrap,
                                        name])
        self.process = None
        self._killed_at: float = math.inf

    def is_running(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def kill(self) -> None:
        self._killed_at = time.monotonic()
        self.process.kill()
        self.process.wait()

    def printed(self, words: str) -> list[tuple[str, str]]:
        return re.findall(rf"^({words}) (.*)\n", self.log.read_text(errors="replace"), re.M)

    def values(self) -> set[int]:
        return {int(value) for _, value in self.printed("read")}

    def tenures(self) -> list[Tenure]:
        ended, begins = [], {}
        for event, text in self.printed("assign|revoke|lost"):
            moment, *partitions = text.split()
            for each in map(int, partitions):
                if event == "assign":
                    begins.setdefault(each, float(moment))
                elif each in begins:
                    ended.append(Tenure(each, begins.pop(each), float(moment), self.name, event))
        ending = "killed" if self._killed_at < math.inf else ""
        return ended + [Tenure(each, begin, self._killed_at, self.name, ending) for each, begin in begins.items()]


class Source:
    """Writes the numbers from 0 to the partitions in turn."""

    def __init__(self, bootstrap: str) -> None:
        self.producer: Producer = Producer(
            {"bootstrap.servers": bootstrap, "enable.idempotence": True, "request.timeout.ms": 2000, **IMPATIENT})
        self.count: int = 0
        self.errors: list[object] = []

    def step(self) -> None:
        self.producer.produce(NAME, str(self.count), partition=self.count % len(PARTITIONS),
                              on_delivery=lambda error, _: error and self.errors.append(error))
        self.count += 1
        self.producer.poll(0)
        time.sleep(0.1)


def churn(part: Part) -> None:
    flags = [*FLAGS, "--kafka-session-timeout", SESSION_SECONDS * 1000]
    with (part.cluster(3, flags, start=False, tls="off") as cluster,
          contextlib.closing(Relays(cluster, for_clients=True)) as relays, contextlib.ExitStack() as stack):
        cluster.start()
        group = Churn(part, Stage(cluster), relays, stack)
        steps = [group.join, group.leave_without_coordinator, group.pause_without_link, group.kill_with_cut_node]
        if part.is_full:
            steps += [group.join, group.cut_member, group.restart_nodes, group.kill_with_cut_node,
                      group.join, group.pause_without_link, group.leave_without_coordinator]
        with repeating(group.source.step):
            for step in (group.begin, *steps):
                group.run(step)
        group.judge()


class Churn:
    def __init__(self, part: Part, stage: Stage, relays: Relays, stack: contextlib.ExitStack) -> None:
        self.part, self.cluster, self.relays, self.stack = part, stage.cluster, relays, stack
        self.bootstrap: str = stage.settings.bootstrap.replace(HOST, CLIENT_HOST)
        self.observer: Observer = Observer(stage.cluster)
        self.observer.add_topic(NAME, len(PARTITIONS))
        self.source: Source = Source(self.bootstrap)
        self.all: list[Member] = []
        # The members that should be at work, the oldest first.
        self.working: list[Member] = []
        # The name of each step, by the time of its start.
        self.steps: dict[float, str] = {}

    def run(self, step: Callable[[], None]) -> None:
        self.steps[begin := time.monotonic()] = step.__name__
        step()
        self.settle()
        self.part.notes.append(f"{step.__name__} {time.monotonic() - begin:.0f} s")

    def until(self, what: str, condition: Callable[[], Any]) -> Any:
        def holds() -> Any:
            if ended := [each.name for each in self.working if not each.is_running()]:
                raise Failure(f"{ended} ended before {what}")
            return condition()
        return wait(f"{what} ({self.steps[max(self.steps)]})", holds, pause_seconds=0.25)

    def tenures(self) -> list[Tenure]:
        return sorted(tenure for member in self.all for tenure in member.tenures())

    def settle(self) -> None:
        """Waits until the working members agree with their coordinator, and have read new records of each partition."""
        def is_settled() -> bool:
            group = self.observer.ask(messages.describe_consumer_group(NAME)).groups[0]
            described = sorted((index, member.client_id) for member in group.members
                               for topic in member.assignment.topic_partitions for index in topic.partitions)
            owned = sorted((each.partition, each.owner) for member in self.working for each in member.tenures()
                           if not each.ending)
            read = {(value % len(PARTITIONS), member.name) for member in self.working for value in member.values()
                    if value >= count}
            return (group.group_state == "Stable" and described == owned and read >= set(owned)
                    and [index for index, _ in owned] == [*PARTITIONS]
                    and {name for _, name in owned} == {member.name for member in self.working})

        count = self.source.count
        self.until(f"{len(self.working)} members at work", is_settled)

    def add(self) -> None:
        self.all.append(member := Member(f"member-{len(self.all)}", self.cluster.folder, self.bootstrap))
        self.relays.add(member)
        self.working.append(self.stack.enter_context(member))

    def coordinator(self) -> Node:
        return self.cluster.nodes[self.observer.ask(messages.find_coordinator(NAME)).coordinators[0].node_id - 1]

    def mend(self) -> None:
        self.relays.heal()
        for node in itertools.filterfalse(Node.is_running, self.cluster.nodes):
            node.start()
        for node in self.cluster.nodes:
            node.wait_until_ready()
        self.observer.absent = None

    # MARK: Steps

    def begin(self) -> None:
        for _ in range(MEMBERS - 1):
            self.add()

    def join(self) -> None:
        before = [each for each in self.tenures() if not each.ending]
        self.add()
        self.settle()
        tenures = self.tenures()
        # On a slow machine a session may end meanwhile.
        if not any(each.ending == "lost" and each.end > max(self.steps) for each in tenures):
            owners = {each.partition: each.owner for each in tenures if not each.ending}
            staying = {each for each in before if owners.get(each.partition) == each.owner}
            self.part.check("a member that joins stops no partition that stays", staying and staying <= set(tenures),
                            staying - set(tenures))

    def leave_without_coordinator(self) -> None:
        node = self.observer.absent = self.coordinator()
        node.kill()
        self.settle()
        self.working.pop(0).stop()
        self.add()
        self.settle()
        self.mend()

    def pause_without_link(self) -> None:
        node = self.coordinator()
        (member := self.working.pop(0)).process.send_signal(signal.SIGSTOP)
        self.relays.cut_link(node, node.peers[0])
        self.settle()
        self.mend()
        member.process.send_signal(signal.SIGCONT)
        self.working.append(member)

    def kill_with_cut_node(self) -> None:
        node = self.observer.absent = self.coordinator()
        self.working.pop(0).kill()
        self.relays.cut(node)
        self.settle()
        self.mend()

    def cut_member(self) -> None:
        self.relays.cut(member := self.working.pop(0))
        self.settle()
        self.mend()
        self.working.append(member)

    def restart_nodes(self) -> None:
        """The coordinator dies while partitions move."""
        self.working.pop(0).kill()
        self.add()
        self.until("the new member", lambda: self.working[-1].name in self.observer.members(
            messages.describe_consumer_group(NAME)))
        for node in self.cluster.nodes:
            node.kill()
        self.mend()

    # MARK: Verdicts

    def may_overlap(self, former: Tenure, later: Tenure) -> bool:
        """A member learns only afterwards that its session has ended. A slow machine may end any member's session."""
        step = max(begin for begin in self.steps if begin < later.begin)
        return former.ending == "lost" and later.begin > step + SAFE_SECONDS

    def judge(self) -> None:
        if self.source.producer.flush(WAIT_SECONDS) or self.source.errors:
            raise Failure(f"the records were not written: {self.source.errors[:3]}")
        wanted = set(range(self.source.count))
        self.part.eventually("each record is read", lambda: set().union(*map(Member.values, self.all)) == wanted)
        tenures = self.tenures()
        twice = [(former, later) for former, later in itertools.combinations(tenures, 2)
                 if former.partition == later.partition and later.begin < former.end
                 and not self.may_overlap(former, later)]
        self.part.check("no partition has two owners", not twice, (twice[:1], self.steps))
        odd = [text for member in self.all for _, text in member.printed("error") if not re.search(EXPLAINED, text)]
        self.part.check("the members get only errors that the faults explain", not odd, odd)
        lost = {(each.owner, each.end) for each in tenures if each.ending == "lost"}
        self.part.notes.append(f"{len(wanted)} records, {len(tenures)} assignments, {len(lost)} lost sessions")
