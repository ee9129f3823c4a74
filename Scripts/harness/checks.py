"""The main loop of a check. A check has parts, and a part has cases. A failure never keeps the others from running.

    options = checks.parser(__doc__, PARTS).parse_args()
    checks.run(options, {name: (PARTS[name], argument) for name in options.only or PARTS})
"""
import argparse
import contextlib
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

    def step(self, function: Callable[..., object], *arguments: object) -> None:
        """Calls function(part, *arguments). An exception counts as one failed case."""
        try:
            function(self, *arguments)
        except Exception as error:
            if not isinstance(error, Failure):
                traceback.print_exc()
            self._fail(f"{function.__name__} runs to its end", str(error).strip()[:4000])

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


def parser(description: str | None, parts: Collection[str]) -> argparse.ArgumentParser:
    """The options that every check has."""
    def program(path: str) -> str:
        if not shutil.which(path):
            made.error(f"{path} is not a program; name a built Server, such as .build/debug/Server")
        return path

    made = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    made.add_argument("server", type=program)
    made.add_argument("--only", action="append", choices=parts, help="run this part; may be repeated")
    return made


def run(options: argparse.Namespace, parts: Mapping[str, Step], is_full: bool = True,
        advice: str = "repeat a part with --only") -> None:
    """Runs each part and prints one line for it. Ends the script afterwards if a part has failed."""
    # An exception ends the servers on its way out.
    signal.signal(signal.SIGTERM, lambda *_: fail("stopped"))
    failed = [name for name, step in parts.items() if not _passes(Part(name, options.server, is_full), step)]
    if failed:
        fail(f"failed: {', '.join(failed)}; {advice}")


def _passes(part: Part, step: Step) -> bool:
    begin = time.monotonic()
    part.step(*step)
    # A part that only uses `require` counts no cases.
    cases = f"{part.passed} of {part.passed + part.failed} cases" if part.passed or part.failed else "passed"
    print("; ".join([f"{part.name}: {cases} in {time.monotonic() - begin:.0f} s", *part.notes]), flush=True)
    return not part.failed
