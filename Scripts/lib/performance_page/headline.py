"""The four figures of the suite."""
import statistics

from . import sources, tails
from .questions import longest_wait, processor_time
from .results import Document, Published, Result, ResultError
from .text import milliseconds, number, table


def scenario(run: Document, name: str) -> Document:
    for each in run["scenarios"]:
        if each["scenario"] == name:
            return dict(each)
    raise ResultError(f"the run {run['run']} has no scenario {name}")


def paced_tail(sweep: Result | None, rate: int, remark: str = "") -> str:
    """The suite's windows are too short for a tail, so it comes from a sweep."""
    for point in sweep.document["curve"]["points"] if sweep else []:
        if point["offered_per_second"] == rate and (seconds := tails.p99(point, "response")):
            return f"p99 {milliseconds(seconds)} at {number(rate)}/s{remark}"
    return "–"


def figures(published: Published) -> str:
    run: Document = published["headline"].document
    put, get, ingest, writes = (scenario(run, name) for name in (
        "skiplist_hash_put_random", "skiplist_hash_get_random", "ingest", "kv_write"))
    gaps: list[float] = [trial["gap_seconds"] for trial in run["failover"]["trials"]]

    def rate(row: Document) -> str:
        return number(row["operations_per_second"])

    return table("figure|result|#CPU for each|tail|load", [
        ["skip list", f"{rate(put)} puts/s, {rate(get)} gets/s", "–", "–", "one thread, random keys, no server"],
        ["ingest", f"{rate(ingest)} records/s", processor_time(ingest),
         paced_tail(published.get("latency-records"), 100_000, ", in batches of 100"), ingest["title"].split(";")[0]],
        ["writes", f"{rate(writes)} writes/s", processor_time(writes),
         paced_tail(published.get("latency-keys"), 10_000), f"{writes['clients']} clients, {writes['title']}"],
        ["failover", f"writes stop for a median of {milliseconds(statistics.median(gaps))}", "–",
         f"longest stop {milliseconds(max(gaps))}, slowest write {longest_wait(run)}",
         f"the leader is killed {len(gaps)} times"]])


def section(published: Published) -> list[str]:
    if "headline" not in published:
        return [sources.missing(["headline"], published)]
    run: Document = published["headline"].document
    checked: Document = run["verification"]
    return [
        figures(published),
        "`CPU` is the processor time of all three servers. Each p99 comes from "
        "[a run at that fixed rate](#how-does-latency-grow-with-the-rate). The disk alone takes "
        f"{milliseconds(run['floor']['p50_seconds'])} for an append with `fdatasync`. "
        f"After all nodes were killed, LoadGen read back {checked['keys_checked']:,} keys and "
        f"{checked['records_checked']:,} records; {checked['keys_lost'] + checked['records_lost']} were lost."]
