"""Runs parts of the release check, records their passes, and ends with a table."""
import pathlib
from collections.abc import Mapping, Sequence

from . import schedule
from .passes import Cost, Passes
from .schedule import Job, Outcome


def run(parts: Mapping[str, Sequence[Job]], passes: Passes, skips_passed: bool, logs: pathlib.Path,
        waits_max: int) -> list[Outcome]:
    """A part's cost is the sum of its jobs' costs, without the builds that parts share."""
    rows: dict[str, tuple[str, Cost]] = {}
    if obstacle := passes.obstacle():
        print(f"** passes are neither used nor recorded: {obstacle}", flush=True)
    elif skips_passed:
        rows = {name: ("passed earlier", cost) for name in parts if (cost := passes.cost(name))}

    def close_parts(outcomes: Sequence[Outcome], pending: Sequence[Job]) -> None:
        for name in parts.keys() - rows.keys() - {job.part for job in pending}:
            own = [outcome for outcome in outcomes if outcome.job.part == name]
            cost = Cost(sum(each.seconds for each in own), sum(each.processor_seconds for each in own))
            if failed := [outcome.job.name for outcome in own if outcome.failure]:
                rows[name] = ("FAILED: " + ", ".join(failed), cost)
            else:
                rows[name] = ("passed", cost)
            if changed := obstacle or passes.obstacle():
                rows[name] = (f"{rows[name][0]} (not recorded: {changed})", cost)
            else:
                passes.record(name, None if failed else cost)

    jobs = [job for name in parts if name not in rows for job in parts[name]]
    try:
        return schedule.run(jobs, logs, waits_max, close_parts)
    finally:
        print(f"\n{'part':14}{'minutes':>8}{'processor':>11}  result at {passes.commit}")
        for name in parts:
            result, cost = rows.get(name, ("not finished", Cost()))
            print(f"{name:14}{cost.seconds / 60:8.1f}{cost.processor_seconds / 60:11.1f}  {result}")
