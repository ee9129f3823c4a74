"""Decides whether Strata's reply equals the reference's. Types, values and error texts must be equal, except that:
- times to live, deadlines that came from one, and TIME may differ by the time that the sequence has taken so far;
- KEYS and SCAN may list keys in any order, and RANDOMKEY may give any key that the sequence has named;
- HELLO describes another server, so only its protocol version is compared.
The same holds for these commands inside a transaction or a random script.
"""
import time

from harness.resp import Command, Reply

from .commands import DATES_FROM_SECONDS
from .programs import Evaluation

UNITS_PER_SECOND: dict[bytes, int] = {b"TTL": 1, b"PTTL": 1000, b"EXPIRETIME": 1, b"PEXPIRETIME": 1000}


class Judge:
    """Follows one sequence."""

    def __init__(self) -> None:
        self._begin: float = time.time()
        self._words: set[bytes] = set()
        self._queued: dict[int, list[Command]] = {0: [], 1: []}

    def difference(self, connection: int, words: Command, expected: Reply, found: Reply) -> tuple | None:
        """The command, which may be one inside an EXEC, and its two replies; None if they agree."""
        self._words.update(words, *(words.calls if isinstance(words, Evaluation) else []))
        name, queued = words[0].upper(), self._queued[connection]
        if expected == Reply("+", b"QUEUED"):
            queued.append(words)
        elif name == b"MULTI" and expected.kind == "+":
            queued.clear()
        elif name == b"EXEC" and _are_lists_alike(expected, found):
            inner = zip(queued, expected.value, found.value, strict=True)
            return next((case for case in inner if not self._agree(*case)), None)
        return None if self._agree(words, expected, found) else (words, expected, found)

    def _agree(self, words: Command, expected: Reply, found: Reply) -> bool:
        if expected == found:
            return True
        if expected.kind != found.kind or expected.kind == "-" or expected.value is None or found.value is None:
            return False
        if isinstance(words, Evaluation):
            return _are_lists_alike(expected, found) and all(map(self._agree, words.calls, expected.value, found.value))
        name, seconds = words[0].upper(), abs(time.time() - self._begin)
        if name in UNITS_PER_SECOND and expected.kind == ":":
            unit: int = UNITS_PER_SECOND[name]
            is_date: bool = name.endswith(b"TIME") and expected.value >= DATES_FROM_SECONDS * unit
            return (not is_date and min(expected.value, found.value) >= 0
                    and abs(expected.value - found.value) <= seconds * unit + 2)
        if name == b"TIME":
            return ([part.kind for part in found.value] == ["$", "$"] and 0 <= int(found.value[1].value) < 10**6
                    and abs(int(expected.value[0].value) - int(found.value[0].value)) <= seconds + 1)
        if name == b"KEYS":
            return sorted(expected.value) == sorted(found.value)
        if name == b"SCAN":
            return expected.value[0] == found.value[0] and self._agree((b"KEYS",), expected.value[1], found.value[1])
        if name == b"HELLO":
            return _protocol(expected) == _protocol(found)
        return name == b"RANDOMKEY" and found.value in self._words


def _are_lists_alike(left: Reply, right: Reply) -> bool:
    return all(reply.kind == "*" and reply.value is not None for reply in (left, right)) and (
        len(left.value) == len(right.value))


def _protocol(hello: Reply) -> Reply:
    return hello.value[hello.value.index(Reply("$", b"proto")) + 1]
