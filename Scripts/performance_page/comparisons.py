"""Turns a comparison into a table. Every verdict is LoadGen's: this file must never judge or advise by itself."""
import math

from .results import Document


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


def rows_table(document: Document) -> str:
    """Leaves out the generator's cost, which is no property of either side. It says where that was the limit."""
    lines: list[list[list[str]]] = []
    for row in document["rows"]:
        limited: list[str] = row.get("generator_limited", [])
        lines.append([] if row["row"].endswith("generator CPU") else [[
            row["row"], row["quantity"], f"{row['baseline_side']} {number(row['baseline'])}",
            f"{row['other_side']} {number(row['other'])}", f"{row['ratio']:.2f}", str(len(row["samples"]["side"])),
            row["finding"] + (f"; the generator limited {' and '.join(limited)}" if limited else "")]])
    for row in reversed(document.get("untouched", [])):
        lines.insert(row["place"], [[row["row"], "", "", "", "", "", row["reason"]]])
    return table("row|unit|#baseline|#other side|#ratio|#blocks|the other side is", sum(lines, []))


def warnings(document: Document) -> str:
    failed: list[Document] = [check for check in document.get("checks", []) if not check["passed"]]
    return "Warnings: " + "; ".join(check["detail"] for check in failed) + "." if failed else ""
