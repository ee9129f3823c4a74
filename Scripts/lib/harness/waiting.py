"""Waits for conditions. A deadline only catches a hang, so no verdict depends on the speed of the machine."""
import time
from collections.abc import Callable
from typing import TypeVar

WAIT_SECONDS = 100
# For work on much data.
LONG_WAIT_SECONDS = 300
PAUSE_SECONDS = 0.1

Result = TypeVar("Result")


class Failure(RuntimeError):
    """The servers did not do what a script needs in order to go on."""


def poll(attempt: Callable[[], Result], until: Callable[[Result], object] = bool, seconds: float = WAIT_SECONDS,
         pause_seconds: float = PAUSE_SECONDS) -> Result:
    """Repeats the attempt until its result is accepted or the time is over. Returns the last result in both cases."""
    deadline = time.monotonic() + seconds
    while not until(result := attempt()) and time.monotonic() < deadline:
        time.sleep(pause_seconds)
    return result


def wait(what: str, condition: Callable[[], Result | None], seconds: float = WAIT_SECONDS,
         pause_seconds: float = PAUSE_SECONDS) -> Result:
    """Polls until the condition gives something true, and returns that. Fails when the time is over."""
    if not (result := poll(condition, bool, seconds, pause_seconds)):
        raise Failure(f"not within {seconds} s: {what}")
    return result
