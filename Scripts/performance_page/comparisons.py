"""Turns the rows of a comparison into a table and into advice. Advice must never claim more than the rows show."""
import math

from .results import Document

# The value that each option has unless it is given, and the flag that changes it.
OPTIONS: dict[str, tuple[str, str]] = {
    "backends": ("posix", "--io"), "allocators": ("arena", "--allocator"), "engines": ("lsm", "--engine"),
    "transports": ("tcp", "--transport"),
}
# Below this many blocks an interval is only the range of the blocks' ratios.
BLOCKS_FOR_INTERVAL: int = 6


def number(value: float) -> str:
    """Three significant digits; the machine's noise is larger than the fourth."""
    value = float(f"{value:.3g}")
    digits: int = max(0, 2 - math.floor(math.log10(value))) if value > 0 else 0
    return f"{value:,.{digits}f}"


def table(head: str, rows: list[list[str]]) -> str:
    """The names in `head` are separated by |. One that begins with # is that of a column of numbers."""
    names: list[str] = head.split("|")
    lines: list[list[str]] = [[name.lstrip("#") for name in names], *rows]
    text: list[str] = ["| " + " | ".join(cell.replace("|", "\\|") for cell in line) + " |" for line in lines]
    text.insert(1, "|" + "|".join("--:" if name.startswith("#") else "---" for name in names) + "|")
    return "\n".join(text)


def direction(row: Document, least_effect: float) -> int:
    """1 if the other side is better, -1 if it is worse, else 0.

    Without a verdict, the interval must exclude 1 and the difference must exceed the noise.
    """
    if row["verdict"] != "none" or "low" not in row:
        return {"better": 1, "worse": -1}.get(row["verdict"], 0)
    is_beyond_noise: bool = max(row["ratio"], 1 / row["ratio"]) - 1 > max(row["noise"], least_effect)
    return int(row["low"] > 1) - int(row["high"] < 1) if is_beyond_noise else 0


def finding(row: Document, least_effect: float) -> str:
    word: str = {1: "better", -1: "worse", 0: ""}[direction(row, least_effect)]
    if not word:
        return "the same" if row["verdict"] == "same" else "not clear"
    return f"probably {word}" if row["verdict"] == "none" else word


def rows_table(document: Document) -> str:
    """The last column says where the generator was the limit."""
    rows: list[list[str]] = []
    for row in document["rows"]:
        limited: list[str] = row.get("generator_limited", [])
        rows.append([
            row["row"], row["quantity"], f"{row['baseline_side']} {number(row['baseline'])}",
            f"{row['other_side']} {number(row['other'])}", f"{row['ratio']:.2f}",
            f"{row['low']:.2f} … {row['high']:.2f}" if "low" in row else "–",
            finding(row, document["least_effect"])
            + (f"; the generator limited {' and '.join(limited)}" if limited else "")])
    spread: str = "95 % interval" if document["blocks"] >= BLOCKS_FOR_INTERVAL else "range"
    return table(f"row|unit|#baseline|#other side|#ratio|#{spread}|the other side is", rows)


def standing(document: Document, side: str, against: str) -> tuple[list[str], list[str], int]:
    """-> the rows in which `side` wins and loses, each with its factor, and the number of other rows"""
    found: dict[int, list[str]] = {1: [], -1: [], 0: []}
    for row in document["rows"]:
        # The generator's cost is no property of either side.
        if {row["baseline_side"], row["other_side"]} == {side, against} and not row["row"].endswith("generator CPU"):
            sign: int = direction(row, document["least_effect"]) * (1 if row["other_side"] == side else -1)
            doubt: str = "probably " if row["verdict"] == "none" else ""
            found[sign].append(f"*{row['row']}* ({doubt}{max(row['ratio'], 1 / row['ratio']):.2f}×)")
    return found[1], found[-1], len(found[0])


def sentence(document: Document, side: str, against: str) -> str:
    wins, losses, others = standing(document, side, against)
    if not wins and not losses:
        return f"No row shows a clear difference between {side} and {against}."
    parts: list[str] = [f"{word} in {', '.join(rows)}" for word, rows in (("better", wins), ("worse", losses)) if rows]
    rest: str = " The other rows show no clear difference." if others else ""
    return f"Against {against}, {side} is {', and '.join(parts)}.{rest}"


def doubtful_losses(document: Document) -> str:
    """Beside another system, noise must not hide the rows in which Strata looks worse."""
    names: list[str] = [
        f"*{row['row']}*" for row in document["rows"] if row.get("high", 1) < 1 and row["verdict"] != "same"
        and not direction(row, document["least_effect"]) and not row["row"].endswith("generator CPU")]
    return f"The interval also lies below 1, without a clear difference, in {', '.join(names)}." if names else ""


def pairs(document: Document) -> list[tuple[str, str]]:
    """Each side with its baseline."""
    return list(dict.fromkeys((row["other_side"], row["baseline_side"]) for row in document["rows"]))


def advice(document: Document) -> list[str]:
    """A sentence for each pair of sides, and for an option the value to choose."""
    if document["kind"] not in OPTIONS:
        return [*(sentence(document, side, baseline) for side, baseline in pairs(document)),
                doubtful_losses(document) if document["kind"] == "peers" else ""]
    default, flag = OPTIONS[document["kind"]]
    found: list[str] = []
    for side, against in pairs(document):
        if side == default:
            side, against = against, side
        wins, losses, _ = standing(document, side, against)
        if against != default:
            choice: str = ""
        elif wins and losses:
            choice = f" **Choose `{flag} {side}` only if your load is like the rows that it wins.**"
        elif wins:
            choice = f" **Choose `{flag} {side}` if your load is like those rows.**"
        else:
            choice = f" **Keep the default, `{flag} {default}`.**"
        found.append(sentence(document, side, against) + choice)
    return found
