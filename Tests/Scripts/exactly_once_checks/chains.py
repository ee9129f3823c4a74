"""Runs a client's workers through all faults, and judges the output.

Before each fault one worker is held inside a transaction, so every fault meets an open one. The others run freely.
"""
import collections
import contextlib
import dataclasses
import itertools
import pathlib
import random
import re
import signal
import sys
import time
from collections.abc import Callable
from typing import Any, NamedTuple

import kafka_packages
from application_checks.connectors import JAVA_OPTIONS, java_with, tool
from application_checks.counters import QUIX_PACKAGES
from application_checks.scene import hasten
from harness import HOST, Failure, Node, Part, packages, wait
from kafka_checks import messages
from kafka_checks.coordination import but
from kafka_checks.relay import CLIENT_HOST, Relays
from kafka_checks.stage import Stage
from kafka_checks.wire import Message, Wire

from .crew import GROUP, INPUT, KEY_COUNT, OUTPUT, PARTITIONS, TIMEOUTS_MS, Crew, Reader, Source, Worker, repeating
from .observer import COMMITTED, UNCOMMITTED, Observer, description

WORKERS: pathlib.Path = pathlib.Path(__file__).resolve().with_name("workers")
# The relays are threads of this script, and on a busy machine too slow for the default timing.
FLAGS: list[str] = ["--heartbeat-interval", "200", "--election-timeout", "800"]
JARS: list[str] = ["kafka-clients-*", "slf4j-api-*", "log4j-*"]
FENCED_BY_ID: str = r"_FENCED|ProducerFenced|InvalidProducerEpoch"
FENCED_BY_GROUP: str = r"ILLEGAL_GENERATION|UNKNOWN_MEMBER_ID|CommitFailed"
# What faults may cause besides, for each client. Any other error, such as INVALID_TXN_STATE or a wrong sequence number,
# fails the check. A call of librdkafka fails if it drops a broker meanwhile.
LIBRDKAFKA_OUTAGE: str = r"TIMED_OUT|_TRANSPORT|_DESTROY|librdkafka-5511"
# Quix Streams ends if a query finds no leader. librdkafka calls a subscribed topic unknown while its cache lacks it.
QUIX_OUTAGE: str = (rf"{LIBRDKAFKA_OUTAGE}|Timeout|NOT_LEADER_FOR_PARTITION|_UNKNOWN_PARTITION|"
                    r"Subscribed topic not available|DbClosedError-after-lost-partitions")
# aiokafka names the missing leader when a batch has timed out.
AIOKAFKA_OUTAGE: str = r"TimeoutError|TimedOut|KafkaConnection|NodeNotReady|LeaderNotAvailable|NotLeaderForPartition"
JAVA_OUTAGE: str = r"\bTimeoutException"


@dataclasses.dataclass(frozen=True)
class Client:
    words: list[object]
    # Matches the errors that this client may report during an outage.
    outage: str
    # Without a group each worker reads one partition, and only its transactional id fences it.
    joins_group: bool = True
    changelog: str | None = None
    # Each protocol of groups has its own request.
    group_description: Message = messages.describe_group(GROUP)


class Held(NamedTuple):
    """A worker that waits inside a transaction."""
    worker: Worker
    producer: int
    epoch: int
    # The transaction's first offset, by partition of the output.
    offsets: dict[int, int]
    error_count: int


def python(system: str, wanted: list[str], program: str) -> list[object]:
    return [packages.install(system, wanted) / "bin" / packages.PYTHON, "-B", WORKERS / program]


def confluent(part: Part, chance: random.Random) -> None:
    with part.cluster(3, FLAGS, start=False, tls="off") as cluster:
        words = python("Kafka", kafka_packages.PACKAGES, "with_confluent.py")
        run(part, chance, Stage(cluster), Client(words, LIBRDKAFKA_OUTAGE))


