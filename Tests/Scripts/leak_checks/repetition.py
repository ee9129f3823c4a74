"""Repeats the cases in windows, and fails if a node uses more after each window.

A cache that fills or a buffer that is briefly in use shows in some windows, and a leak in all of them. Each window is
twice as long as the one before, and a verdict counts rounds, so it does not depend on the speed of the machine.
"""
from typing import NamedTuple

from harness import Cluster, Failure, Part, poll, wait
from kafka_checks import messages
from kafka_checks.wire import codes

from . import etcd_cases, grpc_cases, http_cases, kafka_cases, resp_cases, sign_in_cases
from .client import GROUP, KEY, SINK, TOPIC, VALUE, Case, Client
from .coverage import Coverage
from .usage import Gauge, Usage

PROTOCOLS: dict[str, list[Case]] = {
    "resp": resp_cases.CASES, "http": http_cases.CASES, "grpc": grpc_cases.CASES, "etcd": etcd_cases.CASES,
    "gateway": etcd_cases.GATEWAY_CASES, "kafka": kafka_cases.CASES,
    "users": http_cases.USER_CASES + etcd_cases.USER_CASES + kafka_cases.USER_CASES + sign_in_cases.CASES}
OPEN: tuple[str, ...] = tuple(name for name in PROTOCOLS if name != "users")
FLAGS: list[str] = ["--threads", "2", "--stall-limit", "60000", "--log-retained", str(64 << 20)]
# A node may keep what belongs to a dropped connection until a timer of at most 15 s ends it.
RELEASE_SECONDS: int = 30


class Setup(NamedTuple):
    flags: str
    short: tuple[str, ...]
    full: tuple[str, ...]
    nodes: int = 1
    tls: str = "off"
    is_permitted: bool = True
    # Whether the default form measures each case alone.
    each_case: bool = False


SETUPS: dict[str, Setup] = {
    "plain": Setup("", ("resp", "http", "grpc", "etcd", "kafka"), OPEN),
    "history": Setup("--history on", ("resp", "http", "etcd", "gateway"), OPEN),
    "secured": Setup("--history on", ("users",), tuple(PROTOCOLS), tls="require", each_case=True),
    "denied": Setup("--history on", (), tuple(PROTOCOLS), tls="require", is_permitted=False),
    "hashlog": Setup("--engine hashlog", (), ("resp",), each_case=True),
    "follower": Setup("--history on --transport grpc --election-timeout 2000", (), ("resp", "etcd"), nodes=3)}


class Windows(NamedTuple):
    rounds: tuple[int, ...]
    # What one round may add.
    allowed: Usage


# For all cases of a protocol together; for one case; for naming the cases that made a protocol fail.
TOGETHER: Windows = Windows((2, 4, 8, 16, 32), Usage(12_000, 0.3, 0.3))
ALONE: Windows = Windows((100, 200, 400, 800, 1600, 3200), Usage(64, 0.02, 0.02))
NAMING: Windows = Windows((10, 20, 40), Usage(1000, 0.3, 0.3))


def growth(client: Client, gauge: Gauge, cases: list[Case], windows: Windows, seconds: int) -> str:
    """Says what grew in every window, and was not released within `seconds` after the last."""
    def repeat(rounds: int) -> None:
        for case in cases * rounds:
            try:
                case.run(client)
            except OSError as error:
                raise Failure(f"{case.name}: {error!r}") from None

    def is_released() -> bool:
        nonlocal after, growing
        after = gauge.read(client)
        growing = {(node, field): added for node, field in growing
                   if (added := (after[node][field] - before[node][field]) / rounds) > windows.allowed[field]}
        return not growing

    repeat(max(2, windows.rounds[0] // 5))
    after = gauge.read(client)
    growing = {(node, field): 0.0 for node in range(len(after)) for field in range(len(Usage._fields))}
    for rounds in windows.rounds:
        before = after
        repeat(rounds)
        if poll(is_released, seconds=seconds if rounds == windows.rounds[-1] else 0, pause_seconds=1):
            return ""
    return ", ".join(f"each round adds {added:.1f} {Usage._fields[field]} to node{node + 1}"
                     for (node, field), added in growing.items())


def prepare(client: Client) -> None:
    for name in (SINK, TOPIC):
        wait(f"the topic {name}", lambda name=name: client.rpc(
            "LogBroker.CreateTopic", name=name, partitions=1, if_not_exists=True) and not codes(
            client.kafka(messages.metadata([name]))))
    wait("keys with revisions", lambda: client.http("PUT", f"/v1/kv/{KEY}", VALUE).get("success"))
    if "--history" in client.node.flags:
        wait("history", lambda: client.rpc("KV.Range", key=KEY.encode()).count)
    if not client.node.peers:
        for message in (messages.produce(TOPIC, kafka_cases.BATCH), messages.find_coordinator(GROUP),
                        messages.commit(GROUP, TOPIC), messages.list_groups()):
            wait(message.api, lambda message=message: not codes(client.kafka(message)))


def start(cluster: Cluster) -> None:
    reports = cluster.folder / "reports"
    reports.mkdir()
    (reports / http_cases.REPORT).write_text(VALUE)
    for node in cluster.nodes:
        node.flags += ["--console-reports", str(reports)]
    cluster.start()


def repetition(part: Part, setup: Setup, protocols: list[str], pattern: str, each_case: bool) -> Coverage:
    coverage = Coverage()
    with part.cluster(setup.nodes, FLAGS + setup.flags.split(), start=False, tls=setup.tls) as cluster:
        start(cluster)
        node = min(cluster.nodes, key=lambda node: node.must("GET", "/status").json()["isLeader"])
        token = cluster.token if setup.is_permitted else cluster.add_user("nobody")
        coverage.expect_kafka(kafka_cases.advertised(node))
        with Client(node, cluster.token, coverage.note) as admin:
            prepare(admin)
            gauge = Gauge(admin)
            for protocol in protocols:
                # A protocol as a whole may add more in a round than an address takes.
                if protocol == "users" and each_case:
                    sign_in_cases.fill_password_cache(node)
                with Client(node, token, coverage.note) as client:
                    cases = [case for case in PROTOCOLS[protocol] if pattern in case.name]
                    check(part, client, gauge, protocol, cases, each_case)
    return coverage


def check(part: Part, client: Client, gauge: Gauge, protocol: str, cases: list[Case], each_case: bool) -> None:
    if not cases:
        return
    together = growth(client, gauge, cases, TOGETHER, RELEASE_SECONDS)
    part.check(f"{protocol} leaks nothing", not together, together)
    windows, seconds = (NAMING, 0) if together else (ALONE, RELEASE_SECONDS)
    for case in cases if together or each_case else []:
        found = growth(client, gauge, [case], windows, seconds)
        part.check(f"{protocol}'s '{case.name}' leaks nothing", not found, found)
