"""Holds figures against their bounds, for the scripts that measure a cost.

Loads, rounds and statistics are LoadGen's. A script prepares its nodes, and names the options of each side.
"""
import argparse
import json
import math
import os
import pathlib
import select
import shlex
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

from harness import LONG_WAIT_SECONDS, Node

# Takes one sample, and returns one number for each figure.
Sampler = Callable[[], Sequence[float]]
RATE_AND_COST: tuple[str, ...] = ("rate=ops/s", "server CPU=CPU us/op")
# Commands draw their keys from so many.
KEYS: int = 100_000
VALUE: str = "v" * 100
SET: str = f"SET key:__rand_int__ {VALUE}"
GET: str = "GET key:__rand_int__"
# The commands in flight on each of the connections.
DEPTHS: tuple[int, ...] = (1, 16)
CONNECTIONS: int = 64
# The exit status of LoadGen after SIGINT.
INTERRUPTED: int = 130


class Bounds:
    """Prints rows, and remembers whether all were within their bounds."""

    def __init__(self, loadgen: pathlib.Path, rounds: int) -> None:
        # A comparison has at least two blocks.
        self.loadgen, self.blocks, self.holds = loadgen.resolve(), max(rounds, 2), True

    def row(self, name: str, figure: float, detail: str, least: float = 0, most: float = math.inf) -> None:
        holds = least <= figure <= most
        self.holds &= holds
        bound = f"at least {least}" if least else f"at most {most}" if most < math.inf else ""
        print(f"{name:<62} {figure:6.2f}  {bound:<13} {'' if holds else 'MISSED':<6}  {detail}", flush=True)

    def sides(self, load: list[str], base: list[str], sides: Mapping[str, list[str]], least: float = 0,
              most: float = math.inf) -> None:
        """Runs `LoadGen compare run` with a workload and its options, and prints a row for each side."""
        words = ["run", *load]
        for name, options in {"baseline": base, **sides}.items():
            words += ["--side", shlex.join([f"name={name}", *options])]
        self.judge(self.measure(words), load[0], least, most)

    def run(self, words: list[str], until: Callable[[], bool] | None = None) -> dict[str, Any]:
        """Runs `LoadGen run`, and returns its first scenario. The window ends early once `until` is true."""
        with (tempfile.TemporaryFile() as output, tempfile.TemporaryFile() as log,
              subprocess.Popen([self.loadgen, "run", *words, "--json", "--no-write"], stdout=output,
                               stderr=log) as process):
            try:
                while until and process.poll() is None and not until():
                    time.sleep(0.1)
                if until:
                    process.send_signal(signal.SIGINT)
                process.wait(LONG_WAIT_SECONDS)
            finally:
                process.terminate()
            output.seek(0)
            log.seek(0)
            if process.returncode not in (0, INTERRUPTED if until else 0):
                raise RuntimeError(f"LoadGen ended with {process.returncode}:\n{log.read().decode()[-2000:]}")
            report = json.load(output)
        require_correct(report)
        if not report["scenarios"]:
            raise RuntimeError("what the load should run beside was over before LoadGen had started; give it more work")
        return dict(report["scenarios"][0])

    def compare(self, base: Sampler, sides: Mapping[str, Sampler], figures: Sequence[str] = RATE_AND_COST,
                least: float = 0, most: float = math.inf) -> None:
        """As `sides`, where each sample needs a preparation. The bound is for the first figure."""
        words = ["programs", *(f"--figure={figure}" for figure in figures)]
        for number, name in enumerate(["baseline", *sides]):
            # The samplers hold nodes and connections of this process, so the command only asks for a sample.
            words += ["--side", shlex.join([f"name={name}", "sh", "-c", f"echo {number} >asked; exec head -1 sample"])]
        self.judge(self.measure(words, [base, *sides.values()]), figures[0].partition("=")[0], least, most)

    def measure(self, words: list[str], samplers: Sequence[Sampler] = ()) -> dict[str, Any]:
        """Runs `LoadGen compare`, takes the samples that it asks for, and returns its result.json."""
        with tempfile.TemporaryDirectory(prefix="strata-compare-") as name:
            folder = pathlib.Path(name)
            os.mkfifo(folder / "asked")
            os.mkfifo(folder / "sample")
            # A pipe that is open for both directions never waits for its other end.
            with (open(folder / "asked", "r+b", 0) as asked, open(folder / "sample", "r+b", 0) as sample,
                  open(folder / "log", "wb") as log,
                  subprocess.Popen([self.loadgen, "compare", *words, f"--blocks={self.blocks}"], cwd=folder,
                                   stdout=subprocess.DEVNULL, stderr=log) as process):
                try:
                    # select() would fail in a script that holds thousands of connections.
                    requests = select.poll()
                    requests.register(asked, select.POLLIN)
                    while process.poll() is None:
                        if requests.poll(100):
                            figures = samplers[int(asked.readline())]()
                            sample.write(" ".join(map(str, figures)).encode() + b"\n")
                finally:
                    process.terminate()
            if process.returncode:
                raise RuntimeError(f"LoadGen ended with {process.returncode}:\n{(folder / 'log').read_text()[-2000:]}")
            return dict(json.loads(next(folder.glob("Results/compare/*/result.json")).read_bytes()))

    def judge(self, result: dict[str, Any], figure: str, least: float = 0, most: float = math.inf,
              title: str = "{side}") -> None:
        """Prints each side's ratio in the row named `figure`, and below it the medians of its main rows."""
        require_correct(result)
        if not (judged := [row for row in result["rows"] if row["row"] == figure]):
            raise RuntimeError(f"the comparison has no row {figure}")
        for row in judged:
            # LoadGen's ratio is above 1 for the better side. A bound is for the side divided by the baseline.
            ratio = row["ratio"] if row["quantity"] == "ops/s" else 1 / row["ratio"]
            self.row(title.format(side=row["other_side"]), ratio, row["finding"], least, most)
            print("   ", "; ".join(f"{own['row']} {own['other']:,.2f} against {own['baseline']:,.2f} {own['quantity']}"
                                   for own in result["rows"]
                                   if own["other_side"] == row["other_side"] and "detail" not in own), flush=True)
        if failed := [check["check"] for check in result["checks"] if not check["passed"]]:
            print(f"    failed checks (see Docs/Measure/Honesty.md): {', '.join(failed)}", flush=True)

    def status(self, steps: Iterable[Callable[[], None]]) -> int:
        """Runs the steps. Returns 1 if a bound was missed, and 2 if a measurement failed."""
        # An exception ends the nodes and deletes their files on its way out.
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(2))
        try:
            for step in steps:
                step()
        except (OSError, RuntimeError, subprocess.TimeoutExpired) as error:
            print(f"{pathlib.Path(sys.argv[0]).name}: {error}", file=sys.stderr)
            return 2
        return 0 if self.holds else 1


