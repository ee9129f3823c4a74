"""Says where the figures of a page come from, and which measurements it lacks."""
from collections.abc import Iterable

from . import comparisons
from .plan import PLAN
from .results import PAGES, Document, Published, Result
from .text import listed, table


def machine(result: Result) -> str:
    found: Document = result.document["environment"]
    return (f"{found['cpu']} with {found['vcpus']} processors, Linux {found['kernel'].split('-')[0]} and "
            f"{found['file_system']}")


def measured(results: list[Result]) -> str:
    """There is more than one commit only while the sections are being measured again."""
    commits: str = listed(list(dict.fromkeys(f"commit {result.commit}" for result in results)))
    machines: str = listed(list(dict.fromkeys(f"on {machine(result)}" for result in results)))
    return f"Measured at {commits}, {machines}." if results else ""


def missing(folders: Iterable[str], published: Published) -> str:
    """Names the sections of those that have no result."""
    absent: set[str] = set(folders) - published.keys()
    sections: str = " ".join(dict.fromkeys(each.section for each in PLAN if each.folder in absent))
    return f"No result is published for `Scripts/performance --only {sections}`." if sections else ""


def warnings(document: Document) -> str:
    return ", ".join(dict.fromkeys(f"`{check['check']}`" for check in document["checks"] if not check["passed"]))


def origins(results: list[Result], root: str) -> str:
    """A table of commands. `root` leads from the page to the repository."""
    rows: list[list[str]] = []
    for result in results:
        report = result.file.with_name(PAGES[result.file.name])
        file = report if report.exists() else result.file
        size: str = comparisons.blocks(result.document["rows"]) if "rows" in result.document else "one run"
        rows.append([f"[{file.parent.name}]({root}/Results/published/{file.parent.name}/{file.name})",
                     f"`{result.command}`", size, warnings(result.document)])
    return table("report|command of LoadGen|size|warnings", rows)
