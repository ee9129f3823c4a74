"""Writes Docs/Measure/PeerPerformance.md: where Strata wins and loses against other systems."""
import dataclasses
import re

from . import comparisons, pictures, sources, tails
from .plan import CHOICES
from .results import Document, Published, Result, ResultError
from .text import table

PICTURE: str = "performance-peers.svg"
# The largest factor that the picture's axis shows.
REACH: int = 4


@dataclasses.dataclass(frozen=True)
class Kind:
    """A kind of pair. `pattern` matches the part of LoadGen's row names that the page leaves out."""
    pattern: str
    # May use the pattern's groups, and {peer}.
    title: str
    protocol: str
    load: str
    # Tells this pair's load from others in the README, where all pairs with one peer share a paragraph.
    remark: str = ""


KEYS: str = "64 clients put and get values of 256 B."
APPENDS: str = "64 clients append records of 100 B, each on its own connection or all on one."
ETCD: str = "etcd's API on both"
LIBRARIES: str = "none: no server"
KINDS: tuple[Kind, ...] = (
    Kind(r"kv Redis by RESP, (\w+ nodes?), fsync: ", r"{peer}: keys, \1", "RESP on both",
         f"{KEYS} Both sync each write before they answer."),
    Kind(r"RESP, one node: ", "{peer}: every command, one node", "RESP on both",
         "64 clients send one command on random keys, with values of 256 B unless the row says otherwise. Both sync "
         "each write before they answer."),
    Kind(r"etcd API calls: ", "etcd: calls", ETCD, "64 clients call three nodes, with values of 256 B.",
         "64 clients"),
    Kind(r"etcd API watch: ", "etcd: watches", ETCD,
         "1,000 watchers follow the same keys. `paced` has 25 writes a second, and `events` is a burst of writes.",
         "1,000 watchers"),
    Kind(r"etcd API kubernetes: ", "etcd: a load like Kubernetes's", ETCD,
         "Clients update values of 2 KiB by compare-and-set, beside paged lists and 100 watchers.",
         "a load like Kubernetes's"),
    Kind(r"kv etcd by (gRPC|HTTP), (\w+ nodes?), fsync: ", r"etcd: keys by each one's own \1 calls, \2",
         "**not the same**: etcd's API, Strata's own",
         f"{KEYS} An unchanged client of etcd gets the figures of *etcd: calls* instead.", "each system's own calls"),
    Kind(r"log Redis Streams, (\w+ nodes?), fsync: ", r"{peer}: appends, \1", "**not the same**: RESP, gRPC",
         f"{APPENDS} Both sync before they answer."),
    Kind(r"log NATS JetStream, (\w+ nodes?), fsync: ", r"NATS with fsync: appends, \1", "**not the same**: NATS, gRPC",
         f"{APPENDS} Both sync before they answer."),
    Kind(r"log NATS JetStream, (\w+ nodes?), page cache against fsync: ", r"NATS without fsync: appends, \1",
         "**not the same**: NATS, gRPC",
         f"{APPENDS} NATS answers from the page cache, as it does by default, while Strata syncs."),
    Kind(r"storage large: ", "RocksDB: more data than the memory budget", LIBRARIES,
         "The data is ten times the engines' memory budget. `written` is the write amplification.",
         "data beyond its memory budget"),
    Kind(r"storage ([\w-]+): ", r"RocksDB: \1", LIBRARIES,
         "Both engines run db_bench's verbs on data that fits in memory.", "data that fits in memory"),
    Kind(r"io ", "fio: the disk", LIBRARIES, "fio shows what the disk can do, with blocks of 4 KiB and one thread."),
)
# The versions in LoadGen's notes, by the first word of a pair's baseline.
VERSIONS: dict[str, str] = {
    "Valkey": r"Valkey server v=([\d.]+)", "Redis": r"Redis server v=([\d.]+)", "etcd": r"etcd Version: ([\d.]+)",
    "NATS": r"nats-server: v([\d.]+)", "RocksDB": r"(?:RocksDB|db_bench)\D*([\d.]+)", "fio": r"fio-([\d.]+)"}
INTRODUCTION: list[str] = [
    "# Strata beside other systems",
    "Each pair ran in turn on one machine, under the same load. A *win* or a *loss* is a difference that "
    "[LoadGen's verdict](Verdicts.md) proves. The other rows are the same or not clear. Where the protocols are not "
    "the same, a row compares them too, and not only the servers. [Other systems](Peers.md) describes the set-up, "
    "and [Performance](Performance.md) has Strata's own figures.",
    "Apache Kafka and Redpanda were not measured. [`compare kafka --brokers`](../Use/Kafka.md#measuring) compares "
    "Strata with yours.",
]


