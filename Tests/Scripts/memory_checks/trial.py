"""One run of the check: prepares a cluster, runs all loads, lets the nodes rest, and reads everything back.

Each load has a forked process, so that none waits for another's turn in Python. This process must therefore have no
thread when it starts them, and never opens a gRPC channel.
"""
import contextlib
import dataclasses
import multiprocessing
import os
import shutil
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable, Collection, Iterator

from harness import LONG_WAIT_SECONDS, Cluster, Failure, Node, Part, wait
from harness.checks import require
from kafka_checks.stage import Stage

from . import keys, records, small
from .control_groups import ControlGroup, limited
from .figures import MIB, History, resident_bytes
from .scene import LARGE, LEAVES, PARTITIONS, RANGE_KEYS, RETURNS, SMALL, Leaders, Scene, Tally, sleep_until

# The nodes share their processors with each other and with the loads, so a long pause must cause no election.
FLAGS: list[str] = ["--history", "on", "--election-timeout", "5000", "--stall-limit", "60000"]
DISK_BYTES_MIN: int = 10 << 30
SAMPLE_SECONDS, LINE_SECONDS = 0.5, 10


def backup(scene: Scene) -> Tally:
    """It begins when the absent node returns, and may end after the other loads."""
    sleep_until(scene.moment(RETURNS))
    folder = scene.cluster.folder / "backup"
    scene.cluster.command("backup", folder, "--endpoint", scene.endpoints)
    require((folder / "backup.json").exists(), "the backup has no backup.json")
    size = sum(file.stat().st_size for file in folder.rglob("*"))
    shutil.rmtree(folder)
    return Tally("MB", needed=records.BACKLOG, done=size // 1_000_000)


TIMED: dict[str, Callable[[Scene], Tally]] = {"small-keys": small.small_keys, "small-records": small.small_records}
HEAVY: dict[str, Callable[[Scene], Tally]] = {
    "producers": records.producers, "kafka-consumers": records.kafka_consumers,
    "grpc-consumers": records.grpc_consumers, "kafka-stalled": records.kafka_stalled,
    "grpc-stalled": records.grpc_stalled, "ranges": keys.ranges, "backup": backup}
OPTIONAL: list[str] = [*HEAVY, "absence"]


class Load:
    """A load in a process group of its own, which also holds the programs that it starts."""

    def __init__(self, work: Callable[[Scene], Tally], scene: Scene) -> None:
        def run() -> None:
            os.setpgid(0, 0)
            try:
                sender.send(dataclasses.replace(work(scene), processor_seconds=sum(os.times()[:4])))
            except (Failure, subprocess.TimeoutExpired) as error:
                sender.send(Tally("results", needed=1, wrong=[str(error)]))

        self._receiver, sender = multiprocessing.Pipe(duplex=False)
        with sender:
            self._process = multiprocessing.get_context("fork").Process(target=run)
            self._process.start()
        os.setpgid(self._process.pid, self._process.pid)

    @property
    def has_ended(self) -> bool:
        return self._receiver.poll()

    def tally(self) -> Tally:
        with contextlib.suppress(EOFError):
            if self.has_ended:
                return self._receiver.recv()
        return Tally("results", needed=1, wrong=["the load has crashed, or hangs"])

    def close(self) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self._process.pid, signal.SIGKILL)
        self._process.join()
        self._receiver.close()


