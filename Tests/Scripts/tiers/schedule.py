"""Runs jobs side by side, each with a log of its own. A failure stops only the jobs that need the failed one."""
import contextlib
import dataclasses
import enum
import functools
import os
import pathlib
import re
import signal
import subprocess
import time
from collections.abc import Callable, Sequence

REPORT_SECONDS = 60
GRACE_SECONDS = 10
SHOWN_LINES_MAX = 60
TROUBLE = re.compile(r"✘|[Ee]rror:|FAIL|SURVIVED|Fatal|^\*\* (?!\d+% built)")


class Lane(enum.Enum):
    """What a job needs of the machine."""
    BUILD = "holds SwiftPM's lock and all processors, at a low priority"
    COMPUTE = "needs processors, at a low priority"
    WAIT = "mostly waits for servers"
    ALONE = "compares times with bounds, so nothing runs beside it"


@dataclasses.dataclass(frozen=True, eq=False)
class Job:
    name: str
    lane: Lane
    #: A line of shell, which runs in the repository's root.
    line: str
    needs: Sequence["Job"] = ()
    minutes_max: int = 30
    #: How many of its lane's places it takes.
    places: int = 1
    #: The part of the release check that it belongs to.
    part: str = ""
    #: Makes further jobs once this one has passed, as when a build must exist before its suites can be listed.
    then: Callable[[], Sequence["Job"]] = tuple


@dataclasses.dataclass(frozen=True)
class Outcome:
    job: Job
    #: Why the job did not pass; empty if it did.
    failure: str
    seconds: float = 0
    processor_seconds: float = 0
    output: str = ""


@functools.cache
def low_priority() -> list[str]:
    """The threads of Swift's programs raise their priority again if they may, so root gives up that right."""
    words = ["nice", "-n", "10", "setpriv", "--bounding-set=-sys_nice", "--inh-caps=-sys_nice"]
    return words if subprocess.run([*words, "true"], stderr=subprocess.DEVNULL).returncode == 0 else words[:3]


class Running:
    """A job's processes, which form a group so that all of them can be ended."""

    def __init__(self, job: Job, logs: pathlib.Path) -> None:
        self.job, self._began = job, time.monotonic()
        self._log = logs / (re.sub(r"[^\w.]+", "-", job.name) + ".log")
        priority = low_priority() if job.lane in (Lane.BUILD, Lane.COMPUTE) else []
        with self._log.open("wb") as log:
            self._process = subprocess.Popen(
                [*priority, "bash", "-euo", "pipefail", "-c", job.line],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, process_group=0)

    @property
    def seconds(self) -> float:
        return time.monotonic() - self._began

    @property
    def progress(self) -> str:
        """The job's name, with the last line in which a build said how far it is."""
        said = re.findall(r"^\*\* (\d+% built.*)", self._log.read_text(errors="replace"), re.M)
        return f"{self.job.name} ({said[-1] if said else f'{self.seconds:.0f} s'})"

    def poll(self) -> Outcome | None:
        if self.seconds > 60 * self.job.minutes_max:
            self.end()
            return self._outcome(f"did not end within {self.job.minutes_max} minutes", 0)
        pid, status, usage = os.wait4(self._process.pid, os.WNOHANG)
        if pid == 0:
            return None
        self._process.returncode = code = os.waitstatus_to_exitcode(status)
        self._signal(signal.SIGKILL)
        return self._outcome(f"ended with {code}" if code else "", usage.ru_utime + usage.ru_stime)

    def end(self) -> None:
        """Gives the processes time to remove their mounts and folders, then kills what is left."""
        deadline = time.monotonic() + GRACE_SECONDS
        self._signal(signal.SIGTERM)
        while (self._process.poll() is None or self._signal(0)) and time.monotonic() < deadline:
            time.sleep(0.1)
        self._signal(signal.SIGKILL)

    def _signal(self, number: int) -> bool:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self._process.pid, number)
            return True
        return False

    def _outcome(self, failure: str, processor_seconds: float) -> Outcome:
        return Outcome(
            self.job, failure and f"{failure}; see {self._log}", self.seconds, processor_seconds,
            self._log.read_text(errors="replace"))


def with_needs(jobs: Sequence[Job]) -> list[Job]:
    """Each job once, behind those that it needs."""
    return list(dict.fromkeys(each for job in jobs for each in [*with_needs(job.needs), job]))


def next_job(waiting: Sequence[Job], running: Sequence[Job], waits_max: int) -> Job | None:
    """The first job that may start now. Jobs that run alone, and what they need, go before all others."""
    first = with_needs([job for job in [*running, *waiting] if job.lane is Lane.ALONE])
    ready = [job for job in waiting if not any(need in waiting or need in running for need in job.needs)]
    if first:
        return None if running else next((job for job in ready if job in first), None)
    for job in ready:
        taken = sum(other.places for other in running if other.lane is job.lane)
        if taken == 0 or job.lane is Lane.WAIT and taken + job.places <= waits_max:
            return job
    return None


def excerpt(outcome: Outcome) -> str:
    """The lines of a failed job that name the trouble, and its last ones."""
    lines = outcome.output.splitlines()
    named = [line for line in lines[:-SHOWN_LINES_MAX] if TROUBLE.search(line)]
    return "".join(f"   {line[:2000]}\n" for line in named[:SHOWN_LINES_MAX] + lines[-SHOWN_LINES_MAX:])


def run(jobs: Sequence[Job], logs: pathlib.Path, waits_max: int,
        on_end: Callable[[Sequence[Outcome], Sequence[Job]], None] = lambda *_: None) -> list[Outcome]:
    """Runs the jobs and what they need. `on_end` gets the outcomes so far, and the jobs that have not ended."""
    logs.mkdir(parents=True, exist_ok=True)
    waiting, began = with_needs(jobs), time.monotonic()
    running: list[Running] = []
    outcomes: list[Outcome] = []
    last_report = began

    def finish(outcome: Outcome) -> None:
        outcomes.append(outcome)
        print(f"** {time.monotonic() - began:5.0f} s  {'FAILED' if outcome.failure else 'passed'}  {outcome.job.name}  "
              f"({outcome.seconds:.0f} s, {outcome.processor_seconds:.0f} s of processor) {outcome.failure}".rstrip(),
              flush=True)
        if not outcome.failure:
            waiting.extend(dataclasses.replace(job, part=outcome.job.part) for job in outcome.job.then())
        else:
            print(excerpt(outcome), end="", flush=True)
            while job := next((job for job in waiting if outcome.job in job.needs), None):
                waiting.remove(job)
                finish(Outcome(job, f"did not run, since it needs {outcome.job.name}"))
        on_end(outcomes, waiting + [each.job for each in running])

    try:
        while waiting or running:
            while job := next_job(waiting, [each.job for each in running], waits_max):
                waiting.remove(job)
                running.append(Running(job, logs))
            time.sleep(0.05)
            for each in list(running):
                if outcome := each.poll():
                    running.remove(each)
                    finish(outcome)
            if running and time.monotonic() - last_report > REPORT_SECONDS:
                last_report = time.monotonic()
                print(f"** {last_report - began:5.0f} s  {len(waiting)} jobs wait for "
                      + "; ".join(each.progress for each in running), flush=True)
    finally:
        for each in running:
            each.end()
    return outcomes
