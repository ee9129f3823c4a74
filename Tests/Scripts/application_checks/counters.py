"""A stream processor counts each key's records, and rebuilds the counts from its changelog.

An event has a number, so that the program counts it once even if it gets it twice. For each event the program prints
the number and the key's count. Before it starts again, its files and its input are deleted: only the changelog is left.
"""
import collections
import json
import pathlib
import re
import shutil

from harness import Part, packages
from kafka_checks import messages
from kafka_checks.clients import Confluent
from kafka_checks.logs import leader
from kafka_checks.stage import Stage, write
from kafka_checks.wire import Wire

from .scene import Program, cleaned, disturb, hasten

QUIX_PACKAGES: list[str] = ["quixstreams==3.28.1"]
KEYS: list[str] = [f"key-{number}" for number in range(10)]
# Faust skips the event that it has in hand during a rebalance (its streams.py), so none is sent until it has recovered.
FAUST_READY: str = "Worker ready"


def quix(part: Part) -> None:
    run(part, QUIX_PACKAGES, "changelog__counter--events--default")


def faust(part: Part) -> None:
    # Faust does not run with a newer aiokafka. Its recovery waits for a record at the last offset.
    run(part, ["faust-streaming==0.15.3", "aiokafka==0.12.0"], "counter-seen-changelog")


def run(part: Part, wanted: list[str], changelog: str) -> None:
    python = packages.install(part.name.title(), wanted) / "bin" / packages.PYTHON
    source = pathlib.Path(__file__).resolve().with_name(f"{part.name}_counter.py")
    with part.cluster(3, tls="off") as cluster:
        stage = Stage(cluster)
        stage.add_topic("events")
        with Program(part.name, cluster.folder, [python, "-B", source, stage.settings.bootstrap]) as program:
            counter = Counter(part, stage, program, changelog)
            counter.work("at the start")
            hasten(stage, changelog)
            disturb(stage, changelog, counter.work, counter.resume)
            counter.send("at last", KEYS[:1], forget=True)
            counter.resume("from a changelog that ends in an expired tombstone", ends_in_tombstone=True)
            part.notes.append(f"{counter.holes} holes in the changelog")


class Counter:
    def __init__(self, part: Part, stage: Stage, program: Program, changelog: str) -> None:
        self.part, self.stage, self.program, self.changelog = part, stage, program, changelog
        self.counts: collections.Counter[str] = collections.Counter()
        self.sent = self.holes = 0

    def send(self, when: str, keys: list[str], forget: bool = False) -> None:
        """Sends an event for each key, and checks the counts."""
        wanted, pairs = {}, []
        for number, key in enumerate(keys, self.sent):
            wanted[number] = self.counts[key] = 0 if forget else self.counts[key] + 1
            pairs.append((key, json.dumps({"number": number, "forget": forget})))
        self.sent += len(keys)
        write(Confluent(), self.stage.settings.but(is_idempotent=True), "events", pairs)
        self.program.until(f"the counts {when}", lambda: self.sent - 1 in self.printed())
        printed = self.printed()
        wrong = {number: (printed.get(number), count) for number, count in wanted.items()
                 if printed.get(number) != count}
        self.part.check(f"the counts are right {when}", not wrong, wrong)

    def printed(self) -> dict[int, int]:
        """The first count that was printed for each event."""
        lines = re.findall(r"^counted (\d+) (\d+)\n", self.program.log.read_text(), re.M)
        return {int(number): int(count) for number, count in reversed(lines)}

    def work(self, when: str) -> None:
        for keys in (KEYS * 10, KEYS[::2] * 10):
            self.send(when, keys)

    def resume(self, when: str, ends_in_tombstone: bool = False) -> None:
        self.program.stop()
        shutil.rmtree(self.program.folder / "state", ignore_errors=True)
        with Wire(leader(self.stage.cluster, "events")) as wire:
            wire.must(messages.delete_records("events", self.sent))
        log = cleaned(self.stage, self.changelog)
        self.holes = log.holes
        self.part.check(f"the changelog has one record for each key {when}", len(log.entries) == len(self.counts), log)
        if ends_in_tombstone:
            last = log.entries[-1]
            self.part.check("the last tombstone stays", (last.offset, last.value) == (log.end - 1, None), log)
        readied = self.program.log.read_text().count(FAUST_READY)
        self.program.start()
        if readied:
            self.program.until("the recovery", lambda: self.program.log.read_text().count(FAUST_READY) > readied)
        self.work(f"after a rebuild {when}")