def consumer_protocol(part: Part, chance: random.Random) -> None:
    """confluent-kafka with group.protocol=consumer."""
    with part.cluster(3, [*FLAGS, "--kafka-session-timeout", 4000], start=False, tls="off") as cluster:
        words = ["env", "GROUP_PROTOCOL=consumer", *python("Kafka", kafka_packages.PACKAGES, "with_confluent.py")]
        client = Client(words, LIBRDKAFKA_OUTAGE, group_description=messages.describe_consumer_group(GROUP))
        run(part, chance, Stage(cluster), client)


def aiokafka(part: Part, chance: random.Random) -> None:
    with part.cluster(3, FLAGS, start=False, tls="off") as cluster:
        words = python("Kafka", kafka_packages.PACKAGES, "with_aiokafka.py")
        run(part, chance, Stage(cluster), Client(words, AIOKAFKA_OUTAGE, joins_group=False))


def quix(part: Part, chance: random.Random) -> None:
    with part.cluster(3, FLAGS, start=False, tls="off") as cluster:
        words = python("Quix", QUIX_PACKAGES, "with_quix.py")
        run(part, chance, Stage(cluster), Client(words, QUIX_OUTAGE, changelog=f"changelog__{GROUP}--{INPUT}--default"))


def java(part: Part, chance: random.Random) -> None:
    def administer() -> None:
        lines = tool(*words, "Administrator", stage.settings.bootstrap, cwd=cluster.folder, env={}).splitlines()
        for line in filter(re.compile("true |false ").match, lines):
            part.check(f"Admin: {line.partition(' ')[2]}", line.startswith("true"))
        part.check("Admin's cases have all run", lines[-1:] == ["done"], lines[-3:])

    program, path = java_with(JARS)
    words = [program, *JAVA_OPTIONS, "-Dlog4j2.level=WARN", "-cp", path]
    with part.cluster(3, FLAGS, start=False, tls="off") as cluster:
        tool("javac", "-proc:none", "-cp", path, "-d", "classes", *WORKERS.glob("*.java"), cwd=cluster.folder)
        client = Client([*words, "Counter"], JAVA_OUTAGE, changelog="counts")
        run(part, chance, stage := Stage(cluster), client, administer)


def run(part: Part, chance: random.Random, stage: Stage, client: Client,
        afterwards: Callable[[], None] = lambda: None) -> None:
    bootstrap = stage.settings.bootstrap.replace(HOST, CLIENT_HOST)
    with contextlib.closing(Relays(stage.cluster, for_clients=True)) as relays:
        stage.cluster.start()
        for topic in (INPUT, OUTPUT):
            Observer(stage.cluster).add_topic(topic, len(PARTITIONS))
        source, live = Source(bootstrap), Reader(bootstrap, "read_committed")
        source.write_aborted()
        with Crew(stage.cluster.folder, [*client.words, bootstrap], relays) as crew, repeating(live.step):
            chain = Chain(part, chance, stage, client, crew)
            with repeating(source.step):
                chain.disturb()
            source.finish()
            chain.drain()
        chain.judge(source.count, live)
        afterwards()


