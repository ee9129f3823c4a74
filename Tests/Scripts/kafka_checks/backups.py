"""Backups that are taken while transactions commit.

Each worker numbers its transactions. Transaction N writes N to every partition of two topics, overwrites the worker's
key in a compacted topic with N, and commits the offset N for the worker's group. Every fifth attempt is aborted.
"""
import collections
import contextlib
import itertools
import pathlib
import signal
import subprocess
import threading
from collections.abc import Iterator

import confluent_kafka
from confluent_kafka import KafkaException, TopicPartition
from harness import STEADY_LEADER, WAIT_SECONDS, Failure, Part, wait

from .clients import Settings
from .stage import Stage

WORKERS: list[str] = [f"worker-{number}" for number in range(4)]
PARTITIONS: list[tuple[str, int]] = [(topic, number) for topic in ("debits", "credits") for number in range(3)]
ABORTED: str = "aborted"
# More than a group's offset ever reaches here: a restore moves an offset back to its partition's end.
INPUT_RECORDS: int = 200_000


class Worker:
    def __init__(self, settings: Settings, name: str, committed: int = 0) -> None:
        self.name: str = name
        self.committed: int = committed
        self.error: Exception | None = None
        self.producer = confluent_kafka.Producer(settings.confluent | {"transactional.id": name, "linger.ms": 0})
        self.consumer = confluent_kafka.Consumer(settings.confluent | {"group.id": name})
        self.producer.init_transactions(WAIT_SECONDS)

    def transact(self, commits: bool = True) -> None:
        number = self.committed + 1
        value = str(number) if commits else ABORTED
        self.producer.begin_transaction()
        for topic, partition in [*PARTITIONS, ("balances", 0)]:
            self.producer.produce(topic, value, self.name, partition)
        offsets = [TopicPartition("input", 0, number if commits else INPUT_RECORDS)]
        self.producer.send_offsets_to_transaction(offsets, self.consumer.consumer_group_metadata(), WAIT_SECONDS)
        if commits:
            self.producer.commit_transaction(WAIT_SECONDS)
            self.committed = number
        else:
            self.producer.flush(WAIT_SECONDS)
            self.producer.abort_transaction(WAIT_SECONDS)

    def run(self, stop: threading.Event) -> None:
        try:
            for attempt in itertools.count(1):
                if stop.wait(0.005):
                    return
                self.transact(commits=attempt % 5 != 0)
        except KafkaException as error:
            self.error = error


@contextlib.contextmanager
def working(stage: Stage) -> Iterator[list[Worker]]:
    workers, stop = [Worker(stage.settings, name) for name in WORKERS], threading.Event()
    threads = [threading.Thread(target=worker.run, args=[stop], daemon=True) for worker in workers]
    for thread in threads:
        thread.start()
    try:
        yield workers
    finally:
        stop.set()
    for thread, worker in zip(threads, workers, strict=True):
        thread.join(WAIT_SECONDS)
        worker.consumer.close()


def progress(workers: list[Worker]) -> dict[str, int]:
    """Waits until each worker has committed some more. Returns what each was told to have committed."""
    def counts() -> dict[str, int]:
        for worker in workers:
            if worker.error:
                raise Failure(f"{worker.name} failed: {worker.error}")
        return {worker.name: worker.committed for worker in workers}

    before = counts()
    wait("more commits", lambda: all(count >= before[name] + 5 for name, count in counts().items()))
    return counts()


