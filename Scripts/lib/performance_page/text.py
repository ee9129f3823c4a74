"""Numbers, lists, tables and paragraphs in Markdown."""
import math
import re
import textwrap

COLUMNS: int = 120


def number(value: float) -> str:
    """Three significant digits; the machine's noise is larger than the fourth."""
    value = float(f"{value:.3g}")
    digits: int = max(0, 2 - math.floor(math.log10(value))) if value > 0 else 0
    return f"{value:,.{digits}f}"


def milliseconds(seconds: float) -> str:
    return f"{number(seconds * 1000)} ms"


def listed(parts: list[str]) -> str:
    """`a`, `a and b`, `a, b and c`"""
    return " and ".join(filter(None, [", ".join(parts[:-1]), *parts[-1:]]))


def table(head: str, rows: list[list[str]]) -> str:
    """The names in `head` are separated by |. One that begins with # is that of a column of numbers."""
    if not rows:
        return ""
    names: list[str] = head.split("|")
    lines: list[list[str]] = [[name.lstrip("#") for name in names], *rows]
    text: list[str] = ["| " + " | ".join(cell.replace("|", "\\|") for cell in line) + " |" for line in lines]
    text.insert(1, "|" + "|".join("--:" if name.startswith("#") else "---" for name in names) + "|")
    return "\n".join(text)


def wrapped(paragraph: str, indent: str = "") -> str:
    """Breaks no link, code span or percentage. textwrap keeps the no-break spaces that stand in for their spaces."""
    guarded: str = re.sub(r"\[.*?\]|`.*?`|\d %", lambda found: found[0].replace(" ", "\xa0"), paragraph)
    return textwrap.fill(guarded, COLUMNS, subsequent_indent=indent, break_long_words=False,
                         break_on_hyphens=False).replace("\xa0", " ")


def joined(blocks: list[str]) -> str:
    """Wraps the paragraphs; tables stay as they are."""
    return "\n\n".join(block if "\n" in block else wrapped(block) for block in blocks if block)