class Chain:
    def __init__(self, part: Part, chance: random.Random, stage: Stage, client: Client, crew: Crew) -> None:
        self.part, self.chance, self.stage, self.client, self.crew = part, chance, stage, client, crew
        self.observer: Observer = Observer(stage.cluster)
        # The partition and first offset of each transaction that a fault must have aborted.
        self.doomed: dict[tuple[int, int], str] = {}
        self.moment: str = "at the start"

    def until(self, what: str, condition: Callable[[], Any]) -> Any:
        return wait(f"{what} ({self.moment})", lambda: self.crew.supervise() or condition())

    def goes_on(self) -> None:
        """Waits for a commit in every partition of the input."""
        before = self.observer.offsets(GROUP)
        self.until(f"commits beyond {before}", lambda: len(PARTITIONS) == sum(
            offset > before.get(partition, 0) for partition, offset in self.observer.offsets(GROUP).items()))

    def hold(self, identity: str) -> Held:
        def holding() -> Held | None:
            (worker := self.crew.current[identity]).hold_file.touch()
            if len(worker.printed("holding")) == len(worker.printed("released")):
                return None
            found = self.observer.transaction(identity)
            offsets = {each: offset for each in PARTITIONS
                       if (offset := self.observer.first_offsets(OUTPUT, each).get(found.producer_id)) is not None}
            if found.transaction_state == "Ongoing" and offsets:
                return Held(worker, found.producer_id, found.producer_epoch, offsets, len(worker.printed("error")))
            return None

        return self.until(f"an open transaction of {identity}", holding)

    # MARK: Faults

    def disturb(self) -> None:
        for identity in TIMEOUTS_MS:
            self.crew.start(identity)
        self.goes_on()
        if self.client.changelog:
            hasten(self.stage, self.client.changelog)
        faults: dict[str, Callable[[], None]] = {
            "worker killed": self.kill_worker, "worker frozen": self.pause_worker, "worker cut off": self.cut_worker,
            "all nodes restarted": self.restart_nodes}
        for role in ("coordinator", "leader"):
            for harm in ("killed", "frozen", "cut off"):
                faults[f"{role} {harm}"] = lambda role=role, harm=harm: self.harm_node(role, harm)
        times = []
        try:
            for name in self.chance.sample(list(faults), len(faults)):
                self.moment, begin = name, time.monotonic()
                faults[name]()
                self.goes_on()
                times.append(f"{name} {time.monotonic() - begin:.0f} s")
        except Failure:
            self.show_state()
            raise
        finally:
            self.part.notes.append(", ".join(times))

    def show_state(self) -> None:
        questions = [self.client.group_description, but(messages.committed(GROUP, None), require_stable=True),
                     messages.producers(OUTPUT, PARTITIONS), *map(description, TIMEOUTS_MS)]
        if self.client.changelog:
            questions.append(messages.producers(self.client.changelog, PARTITIONS))
        for node, message in itertools.product(self.stage.cluster.nodes, questions):
            if node is not self.observer.absent:
                with contextlib.suppress(OSError, Failure), Wire(node) as wire:
                    print(f"--- {node.name} answers {wire.ask(message)}", file=sys.stderr)

    def doom(self, held: Held) -> None:
        self.doomed |= dict.fromkeys(held.offsets.items(), self.moment)

    def until_aborted(self, held: Held) -> None:
        identity = held.worker.identity
        self.until("a higher epoch", lambda: self.observer.transaction(identity).producer_epoch > held.epoch)
        self.until("the abort's markers", lambda: all(
            self.observer.first_offsets(OUTPUT, each).get(held.producer) != offset
            for each, offset in held.offsets.items()))

    def expect_refusal(self, held: Held, pattern: str) -> None:
        def errors() -> list[str]:
            return held.worker.printed("error")[held.error_count:]

        held.worker.release()
        self.until("the zombie's error", lambda: not held.worker.is_running() or re.search(pattern, str(errors())))
        self.part.check(f"the zombie is fenced ({self.moment})", re.search(pattern, str(errors())), errors())

    def kill_worker(self) -> None:
        self.doom(held := self.hold(self.chance.choice(list(TIMEOUTS_MS))))
        held.worker.process.kill()
        self.until_aborted(held)

    def pause_worker(self) -> None:
        """It wakes up after its successor has taken over."""
        self.doom(held := self.hold("worker-1"))
        held.worker.process.send_signal(signal.SIGSTOP)
        self.crew.start(held.worker.identity)
        self.until_aborted(held)
        self.goes_on()
        held.worker.process.send_signal(signal.SIGCONT)
        self.expect_refusal(held, FENCED_BY_ID)
        held.worker.process.kill()

    def cut_worker(self) -> None:
        """It has no successor. It comes back when its group has dropped it, or else when its transaction timed out."""
        self.doom(held := self.hold("worker-1" if self.client.joins_group else "worker-0"))
        self.crew.relays.cut(held.worker)
        if self.client.joins_group:
            self.until("a group without the worker",
                       lambda: held.worker.name not in self.observer.members(self.client.group_description))
        else:
            self.until_aborted(held)
        self.crew.relays.heal()
        self.expect_refusal(held, FENCED_BY_GROUP if self.client.joins_group else FENCED_BY_ID)

    def restart_nodes(self) -> None:
        """Nobody takes the abandoned transaction's id, so only its timeout can end it."""
        self.doom(held := self.hold("worker-2"))
        self.crew.dismiss(held.worker)
        held.worker.process.kill()
        for node in self.stage.cluster.nodes:
            node.kill()
        self.stage.cluster.start()
        self.until_aborted(held)
        self.crew.start(held.worker.identity)

    def harm_node(self, role: str, harm: str) -> None:
        """The chain must go on while the node is away."""
        def holder() -> Node:
            if role == "leader":
                return self.observer.leader(OUTPUT, min(held.offsets))
            return self.observer.coordinator(held.worker.identity)

        held = self.hold(self.chance.choice(list(TIMEOUTS_MS)))
        node = self.observer.absent = holder()
        # Half of the faults race with the commit.
        if self.chance.random() < 0.5:
            held.worker.release()
            time.sleep(self.chance.uniform(0, 0.03))
        strike, mend = {
            "killed": (node.kill, node.start), "cut off": (lambda: self.crew.relays.cut(node), self.crew.relays.heal),
            "frozen": (lambda: node.process.send_signal(signal.SIGSTOP),
                       lambda: node.process.send_signal(signal.SIGCONT))}[harm]
        strike()
        held.worker.release()
        self.until(f"another {role}", lambda: holder() is not node)
        self.until(f"{node.name} to be unready", lambda: node.call("GET", "/readyz", seconds=0.5).status != 200)
        self.goes_on()
        mend()
        node.wait_until_ready()
        self.observer.absent = None

    # MARK: Verdicts

    def ends(self, topic: str, isolation: int = UNCOMMITTED) -> dict[int, int]:
        return {each: self.observer.end(topic, each, isolation) for each in PARTITIONS}

    def drain(self) -> None:
        self.moment, ends = "at the end", self.ends(INPUT)
        self.until(f"the stable offsets {ends}", lambda: self.observer.offsets(GROUP, are_stable=True) == ends)
        self.until("the end of all transactions", lambda: not self.observer.unfinished())
        errors = [each for worker in self.crew.all for each in worker.printed("error")]
        explained = f"{FENCED_BY_ID}|{FENCED_BY_GROUP}|{self.client.outage}"
        odd = [each for each in errors if not re.search(explained, each)]
        self.part.check("the workers get only errors that the faults explain", not odd, odd)
        names = collections.Counter(each.split()[0] for each in errors)
        self.part.notes.append(f"{len(self.crew.all)} workers, errors: " + ", ".join(
            f"{count} {name}" for name, count in names.most_common()))

    def judge(self, count: int, live: Reader) -> None:
        check, bootstrap, ends = self.part.check, self.stage.settings.bootstrap, self.ends(OUTPUT)
        for topic in filter(None, (INPUT, OUTPUT, self.client.changelog)):
            found = self.ends(topic, COMMITTED), self.ends(topic)
            check(f"the stable offsets of {topic} are its high watermarks", found[0] == found[1], found)
            found = [self.observer.first_offsets(topic, each) for each in PARTITIONS]
            check(f"no producer has an open transaction in {topic}", not any(found), found)
        wanted = collections.Counter(f"{number} {number // KEY_COUNT + 1}" if self.client.changelog else str(number)
                                     for number in range(count))
        readings = {"during the faults": live.finish(ends),
                    "afterwards": Reader(bootstrap, "read_committed").finish(ends),
                    "by Server consume": [(each.partition, each.offset, each.value)
                                          for each in self.stage.stored(OUTPUT)]}
        for name, records in readings.items():
            found = collections.Counter(value for _, _, value in records)
            check(f"each input is once in the output as read {name}", found == wanted,
                  f"missing {list(wanted - found)[:10]}, too many {list(found - wanted)[:10]}")
        written = {each[:2] for each in Reader(bootstrap, "read_uncommitted").finish(ends)}
        aborted = written - {each[:2] for each in readings["afterwards"]}
        for place, moment in self.doomed.items():
            check(f"the held transaction is aborted ({moment})", place in aborted, place)
        self.part.notes.append(f"{count} records committed, {len(aborted)} aborted")
