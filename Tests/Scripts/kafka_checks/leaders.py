"""What a node says while leaders are missing: before the first election, and while it is cut off from the others."""
import collections
import contextlib
import signal
import time
from typing import Any

from harness import Node, Part, wait

from . import faults, messages
from .clients import Aiokafka
from .coordination import NOT_COORDINATOR, but, expect
from .partitions import FOREVER_MS, NOT_LEADER
from .relay import Relays
from .stage import Reader, Stage
from .wire import Closed, Message, Wire, codes

TIMED_OUT: int = 7
UNSTABLE: int = 88
# How long a node waits for a first leader, less its last pause. Only a slower election may leave an answer without one.
LEADER_WAIT_SECONDS: float = 1.8
# Several election timeouts. On a slower machine the node notices the failure later, and the part only shows less.
FAILURE_SECONDS: int = 3


def leaders(part: Part) -> None:
    with part.cluster(3, tls="off") as cluster:
        part.step(new_partitions, cluster.nodes)
        part.step(alone, cluster.nodes)


def ask(node: Node, message: Message) -> Any:
    with Wire(node) as wire:
        return wire.ask(message)


def new_partitions(part: Part, nodes: list[Node]) -> None:
    """On a busy machine a partition may also lose its leader again, so only a request that never has one fails."""
    missing: dict[str, list[Any]] = collections.defaultdict(list)
    for number, node in enumerate(nodes):
        made, used = f"made{number}", f"used{number}"
        for topic, message in ((made, messages.create_topic(made, 2)), (made, messages.add_partitions(made, 3)),
                               (used, messages.metadata([used], create=True))):
            begin = time.monotonic()
            answers = [ask(node, message)] + [ask(each, messages.metadata([topic])) for each in nodes]
            found = [each for answer in answers for entry in getattr(answer, "topics", ()) if not entry.error_code
                     for each in getattr(entry, "partitions", ()) if each.leader_id < 0]
            missing[message.api].append(found if time.monotonic() - begin < LEADER_WAIT_SECONDS else [])
    for api, attempts in missing.items():
        part.check(f"after {api}, all nodes name the leaders", not all(attempts), attempts)


def alone(part: Part, nodes: list[Node]) -> None:
    """For the node that goes on, two frozen peers are the same as a cut."""
    with Wire(nodes[0]) as wire:
        wire.must(messages.find_coordinator("g"))
    wait("a topic", lambda: not codes(ask(nodes[0], messages.metadata(["t"], create=True))))
    node = wait("its leader", lambda: next(
        (each for each in nodes if not codes(ask(each, messages.list_offsets("t")))), None))
    others = [each for each in nodes if each is not node]
    with Wire(node) as fetching:
        fetching.socket.sendall(messages.fetch("t", max_wait_ms=FOREVER_MS).frame(11))
        for each in others:
            each.process.send_signal(signal.SIGSTOP)
        part.step(lambda _: expect(part, "a waiting Fetch ends", fetching.answer("Fetch", 11, 1), NOT_LEADER))
        part.eventually("the controller is another node", lambda: len(
            {ask(node, messages.describe_cluster()).controller_id for _ in range(10)} - {nodes.index(node) + 1}) == 2)
    with Wire(node) as altering:
        altering.socket.sendall(messages.change_setting("t", "retention.ms", "9000000").frame(1))
        part.side_by_side([(lists_all, node, message) for message in (
            messages.metadata(["t"]), messages.metadata([]), messages.describe_cluster())] + [(lets_go, node)])
        expect(part, "JoinGroup is sent away", ask(node, but(messages.join("g", "t"), member_id="m")), NOT_COORDINATOR)
        for each in others:
            each.process.send_signal(signal.SIGCONT)
        found = codes(altering.answer("IncrementalAlterConfigs", 1, 1))
        part.check("a change of settings waits for a controller", found <= {TIMED_OUT}, found)
    others[0].kill()
    part.eventually("a node with a majority leaves out a broker that is down",
                    lambda: len(ask(node, messages.describe_cluster()).brokers) == 2)


def lists_all(part: Part, node: Node, message: Message) -> None:
    answer = ask(node, message)
    part.check(f"{message} lists all brokers", len(answer.brokers) == 3, answer)


