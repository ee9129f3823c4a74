"""The rule for quoting a percentile. A disk can stall for 0.3 s, and in a short window that one stall is the p99."""
import re

from .results import Document, Result, quantile

# LoadGen's advice has the same rule: `tailSecondsMin` in Sources/LoadGen/Comparison/ComparisonAdvice.swift. No result
# stores that number, so Tests/Scripts/check-performance checks that the two are equal.
SECONDS_MIN: int = 30
RULE: str = (
    f"A p99 or p99.9 is quoted only from {SECONDS_MIN} s of load or more. In a comparison it is the median of many "
    "short runs that add up to that time, so it leaves rare stalls out.")


def p99(row: Document, clock: str) -> float | None:
    """Of a run's scenario or a sweep's point, in seconds; None if its window is too short."""
    return quantile(row.get(clock, {}), 0.99) if round(row["window_seconds"]) >= SECONDS_MIN else None


def window_seconds(result: Result, row: Document) -> float | None:
    """How long one run of a comparison's row is measured; None if the result does not say."""
    for load in result.document.get("loads", []):
        if load["name"] == row.get("load"):
            return float(load["window_seconds"])
    given: str = result.option("--duration") or result.option("--seconds") or ""
    return float(found[1]) if (found := re.fullmatch(r"(\d+(?:\.\d+)?)s?", given)) else None


def is_quotable(result: Result, row: Document) -> bool:
    # A store's percentile covers a fixed amount of work with all its compactions, and no window.
    if not re.search(r" p99(\.9+)?$", row["row"]) or row["row"].startswith("storage "):
        return True
    # The events of a burst have no window either, and take less than a second.
    if row["row"].endswith(": events p99"):
        return False
    return (window_seconds(result, row) or 0) * len(row["samples"]["side"]) >= SECONDS_MIN
