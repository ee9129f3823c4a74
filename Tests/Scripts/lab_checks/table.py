"""The table: each command on one target, from one generator, from two workers, and from two that meet."""
import contextlib
import json
import re
import secrets
import shlex
import tempfile
import time
from collections.abc import Callable
from typing import NamedTuple

from harness import LONG_WAIT_SECONDS, Part, checks

from .generator import Generator
from .targets import BATCH, TARGETS, Target, requests, total, writes

KEYS = "kv_write --keys 1000 --clients 8"
TOPICS = f"produce --partitions 2 --batch {BATCH}"
WINDOW = "--warmup 0 --duration 2"
#: No run meets the first, and every run meets the second.
MISSED, MET = "--threshold rate>1m", "--threshold rate>1"
#: The commands that take any scenario, and their exit codes. LOAD is the target's kind of load.
SCENARIOS = {
    "keys": (f"run {KEYS} {WINDOW} --rate 200 {MISSED}", 99),
    "topics": (f"run {TOPICS} {WINDOW} --rate 500 {MET}", 0),
    "two loads": (f"run {WINDOW} --load 'LOAD --name a --rate 200 {MET}' "
                  f"--load 'OTHER --name b --rate 400 --start 25% {MISSED}'", 99),
    "sweep": ("sweep LOAD --warmup 0 --duration 1 --rates 200,400 --slo max<20s", 0),
    "search": ("search LOAD --warmup 0 --duration 1 --from 40 --slo max<1us", 99),
}


class Preset(NamedTuple):
    """A command with loads of its own, from one generator."""
    targets: tuple[str, ...]
    #: Steps of the run, and the servers' count of their operations.
    steps: tuple[str, ...]
    measure: Callable[[str], int]
    #: False if the servers also count operations that these steps don't show.
    is_exact: bool = True


def puts(page: str) -> int:
    return requests(page, '"Put"', '"resp"')


def records(page: str, topic: str) -> int:
    return total(page, "strata_topic_produced_records_total", f'topic="{topic}-')


BOTH = ("own", "running")
PRESETS = {
    "suite quick --duration 0.5 --no-failover": Preset(BOTH, ("kv_write",), puts),
    "broker --duration 0.5": Preset(BOTH, ("ingest",), lambda page: records(page, "ingest")),
    "groups --duration 1": Preset(
        BOTH, ("groups",), lambda page: total(page, "strata_committed_commands_total"), False),
    "failover --quick --trials 1 --fault transfer": Preset(BOTH, ("failover",), puts),
    "chaos --duration 5 --faults pause": Preset(("own",), ("chaos",), puts, False),
    "soak --duration 5": Preset(("own",), ("soak",), lambda page: 50 * requests(page, '"Produce"')),
    # It measures idle nodes, after one record for each partition.
    "partitions --partitions 10": Preset(("own",), ("partitions",), lambda page: records(page, "many"), False),
    f"kubernetes --duration 1 --keys 200 --watchers 5 {MISSED}": Preset(
        (*BOTH, "etcd"), ("kubernetes_update",),
        lambda page: requests(page, '"Transaction"') + total(page, "etcd_mvcc_put_total"), False),
}


def run(part: Part, name: str) -> None:
    with TARGETS[name](part) as target:
        for cell in SCENARIOS:
            for team in ("alone", "workers", "meet"):
                part.step(scenario, target, cell, team)
        if part.is_full:
            for team in ([], ["--workers=2"]):
                part.step(comparison, target, team)
            for line in PRESETS:
                part.step(preset, target, line)


def refusal(target: Target, cell: str, team: str) -> str | None:
    if team == "meet" and target.name == "own":
        return "--meet is for generators that load one running cluster"
    if (cell, target.name) in (("keys", "kafka"), ("topics", "redis"), ("topics", "etcd")):
        return f"{target.name}:// takes workloads on"
    return None


def watch(part: Part, case: str, target: Target, generators: list[Generator], before: int,
          measure: Callable[[str], int] = writes, steps: tuple[str, ...] = ()) -> int:
    """Returns the servers' highest count. At no moment may the live figures be ahead of it."""
    counted, ahead, deadline = 0, 0, time.monotonic() + LONG_WAIT_SECONDS
    while True:
        is_over = all(generator.process.poll() is not None for generator in generators)
        live = sum(generator.counted_live(*steps) for generator in generators)
        if (page := target.page(generators[0].process.pid)) is not None:
            # The count of a topic ends with it.
            counted = max(counted, measure(page) - before)
            ahead = max(ahead, live - counted)
        if is_over:
            part.check(f"{case}: the live figures are never ahead of the servers", ahead == 0, ahead)
            return counted
        checks.require(time.monotonic() < deadline, f"{case} does not end: {generators[0].output[-400:]}")
        time.sleep(0.1)


def agrees(target: Target, live: int, counted: int) -> bool:
    """LoadGen stops its own nodes at once, so their last count may be missing."""
    return 0 < counted <= live if target.name == "own" else 0 < counted == live