def lets_go(part: Part, node: Node) -> None:
    def is_sent_away() -> bool:
        try:
            found = wire.ask(messages.find_coordinator("g"), 3)
            return not found.error_code and found.port != node.ports["grpc"]
        except (Closed, ConnectionError):
            return True

    with Wire(node) as wire:
        part.eventually("FindCoordinator names another node or ends its connection", is_sent_away)


def cut_off(part: Part) -> None:
    """All clients go on while their only bootstrap server, which leads some of their partitions, is cut off."""
    def disturb(part: Part, stage: Stage, flows: list[faults.Flow]) -> None:
        faults.go_on(stage, flows, "at the start")
        node = stage.node
        relays.cut(node)
        begin = time.monotonic()
        wait("the cut", lambda: node.call("GET", "/readyz").status != 200)
        faults.go_on(stage, flows, f"while {node.name} is cut off")
        part.notes.append(f"all clients went on within {time.monotonic() - begin:.0f} s")
        relays.heal()
        faults.go_on(stage, flows, "after the cut")

    with part.cluster(3, start=False, tls="off") as cluster, contextlib.closing(Relays(cluster)) as relays:
        cluster.start()
        stage = Stage(cluster)
        faults.run(part, stage, stage.settings.but(bootstrap=stage.node.address("grpc")), disturb)


def failed_offsets(part: Part, node: Node, version: int, code: int) -> None:
    """aiokafka reads only the codes of partitions, and librdkafka asks again only after UNSTABLE_OFFSET_COMMIT."""
    with Wire(node) as wire:
        answer = wire.ask(messages.committed("keeper", "kept"), version)
    found = (answer.error_code, [each.error_code for topic in answer.topics for each in topic.partitions])
    part.check(f"a failed OffsetFetch v{version} fails its partitions", found == (NOT_COORDINATOR, [code]), answer)


def stale_metadata(part: Part) -> None:
    """If a topic has an error or no partitions, aiokafka takes it for deleted and forgets its position."""
    def write_round() -> None:
        for number in range(3):
            stage.persist(messages.produce("kept", messages.batch(b"x"), partition=number))

    def watch(case: str) -> None:
        wrong, end = set(), time.monotonic() + FAILURE_SECONDS
        while time.monotonic() < end:
            for topics in (["kept"], None):
                # A node may send its client away instead.
                with contextlib.suppress(Closed, ConnectionError):
                    found = [(each.error_code, len(each.partitions))
                             for each in ask(node, messages.metadata(topics)).topics]
                    wrong |= set() if found == [(0, 3)] else {f"{topics}: {found}"}
            time.sleep(0.1)
        part.check(f"{case} gives the topic no error, and all its partitions", not wrong, wrong)

    with part.cluster(3, start=False, tls="off") as cluster, contextlib.closing(Relays(cluster)) as relays:
        cluster.start()
        stage = Stage(cluster)
        stage.add_topic("kept", 3)
        write_round()
        stage.persist(messages.commit("keeper", "kept", 1))
        controller = wait("a controller", lambda: max(ask(stage.node, messages.describe_cluster()).controller_id, 0))
        node = cluster.nodes[controller % 3]
        wait(f"{node.name} to know the topic", lambda: not codes(ask(node, messages.metadata(["kept"]))))
        with Reader(Aiokafka(), stage.settings.but(metadata_age_ms=100), "kept") as reader:
            reader.until("the first records", lambda: len(reader.records) >= 3)
            relays.cut_link(cluster.nodes[controller - 1], node)
            watch("a node without a link to the controller")
            # After a cut, the others would send aiokafka away from that node. Without them it must ask there.
            for each in node.peers:
                each.kill()
            wait("the loss of the majority", lambda: node.call("GET", "/readyz").status != 200)
            watch("a node that is alone")
            with contextlib.suppress(Closed), Wire(node) as wire:
                found = wire.ask(messages.metadata(["kept"]), 5)
                part.check("aiokafka's version gets no old list of partitions", False, found)
            part.side_by_side([(failed_offsets, node, 3, NOT_COORDINATOR), (failed_offsets, node, 7, UNSTABLE)])
            relays.heal()
            for each in node.peers:
                each.start()
            write_round()
            stored = stage.stored("kept")
            reader.until("all records", lambda: {each[:2] for each in reader.records} >= {each[:2] for each in stored})
        # Without its position this consumer would start again at the beginning.
        places = [each[:2] for each in reader.records]
        part.check("aiokafka keeps its position", len(places) == len(set(places)), places)
