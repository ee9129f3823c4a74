"""Runs parts of the release check, records their passes, and ends with a table."""
import pathlib
from collections.abc import Mapping, Sequence

from . import schedule
from .passes import Passes
from .schedule import Job, Outcome


def run(parts: Mapping[str, Sequence[Job]], passes: Passes, skips_passed: bool, logs: pathlib.Path,
        waits_max: int) -> list[Outcome]:
    """A part's time is the sum of its jobs' times, without the builds that parts share."""
    rows: dict[str, tuple[str, float]] = {}
    if obstacle := passes.obstacle():
        print(f"** passes are neither used nor recorded: {obstacle}", flush=True)
    elif skips_passed:
        rows = {name: ("passed earlier", seconds) for name in parts if (seconds := passes.seconds(name)) is not None}

    def close_parts(outcomes: Sequence[Outcome], pending: Sequence[Job]) -> None:
        for name in parts.keys() - rows.keys() - {job.part for job in pending}:
            own = [outcome for outcome in outcomes if outcome.job.part == name]
            seconds = sum(outcome.seconds for outcome in own)
            if failed := [outcome.job.name for outcome in own if outcome.failure]:
                rows[name] = ("FAILED: " + ", ".join(failed), seconds)
            else:
                rows[name] = ("passed", seconds)
            if changed := obstacle or passes.obstacle():
                rows[name] = (f"{rows[name][0]} (not recorded: {changed})", seconds)
            else:
                passes.record(name, None if failed else seconds)

    jobs = [job for name in parts if name not in rows for job in parts[name]]
    try:
        return schedule.run(jobs, logs, waits_max, close_parts)
    finally:
        print(f"\n{'part':14}{'minutes':>8}  result at {passes.commit}")
        for name in parts:
            result, seconds = rows.get(name, ("not finished", 0))
            print(f"{name:14}{seconds / 60:8.1f}  {result}")