def scenario(part: Part, target: Target, cell: str, team: str) -> None:
    case, (line, status) = f"{cell}, {team}", SCENARIOS[cell]
    line = line.replace("LOAD", TOPICS if target.name == "kafka" else KEYS)
    words = shlex.split(line.replace("OTHER", KEYS if target.name in ("redis", "etcd") else TOPICS)) + target.options
    with contextlib.ExitStack() as stack:
        board = stack.enter_context(tempfile.TemporaryDirectory())
        words += {"alone": [], "workers": ["--workers=2"], "meet": [f"--meet={secrets.token_hex(4)}/2"]}[team]
        words += [f"--meet-at={board}"] if team == "meet" and target.name not in ("own", "running") else []
        before = writes(target.page(0) or "")
        generators = [stack.enter_context(Generator(part, words)) for _ in range(2 if team == "meet" else 1)]
        counted, first = watch(part, case, target, generators, before), generators[0]
        statuses = {generator.wait() for generator in generators}
        if reason := refusal(target, cell, team):
            return part.check(f"{case} is refused", statuses == {2} and reason in first.output, first.output)
        checks.require(statuses == {status}, f"{case} ends with {statuses}: {first.output[-1500:]}")
        live = sum(generator.counted_live() for generator in generators)
        part.check(f"{case}: the live figures have the servers' count", agrees(target, live, counted), (live, counted))
        labels = set(re.findall(r'generator="(\w+)"', "".join(generator.live for generator in generators)))
        part.check(f"{case}: each generator has its series", len(labels) == (0 if team == "alone" else 2), labels)
        for generator in generators:
            check_report(part, case, generator, live)
            if words[0] == "run":
                check_rows(part, case, generator, live, 2 if team == "meet" else 1)
            else:
                points = generator.report["curve"]["points"]
                part.check(f"{case}: the rates add up", sum(point["counts"]["ok"] for point in points) == live, points)


def check_report(part: Part, case: str, generator: Generator, count: int) -> None:
    part.check(f"{case}: the report's course has that count", generator.counted_in_series() == count,
               (generator.counted_in_series(), count))
    part.check(f"{case}: the data is read back", generator.check("acknowledged_writes_present")["passed"])
    part.check(f"{case}: the results are pushed", total(generator.results, "loadgen_run_info") == 1, generator.results)


def check_rows(part: Part, case: str, generator: Generator, count: int, offers: int) -> None:
    rows, verdict = generator.report["scenarios"], generator.check("threshold")
    part.check(f"{case}: the rows have that count", sum(row["counts"]["ok"] for row in rows) == count, rows)
    offered = [row["offered_per_second"] / offers for row in rows]
    part.check(f"{case}: the offered rates are the totals", offered in ([200], [500], [200, 400]), offered)
    if not verdict["passed"]:
        found = re.fullmatch(r"(b: )?rate>1m: found ([\d.]+)/s", verdict["detail"])
        part.check(f"{case}: the threshold judges the total", found and bool(found[1]) == (len(rows) == 2)
                   and abs(float(found[2]) - rows[-1]["operations_per_second"]) <= 1, (verdict, rows[-1]))


def comparison(part: Part, target: Target, team: list[str]) -> None:
    load = TOPICS if target.name == "kafka" else KEYS
    words = shlex.split(f"compare run --load '{load} --name a --rate 200' {WINDOW} --side '' --side '--rate 400'")
    before = writes(target.page(0) or "")
    with Generator(part, [*words, "--blocks=2", *target.options, *team], pushes=False) as generator:
        checks.require(generator.wait() == 0, generator.output[-1500:])
        stored = json.loads(next(generator.folder.glob("Results/*/*/result.json")).read_text())
        samples = next(row for row in stored["rows"] if row["row"] == "a")["samples"]
        rates = samples["baseline"] + samples["side"]
        part.check(f"compare {team}: has the rates of both sides", len(rates) == 4 and all(rates), rates)
        if page := target.page(0):
            # Operations that end after their window count only for the servers.
            count = writes(page) - before
            part.check(f"compare {team}: the servers did that much", count >= 2 * sum(rates) - 1, (count, rates))


def preset(part: Part, target: Target, line: str) -> None:
    cell, words = PRESETS[line], line.split() + target.options
    words += ["--allow-faults"] if words[0] == "failover" and target.options else []
    for option in ["--workers=2", "--meet=a/2"] + ([] if MISSED in line else ["--threshold=rate>1"]):
        with Generator(part, [*words, option]) as generator:
            part.check(f"{line} {option} is refused", generator.wait() == 2 and "has fixed loads" in generator.output)
    before = cell.measure(target.page(0) or "")
    with Generator(part, words) as generator:
        counted, status = watch(part, line, target, [generator], before, cell.measure, cell.steps), generator.wait()
        if target.name not in cell.targets:
            reason = re.search(r"takes only run, search and|needs the embedded cluster|needs etcd", generator.output)
            return part.check(f"{line} is refused", status == 2 and reason, generator.output)
        checks.require(status == (99 if MISSED in line else 0), f"{line} gives {status}: {generator.output[-1500:]}")
        live, reported = generator.counted_live(*cell.steps), generator.counted_in_series(*cell.steps)
        part.check(f"{line}: the live figures have the report's count", live == reported, (live, reported))
        part.check(f"{line}: and that of the servers", agrees(target, live, counted) if cell.is_exact else counted,
                   (live, counted))
