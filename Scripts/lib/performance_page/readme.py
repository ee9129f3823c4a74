"""The README's figures, and its few sentences on backends, allocators and peers. It must never hide a loss."""
import re

from . import comparisons, headline, peers, sources
from .plan import CHOICES
from .results import Document, Published, ResultError
from .text import joined, listed, wrapped

BEGIN: str = "<!-- Scripts/performance writes the headline figures from here. -->"
END: str = "<!-- End of the headline figures. -->"
# By the folder of the comparison that answers it.
QUESTIONS: dict[str, str] = {
    "backends": "**Which disk backend?** `--io` is `posix` by default.",
    "allocators": "**Which allocator?** `--allocator` is `arena` by default."}
PEERS: str = (
    "**How does it compare?** Each pair ran in turn under the same load. Strata's servers sync every write, and so do "
    "the others unless a line says otherwise. Apache Kafka was not measured.")
# The peers by the beginning of their pairs' titles. fio is left out: it measures the disk, and is no alternative.
SUBJECTS: dict[str, str] = {
    "Valkey": "**Valkey**, one node", "Redis": "**Redis**, one node", "etcd": "**etcd**, three nodes",
    "Valkey Streams": "**Valkey Streams**, one node", "Redis Streams": "**Redis Streams**, one node",
    "NATS with fsync": "**NATS JetStream**, three nodes",
    "NATS without fsync": "**NATS JetStream without sync**, three nodes",
    "RocksDB": "**RocksDB**, against Strata's storage engine alone"}
# More wins against one peer become a range.
NAMED_WINS_MAX: int = 2
# Of more losses of one kind, the README gives the number and the largest.
NAMED_LOSSES_MAX: int = 3
# LoadGen's names of operations, and the README's.
OPERATIONS: dict[str, str] = {
    "put": "writes", "get": "reads", "append": "appends on many connections",
    "append on one connection": "appends on one connection", "write": "writes"}
# A pattern for the name of a row that Strata loses, and the sentence. The first that matches applies.
LOSSES: tuple[tuple[str, str], ...] = (
    (r"(?P<operation>.*) (?P<what>p\d[\d.]*)", "Its {what} latency is higher for {}."),
    (r"(?P<operation>.*?) ?(?:CPU|processor time)", "It needs more processor time for {}."),
    (r"(?P<what>.*memory.*)", "It needs more {what} for {}."),
    (r"written", "It writes more to the disk for {}."),
    (r"(?P<operation>.*)", "It is slower for {}."))


def amount(row: Document) -> str:
    """`by 25 %` or `2.5 times`, from LoadGen's finding."""
    found: re.Match[str] | None = re.search(r"(by [\d.]+ %)|([\d.]+)×", row["finding"])
    return (found[1] or f"{found[2]} times") if found else str(row["finding"])


def load_name(operation: str, pair: peers.Pair) -> str:
    return " with ".join(filter(None, [OPERATIONS.get(operation, operation), pair.kind.remark])) or "its load"


def wins(pairs: list[peers.Pair]) -> list[str]:
    """Sentences on the rates that Strata wins, and on those that show no difference."""
    rates: list[tuple[str, Document]] = [
        (load_name(name, pair), row) for pair in pairs for name, row in pair.rows.items() if row["quantity"] == "ops/s"]
    won: list[tuple[str, Document]] = [(load, row) for load, row in rates if row["verdict"] == "better"]
    if len(won) > NAMED_WINS_MAX:
        ratios: list[float] = [row["ratio"] for _, row in rates]
        span: str = f"It is {min(ratios):.1f} to {max(ratios):.1f} times as fast in"
        return [f"{span} all {len(rates)} loads." if len(won) == len(rates)
                else f"{span} {len(rates)} loads, and clearly faster in {len(won)} of them."]
    sentences: list[str] = []
    if won:
        sentences.append(f"It is faster for {listed([f'{load} ({amount(row)})' for load, row in won])}.")
    if even := [load for load, row in rates if not comparisons.differs(row)]:
        sentences.append(f"There is no clear difference for {listed(even)}.")
    return sentences


def named(lost: list[tuple[str, Document]]) -> str:
    """The loads with their amounts; of many, only the one that differs most."""
    if len(lost) <= NAMED_LOSSES_MAX:
        return listed([f"{load} ({amount(row)})" for load, row in lost])
    load, row = min(lost, key=lambda each: each[1]["ratio"])
    return f"{len(lost)} loads, most for {load} ({amount(row)})"


def losses(pairs: list[peers.Pair]) -> list[str]:
    """A sentence for each kind of loss."""
    found: dict[str, list[tuple[str, Document]]] = {}
    for pair in pairs:
        for name, row in pair.rows.items():
            if row["verdict"] != "worse":
                continue
            match, sentence = next((match, text) for pattern, text in LOSSES if (match := re.fullmatch(pattern, name)))
            parts: dict[str, str] = match.groupdict()
            found.setdefault(sentence.replace("{what}", parts.get("what", "")), []).append(
                (load_name(parts.get("operation", ""), pair), row))
    return [sentence.format(named(lost)) for sentence, lost in found.items()]


def comparison(published: Published) -> list[str]:
    """A list item for each peer."""
    by_peer: dict[str, list[peers.Pair]] = {}
    for pair in peers.pairs([published[name] for name in CHOICES["peers"] if name in published]):
        by_peer.setdefault(pair.title.split(":")[0], []).append(pair)
    by_peer.pop("fio", None)
    items: list[str] = []
    for peer, pairs in by_peer.items():
        text: str = re.sub(r": It(s?) ", lambda it: ": Strata's " if it[1] else ": Strata ", " ".join(
            [f"- {SUBJECTS[peer]}:", *wins(pairs), *losses(pairs)]), count=1)
        items.append(wrapped(text, indent="  "))
    return [PEERS, "\n".join(items)] if items else []


def written(text: str, published: Published) -> str:
    """The README with today's figures."""
    blocks: list[str] = [
        headline.figures(published) if "headline" in published else sources.missing(["headline"], published),
        sources.measured(list(published.values())),
        *(f"{lead} {published[name].document['conclusion']}" for name, lead in QUESTIONS.items() if name in published),
        *comparison(published)]
    text, count = re.subn(f"{re.escape(BEGIN)}.*{re.escape(END)}", lambda _: joined([BEGIN, *blocks, END]), text,
                          flags=re.S)
    if count != 1:
        raise ResultError(f"README.md has no place for the figures; put back the lines {BEGIN} and {END}")
    return text
