"""Makes seeded sequences of Redis's commands for two connections, with options, wrong arguments, transactions,
databases and scripts.

No reply depends on speed. A deadline is in the past or at least a day away, and no two times to live of a sequence are
near each other. These are never sent, because Strata is known to differ:
- the empty key, values above 16 MiB, and HELLO inside MULTI;
- FLUSHDB, or SET with a past deadline, while a key is watched: Strata aborts the EXEC even if the key is missing;
- DBSIZE right after SET with a past deadline: the key counts until it is deleted, so an EXISTS comes between;
- on the hash log, DBSIZE in a script or in a transaction with one: it is refused if there is also a write.
"""
import random
from collections.abc import Callable, Iterator
from typing import NamedTuple

from harness.resp import Command, command

from .programs import Evaluation, Program

# In the year 2100. A later deadline was given as a date, and an earlier one as a time to live.
DATES_FROM_SECONDS: int = 4_102_444_800
DAY_SECONDS: int = 86_400
INTEGER_MAX: int = 2**63 - 1
KEYS: list[bytes] = [b"a", b"b", b"ab", b"n", b"user:1", b"u*[x]", b"\x00\xff\r\n", b"\xff"]
INTEGERS: list[object] = [0, 1, -1, 7, -12, 1000, INTEGER_MAX, -INTEGER_MAX - 1, INTEGER_MAX - 3]
NO_INTEGERS: list[object] = ["", "x", "1.5", "01", "+1", "-0", " 1", "1 ", INTEGER_MAX + 1]
# Their sums are exact, so a reference on Arm, whose floats have more bits than those of x86, gives the same.
DECIMALS: list[object] = ["0.5", "-2.25", "1e3", "5.0E-1", "+4", ".125", "3.", "0x10", "inf", "-inf", "nan", "1e99999"]
TEXTS: list[object] = [b"", b"v", b"hello world", b"\x00\xff\r\n", b"x" * 300]
PATTERNS: list[object] = ["*", "a*", "?", "a?", "*b", "[ab]", "[^a]*", "[a-n]*", "user:*", r"u\*\[x\]", "[b-a]", "a",
                          "a[", "*\\", b"\xff*", b"\x00*", "**?*", "none*"]
JUNK: list[str] = ["junk", "NX", "XX", "GET", "EX", "KEEPTTL", "PERSIST", "GT", "REPLACE", "MATCH", "COUNT"]


class Burst(NamedTuple):
    """Commands that one of the two connections sends before it reads their replies."""
    connection: int
    commands: list[Command]


