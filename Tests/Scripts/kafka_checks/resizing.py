"""A cluster grows from three nodes to five and shrinks again, while a producer writes and two groups read."""
import collections
import re
import time
from typing import Any, NamedTuple

from harness import LONG_WAIT_SECONDS, Cluster, Failure, Node, Part, wait

from .resizing_clients import BULK_BYTES, TOPIC, Client, Outcome, consume, probe_disk, produce

SAMPLE_SECONDS: int = 5
# A node refreshes its counters only from time to time, so a rate is taken over this many samples.
WINDOW_SAMPLES: int = 5
TOLERANCE: float = 0.2
WRITE_SECONDS_MAX: float = 1
# A step fails if no partition finishes its move for this long.
STANDSTILL_SECONDS: int = 120

#: The bytes that each node has sent to each other node.
Traffic = dict[tuple[str, str], float]
#: The bytes a second that each node "sends" and "receives".
Rates = dict[tuple[str, str], float]


class Plan(NamedTuple):
    partitions: int
    megabytes: int
    #: Bytes a second; 0 for the default.
    rate: int
    writes_per_second: int
    is_timed: bool


def resizing(part: Part, plan: Plan) -> None:
    with part.cluster(5, start=False, tls="off") as cluster:
        founders, newcomers = cluster.nodes[:3], cluster.nodes[3:]
        for node in cluster.nodes:
            node.peers = [peer for peer in founders if peer is not node]
            node.flags = ["--join"] if node in newcomers else []
            node.start()
        for node in founders:
            node.wait_until_ready()
        first, bootstrap = founders[0], ",".join(node.address("grpc") for node in founders)
        first.command("topics", "create", TOPIC, "--partitions", plan.partitions)
        count = plan.megabytes * 1_000_000 // BULK_BYTES
        bulk = Client(produce, bootstrap, plan.partitions, 0, count).finish()
        groups = {name: Client(consume, bootstrap, name, name) for name in ("classic", "consumer")}
        wait_for_readers(groups, count)
        if plan.rate:
            first.command("cluster", "throttle", plan.rate)
        steady = Client(produce, bootstrap, plan.partitions, count, None, plan.writes_per_second)
        probe = Client(probe_disk, cluster.folder / "probe")
        wait("steady writes", lambda: steady.count.value > 200)
        steps = {"growing": move(part, plan, cluster, "growing", "add", newcomers),
                 "shrinking": move(part, plan, cluster, "shrinking", "demote", newcomers),
                 "removing": remove(part, first, newcomers)}
        written, synced = steady.finish(), probe.finish()
        groups["late"] = Client(consume, bootstrap, "late", "consumer")
        judge_records(part, [bulk, written], groups)
        judge_waits(part, plan, written, steps)
        slowest = sorted((seconds, began - steps["growing"][0]) for began, seconds in synced.waits)[:-4:-1]
        part.notes.append("the machine's slowest syncs took " + ", ".join(
            f"{seconds:.2f} s at {began:.0f} s" for seconds, began in slowest))
        errors = [line for node in cluster.nodes for line in node.log.read_text().splitlines()
                  if re.match(r"\S+ +(error|critical)\b", line, re.I) and "was removed" not in line]
        part.check("no node logs an error", not errors, errors)


def wait_for_readers(groups: dict[str, Client], count: int) -> None:
    wait(f"all groups to read {count} records", lambda: all(each.count.value >= count for each in groups.values()),
         5 * LONG_WAIT_SECONDS)


def traffic(nodes: list[Node]) -> tuple[float, Traffic]:
    pattern = re.compile(r'^strata_peer_sent_bytes_total\{peer="(\w+)"\} (\S+)$', re.M)
    return time.monotonic(), {(node.name, peer): float(count) for node in nodes
                              for peer, count in pattern.findall(node.must("GET", "/metrics").text)}


def rates(first: tuple[float, Traffic], second: tuple[float, Traffic]) -> Rates:
    (begin, before), (end, after) = first, second
    found: Rates = collections.defaultdict(float)
    for (sender, receiver), count in after.items():
        for side in ((sender, "sends"), (receiver, "receives")):
            found[side] += (count - before.get((sender, receiver), 0)) / (end - begin)
    return found


