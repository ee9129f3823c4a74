"""The questions that lead Docs/Measure/Performance.md. Each answer has a few sentences and a picture."""
import dataclasses
import statistics
from collections.abc import Callable

from . import comparisons, pictures, tails
from .results import Document, Published, quantile
from .text import listed, milliseconds, number, table


@dataclasses.dataclass(frozen=True)
class Answer:
    sentence: str
    picture: str
    # How long and how often it was measured.
    size: str
    # Paragraphs and tables below the picture.
    details: tuple[str, ...] = ()


@dataclasses.dataclass(frozen=True)
class Question:
    heading: str
    # The results that answer it.
    folders: list[str]
    # Gets those that have a result, at least one.
    answer: Callable[[Published], Answer]
    description: str
    # What is true of the measurement whatever its figures are.
    caption: str


CURVES: dict[str, str] = {
    "latency-keys": "Keys by RESP", "latency-records": "Records by gRPC", "latency-kafka": "Records by Kafka"}
# By the quantity of a row.
CHARTS: dict[str, str] = {"ops/s": "records a second", "ms": "p99, ms", "CPU µs/op": "servers' CPU for a record, µs"}
FAULTS: dict[str, str] = {
    "failover-kill": "kill", "failover-pause": "pause", "failover-cut": "cut", "restarts": "rolling restart"}
STAGES: dict[str, str] = {
    "queue": "waiting for the log", "log": "the leader's write and sync", "replication": "waiting for a follower",
    "apply": "applying it to the store", "forward": "forwarding", "answer": "answering",
    "outside": "sockets, parsing and the client"}


def processor_time(row: Document) -> str:
    """The servers' time for one operation of a scenario or of a sweep's point."""
    seconds: float | None = row.get("cost", {}).get("cpu_seconds")
    return f"{number(seconds * 1e6)} µs" if seconds else "–"


def longest_wait(run: Document) -> str:
    """A gap ends with the first answer to any client, and other writes may wait for longer."""
    return next(milliseconds(row["response"]["maximum"]) for row in run["scenarios"] if row["scenario"] == "failover")


def stages(published: Published) -> Answer:
    charts: dict[str, dict[str, float]] = {}
    sentences: list[str] = []
    for result in published.values():
        row: Document = result.document["scenarios"][0]
        parts = {STAGES[part["stage"]]: 1000 * part["mean_seconds"] for part in row["stages"]["parts"]}
        clients: str = "one client" if row["clients"] == 1 else f"{row['clients']} clients"
        whole: str = f"{number(sum(parts.values()))} ms"
        charts[f"With {clients}: {whole}"] = parts
        sentences.append(f"With {clients}, a write takes {whole}. It costs the servers {processor_time(row)} of "
                         f"processor time and {number(row['cost']['syncs'])} syncs.")
    return Answer(" ".join(sentences), pictures.waterfalls("A durable write, 3 nodes", charts), "")


def sides(published: Published) -> Answer:
    """The conclusion and the advice are LoadGen's."""
    (result,) = published.values()
    rows: list[Document] = comparisons.side_rows(result)
    groups = {f"{side} against {own[0]['baseline_side']}":
              [(comparisons.name(row).replace("memory without file pages", "own memory"), row) for row in own]
              for side, own in comparisons.by_side(rows).items()}
    medians: dict[str, list[str]] = {}
    for row in rows:
        baseline, other = comparisons.medians(row)
        medians.setdefault(comparisons.name(row), [baseline]).append(other)
    loads: list[list[str]] = [
        [comparisons.name({"row": load["name"]}), f"`{load['command']}`", f"{load['window_seconds']:g} s",
         comparisons.blocks([row for row in rows if row.get("load") == load["name"]])]
        for load in result.document.get("loads", [])]
    return Answer(result.document["conclusion"], pictures.ratios(groups, 3), "", (
        *result.document.get("advice", []),
        table("|#".join(["median", rows[0]["baseline_side"], *comparisons.by_side(rows)]),
              [[name, *values] for name, values in medians.items()]),
        table("load|command of LoadGen|#window|#size", loads)))


def rate_point(point: Document) -> pictures.RatePoint:
    seconds = {"median": quantile(point["response"], 0.5), "p99": tails.p99(point, "response")}
    latencies: dict[str, float] = {name: 1000 * each for name, each in seconds.items() if each}
    return pictures.RatePoint(point["offered_per_second"], latencies, is_sustained=not point["misses"])


def highest_rate(name: str, points: list[pictures.RatePoint]) -> str:
    """It names lower rates that failed, so that one lucky window can't pass for the capacity."""
    best = max((point for point in points if point.is_sustained), key=lambda point: point.rate, default=None)
    if not best:
        return f"{name} sustain none of these rates."
    tail: str = f" at a p99 of {number(best.latencies['p99'])} ms" if "p99" in best.latencies else ""
    text: str = f"{name} sustain {number(best.rate)}/s{tail}"
    text += "; no higher rate was tried." if best == points[-1] else "."
    if failed := [f"{number(point.rate)}/s" for point in points if point.rate < best.rate and not point.is_sustained]:
        text += f" They missed the objective at {listed(failed)}."
    return text


