"""The main loop of a check. A check has parts, and a part has cases. A failure never keeps the others from running.

    options = checks.parser(__doc__, PARTS).parse_args()
    checks.run(options, {name: (PARTS[name], argument) for name in options.only or PARTS})

Each part runs in a forked process, so that parts can run side by side. A check must therefore start no thread, and open
no gRPC channel, before it calls `run`.
"""
import argparse
import contextlib
import multiprocessing.connection
import os
import pathlib
import shutil
import signal
import sys
import threading
import time
import traceback
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from typing import Any, NoReturn

from .nodes import Cluster, Words
from .waiting import WAIT_SECONDS, Failure, wait

# A function that takes a `Part`, and then its other arguments.
Step = tuple[Any, ...]


class Part:
    """Counts the cases of one part. Its `notes` are printed with the counts."""

    def __init__(self, name: str, server: str, is_full: bool) -> None:
        self.name, self.server, self.is_full = name, server, is_full
        self.passed, self.failed = 0, 0
        self.notes: list[str] = []

    def check(self, case: str, holds: object, found: object = "") -> None:
        if holds:
            self.passed += 1
        else:
            self._fail(case, str(found).strip()[:400])

    def _fail(self, case: str, found: str) -> None:
        self.failed += 1
        print(f"  FAILED {self.name}: {case}: {found}", file=sys.stderr, flush=True)

    def expect(self, case: str, outcome: Any, *verdicts: str) -> None:
        self.check(f"{case} should be {' or '.join(verdicts)}", outcome.verdict in verdicts, outcome)

    def eventually(self, case: str, condition: Callable[[], object], seconds: float = WAIT_SECONDS) -> None:
        try:
            self.check(case, wait("it", condition, seconds))
        except Failure as error:
            self.check(case, False, error)

    def step(self, function: Callable[..., object], *arguments: object) -> object:
        """Returns function(part, *arguments). An exception counts as one failed case."""
        try:
            return function(self, *arguments)
        except Exception as error:
            if not isinstance(error, Failure):
                traceback.print_exc()
            self._fail(f"{function.__name__} runs to its end", str(error).strip()[:4000])
            return None

    def side_by_side(self, steps: Iterable[Step]) -> None:
        """Runs all steps at once, in threads, because they mostly wait."""
        threads = [threading.Thread(target=self.step, args=step, daemon=True) for step in steps]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()

    @contextlib.contextmanager
    def cluster(self, nodes: int, flags: Words = (), start: bool = True, tls: str = "require",
                auth: str | None = None) -> Iterator[Cluster]:
        """A cluster whose logs are shown if a case fails."""
        failed = self.failed
        with Cluster(self.server, nodes, flags, tls, auth) as cluster:
            if start:
                cluster.start()
            yield cluster
            if self.failed > failed:
                cluster.show_logs(lines=10)


def fail(message: object) -> NoReturn:
    """Ends the script with status 1."""
    sys.exit(f"** {pathlib.Path(sys.argv[0]).name}: {message}")


def require(condition: object, message: object) -> None:
    """For a case without which the rest of its part makes no sense."""
    if not condition:
        raise Failure(message)


def parser(description: str | None, parts: Collection[str], jobs: int = 1,
           timed: Collection[str] = ()) -> argparse.ArgumentParser:
    """The options that every check has.

    `jobs` is how many parts run at once by default. The `timed` parts compare times with bounds, so they run alone.
    """
    def program(path: str) -> str:
        if not shutil.which(path):
            made.error(f"{path} is not a program; name a built Server, such as .build/debug/Server")
        return path

    made = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    made.add_argument("server", type=program)
    made.add_argument("--only", action="append", choices=parts, help="run this part; may be repeated")
    made.add_argument("--jobs", type=int, default=jobs, metavar="N", help=f"parts that run at once (default: {jobs})")
    made.set_defaults(timed=None, timed_parts=timed)
    if timed:
        made.add_argument("--timed", choices=("only", "skip"),
                          help=f"the parts that need an idle machine: {', '.join(timed)}")
    return made


def run(options: argparse.Namespace, parts: Mapping[str, Step], is_full: bool = True,
        advice: str = "repeat a part with --only") -> list[Any]:
    """Runs each part and prints one line for it. Returns the parts' results, or ends the script if one has failed."""
    timed = [name for name in parts if name in options.timed_parts and options.timed != "skip"]
    others = [name for name in parts if name not in options.timed_parts and options.timed != "only"]
    if options.jobs < 1 or not timed + others:
        fail("these options leave nothing to run")
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, _stop)
    with contextlib.closing(_Processes()) as processes:
        for name in others + timed:
            processes.wait_until_fewer_than(1 if name in timed else options.jobs)
            processes.start(Part(name, options.server, is_full), parts[name])
        processes.wait_until_fewer_than(1)
    if processes.failed:
        fail(f"failed: {', '.join(processes.failed)}; {advice}")
    return processes.results


def _stop(*_: object) -> None:
    """The exception ends the servers on its way out. A second signal must not interrupt that."""
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: None)
    fail("stopped")


class _Processes:
    """The parts that are running. Each sends its result through a pipe, and its exit status is its verdict."""

    def __init__(self) -> None:
        self.failed: list[str] = []
        self.results: list[Any] = []
        self._running: dict[Any, multiprocessing.process.BaseProcess] = {}

    def start(self, part: Part, step: Step) -> None:
        receiver, sender = multiprocessing.Pipe(duplex=False)
        with sender:
            process = multiprocessing.get_context("fork").Process(None, _run_part, part.name, (part, step, sender.send))
            process.start()
        self._running[receiver] = process

    def wait_until_fewer_than(self, count: int) -> None:
        while len(self._running) >= count:
            receiver: Any = multiprocessing.connection.wait(self._running)[0]
            process = self._running[receiver]
            with receiver, contextlib.suppress(EOFError):
                self.results.append(receiver.recv())
            process.join()
            del self._running[receiver]
            if process.exitcode:
                self.failed.append(process.name + ("" if process.exitcode == 1 else f" (status {process.exitcode})"))

    def close(self) -> None:
        for process in self._running.values():
            process.terminate()
        for process in self._running.values():
            process.join()


def _run_part(part: Part, step: Step, send: Callable[[object], None]) -> None:
    begin = time.monotonic()
    result = part.step(*step)
    # A part that only uses `require` counts no cases.
    cases = f"{part.passed} of {part.passed + part.failed} cases" if part.passed or part.failed else "passed"
    times = f"{time.monotonic() - begin:.0f} s ({sum(os.times()[:4]):.0f} s of processor time)"
    print("; ".join([f"{part.name}: {cases} in {times}", *part.notes]), flush=True)
    send(result)
    sys.exit(1 if part.failed else 0)
