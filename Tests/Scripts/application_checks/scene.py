"""What the programs share: a process with a log, the wait for the cleaner, and the faults."""
import pathlib
import signal
import subprocess
import sys
from collections.abc import Callable
from typing import Any

from harness import WAIT_SECONDS, Failure, wait
from kafka_checks.logs import Log, leader, log_of, newest
from kafka_checks.stage import Stage

# A JVM on a busy machine starts slowly, and a group may first wait for a member's session to end.
PROGRAM_WAIT_SECONDS: int = 3 * WAIT_SECONDS


class Program:
    """A process that runs in `folder` until the end of its `with` block. After a failure its log's end is shown."""

    def __init__(self, name: str, folder: pathlib.Path, words: list[object], stop_signal: int = signal.SIGTERM,
                 **options: Any) -> None:
        self.name, self.folder, self.words, self.stop_signal, self.options = name, folder, words, stop_signal, options
        self.log: pathlib.Path = folder / f"{name}.log"

    def __enter__(self) -> "Program":
        self.start()
        return self

    def __exit__(self, kind: object, *_: object) -> None:
        if kind:
            lines = self.log.read_text(errors="replace").splitlines()[-40:]
            print(f"--- the log of {self.name}", *(line[:300] for line in lines), sep="\n", file=sys.stderr)
        self.process.kill()
        self.process.wait()

    def start(self) -> None:
        # No variable may lead a program to another broker or to its vendor's service.
        with self.log.open("a") as log:
            self.process = subprocess.Popen(list(map(str, self.words)), cwd=self.folder, env={"LANG": "C.UTF-8"},
                                            stdin=subprocess.DEVNULL, stdout=log, stderr=log, **self.options)

    def stop(self) -> None:
        self.process.send_signal(self.stop_signal)
        self.process.wait(PROGRAM_WAIT_SECONDS)

    def until(self, what: str, condition: Callable[[], Any]) -> Any:
        """Waits, but not for a program that has ended."""
        def holds() -> Any:
            if self.process.poll() is not None:
                raise Failure(f"{self.name} ended with status {self.process.returncode} before {what}")
            return condition()
        return wait(f"{what} ({self.name})", holds, PROGRAM_WAIT_SECONDS)


def hasten(stage: Stage, topic: str) -> None:
    """Has a program's own topic cleaned within seconds instead of days."""
    stage.command("topics", "alter", topic, "--set", "max.compaction.lag.ms=1000", "--set", "delete.retention.ms=100")


def cleaned(stage: Stage, topic: str) -> Log:
    """Waits until the topic has holes, and no two records with one key, and no tombstone but at its end."""
    def clean_log() -> Log | None:
        log = log_of(stage.cluster, topic)
        is_clean = log.entries == newest(log.entries) and all(each.value is not None for each in log.entries[:-1])
        return log if log.holes and is_clean else None
    return wait(f"{topic} to be cleaned", clean_log)


def disturb(stage: Stage, topic: str, work: Callable[[str], None], resume: Callable[[str], None]) -> None:
    """Kills the leader of `topic`, and later restarts all nodes in turn.

    `work` gives the running program new input and checks its output. `resume` starts it again after cleaning.
    Both get the moment, for their messages.
    """
    killed = leader(stage.cluster, topic)
    killed.kill()
    work("after the leader was killed")
    resume("without the leader")
    killed.start()
    killed.wait_until_ready()
    for node in stage.cluster.nodes:
        node.restart()
        work(f"after the restart of {node.name}")
    resume("after the rolling restart")
