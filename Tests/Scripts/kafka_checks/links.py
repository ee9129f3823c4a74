"""Transactions, backups and commands go on when a link fails, a node is cut off, or the only node restarts."""
import contextlib
import itertools
import time

from harness import Node, Part, wait

from . import backups, messages
from .coordination import coordinator
from .logs import leader
from .relay import Relays
from .stage import Stage
from .versions import first_partition

TOPICS: list[str] = [f"topic{number}" for number in range(6)]


def links(part: Part) -> None:
    with part.cluster(3, start=False, tls="off") as cluster, contextlib.closing(Relays(cluster)) as relays:
        cluster.start()
        stage = Stage(cluster)
        for topic in TOPICS:
            stage.add_topic(topic)
        # The controller's leader is at one end of two links.
        for one, other in itertools.combinations(cluster.nodes, 2):
            part.step(failed_link, stage, relays, one, other)
            relays.heal()
        part.step(backup_without, stage, relays)


def failed_link(part: Part, stage: Stage, relays: Relays, one: Node, other: Node) -> None:
    """The first transaction is open when the link fails, and the second one begins afterwards."""
    names = (f"{one.name}-{other.name}-{number}" for number in itertools.cycle(range(100)))
    name = wait(f"a coordinator on {one.name}",
                lambda: coordinator(stage.cluster.nodes, found := next(names)) is one and found)
    topic = wait(f"a partition on {other.name}",
                 lambda: next((each for each in TOPICS if leader(stage.cluster, each) is other), None))
    _, answer = stage.persist(messages.init_producer(name, transaction_timeout_ms=900_000))
    producer = messages.Transactor(name, answer.producer_id, answer.producer_epoch)

    def is_readable() -> bool:
        _, answer = stage.persist(messages.list_offsets(topic, isolation_level=1))
        return first_partition(answer).offset > first_partition(written).base_offset

    for sequence in (0, 1):
        stage.persist(messages.add_to_transaction(producer, topic))
        _, written = stage.persist(messages.produce_in_transaction(producer, topic, sequence, b"x"))
        relays.cut_link(one, other)
        stage.persist(messages.end_transaction(producer))
        wait(f"transaction {sequence} to be readable without the link of {one.name} and {other.name}", is_readable)
    part.check("both transactions are readable", is_readable())


def backup_without(part: Part, stage: Stage, relays: Relays) -> None:
    relays.cut(stage.node)
    wait("the cut", lambda: stage.node.call("GET", "/readyz").status != 200)
    for node in stage.cluster.nodes[1:]:
        node.wait_until_ready()
    backup = backups.Backup(stage, "without a node", {}, node=1)
    part.check("a backup passes over a node that is cut off", backup.end() == 0, backup.said)
    found = [member.get("behind") for member in stage.node.must("GET", "/cluster").json()["members"]]
    # The relays don't cut gRPC. So after each new dial, the node can ask the others for a moment, and learns its lag.
    part.check("that node states no lag that it can't know", found == [None] * 3 or found.count(None) < 2, found)


def five_nodes(part: Part) -> None:
    def seen(node: Node) -> tuple[int, int]:
        found = node.must("GET", "/cluster").json()
        return len(found["groups"]), sum(each["leads"] for each in found["members"])

    with part.cluster(5, tls="off") as cluster:
        Stage(cluster).add_topic("wide", 10)
        for node in cluster.nodes:
            part.eventually(f"{node.name} shows the keys, the controller and ten partitions, with their leaders",
                            lambda node=node: seen(node) == (12, 12))


def restart(part: Part) -> None:
    """After it has lost all connections, librdkafka waits for a group's coordinator that it has forgotten."""
    with part.cluster(1, tls="off") as cluster:
        stage = Stage(cluster)
        for topic, count in (("debits", 3), ("credits", 3), ("input", 1), ("balances", 1)):
            stage.add_topic(topic, count)
        with backups.working(stage) as workers:
            for _ in range(3):
                before = backups.progress(workers)
                stage.node.stop()
                # The client must fail to connect, and start over with its bootstrap servers.
                time.sleep(1)
                stage.node.start()
                stage.node.wait_until_ready()
            after = backups.progress(workers)
        part.check("all producers go on", all(after[name] > count for name, count in before.items()), after)
