"""The questions that lead Docs/Performance.md. Each answer is one sentence and one picture, both from the results."""
import dataclasses
import statistics
from collections.abc import Callable

from . import comparisons, pictures
from .results import Document, Published, Result, quantile
from .text import listed, milliseconds, number


@dataclasses.dataclass(frozen=True)
class Answer:
    sentence: str
    picture: str
    # How long and how often it was measured.
    size: str


@dataclasses.dataclass(frozen=True)
class Question:
    heading: str
    # The sections of the plan that answer it.
    sections: list[str]
    # Gets those that have a result, at least one.
    answer: Callable[[Published], Answer]
    description: str
    # What is true of the measurement whatever its figures are.
    caption: str


CURVES: dict[str, str] = {
    "latency-keys": "keys by RESP", "latency-records": "records by gRPC", "latency-kafka": "records by Kafka"}
# By the quantity of a row.
CHARTS: dict[str, str] = {"ops/s": "records a second", "ms": "p99, ms", "CPU µs/op": "servers' CPU for a record, µs"}
# The name of each lane, and the fault in a sentence.
FAULTS: dict[str, tuple[str, str]] = {
    "failover-kill": ("kill", "when the leader is killed"), "failover-pause": ("pause", "when the leader is paused"),
    "failover-cut": ("cut", "when the leader is cut off"), "restarts": ("rolling restart", "in a rolling restart")}


def windows(result: Result) -> str:
    seconds: str = result.option("--duration") or ("1" if "--quick" in result.words else "3")
    return (f"A run loads new servers for {seconds} s, so their stores are small; each row has "
            f"{comparisons.blocks(result.document['rows'])}.")


def sides(published: Published) -> Answer:
    """The sentence is about the servers. The picture also has the rows of the skip list."""
    (result,) = published.values()
    rows: list[Document] = comparisons.side_rows(result.document)
    servers: list[Document] = [row for row in rows if not row["row"].startswith("skiplist")]
    groups = {f"{side} against {own[0]['baseline_side']}": [(comparisons.name(row), row) for row in own]
              for side, own in comparisons.by_side(servers + [row for row in rows if row not in servers]).items()}
    return Answer(comparisons.sentence(servers or rows), pictures.ratios(groups), windows(result))


def rate_point(point: Document) -> pictures.RatePoint:
    seconds = {"median": quantile(point["response"], 0.5), "p99": quantile(point["response"], 0.99)}
    latencies: dict[str, float] = {name: 1000 * each for name, each in seconds.items() if each}
    return pictures.RatePoint(point["offered_per_second"], latencies, is_sustained=not point["misses"])


def highest_rate(name: str, points: list[pictures.RatePoint]) -> str:
    """It names lower rates that failed, so that one lucky window can't pass for the capacity."""
    best = max((point for point in points if point.is_sustained), key=lambda point: point.rate, default=None)
    if not best:
        return f"none for {name}"
    remarks: list[str] = [f"p99 {number(best.latencies['p99'])} ms"] if "p99" in best.latencies else []
    if failed := [number(point.rate) for point in points if point.rate < best.rate and not point.is_sustained]:
        remarks.append(f"but not {listed(failed)}")
    if best == points[-1]:
        remarks.append("no higher rate was tried")
    return f"{number(best.rate)}/s for {name}" + (f" ({'; '.join(remarks)})" if remarks else "")


def latency(published: Published) -> Answer:
    stored: dict[str, Document] = {CURVES[name]: result.document["curve"] for name, result in published.items()}
    curves = {name: sorted(map(rate_point, curve["points"]), key=lambda point: point.rate)
              for name, curve in stored.items()}
    objectives = dict.fromkeys(f"`{curve['objective']}`" for curve in stored.values())
    lengths = dict.fromkeys(f"{curve['points'][0]['window_seconds']:.3g} s" for curve in stored.values())
    return Answer(
        f"The highest sustained rate is {listed([highest_rate(name, points) for name, points in curves.items()])}.",
        pictures.latencies(curves),
        f"A rate is sustained if no queue grows and it meets {' or '.join(objectives)}. Each point is one window of "
        f"{' or '.join(lengths)}, so one stall can lift its p99.")