class Sequence:
    """Unless the reference `is_current`, scripts and what else Redis 7 lacks or answers differently are left out."""

    def __init__(self, seed: int, is_current: bool, has_order: bool) -> None:
        self._random: random.Random = random.Random(seed)
        self._keys: list[bytes] = self._random.sample(KEYS, self._random.randint(2, 5))
        self._days: list[int] = self._random.sample(range(1, 5000), 2000)
        self._databases: list[int] = self._pick([0], [9], [0, 1], [0, 15], [1, 10, 11])
        self._is_current: bool = is_current
        self._has_order: bool = has_order
        self._is_watching: bool = False
        self._makers: list[Callable[[], list[object]]] = [
            self._set, self._set, self._set, self._string, self._string, self._several, self._number, self._part,
            self._key_command, self._key_command, self._expire, self._expire, self._time_left, self._other,
            self._between_databases, *([self._listing] if has_order else [])]

    def bursts(self) -> Iterator[Burst]:
        """The reads of a pipeline run together, so a count waits for the EXISTS that deletes an expired key."""
        for connection, commands in self._bursts():
            begin: int = 0
            for place, words in enumerate(commands):
                if words[0].upper() == b"DBSIZE" and any(own[0] == b"EXISTS" for own in commands[begin:place]):
                    yield Burst(connection, commands[begin:place])
                    begin = place
            yield Burst(connection, commands[begin:])

    def _bursts(self) -> Iterator[Burst]:
        for connection in (0, 1):
            yield Burst(connection, [command("HELLO", self._pick(2, 3)), command("SELECT", self._databases[0]),
                                     command("SCRIPT", "FLUSH")])
        for _ in range(30):
            connection: int = self._pick(0, 1)
            if self._chance(0.2):
                yield from self._transaction(connection)
            else:
                yield Burst(connection, self._commands(self._pick(1, 1, 1, 2, 8)))
        reads: list[Command] = [command(name, key) for key in self._keys for name in ("GET", "PEXPIRETIME")]
        for database in sorted({0, *self._databases}):
            yield Burst(0, [command("SELECT", database), *reads, command("DBSIZE")])

    def _transaction(self, own: int) -> Iterator[Burst]:
        """Afterwards the connection is outside MULTI and watches nothing."""
        self._is_watching = self._chance(0.6)
        if self._is_watching:
            yield Burst(own, [command("WATCH", *self._some_keys()) for _ in range(self._pick(1, 1, 2))])
            yield Burst(self._pick(own, 1 - own, 1 - own), self._commands(self._pick(0, 1, 2, 3)))
            if self._chance(0.15):
                yield Burst(own, [command(self._pick("UNWATCH", "DISCARD", "EXEC", "WATCH"))])
        queued: list[Command] = [command("MULTI"), *self._commands(self._pick(0, 1, 3, 6, 10), wrong=0.03)]
        if any(isinstance(words, Evaluation) for words in queued):
            queued = self._beside_script(queued)
        if self._chance(0.15):
            misplaced: list[list[object]] = [["MULTI"], ["WATCH", self._key()]] if self._is_current else []
            queued.append(command(*self._pick(["UNWATCH"], ["NOSUCH", "x"], *misplaced)))
        end: list[Command] = [command(self._pick(*["EXEC"] * 10, "DISCARD", "RESET"))]
        if self._chance(0.5):
            yield Burst(own, queued + end)
        else:
            yield from (Burst(own, queued), Burst(1 - own, self._commands(self._pick(0, 1))), Burst(own, end))
        self._is_watching = False

    def _commands(self, count: int, wrong: float = 0.1) -> list[Command]:
        commands: list[Command] = []
        for _ in range(count):
            commands += self._script() if self._is_current and self._chance(0.12) else self._step(wrong)
        return commands

    def _step(self, wrong: float) -> list[Command]:
        """One command, and the EXISTS that must follow it, if any."""
        words: list[object] = self._pick(*self._makers)()
        if self._chance(wrong) and (self._is_current or words[0] not in ("SCAN", "GETEX")):
            self._spoil(words)
        has_date: bool = words[0] == "SET" and any(str(word).upper() in ("EXAT", "PXAT") for word in words)
        return [command(self._cased(str(words[0])), *words[1:]), *([command("EXISTS", words[1])] if has_date else [])]

    def _script(self) -> list[Command]:
        program: Program = Program(self._random, self._keys)
        for _ in range(self._pick(1, 1, 2, 4, 8)):
            program.add(self._beside_script(self._step(wrong=0.05)))
        return program.commands()

    def _beside_script(self, commands: list[Command]) -> list[Command]:
        return [words if self._has_order or words[0].upper() != b"DBSIZE" else command("PING") for words in commands]

    def _spoil(self, words: list[object]) -> None:
        """No change makes a small number a time to live."""
        if len(words) == 1 or self._chance(0.3):
            words.append(self._pick(*JUNK))
        elif self._chance(0.5):
            words.pop()
        else:
            words[self._random.randrange(1, len(words))] = self._pick(*JUNK)

    def _set(self) -> list[object]:
        options: list[list[object]] = []
        for _ in range(self._pick(0, 1, 1, 2, 2, 3)):
            options.append(self._pick(
                ["NX"], ["XX"], ["GET"], ["KEEPTTL"], self._expiry(may_be_past=not self._is_watching),
                self._expiry(may_be_past=False), ["IFEQ", self._value()] if self._is_current else ["GET"]))
        return ["SET", self._key(), self._value(),
                *(word for name, *rest in options for word in (self._cased(str(name)), *rest))]

    def _string(self) -> list[object]:
        key, value = self._key(), self._value()
        expiry: list[object] = self._expiry(may_be_past=True) if self._is_current else ["EXAT", DATES_FROM_SECONDS]
        return self._pick(
            ["GET", key], ["SET", key, value], ["SETNX", key, value], ["GETSET", key, value], ["GETDEL", key],
            ["SETEX", key, self._duration(1), value], ["PSETEX", key, self._duration(1000), value], ["GETEX", key],
            ["GETEX", key, "PERSIST"], ["GETEX", key, *expiry],
            ["DELIFEQ", key, value] if self._is_current else ["GET", key])

    def _several(self) -> list[object]:
        pairs: list[object] = [word for key in self._some_keys() for word in (key, self._value())]
        return self._pick(["MGET", *self._some_keys()], ["MSET", *pairs], ["MSETNX", *pairs])

    def _number(self) -> list[object]:
        key: bytes = self._key()
        return self._pick(
            ["INCR", key], ["DECR", key], ["INCRBY", key, self._integer()], ["DECRBY", key, self._integer()],
            ["INCRBYFLOAT", key, self._pick(*DECIMALS, *DECIMALS[:4], "", " 1", "x", 0, -3)])

    def _part(self) -> list[object]:
        key: bytes = self._key()
        start, end = (self._pick(self._random.randint(-14, 14), self._random.randint(-3, 3), self._integer())
                      for _ in range(2))
        return self._pick(
            ["APPEND", key, self._value()], ["STRLEN", key], [self._pick("GETRANGE", "SUBSTR"), key, start, end],
            ["SETRANGE", key, self._pick(0, 1, 3, 20, -1, "x", 2**29 + 1), self._value()])

    def _key_command(self) -> list[object]:
        source, target = self._key(), self._key()
        return self._pick(
            [self._pick("DEL", "UNLINK"), *self._some_keys()], [self._pick("EXISTS", "TOUCH"), *self._some_keys()],
            ["TYPE", source], ["RENAME", source, target], ["RENAMENX", source, target],
            ["COPY", source, target, *self._pick([], [], ["REPLACE"])])

    def _between_databases(self) -> list[object]:
        database: object = self._pick(*(self._databases if self._chance(0.9) else [0, 16, -1, "x"]))
        return self._pick(["SELECT", database], ["MOVE", self._key(), database],
                          ["COPY", self._key(), self._key(), *self._pick([], ["replace"]), "DB", database])

    def _expire(self) -> list[object]:
        scale: int = self._pick(1, 1000)
        name, when = self._pick(("EXPIRE", self._duration(scale)), ("EXPIREAT", self._date(scale, may_be_past=True)))
        conditions: list[str] = [self._pick("NX", "XX", "GT", "lt") for _ in range(self._pick(0, 0, 1, 1, 1, 2))]
        return [name if scale == 1 else f"P{name}", self._key(), when, *conditions]

    def _time_left(self) -> list[object]:
        return [self._pick("TTL", "PTTL", "EXPIRETIME", "PEXPIRETIME", "PERSIST"), self._key()]

    def _listing(self) -> list[object]:
        """The count lets one call of SCAN return all keys."""
        options: list[object] = self._pick([], ["MATCH", self._pick(*PATTERNS)], ["type", self._pick("string", "list")])
        return self._pick(
            ["KEYS", self._pick(*PATTERNS)], ["RANDOMKEY"],
            ["SCAN", self._pick(0, 0, 0, 0, "x"), *options, "COUNT", self._pick(1000, 1000, 1000, 0, "x")])

    def _other(self) -> list[object]:
        flush: list[object] = [self._pick("FLUSHDB", "FLUSHALL"), *self._pick([], ["ASYNC"], ["sync"])]
        return self._pick(["DBSIZE"], ["DBSIZE"], ["TIME"], ["PING"], ["PING", self._value()], ["ECHO", self._value()],
                          ["DBSIZE"] if self._is_watching else flush)

    def _expiry(self, may_be_past: bool) -> list[object]:
        return self._pick(["EX", self._duration(1)], ["PX", self._duration(1000)],
                          ["EXAT", self._date(1, may_be_past)], ["PXAT", self._date(1000, may_be_past)])

    def _duration(self, per_second: int) -> object:
        if self._chance(0.85):
            return self._days.pop() * DAY_SECONDS * per_second
        return self._pick(0, -5, INTEGER_MAX, INTEGER_MAX // 1000 * per_second, -INTEGER_MAX, *NO_INTEGERS[:3])

    def _date(self, per_second: int, may_be_past: bool) -> object:
        if self._chance(0.75):
            return DATES_FROM_SECONDS * per_second + self._pick(0, 1, 499, 500, 1000)
        return self._pick(0, -5, "x", INTEGER_MAX // 1000 + 1, *([1, 1000, 1_000_000] if may_be_past else []))

    def _value(self) -> object:
        return self._pick(self._pick(*TEXTS), self._pick(*INTEGERS[:6]), self._pick("v", 1), self._integer(), "2.5")

    def _integer(self) -> object:
        return self._pick(*(INTEGERS if self._chance(0.85) else NO_INTEGERS))

    def _key(self) -> bytes:
        return self._pick(*self._keys)

    def _some_keys(self) -> list[bytes]:
        return [self._key() for _ in range(self._pick(1, 1, 2, 4))]

    def _cased(self, word: str) -> str:
        return word.lower() if self._chance(0.2) else word

    def _pick(self, *choices):
        return self._random.choice(choices)

    def _chance(self, probability: float) -> bool:
        return self._random.random() < probability
