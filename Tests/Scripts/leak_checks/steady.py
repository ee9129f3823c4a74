"""Uses two nodes as a cache, one with history and one without, and fails unless their memory and disk stay flat.

Nothing is subtracted here, and no client compacts. The first half of the writes fills every buffer, the log, and the
history up to its limit. The last quarter is compared with the third. A slow machine takes longer for the same writes.
"""
import contextlib
import random
import statistics
import time

from harness import Failure, Node, Part
from harness.resp import Command, Connection, command
from redis_checks import servers

from .usage import ALLOCATED, disk_bytes, metrics

MIB: int = 1 << 20
FLAGS: list[str] = ["--store-memory", str(128 * MIB), "--log-retained", str(64 * MIB), "--stall-limit", "60000"]
SIZES: list[int] = [10, 100, 1000, 10_000, 60_000]
STEPS_MIN, STEPS_PER_MINUTE = 18_000, 600
SAMPLES, SAMPLES_PER_LINE = 300, 10
# How far the mean of each figure may rise: a share of it, and an amount. Files come and go with compactions.
RISES: dict[str, tuple[float, float]] = {
    "allocated MiB": (0.02, 2), "resident MiB": (0.1, 8), "disk MiB": (0.2, 16), "descriptors": (0.2, 4),
    "threads": (0, 1)}


def pipelines(step: int, values: list[bytes]) -> tuple[list[Command], list[Command]]:
    """The first stores new keys. They expire, or the second replaces and deletes them."""
    first, second = [], []
    for value in values:
        expiring, deleted, edited = (f"{kind}/{step}/{len(value)}" for kind in ("expiring", "deleted", "edited"))
        first += [command("SET", expiring, value, "PX", 500), command("SET", deleted, value, "EX", 86_400),
                  command("SET", edited, value[:10_000])]
        second += [command("DEL", deleted), command("WATCH", edited), command("MULTI"), command("APPEND", edited, "x"),
                   command("RENAME", edited, f"kept/{step % 100}/{len(value)}"), command("INCR", "count"),
                   command("EXEC")]
    return first, second


def sample(node: Node) -> dict[str, float]:
    found = metrics(node)
    return {"allocated MiB": found[ALLOCATED] / MIB, "resident MiB": found["process_resident_memory_bytes"] / MIB,
            "disk MiB": disk_bytes(node) / MIB, "history MiB": found["strata_keys_history_bytes"] / MIB,
            "descriptors": found["process_open_fds"], "threads": found["process_threads"],
            "processor s": found["process_cpu_seconds_total"]}


def write(connection: Connection, step: int, values: list[bytes]) -> None:
    for commands in pipelines(step, values):
        for reply in connection.pipeline(commands):
            if reply.kind in ("-", "closed"):
                raise Failure(f"a command of step {step} got {reply}")


def steady(part: Part, minutes: int) -> None:
    steps, values = max(STEPS_MIN, minutes * STEPS_PER_MINUTE), [random.Random(1).randbytes(size) for size in SIZES]
    with contextlib.ExitStack() as stack:
        nodes = {history: stack.enter_context(servers.strata(part, 1, "--history", history, *FLAGS))[0]
                 for history in ("off", "on")}
        connections = [stack.enter_context(Connection(node.ports["resp"])) for node in nodes.values()]
        samples: dict[str, list[dict[str, float]]] = {history: [] for history in nodes}
        print("minute  history", *(f"{name:>13}" for name in sample(nodes["off"])), flush=True)
        begin = time.monotonic()
        for step in range(1, steps + 1):
            time.sleep(max(0, begin + minutes * 60 * step / steps - time.monotonic()))
            for connection in connections:
                write(connection, step, values)
            for history, taken in samples.items() if step % (steps // SAMPLES) == 0 else ():
                taken.append(sample(nodes[history]))
                if len(taken) % SAMPLES_PER_LINE == 0:
                    print(f"{(time.monotonic() - begin) / 60:6.1f}  {history:7}",
                          *(f"{value:13.1f}" for value in taken[-1].values()), flush=True)
        for history, taken in samples.items():
            judge(part, history, taken)


def judge(part: Part, history: str, samples: list[dict[str, float]]) -> None:
    quarter = len(samples) // 4
    for name, (share, amount) in RISES.items():
        before, after = (statistics.mean(each[name] for each in span)
                         for span in (samples[-2 * quarter:-quarter], samples[-quarter:]))
        means = f"{before:.1f} in the third quarter, {after:.1f} in the last"
        print(f"history {history}: {name}: {means}", flush=True)
        part.check(f"with history {history}, {name} stay flat", after <= before * (1 + share) + amount, means)