@dataclasses.dataclass(frozen=True)
class Pair:
    title: str
    kind: Kind
    result: Result
    # By their short names.
    rows: dict[str, Document]

    @property
    def peer(self) -> str:
        return str(next(iter(self.rows.values()))["baseline_side"].split()[0])


def pairs(results: list[Result]) -> list[Pair]:
    """In the order of KINDS. A row of no known kind is refused, because its protocols would be a guess."""
    found: dict[str, Pair] = {}
    for result in results:
        for row in comparisons.side_rows(result):
            matches = [(kind, match) for kind in KINDS if (match := re.match(kind.pattern, row["row"]))]
            if not matches:
                raise ResultError(f"the protocols of '{row['row']}' are not known; add that row to KINDS in {__file__}")
            kind, match = matches[0]
            title: str = match.expand(kind.title).format(peer=row["baseline_side"])
            found.setdefault(title, Pair(title, kind, result, {})).rows[comparisons.name(row)[match.end():]] = row
    return sorted(found.values(), key=lambda pair: KINDS.index(pair.kind))


def names(pair: Pair, verdict: str) -> str:
    """The rows with this verdict, those of one operation together: `put (rate, p99), memory`."""
    operations: dict[str, list[str]] = {}
    for name, row in pair.rows.items():
        operation, _, quantity = name.rpartition(" ")
        if quantity not in ("p99", "CPU") or operation not in pair.rows:
            operation, quantity = name, "rate" if pair.rows.keys() & {f"{name} p99", f"{name} CPU"} else ""
        if row["verdict"] == verdict:
            operations.setdefault(operation, []).append(quantity)
    return "; ".join(name + (f" ({', '.join(own)})" if any(own) else "") for name, own in operations.items()) or "–"


def summary(found: list[Pair]) -> str:
    return table("against|protocol|Strata wins|Strata loses|#neither", [
        [pair.title, pair.kind.protocol, names(pair, "better"), names(pair, "worse"),
         str(sum(not comparisons.differs(row) for row in pair.rows.values()))] for pair in found])


def version(pair: Pair) -> str:
    notes: str = "\n".join(pair.result.document["notes"])
    found: re.Match[str] | None = re.search(VERSIONS[pair.peer], notes)
    text: str = f"{pair.peer} {found[1].rstrip('.')}" if found else f"an unknown version of {pair.peer}"
    return text + (", built with assertions, which slow it" if "assertions on" in notes else "")


def details(pair: Pair) -> list[str]:
    marks: dict[str, str] = {"better": "win: ", "worse": "**loss**: "}
    return [
        f"### {pair.title}", f"{pair.kind.load} Measured with {version(pair)}.",
        table(f"row|protocol|#{pair.peer}|#Strata|Strata is", [
            [name, pair.kind.protocol.split(":")[0], *comparisons.medians(row),
             marks.get(row["verdict"], "") + comparisons.finding(row)] for name, row in pair.rows.items()])]


def rates(found: list[Pair]) -> str:
    return pictures.ratios({
        pair.title + (" (different protocols)" if "not the same" in pair.kind.protocol else ""):
        [(name.split(",")[0], row) for name, row in pair.rows.items() if row["quantity"] == "ops/s"]
        for pair in found}, REACH)


def page(published: Published) -> tuple[list[str], dict[str, str]]:
    """-> the page's blocks, and its pictures by the names of their files"""
    results: list[Result] = [published[name] for name in CHOICES["peers"] if name in published]
    found: list[Pair] = pairs(results)
    blocks: list[str] = [*INTRODUCTION, "## Wins and losses", summary(found),
                         sources.measured(results), sources.missing(CHOICES["peers"], published)]
    if not found:
        return blocks, {}
    return [
        *blocks, f"![Strata's rates divided by those of the other systems](../Images/{PICTURE})", "## Every row",
        "The columns show medians. A verdict comes from pairs of runs, so it can differ from the ratio of the medians. "
        "`CPU` is the servers' processor time for one operation. Where the generator limited a side, compare that. "
        + tails.RULE,
        *(block for pair in found for block in details(pair)),
        "## Where the figures come from", sources.origins(results, "../.."),
        "`Scripts/performance --only peers` [measures them again](Performance.md#measure-it-again).",
    ], {PICTURE: rates(found)}