def latency(published: Published) -> Answer:
    stored: dict[str, Document] = {CURVES[name]: result.document["curve"] for name, result in published.items()}
    curves = {name: sorted(map(rate_point, curve["points"]), key=lambda point: point.rate)
              for name, curve in stored.items()}
    objectives = dict.fromkeys(f"`{curve['objective']}`" for curve in stored.values())
    lengths = dict.fromkeys(f"{curve['points'][0]['window_seconds']:.3g} s" for curve in stored.values())
    return Answer(
        " ".join(highest_rate(name, points) for name, points in curves.items()), pictures.latencies(curves),
        f"A rate is sustained if no queue grows and it meets {' or '.join(objectives)}. Each point is one window of "
        f"{' or '.join(lengths)}.",
        (table("load|#offered|#p99|#slowest|#CPU for each|sustained", [
            [name, f"{number(point['offered_per_second'])}/s",
             milliseconds(tail) if (tail := tails.p99(point, "response")) else "–",
             milliseconds(point["response"]["maximum"]), processor_time(point), "no" if point["misses"] else "yes"]
            for name, curve in stored.items() for point in curve["points"]]),))


def partitions(published: Published) -> Answer:
    """Each side is named by its number of partitions."""
    (result,) = published.values()
    charts: dict[str, dict[int, list[float]]] = {}
    for row in comparisons.side_rows(result):
        runs = charts.setdefault(CHARTS[row["quantity"]], {int(row["baseline_side"]): row["samples"]["baseline"]})
        runs[int(row["other_side"])] = row["samples"]["side"]
    rates: list[Document] = [row for row in result.document["rows"] if row["quantity"] == "ops/s"]
    count: str = rates[0]["baseline_side"]
    return Answer(
        f"A topic with {count} partition{'' if count == '1' else 's'} takes {number(rates[0]['baseline'])} records/s. "
        f"With {rates[-1]['other_side']}, it takes {number(rates[-1]['other'])}.",
        pictures.samples(charts, "partitions"), "",
        (table(f"#partitions|#records/s|against {count}",
               [[row["other_side"], number(row["other"]), row["finding"]] for row in rates]),))


def failover(published: Published) -> Answer:
    """A valid run has no trial whose gap is only a lower bound."""
    trials: dict[str, list[Document]] = {name: each.document["failover"]["trials"] for name, each in published.items()}
    gaps = {name: [trial["gap_seconds"] for trial in own] for name, own in trials.items()}
    clauses = [f"{milliseconds(statistics.median(own))} after a {FAULTS[name]}" for name, own in gaps.items()]
    runs: list[Document] = [result.document for result in published.values()]
    rates = dict.fromkeys(number(run["failover"]["offered_per_second"]) for run in runs)
    failed: int = sum(trial["counts"]["error"] + trial["counts"]["unknown"] for own in trials.values() for trial in own)
    lost: int = sum(run["verification"]["keys_lost"] for run in runs)
    return Answer(
        f"Writes stop for a median of {listed(clauses)}.",
        pictures.trials({FAULTS[name]: [1000 * gap for gap in own] for name, own in gaps.items()},
                        "milliseconds without an acknowledged write"),
        f"Clients offered {' or '.join(rates)} writes/s. In {sum(map(len, gaps.values()))} trials, {failed:,} writes "
        f"failed or had an unknown outcome, and {lost} acknowledged ones were lost.",
        (table("fault|#trials|#longest stop|#slowest write", [
            [FAULTS[name], str(len(own)), milliseconds(max(own)), longest_wait(published[name].document)]
            for name, own in gaps.items()]),))


# By the name of the picture.
QUESTIONS: dict[str, Question] = {
    "stages": Question(
        "Where does a durable write's time go?", ["stages-1", "stages-64"], stages,
        "The mean time of a durable write in each of its stages",
        "Each client sends a SET of 256 B to the leader, and waits for the answer. The bars are means. Followers write "
        "while the leader does, so only the further wait shows. "
        "[Measuring](Measuring.md#where-one-writes-time-goes) defines the stages."),
    "backends": Question(
        "Does io_uring make a server faster?", ["backends"], sides, "Each row's ratio of uring to posix",
        "Each run starts new servers. In catch-up, the window fills the topic, and the consumer reads all of it. "
        "[Decision 8](../Decisions/0008-what-goes-through-the-ring.md) says what goes through the ring."),
    "allocators": Question(
        "Does the allocator matter on a server?", ["allocators"], sides, "Each row's ratio to the system's allocator",
        "Each run starts new servers. A memtable has 4 MiB for the small entries, and otherwise 64 MiB. The picture's "
        "*own memory* is that without file pages, at the end of a run. "
        "[Decision 23](../Decisions/0023-entries-without-an-arena.md) says how the comparison stays fair."),
    "latency": Question(
        "How does latency grow with the rate?", list(CURVES), latency, "Median and p99 over the offered rate",
        "Writes arrive at random, and their time counts from when they were due. They are given up after a second. "
        "Values have 256 B. Records have 100 B and go in batches of 100 to six partitions."),
    "partitions": Question(
        "What do more partitions cost?", ["partitions"], partitions,
        "Rate and processor time over the number of partitions",
        "Each dot is a run, and the line joins the medians. Batches of 100 records wait for their answers, equally "
        "many on each side. The processor time includes the warm-up, during which the nodes make their journals."),
    "failover": Question(
        "How long do writes stop when a leader fails?", list(FAULTS), failover, "The gap of each trial, by fault",
        "A killed process closes its sockets, which tells the other nodes at once. After a pause or a cut they wait "
        "for the election timeout, as when a machine dies. [Chaos](Chaos.md) describes the faults."),
}
