"""Writes the pages of figures, their pictures and the README's headline from the published results alone."""
import pathlib

from . import comparisons, headline, peers, readme, sources, tails
from .plan import CHOICES, PLAN
from .questions import QUESTIONS, Answer, processor_time
from .results import Document, Published, load
from .text import joined, milliseconds, number, table

NOTICE: str = "<!-- Scripts/performance writes this page from Results/published. Change the script, not the page. -->"
# Matches every picture that this script may write.
PICTURES: str = "Docs/Images/performance-*.svg"
INTRODUCTION: list[str] = [
    "# Performance",
    "The nodes and the load generator share one machine here, so [measure your own](Tasks.md) before you plan. Unless "
    "a load says otherwise, three nodes use the defaults (posix, arena, lsm, tcp), and sync each write on a majority "
    "before they answer. The verdicts are "
    "[LoadGen's](Verdicts.md), with their intervals in brackets; *not clear* does not mean equal. "
    "[Strata beside other systems](PeerPerformance.md) has its own page, and "
    "[Why Strata is fast](Speed.md) explains the figures.",
]
# For each section, what its sides are about.
OPTIONS: dict[str, str] = {"tls": "security", "transports": "transport", "engines": "engine", "kafka": "protocol"}
MEASURING: list[str] = [
    "## Measure it again",
    "`Scripts/performance` builds for release, measures, and writes this page; `--help` lists its sections with their "
    "times. `--only latency failover` chooses some, and `--programs DIR` uses ready programs. It publishes the first "
    "[valid](Honesty.md) result, not the best. `Scripts/check-claims` fails if a page differs from the results, "
    "or if they are of several commits.",
]


def options(published: Published) -> list[str]:
    """A line for each load of a side that is not the default."""
    lines: list[list[str]] = []
    for name, subject in OPTIONS.items():
        rows: list[Document] = comparisons.side_rows(published[name]) if name in published else []
        for side, own in comparisons.by_side(rows).items():
            costs: dict[str, str] = {row["row"]: row["finding"] for row in own if row["quantity"] == "CPU µs/op"}
            lines += [[subject, f"{side} against {row['baseline_side']}".replace("Strata ", ""), comparisons.name(row),
                       comparisons.finding(row), costs.get(row["row"] + " server CPU", "–")]
                      for row in comparisons.main_rows(own) if row["row"] not in costs]
    return [table("option|sides|row|finding|servers' CPU for an operation", lines),
            "`full` is TLS with a token and permissions; both include the client's encryption. Beyond loopback, "
            "[secure a cluster](../Run/Security.md) whatever it costs. The engines run without a server; the hash log "
            "keeps all keys in memory and can't list them in order. " + sources.missing(OPTIONS, published)]


def growth(published: Published) -> list[str]:
    names: list[str] = [each.folder for each in PLAN if each.section == "growth"]
    if not all(name in published for name in names):
        return [sources.missing(names, published)]
    # The first scenario of a run is its workload.
    runs = [(published[name], published[name].document["scenarios"][0]) for name in names]
    return [
        table("#keys|#connections|#operations/s|#CPU for each|#p99", [
            [result.option("--keys") or "", result.option("--clients") or "", number(row["operations_per_second"]),
             processor_time(row), milliseconds(tail) if (tail := tails.p99(row, "service")) else "–"]
            for result, row in runs]),
        "Half of the operations read and half update, and each client waits for its answer. Each line is one run, so "
        "it shows only large effects."]


def performance(published: Published) -> tuple[list[str], dict[str, str]]:
    """-> the blocks of Docs/Measure/Performance.md, and its pictures by the names of their files"""
    own = [result for name, result in published.items() if name not in CHOICES["peers"]]
    blocks: list[str] = [*INTRODUCTION, f"{sources.measured(own)} {tails.RULE}".strip(),
                         "## The four headline figures", *headline.section(published)]
    pictures: dict[str, str] = {}
    for name, question in QUESTIONS.items():
        blocks.append(f"## {question.heading}")
        if found := {folder: published[folder] for folder in question.folders if folder in published}:
            answer: Answer = question.answer(found)
            pictures[f"performance-{name}.svg"] = answer.picture
            blocks += [answer.sentence, f"![{question.description}](../Images/performance-{name}.svg)", *answer.details,
                       f"{question.caption} {answer.size}"]
        blocks.append(sources.missing(question.folders, published))
    return [*blocks, "## What do the other options cost?", *options(published),
            "## Ten times the keys or connections", *growth(published),
            *MEASURING, sources.origins(own, "../..")], pictures


def results_below(root: pathlib.Path) -> Published:
    return {each.folder: result for each in PLAN if (result := load(root / "Results/published" / each.folder))}


def documents(root: pathlib.Path) -> dict[pathlib.Path, str]:
    """The text that each file must have."""
    published: Published = results_below(root)
    files: dict[pathlib.Path, str] = {
        root / "README.md": readme.written((root / "README.md").read_text(encoding="utf-8"), published)}
    for path, write in (("Docs/Measure/Performance.md", performance), ("Docs/Measure/PeerPerformance.md", peers.page)):
        blocks, pictures = write(published)
        files[root / path] = joined([NOTICE, *blocks]) + "\n"
        files |= {root / "Docs/Images" / name: picture for name, picture in pictures.items()}
    return files
