"""Says where the figures of a page come from, and which measurements it lacks."""
from collections.abc import Iterable

from . import comparisons
from .results import PAGES, UNKNOWN, Document, Published, Result
from .text import listed, table

# The share of the processors at which the check no_steal warns; for comparisons that have no checks.
STEAL_WARNING: float = 0.02


def commit(result: Result) -> str:
    if result.commit == UNKNOWN:
        return "an unknown commit"
    return "commit " + result.commit.replace("+", " with uncommitted changes")


def machine(result: Result) -> str:
    found: Document = result.document["environment"]
    return (f"{found['cpu']} with {found['vcpus']} processors, Linux {found['kernel'].split('-')[0]} and "
            f"{found['file_system']}")


def measured(names: Iterable[str], published: Published) -> str:
    """Names the commits of those that have a result, and the sections that have none."""
    commits: list[str] = list(dict.fromkeys(commit(published[name]) for name in names if name in published))
    missing: str = " ".join(name for name in names if name not in published)
    parts: list[str] = [f"Measured at {listed(commits)}."] if commits else []
    if missing:
        parts.append(f"No result is published for `Scripts/performance --only {missing}`.")
    return " ".join(parts)


def warnings(document: Document) -> str:
    if "checks" not in document:
        return f"{100 * document['steal']:.0f} % steal" if document["steal"] > STEAL_WARNING else ""
    return ", ".join(dict.fromkeys(f"`{check['check']}`" for check in document["checks"] if not check["passed"]))


def origins(results: list[Result], root: str) -> list[str]:
    """A table of commands, and the machines that it names. `root` leads from the page to the repository."""
    machines: list[str] = list(dict.fromkeys(machine(result) for result in results))
    rows: list[list[str]] = []
    for result in results:
        report = result.file.with_name(PAGES[result.file.name])
        file = report if report.exists() else result.file
        size: str = comparisons.blocks(result.document["rows"]) if "rows" in result.document else "one run"
        rows.append([
            f"[{file.parent.name}]({root}/Results/published/{file.parent.name}/{file.name})", f"`{result.command}`",
            f"{result.commit}, {chr(ord('A') + machines.index(machine(result)))}", size, warnings(result.document)])
    return [table("report|command of LoadGen|commit, machine|size|warnings", rows),
            " ".join(f"{chr(ord('A') + index)} is {text}." for index, text in enumerate(machines))]
