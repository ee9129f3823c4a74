"""Words for the rows of a comparison. Every verdict is LoadGen's: this file must never judge or advise by itself."""
import re

from . import tails
from .results import Document, Result
from .text import listed, number

# LoadGen's names of rows, and those of the pages; applied in this order.
NAMES: tuple[tuple[str, str], ...] = (
    (r"^server, (6 partitions, )?", ""), ("^kv_write", "writes"), ("^kv_read", "reads"), ("^skiplist", "skip list"),
    (" server CPU$", " CPU"), (r"^(storage [\w-]+): memory$", r"\1: peak memory"))


def side_rows(result: Result) -> list[Document]:
    """Leaves out the rows that only explain, tails of too little time, and the generator's cost."""
    return [row for row in result.document["rows"]
            if "detail" not in row and tails.is_quotable(result, row) and not row["row"].endswith("generator CPU")]


def name(row: Document) -> str:
    text: str = row["row"]
    for pattern, replacement in NAMES:
        text = re.sub(pattern, replacement, text)
    return text


def differs(row: Document) -> bool:
    return row["verdict"] in ("better", "worse")


def is_primary(row: Document) -> bool:
    """In results of earlier versions, the rates are."""
    return bool(row.get("is_primary", row["quantity"] == "ops/s"))


def main_rows(rows: list[Document]) -> list[Document]:
    """The primary rows, and every other row with a proven difference."""
    return [row for row in rows if is_primary(row) or differs(row)]


def by_side(rows: list[Document]) -> dict[str, list[Document]]:
    sides: dict[str, list[Document]] = {}
    for row in rows:
        sides.setdefault(row["other_side"], []).append(row)
    return sides


def finding(row: Document) -> str:
    limited: list[str] = row.get("generator_limited", [])
    return str(row["finding"]) + (f"; the generator limited {listed(limited)}" if limited else "")


def medians(row: Document) -> list[str]:
    unit: str = {"ops/s": "/s", "CPU µs/op": " µs", "CPU s": " s"}.get(row["quantity"], f" {row['quantity']}")
    return [number(row[side]) + unit for side in ("baseline", "other")]


def blocks(rows: list[Document]) -> str:
    """`13 blocks`, `10 to 36 blocks`"""
    counts: list[int] = sorted({len(row["samples"]["side"]) for row in rows if is_primary(row)})
    return f"{counts[0]}{f' to {counts[-1]}' if len(counts) > 1 else ''} blocks"
