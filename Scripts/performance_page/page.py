"""Writes the pages of figures, their pictures and the README's headline from the published results alone."""
import pathlib
import re
import statistics

from . import comparisons, peers, sources
from .plan import CHOICES, PLAN
from .questions import QUESTIONS, Answer
from .results import Document, Published, ResultError, load, quantile
from .text import joined, milliseconds, number, table

BEGIN: str = "<!-- Scripts/performance writes the headline figures from here. -->"
END: str = "<!-- End of the headline figures. -->"
NOTICE: str = "<!-- Scripts/performance writes this page from Results/published. Change the script, not the page. -->"
# Matches every picture that this script may write.
PICTURES: str = "Docs/Images/performance-*.svg"
INTRODUCTION: list[str] = [
    "# Performance",
    "Three nodes and the load generator share one machine here, so measure your own before you plan. The nodes use the "
    "defaults (posix, arena, lsm, tcp), and sync each write on a majority before they answer. The verdicts are "
    "[LoadGen's](Verdicts.md), with their intervals in brackets; *not clear* does not mean equal. "
    "[Strata beside other systems](Peers/Performance.md) has its own page.",
]
# For each section, what its sides are about.
OPTIONS: dict[str, str] = {"tls": "security", "transports": "transport", "engines": "engine", "kafka": "protocol"}
MEASURING: list[str] = [
    "## Measure it again",
    "`Scripts/performance` builds for release, measures, and writes this page; `--help` lists its sections with their "
    "times. `--only latency failover` chooses some, and `--programs DIR` uses ready programs. It publishes the first "
    "[valid](Honesty.md) result, not the best. `Scripts/check-claims` fails if a page differs from the results.",
]


def scenario(run: Document, name: str) -> Document:
    for each in run["scenarios"]:
        if each["scenario"] == name:
            return dict(each)
    raise ResultError(f"the run {run['run']} has no scenario {name}")


def p99(row: Document, clock: str = "service") -> str:
    seconds: float | None = quantile(row.get(clock, {}), 0.99)
    return "not known" if seconds is None else milliseconds(seconds)


def gaps(run: Document) -> str:
    trials: list[Document] = run["failover"]["trials"]
    seconds: list[float] = [trial["gap_seconds"] for trial in trials]
    bound: str = "at least " if any(trial["censored"] for trial in trials) else ""
    return f"median {milliseconds(statistics.median(seconds))}, longest {bound}{milliseconds(max(seconds))}"


def headline_table(run: Document) -> str:
    put, get, random_put, random_get, ingest, writes = (scenario(run, name) for name in (
        "skiplist_hash_put", "skiplist_hash_get", "skiplist_hash_put_random", "skiplist_hash_get_random", "ingest",
        "kv_write"))
    # Runs of earlier versions have neither figure.
    paced: str = "".join(f"; at 100,000 records/s, p99 {p99(row, 'response')}"
                         for row in run["scenarios"] if row["scenario"] == "ingest_100k")
    stall: str = f", longest stall {milliseconds(writes['stall_seconds'])}" if "stall_seconds" in writes else ""

    def rate(row: Document) -> str:
        return number(row["operations_per_second"])

    return table("figure|result|load", [
        ["skip list", f"{rate(random_put)} puts/s, {rate(random_get)} gets/s",
         f"{random_put['title']}; in key order {rate(put)} puts/s, {rate(get)} gets/s"],
        ["ingest", f"{rate(ingest)} records/s{paced}", ingest["title"].split(";")[0]],
        ["writes", f"{rate(writes)} writes/s, p99 {p99(writes)}{stall}",
         f"{writes['clients']} clients, {writes['title']}"],
        ["failover", gaps(run),
         f"the time without an acknowledged write; the leader is killed {len(run['failover']['trials'])} times"]])


def headline(published: Published) -> list[str]:
    source: str = sources.measured(["headline"], published)
    if "headline" not in published:
        return [source]
    run: Document = published["headline"].document
    checked: Document = run["verification"]
    return [
        headline_table(run),
        f"The p99 of writes is service time in a closed loop. The disk alone takes "
        f"{milliseconds(run['floor']['p50_seconds'])} for an append with `fdatasync`. "
        f"After all nodes were killed, LoadGen read back {checked['keys_checked']:,} keys and "
        f"{checked['records_checked']:,} records; {checked['keys_lost'] + checked['records_lost']} were lost. {source}"]