def move(part: Part, plan: Plan, cluster: Cluster, name: str, verb: str, nodes: list[Node]) -> tuple[float, float]:
    """Changes the members and waits for the moves. Returns when that began and ended."""
    before = traffic(cluster.nodes)
    time.sleep(2 * SAMPLE_SECONDS)
    usual = rates(before, traffic(cluster.nodes))
    first, begin = cluster.nodes[0], time.monotonic()
    for node in nodes:
        first.command("cluster", verb, node.name)
    samples, estimates, progressed = [], list[Any](), begin
    while moves := (document := first.must("GET", "/cluster").json()).get("moves"):
        if estimates and moves["partitions"] < estimates[-1][1]["partitions"]:
            progressed = time.monotonic()
        if time.monotonic() > progressed + STANDSTILL_SECONDS:
            raise Failure(f"{name} stands still: {moves}")
        estimates.append((time.monotonic(), moves))
        samples.append(traffic(cluster.nodes))
        time.sleep(SAMPLE_SECONDS)
    end = time.monotonic()
    part.check(f"{name} shows its progress", len(estimates) > WINDOW_SAMPLES + 4 and estimates[-1][1]["finished"] > 0,
               estimates[-1:])
    asked, moves = estimates[len(estimates) // 4]
    part.notes.append(f"{name} took {end - begin:.0f} s")
    part.notes.append(f"{end - asked:.0f} s before its end, {moves.get('secondsLeft')} s were expected")
    # All messages between nodes are counted, so those that the clients caused before the moves are taken off.
    busiest = [max(rate - usual[side] for side, rate in rates(*pair).items())
               for pair in zip(samples, samples[WINDOW_SAMPLES:], strict=False)]
    judge_rate(part, plan, name, busiest, document["moveBytesPerSecond"])
    return begin, end


def judge_rate(part: Part, plan: Plan, name: str, copied: list[float], rate: int) -> None:
    """The start and the end have too few moves to fill the rate."""
    busiest = [each / rate for each in copied]
    middle = busiest[len(busiest) // 5:-(len(busiest) // 5 or 1)]
    mean, shares = sum(middle) / len(middle), " ".join(f"{share:.2f}" for share in busiest)
    part.check(f"{name} stays below its rate", max(busiest) <= 1 + TOLERANCE, shares)
    if plan.rate:
        part.check(f"{name} keeps its rate", mean >= 1 - TOLERANCE, shares)
    part.notes.append(f"the busiest node had {mean:.2f} of {rate >> 20} MiB/s, and at most {max(busiest):.2f}")


def remove(part: Part, first: Node, nodes: list[Node]) -> tuple[float, float]:
    begin = time.monotonic()
    for node in nodes:
        first.command("cluster", "remove", node.name)
        node.process.wait(LONG_WAIT_SECONDS)
    groups = first.must("GET", "/cluster").json()["groups"]
    part.check("each group has three voters again", all(len(each["voters"]) == 3 for each in groups),
               [each for each in groups if len(each["voters"]) != 3])
    return begin, time.monotonic()


def judge_records(part: Part, writes: list[Outcome], groups: dict[str, Client]) -> None:
    errors = [error for each in writes for error in each.errors]
    part.check("every write succeeds", not errors, errors)
    written = {number for each in writes for number in each.numbers}
    wait_for_readers(groups, len(written))
    for name, client in groups.items():
        read = client.finish()
        part.check(f"the group {name} gets no error", not read.errors, read.errors)
        part.check(f"the group {name} reads each record", set(read.numbers) == written, set(read.numbers) ^ written)
        part.check(f"the group {name} reads none twice", len(read.numbers) == len(written),
                   [number for number, count in collections.Counter(read.numbers).items() if count > 1])


def judge_waits(part: Part, plan: Plan, written: Outcome, steps: dict[str, tuple[float, float]]) -> None:
    for name, (begin, end) in steps.items():
        during = sorted((seconds, began - begin) for began, seconds in written.waits
                        if begin <= began + seconds and began <= end)
        waits = [seconds for seconds, _ in during]
        part.notes.append(f"{len(waits)} writes while {name}: median {waits[len(waits) // 2] * 1000:.0f} ms, "
                          f"p99 {waits[len(waits) * 99 // 100] * 1000:.0f} ms, slowest {waits[-1] * 1000:.0f} ms")
        if plan.is_timed:
            part.check(f"no write waits over a second while {name}", waits[-1] <= WRITE_SECONDS_MAX,
                       [f"{seconds:.2f} s at {began:.1f} s" for seconds, began in reversed(during[-10:])])