class Backup:
    """A running `Server backup`."""

    def __init__(self, stage: Stage, name: str, acknowledged: dict[str, int], node: int = 0) -> None:
        self.folder: pathlib.Path = stage.cluster.folder / name
        self.acknowledged: dict[str, int] = acknowledged
        self.said: str = ""
        self.process = subprocess.Popen(
            [stage.cluster.server, "backup", self.folder, "--endpoint", stage.cluster.nodes[node].address("grpc")],
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def end(self) -> int:
        try:
            self.said = self.process.communicate(timeout=WAIT_SECONDS)[0]
        finally:
            self.process.kill()
        return self.process.wait()

    def signal_in_hold(self, number: signal.Signals) -> None:
        """Sends a signal as soon as a coordinator's copy has begun, which is almost always while commits are held."""
        while self.process.poll() is None and not any(self.folder.glob("__consumer_groups-*")):
            with contextlib.suppress(subprocess.TimeoutExpired):
                self.process.wait(0.001)
        self.process.send_signal(number)


def backups(part: Part) -> None:
    # With four nodes, none has all coordinators or all partitions.
    with part.cluster(4, STEADY_LEADER, tls="off") as cluster:
        stage = Stage(cluster)
        for topic, count in (("debits", 3), ("credits", 3), ("input", 1)):
            stage.add_topic(topic, count)
        stage.command("topics", "create", "balances", "--set", "cleanup.policy=compact",
                      "--set", "max.compaction.lag.ms=200")
        stage.command("produce", "--topic", "input", stdin="-\n" * INPUT_RECORDS)
        with working(stage) as workers:
            taken = take_backups(part, stage, workers)
        part.notes.append(f"{sum(worker.committed for worker in workers)} transactions")
        part.check("no worker has failed", not any(worker.error for worker in workers), [w.error for w in workers])
        acknowledged = {worker.name: worker.committed for worker in workers}
        # This ends the producers.
        workers.clear()
        taken.append(outlast_node(part, stage, acknowledged))
        for node in cluster.nodes:
            node.kill()
        for backup in taken:
            part.step(check_restored, backup)


def take_backups(part: Part, stage: Stage, workers: list[Worker]) -> list[Backup]:
    taken: list[Backup] = []

    def finish(*running: Backup) -> None:
        for backup in running:
            is_whole = backup.end() == 0
            part.check(f"the backup '{backup.folder.name}' succeeds", is_whole, backup.said)
            taken.extend([backup] * is_whole)

    finish(Backup(stage, "alone", progress(workers)))
    acknowledged = progress(workers)
    finish(*(Backup(stage, f"at once {node}", acknowledged, node) for node in (1, 2)))

    interrupted = Backup(stage, "interrupted", progress(workers))
    interrupted.signal_in_hold(signal.SIGTERM)
    # It may have been faster than the signal.
    is_whole = interrupted.end() == 0 or (interrupted.folder / "backup.json").exists()
    part.check("an interrupted backup says so and removes its files",
               is_whole or "was interrupted" in interrupted.said and not any(interrupted.folder.iterdir()),
               interrupted.said)

    killed = Backup(stage, "killed", progress(workers))
    killed.signal_in_hold(signal.SIGKILL)
    killed.end()
    finish(Backup(stage, "after a killed one", progress(workers)))

    progress(workers)
    return taken


def outlast_node(part: Part, stage: Stage, acknowledged: dict[str, int]) -> Backup:
    """No worker runs meanwhile: librdkafka can wait for ever for a group's coordinator whose node has died."""
    backup = Backup(stage, "without a node", acknowledged, node=1)
    backup.signal_in_hold(signal.SIGSTOP)
    stage.node.kill()
    backup.process.send_signal(signal.SIGCONT)
    part.check("a backup outlasts the death of a node", backup.end() == 0, backup.said)
    return backup


def check_restored(part: Part, backup: Backup) -> None:
    name = backup.folder.name
    with part.cluster(1, start=False, tls="off") as cluster:
        stage = Stage(cluster)
        node = stage.node
        subprocess.run([cluster.server, "restore", backup.folder, "--data", node.data, "--id", node.name,
                        "--address", node.address("grpc")], check=True, stdout=subprocess.DEVNULL, timeout=WAIT_SECONDS)
        cluster.start()
        # A plain record behind everything can be read only once no transaction before it is open.
        for topic, partition in [*PARTITIONS, ("balances", 0)]:
            stage.command("produce", "--topic", topic, "--partition", partition, "--key", "end", "--message", "0")
        wait(f"the open transactions of '{name}' to end", lambda: len(values(stage)["end"]) == len(PARTITIONS) + 1)
        counts = compare(part, stage, name)
        part.check(f"'{name}' has what was acknowledged before",
                   all(counts[worker] >= count for worker, count in backup.acknowledged.items()),
                   (counts, backup.acknowledged))
        for worker in (Worker(stage.settings, worker, counts[worker]) for worker in WORKERS):
            worker.transact()
            worker.consumer.close()
        expected = {worker: count + 1 for worker, count in counts.items()}
        gauges = ("strata_transactions_open", "strata_transaction_oldest_open_seconds")
        part.eventually(f"nothing stays open in '{name}'", lambda: not any(node.metric(gauge) for gauge in gauges))
        part.check(f"the workers go on in '{name}'", compare(part, stage, name) == expected, expected)


def values(stage: Stage) -> dict[str, dict[tuple[str, int], list[str | None]]]:
    """The committed values, by key and by partition."""
    found: dict[str, dict[tuple[str, int], list[str | None]]] = collections.defaultdict(dict)
    for topic in ("debits", "credits", "balances"):
        for record in stage.stored(topic):
            found[record.key].setdefault((topic, record.partition), []).append(record.value)
    return found


def compare(part: Part, stage: Stage, name: str) -> dict[str, int]:
    """Checks that partitions and offsets agree on each worker's transactions, and returns how many there are."""
    counts = {}
    for worker, found in values(stage).items():
        if worker not in WORKERS:
            continue
        counts[worker] = count = len(found[PARTITIONS[0]])
        numbers = [str(number + 1) for number in range(count)]
        ends = {place: (len(held), held[-2:]) for place, held in found.items()}
        part.check(f"'{name}' has each transaction of {worker} whole and once",
                   all(found.get(place) == numbers for place in PARTITIONS), ends)
        balances = found.get(("balances", 0), [])
        part.check(f"'{name}' has the last balance of {worker}",
                   balances[-1:] == numbers[-1:] and ABORTED not in balances, ends)
        consumer = confluent_kafka.Consumer(stage.settings.confluent | {"group.id": worker})
        with contextlib.closing(consumer):
            (offset,) = consumer.committed([TopicPartition("input", 0)], WAIT_SECONDS)
        part.check(f"'{name}' has the offset of {worker} that fits", offset.offset == count, (offset, count))
    return counts