class Trial:
    def __init__(self, part: Part, cluster: Cluster, groups: dict[Node, ControlGroup]) -> None:
        self.history: History = History(cluster.nodes)
        self._part: Part = part
        self._cluster: Cluster = cluster
        self._groups: dict[Node, ControlGroup] = groups
        self._away: Node | None = None
        self._begin: float = time.monotonic()

    def say(self, text: str) -> None:
        sizes = ", ".join(str(resident_bytes(node) // MIB) for node in self._cluster.nodes)
        print(f"  {self._part.name} {time.monotonic() - self._begin:4.0f} s: {text}; {sizes} MiB resident", flush=True)

    def require_living_nodes(self) -> None:
        for node in self._cluster.nodes:
            require(node not in self._groups or not self._groups[node].kills, f"{node.name} was killed at its limit")
            require(node is self._away or node.is_running(), f"{node.name} ended with {node.process.returncode}")

    def wait_for_replicas(self) -> None:
        def are_whole() -> bool:
            self.require_living_nodes()
            return not any(node.metric(f"strata_partitions_{state}") for node in self._cluster.nodes
                           for state in ("leaderless", "under_replicated"))
        wait("all partitions to have a leader and all replicas", are_whole, LONG_WAIT_SECONDS, pause_seconds=1)

    def keys_leader(self) -> Node:
        return wait("a leader of the keys", lambda: next(
            (node for node in self._cluster.nodes if node.must("GET", "/status").json()["isLeader"]), None))

    def prepare(self, rest_seconds: float) -> records.Batches:
        """Measures the idle nodes with their partitions and keys, and then writes the backlog."""
        self._cluster.start()
        for topic, partitions in ((SMALL, 1), (LARGE, PARTITIONS)):
            Stage(self._cluster).add_topic(topic, partitions)
        keys.write_keys(self.keys_leader())
        self.wait_for_replicas()
        self.say(f"{PARTITIONS} partitions and {RANGE_KEYS} keys exist")
        time.sleep(rest_seconds)
        self.history.note("idle")
        backlog = records.write_backlog(self._cluster)
        self.say(f"{len(backlog)} batches are written")
        return backlog

    def load(self, seconds: int, without: Collection[str]) -> dict[str, Tally]:
        keys_leader = self.keys_leader()
        # The small clients should measure the load, and not a change of their leaders.
        with Leaders(self._cluster, SMALL).of(0) as small_leader:
            follower = next(node for node in self._cluster.nodes if node not in (keys_leader, small_leader))
        scene = Scene(self._cluster, keys_leader, time.monotonic() + 1, seconds)
        events = [(scene.moment(LEAVES), self._leave), (scene.moment(RETURNS), self._return)]
        events, next_line = [] if "absence" in without else events, scene.begin + LINE_SECONDS
        with contextlib.ExitStack() as stack:
            loads = {name: stack.enter_context(contextlib.closing(Load(work, scene)))
                     for name, work in (TIMED | HEAVY).items() if name not in without}
            while (now := time.monotonic()) < scene.moment(1) + LONG_WAIT_SECONDS:
                self.require_living_nodes()
                if not (running := [name for name, load in loads.items() if not load.has_ended]):
                    break
                if events and now >= events[0][0]:
                    events.pop(0)[1](follower)
                if now >= next_line:
                    waits = f", waiting for {', '.join(running)}" if scene.is_over else ""
                    self.say(f"{now - scene.begin:.0f} s of load{waits}")
                    next_line = now + LINE_SECONDS
                self.history.look_for_peaks()
                sleep_until(now + SAMPLE_SECONDS)
            return {name: load.tally() for name, load in loads.items()}

    def _leave(self, node: Node) -> None:
        self.say(f"{node.name} leaves")
        self._away = node
        node.process.terminate()

    def _return(self, node: Node) -> None:
        self.say(f"{node.name} returns")
        node.stop()
        self._part.check(f"{node.name} stops in order", node.process.returncode == 0, node.process.returncode)
        node.start()
        self._away = None

    def read_back(self, backlog: records.Batches, tallies: dict[str, Tally]) -> None:
        self.wait_for_replicas()
        produced = tallies["producers"].batches if "producers" in tallies else {}
        self._part.check("no offset is acknowledged twice", not backlog.keys() & produced.keys())
        for topic, batches in ((LARGE, backlog | produced), (SMALL, tallies["small-records"].batches)):
            lost = records.lost(self._cluster, topic, batches)
            self._part.check(f"the {len(batches)} acknowledged batches of {topic} are stored", not lost, lost)
        pairs = dict([*map(keys.pair, range(RANGE_KEYS)), *map(small.pair, range(tallies["small-keys"].done))])
        lost = keys.lost(self.keys_leader(), pairs)
        self._part.check(f"the {len(pairs)} acknowledged keys are stored", not lost, lost)
        self.say("everything is read back")


@contextlib.contextmanager
def _trial(part: Part, limit_bytes: int | None) -> Iterator[Trial]:
    folder = tempfile.gettempdir()
    kind = subprocess.run(["stat", "-f", "-c", "%T", folder], capture_output=True, text=True, check=True).stdout.strip()
    require(kind not in ("tmpfs", "ramfs"), f"files in {folder} count as memory; name a folder on a disk in TMPDIR")
    require(shutil.disk_usage(folder).free >= DISK_BYTES_MIN, f"{folder} needs {DISK_BYTES_MIN >> 30} GiB of free disk")
    require(shutil.which("kcat"), "kcat is missing; run Scripts/setup --tests")
    with part.cluster(3, FLAGS, start=False, tls="off") as cluster, contextlib.ExitStack() as stack:
        groups = {node: stack.enter_context(limited(node, limit_bytes)) for node in cluster.nodes if limit_bytes}
        made = Trial(part, cluster, groups)
        # The figures also explain a failure.
        stack.callback(made.history.show)
        yield made


def trial(part: Part, limit_bytes: int | None, seconds: int, rest: int, without: Collection[str]) -> dict[str, float]:
    """Returns the p99 of each small client, in seconds."""
    with _trial(part, limit_bytes) as run:
        backlog = run.prepare(rest / 2)
        tallies = run.load(seconds, without)
        for name, tally in tallies.items():
            print(f"  {name}: {tally}", flush=True)
            part.check(f"{name} makes progress", tally.done >= tally.needed, tally)
            part.check(f"{name} gets right answers", not tally.wrong, tally.wrong[:3])
        if limit_bytes:
            time.sleep(rest)
            run.history.note("after")
            run.history.judge(part, limit_bytes)
        run.read_back(backlog, tallies)
        run.require_living_nodes()
        return {name: tallies[name].percentile(0.99) for name in TIMED if tallies[name].seconds}