def command_line(description: str | None, rounds: int, sections: Sequence[str] = ()) -> argparse.ArgumentParser:
    """The options that the scripts share."""
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, choices=range(1, 100), default=rounds, metavar="N",
                        help=f"the blocks of each comparison; 1 counts as 2 (default: {rounds})")
    if sections:
        parser.add_argument("--only", nargs="+", choices=sections, default=sections, help="the sections to run")
    return parser


def redis_tool(name: str, node: Node, *words: str, given: bytes = b"") -> str:
    done = subprocess.run([name, "-p", str(node.ports["resp"]), *words], input=given, capture_output=True,
                          timeout=LONG_WAIT_SECONDS)
    if done.returncode:
        raise RuntimeError(f"{name} {' '.join(words)}: {(done.stderr + done.stdout)[-500:]!r}")
    return done.stdout.decode().strip()


def write_keys(node: Node, count: int = KEYS, prefix: str = "key", options: str = "") -> None:
    """Writes the keys that commands draw from."""
    lines = "".join(f"SET {prefix}:{number:012} {VALUE} {options}\r\n" for number in range(count))
    redis_tool("redis-cli", node, "--pipe", given=lines.encode())


def on(node: Node) -> list[str]:
    """The options of a load on this node's cluster."""
    return ["--endpoints", node.address("grpc")]


def commands(depth: int, *options: str) -> list[str]:
    """The workload of commands for random keys, with so many in flight on each connection."""
    return ["command", f"--keys={KEYS}", f"--connections={CONNECTIONS}", f"--clients={CONNECTIONS * depth}",
            "--duration=1", "--warmup=0.3", *options]


def p99_milliseconds(scenario: dict[str, Any]) -> float:
    """Of a paced load. With too few latencies for a p99, it is the next higher quantile, which is their maximum."""
    return min(float(each["seconds"]) for each in scenario["response"]["quantiles"] if each["quantile"] >= 0.99) * 1000


def require_correct(result: dict[str, Any]) -> None:
    """Fails if an operation of a run or a comparison has failed, or if data was wrong."""
    for check in result["checks"]:
        if not check["passed"] and (check.get("is_about_data") or check["check"].endswith("_outcomes")):
            raise RuntimeError(f"{check['check']}: {check['detail']}")
