"""Writes Docs/Performance.md and the README's headline figures from the published results, and from nothing else."""
import pathlib
import re
import statistics
import textwrap
from collections.abc import Callable

from .comparisons import number, rows_table, table, warnings
from .plan import PLAN
from .results import PAGES, Document, Result, ResultError, load

COLUMNS: int = 120
BEGIN: str = "<!-- Scripts/performance writes the headline figures from here. -->"
END: str = "<!-- End of the headline figures. -->"
INTRODUCTION: list[str] = [
    "<!-- Scripts/performance writes this page from Results/published. Change the script, not the page. -->",
    "# Performance",
    "This page holds Strata's measured figures. Each section names its command, commit and machine. The servers and "
    "the load generator share that machine's processors and its disk. Don't compare the rates of different sections, "
    "and measure your own machine before you plan with them. Unless a row says otherwise, a cluster has three nodes, "
    "uses posix, arena, lsm and tcp, and syncs each write on a majority before it answers.",
    "In a comparison, a ratio above 1 means that the other side is better than the baseline: faster, or smaller. The "
    "columns show medians. The ratio is paired within blocks, so it can differ from theirs. The last column and the "
    "conclusions are [LoadGen's verdicts](Verdicts.md), with the interval in brackets. *Not clear* does not mean "
    "equal: the interval says how large a difference may be.",
]
MEASURING: list[str] = [
    "## Measure it again",
    "```sh\n"
    "Scripts/performance                          # builds for release, measures everything, writes this page\n"
    "Scripts/performance --only headline growth   # only these sections\n"
    "Scripts/performance --programs DIR           # ready release builds of Server and LoadGen\n"
    "Scripts/performance --write-only             # writes this page from the stored results\n"
    "Scripts/performance --publish backends DIR   # takes a section from a result folder that you already have\n"
    "```",
    "The script says how long it will take. The sections on other systems need "
    "[those programs](Peers.md). It publishes only complete and [valid](Honesty.md) runs and "
    "comparisons. It repeats any other measurement, "
    "at most `--tries` times in all, and takes the first valid result, not the best. If none is valid, the section "
    "keeps its earlier results and the script exits with 1. Lost data is never retried: the script stops with 3.",
    "`Results/published` holds one current result for each measurement. `Scripts/check-claims` fails if this page or "
    "the README's figures differ from those results, or if another page quotes a figure.",
]


def scenario(run: Document, name: str) -> Document:
    for each in run["scenarios"]:
        if each["scenario"] == name:
            return dict(each)
    raise ResultError(f"the run {run['run']} has no scenario {name}")


def milliseconds(seconds: float) -> str:
    return f"{number(seconds * 1000)} ms"


def p99(row: Document, clock: str = "service") -> str:
    """LoadGen leaves a percentile out unless ten values lie beyond it."""
    quantiles: list[Document] = row.get(clock, {}).get("quantiles", [])
    return next((milliseconds(each["seconds"]) for each in quantiles if each["quantile"] == 0.99), "not known")


def gaps(run: Document) -> str:
    trials: list[Document] = run["failover"]["trials"]
    seconds: list[float] = [trial["gap_seconds"] for trial in trials]
    bound: str = "at least " if any(trial["censored"] for trial in trials) else ""
    return f"median {milliseconds(statistics.median(seconds))}, longest {bound}{milliseconds(max(seconds))}"


def machine(result: Result) -> str:
    found: Document = result.document["environment"]
    commit: str = result.commit.replace("+", " with uncommitted changes")
    return (f"commit {commit}, on {found['cpu']} with {found['vcpus']} processors, "
            f"Linux {found['kernel'].split('-')[0]} and {found['file_system']}")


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


def headline(results: list[Result]) -> list[str]:
    run: Document = results[0].document
    checked: Document = run["verification"]
    return [
        headline_table(run),
        f"The p99 of writes is service time in a closed loop. The disk alone takes "
        f"{milliseconds(run['floor']['p50_seconds'])} for an append with `fdatasync`. "
        f"After all nodes were killed, LoadGen read back {checked['keys_checked']:,} "
        f"keys and {checked['records_checked']:,} records; {checked['keys_lost'] + checked['records_lost']} were lost."]


def restarts(results: list[Result]) -> list[str]:
    run: Document = results[0].document
    counts: Document = scenario(run, "failover")["counts"]
    return [table("#restarts|#writes/s offered|time without an acknowledged write|#failed or unknown writes", [[
        str(len(run["failover"]["trials"])), number(run["failover"]["offered_per_second"]), gaps(run),
        str(counts["error"] + counts["unknown"])]])]


def comparison(results: list[Result]) -> list[str]:
    document: Document = results[0].document
    return [rows_table(document), document["conclusion"], warnings(document), *document["notes"]]


def growth(results: list[Result]) -> list[str]:
    keys, more_keys, more_connections, partitions, more_partitions = results
    rows: list[list[str]] = []
    for name, flag, small, large in (("keys", "--keys", keys, more_keys),
                                     ("partitions", "--partitions", partitions, more_partitions),
                                     ("connections", "--clients", keys, more_connections)):
        sizes: list[str] = [each.command.split(flag)[1].split()[0] for each in (small, large)]
        # The first scenario of a run is its workload.
        before, after = (each.document["scenarios"][0] for each in (small, large))
        rows.append([
            name, " → ".join(sizes), " → ".join(number(row["operations_per_second"]) for row in (before, after)),
            f"{after['operations_per_second'] / before['operations_per_second']:.2f}", f"{p99(before)} → {p99(after)}"])
    return [table("what grows|#size|#operations/s|#ratio|#p99", rows)]