def options(published: Published) -> list[str]:
    """A line for each side that is not the default, with LoadGen's findings for its main rows."""
    lines: list[list[str]] = []
    for name, subject in OPTIONS.items():
        rows: list[Document] = comparisons.side_rows(published[name].document) if name in published else []
        for side, own in comparisons.by_side(comparisons.main_rows(rows)).items():
            lines.append([
                subject, f"{side} against {own[0]['baseline_side']}".replace("Strata ", ""),
                "<br>".join(f"{comparisons.name(row)}: {comparisons.finding(row)}" for row in own)])
    return [table("option|sides|finding", lines),
            "`full` is TLS with a token and permissions; both include the client's encryption. Beyond loopback, "
            "[secure a cluster](Security.md) whatever it costs. The engines run without a server; the hash log "
            "keeps all keys in memory and can't list them in order. "
            + sources.measured(OPTIONS, published)]


def growth(published: Published) -> list[str]:
    names: list[str] = [each.folder for each in PLAN if each.section == "growth"]
    if not all(name in published for name in names):
        return [sources.measured(["growth"], {})]
    # The first scenario of a run is its workload.
    runs = [(published[name], published[name].document["scenarios"][0]) for name in names]
    return [
        table("#keys|#connections|#operations/s|#p99", [
            [result.option("--keys") or "", result.option("--clients") or "", number(row["operations_per_second"]),
             p99(row)] for result, row in runs]),
        "Half of the operations read and half update, and each client waits for its answer. Each line is one run, so "
        f"it shows only large effects. {sources.measured(names, published)}"]


def performance(published: Published) -> tuple[list[str], dict[str, str]]:
    """-> the blocks of Docs/Performance.md, and its pictures by the names of their files"""
    blocks: list[str] = [*INTRODUCTION]
    pictures: dict[str, str] = {}
    for name, question in QUESTIONS.items():
        found: Published = {section: published[section] for section in question.sections if section in published}
        source: str = sources.measured(question.sections, published)
        if not found:
            blocks += [f"## {question.heading}", source]
            continue
        answer: Answer = question.answer(found)
        pictures[f"performance-{name}.svg"] = answer.picture
        blocks += [f"## {question.heading}", answer.sentence,
                   f"![{question.description}](Images/performance-{name}.svg)",
                   f"{question.caption} {answer.size} {source}"]
    own = [result for name, result in published.items() if name not in CHOICES["peers"]]
    return [*blocks, "## The four headline figures", *headline(published),
            "## What do the other options cost?", *options(published),
            "## Ten times the keys or connections", *growth(published),
            *MEASURING, *sources.origins(own, "..")], pictures


def readme(text: str, published: Published) -> str:
    figures: list[str] = ["No valid run is published. `Scripts/performance --only headline` makes one."]
    if result := published.get("headline"):
        figures = [headline_table(result.document),
                   f"Three nodes and their clients ran at {sources.commit(result)}, on {sources.machine(result)}."]
    text, count = re.subn(f"{re.escape(BEGIN)}.*{re.escape(END)}", lambda _: joined([BEGIN, *figures, END]), text,
                          flags=re.S)
    if count != 1:
        raise ResultError(f"README.md has no place for the figures; put back the lines {BEGIN} and {END}")
    return text


def documents(root: pathlib.Path) -> dict[pathlib.Path, str]:
    """The text that each file must have."""
    published: Published = {each.folder: result for each in PLAN
                            if (result := load(root / "Results/published" / each.folder))}
    files: dict[pathlib.Path, str] = {
        root / "README.md": readme((root / "README.md").read_text(encoding="utf-8"), published)}
    for path, write in (("Docs/Performance.md", performance), ("Docs/Peers/Performance.md", peers.page)):
        blocks, pictures = write(published)
        files[root / path] = joined([NOTICE, *blocks]) + "\n"
        files |= {root / "Docs/Images" / name: picture for name, picture in pictures.items()}
    return files