def partitions(published: Published) -> Answer:
    """Each side is named by its number of partitions."""
    (result,) = published.values()
    charts: dict[str, dict[int, list[float]]] = {}
    for row in result.document["rows"]:
        runs = charts.setdefault(CHARTS[row["quantity"]], {int(row["baseline_side"]): row["samples"]["baseline"]})
        runs[int(row["other_side"])] = row["samples"]["side"]
    rates: list[Document] = [row for row in result.document["rows"] if row["quantity"] == "ops/s"]
    count: str = rates[0]["baseline_side"]
    return Answer(
        f"Against {number(rates[0]['baseline'])} records/s with {count} partition{'' if count == '1' else 's'}, a "
        f"topic is {comparisons.predicate(rates, 'with', lambda row: row['other_side'])}.",
        pictures.samples(charts, "partitions"), windows(result))


def failover(published: Published) -> Answer:
    """A valid run has no trial whose gap is only a lower bound."""
    trials: dict[str, list[Document]] = {name: each.document["failover"]["trials"] for name, each in published.items()}
    gaps = {name: [trial["gap_seconds"] for trial in own] for name, own in trials.items()}
    clauses: list[str] = [f"{milliseconds(statistics.median(own))} {FAULTS[name][1]} (longest {milliseconds(max(own))})"
                          for name, own in gaps.items()]
    runs: list[Document] = [result.document for result in published.values()]
    rates = dict.fromkeys(number(run["failover"]["offered_per_second"]) for run in runs)
    failed: int = sum(trial["counts"]["error"] + trial["counts"]["unknown"] for own in trials.values() for trial in own)
    lost: int = sum(run["verification"]["keys_lost"] for run in runs)
    return Answer(
        f"Writes stop for a median of {listed(clauses)}.",
        pictures.trials({FAULTS[name][0]: [1000 * gap for gap in own] for name, own in gaps.items()},
                        "milliseconds without an acknowledged write"),
        f"Clients offered {' or '.join(rates)} writes/s. In {sum(map(len, gaps.values()))} trials, {failed:,} writes "
        f"failed or had an unknown outcome, and {lost} acknowledged ones were lost.")


# By the name of the picture.
QUESTIONS: dict[str, Question] = {
    "backends": Question(
        "Does io_uring make a server faster?", ["backends"], sides, "Each row's ratio of uring to posix",
        "Only batches go through the ring, so it [helps reads that miss every cache]"
        "(Decisions/0008-what-goes-through-the-ring.md). These loads have none."),
    "allocators": Question(
        "Does the allocator matter on a server?", ["allocators"], sides, "Each row's ratio to the system's allocator",
        "With `arena` a memtable is one reservation; with the others each entry is an allocation. The rows of the skip "
        "list show a memtable alone, without a server."),
    "latency": Question(
        "How does latency grow with the rate?", list(CURVES), latency, "Median and p99 over the offered rate",
        "Writes arrive at random, and their time counts from when they were due. They are given up after a second. "
        "Values have 256 B. Records have 100 B and go in batches of 100 to six partitions."),
    "partitions": Question(
        "What do more partitions cost?", ["partitions"], partitions,
        "Rate, p99 and processor time over the number of partitions",
        "Each dot is a run, and the line joins the medians. Batches of 100 records wait for their answers, equally "
        "many on each side."),
    "failover": Question(
        "How long do writes stop when a leader fails?", list(FAULTS), failover, "The gap of each trial, by fault",
        "A killed process closes its sockets, which tells the other nodes at once. After a pause or a cut they wait "
        "for the election timeout, as when a machine dies. [Chaos](Chaos.md) describes the faults."),
}
