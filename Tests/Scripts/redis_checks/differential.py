"""Sends the same commands to Strata and to a real Valkey or Redis, and requires equal replies."""
import contextlib
from collections.abc import Iterator
from typing import NamedTuple

from harness import Failure, Node, Part
from harness.resp import Command, Connection, command, shown

from . import examples, servers
from .commands import DATES_FROM_SECONDS, Burst, Sequence
from .examples import Case, lines
from .programs import Evaluation
from .replies import Judge

FAILURES_MAX: int = 40
ATTEMPTS_MAX: int = 3


class Plan(NamedTuple):
    reference: str
    seeds: range


def one_node(part: Part, plan: Plan) -> None:
    _compare(part, plan, 1)


def follower(part: Part, plan: Plan) -> None:
    """The first connection goes to a follower, and the second to the leader."""
    _compare(part, plan, 3)


def history(part: Part, plan: Plan) -> None:
    _compare(part, plan, 1, "--history", "on")


def hash_log(part: Part, plan: Plan) -> None:
    _compare(part, plan, 1, "--engine", "hashlog", has_order=False)


def scripts(part: Part, plan: Plan) -> None:
    """Written examples of scripts and databases. The first connection goes to a follower."""
    with servers.reference(plan.reference) as reference, servers.strata(part, 3) as nodes:
        _compare_cases(part, reference, nodes, [
            *examples.of_databases(), *(examples.of_scripts() if reference.is_current else [])])


def _compare(part: Part, plan: Plan, count: int, *flags: str, has_order: bool = True) -> None:
    with servers.reference(plan.reference) as reference, servers.strata(part, count, *flags) as nodes:
        _compare_cases(part, reference, nodes, [*_rare_cases(has_order), *(
            (f"seed {seed}", Sequence(seed, reference.is_current, has_order).bursts()) for seed in plan.seeds)])


def _compare_cases(part: Part, reference: servers.Reference, nodes: list[Node], cases: list[Case]) -> None:
    ports: list[int] = [reference.port, reference.port, nodes[0].ports["resp"], nodes[-1].ports["resp"]]
    sent: int = 0
    for name, case in cases:
        bursts: list[Burst] = list(case)
        sent += sum(len(burst.commands) for burst in bursts)
        difference: str | None = _first_difference(ports, bursts)
        part.check(f"{name}: {difference}", difference is None)
        if part.failed >= FAILURES_MAX:
            break
    part.notes.append(f"{sent} commands compared with {reference.name}")


def _rare_cases(has_order: bool) -> Iterator[Case]:
    """What random sequences rarely or never contain."""
    for start, change in [("DEL k", "SET k 1; DEL k"), ("SET k 1", "SET k 1"), ("SET k 1", "FLUSHALL"),
                          ("SET k 1", "DEL k; SET k 1"), ("SET k 1", "SET k 2 PXAT 1"), ("SET k 1", "SET k 2 NX"),
                          ("SET k 1", "EXPIRE k 100000"), ("SET k 1", "PERSIST k"), ("DEL k", "DEL k; SET j 1")]:
        yield f"WATCH after {start}, then {change}", [
            lines(0, f"{start}; WATCH k"), lines(1, change), lines(0, "MULTI; SET done 1; EXEC; GET done")]
    yield "commands in MULTI see each other", [lines(0, "MULTI; SET a 1; MSETNX a 2 b 2; DEL a; MSETNX a 3 b 3; EXEC")]
    keys: list[str] = [f"key:{number}" for number in range(3000)]
    yield "thousands of keys", [
        Burst(0, [command("MSET", *(word for key in keys for word in (key, key)))]),
        Burst(0, [command("MULTI"), *(command("EXPIREAT", key, DATES_FROM_SECONDS) for key in keys), command("EXEC")]),
        Burst(1, [command("MGET", *keys), command("EXISTS", *keys), command("DBSIZE")]),
        Burst(1, [command("KEYS", "key:*7")] if has_order else []),
        Burst(0, [command("DEL", *keys[1:]), command("DBSIZE")])]


def _first_difference(ports: list[int], bursts: list[Burst]) -> str | None:
    """A sequence is repeated if the cluster was unavailable, because a slow machine can cause an election."""
    for _ in range(ATTEMPTS_MAX):
        with contextlib.suppress(_Unavailable), contextlib.ExitStack() as stack:
            return _run([stack.enter_context(Connection(port)) for port in ports], bursts)
    raise Failure(f"the cluster was unavailable in {ATTEMPTS_MAX} attempts at one sequence")


def _run(connections: list[Connection], bursts: list[Burst]) -> str | None:
    judge: Judge = Judge()
    sent: list[tuple[int, Command]] = []
    for number, commands in [Burst(0, [command("FLUSHALL")]), *bursts]:
        replies = [connection.pipeline(commands) for connection in connections[number::2]]
        for words, expected, found in zip(commands, *replies, strict=True):
            if found.kind == "-" and found.value.startswith((b"TRYAGAIN", b"UNKNOWN", b"LOADING")):
                raise _Unavailable
            sent.append((number, words))
            if difference := judge.difference(number, words, expected, found):
                before: str = "; ".join(f"{'AB'[number]}: {shown(words)}" for number, words in sent[-12:])
                text: str = f"{shown(difference[0])} gives {difference[2]}, not {difference[1]}"
                if isinstance(difference[0], Evaluation):
                    text += f"\n{difference[0].source}"
                return f"{text}\n    at the end of {before}"
    return None


class _Unavailable(Exception):
    pass