# For each section: its heading, what is true of it whatever the figures are, and the writer of its figures.
SECTIONS: dict[str, tuple[str, str, Callable[[list[Result]], list[str]]]] = {
    "headline": ("The four headline figures", "", headline),
    "restarts": ("Rolling restarts", "Each node in turn is stopped and started under load.", restarts),
    "backends": (
        "Disk backends",
        "io_uring can submit many operations at once. A single operation bypasses its ring. `--io auto` takes "
        "io_uring where the kernel grants it.", comparison),
    "allocators": (
        "Allocators",
        "With `arena`, the default, a memtable is one reservation. With `jemalloc` and `system`, each entry is an "
        "allocation of its own.", comparison),
    "engines": (
        "Storage engines",
        "The hash log keeps all keys in memory and has no order, so it can't list keys by prefix. The rows measure "
        "the store alone, with data that fits in memory.", comparison),
    "transports": (
        "Transports between nodes", "`tcp` needs a second port on each node. `grpc` shares the clients' port.",
        comparison),
    "tls": (
        "TLS and permissions",
        "`tls` encrypts all connections, and `full` also checks a token and its permissions. The figures include the "
        "client's own encryption. Beyond loopback, [secure a cluster](Security.md) whatever it costs.", comparison),
    "growth": (
        "Ten times the keys, partitions and connections",
        "Keys and connections get half reads and half updates; partitions get batches of records. Each figure is one "
        "run, so it shows only large effects. Each client waits for its answer, so at the same rate ten times the "
        "connections wait ten times as long. [`Scripts/growth`](Testing.md) checks the operator's commands.", growth),
    "peers-kv": ("Keys beside other systems", "The other system is the baseline, here and below.", comparison),
    "peers-etcd": (
        "etcd's API beside etcd",
        "`calls` has values of 256 bytes. In `watch`, 1,000 watchers follow the same keys: `paced` is the delay from a "
        "write to its events at 25 writes a second, and `events` is a burst of writes. `kubernetes` updates values of "
        "2 KiB by compare-and-set, beside paged lists and 100 watchers. [Peers.md](Peers.md#over-etcds-api) "
        "explains each row.", comparison),
    "peers-log": (
        "Topics beside other systems",
        "In `append`, each of 64 clients has a connection; in `append on one connection` they share one. In `page "
        "cache against fsync`, NATS answers from the page cache, as it does by default, while Strata syncs.",
        comparison),
    "peers-storage": (
        "The storage engine beside RocksDB",
        "The data of `storage random` fits in memory. That of `storage large` is ten times the engines' memory budget.",
        comparison),
    "peers-io": ("The disk backends beside fio", "fio shows what the disk can do.", comparison),
}


def sources(results: list[Result]) -> str:
    lines: list[str] = []
    for result in results:
        files: list[pathlib.Path] = [result.file, result.file.with_name(PAGES[result.file.name])]
        links: str = ",\n  ".join(f"[{name}](../Results/published/{file.parent.name}/{file.name})"
                                  for name, file in zip(("data", "report"), files, strict=True) if file.exists())
        lines.append(f"- `LoadGen {result.command}`\n  ({links})")
    return "\n".join(lines)


def section(name: str, published: pathlib.Path) -> list[str]:
    heading, preface, write = SECTIONS[name]
    found: list[Result | None] = [load(published / each.folder) for each in PLAN if each.section == name]
    results: list[Result] = [result for result in found if result]
    if len(results) < len(found):
        return [f"## {heading}", f"No valid measurement is published. `Scripts/performance --only {name}` makes one."]
    return [f"## {heading}", preface, *write(results), f"Measured at {machine(results[0])}:", sources(results)]


def joined(blocks: list[str]) -> str:
    """Wraps the paragraphs; tables, lists and code stay as they are."""
    return "\n\n".join(
        block if "\n" in block else textwrap.fill(block, COLUMNS, break_long_words=False, break_on_hyphens=False)
        for block in blocks if block)


def documents(root: pathlib.Path) -> dict[pathlib.Path, str]:
    """The text that each of the two files must have."""
    published: pathlib.Path = root / "Results/published"
    page: list[str] = [*INTRODUCTION, *(block for name in SECTIONS for block in section(name, published)), *MEASURING]
    figures: list[str] = ["No valid run is published. `Scripts/performance --only headline` makes one."]
    if result := load(published / "headline"):
        figures = [headline_table(result.document), f"Three nodes and their clients ran at {machine(result)}."]
    readme, count = re.subn(
        f"{re.escape(BEGIN)}.*{re.escape(END)}", lambda _: joined([BEGIN, *figures, END]),
        (root / "README.md").read_text(encoding="utf-8"), flags=re.S)
    if count != 1:
        raise ResultError(f"README.md has no place for the figures; put back the lines {BEGIN} and {END}")
    return {root / "Docs/Performance.md": joined(page) + "\n", root / "README.md": readme}
