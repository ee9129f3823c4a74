"""The rules of transactions by single requests to one node, and each client's transactions on three nodes."""
import time
from typing import Any

from harness import STEADY_LEADER, Node, Part, wait

from . import messages, transactional_clients
from .coordination import INVALID_REQUEST, but, expect
from .messages import Transactor
from .stage import Stage
from .versions import UNKNOWN_TOPIC, first_partition, synced, transaction_state, transactor
from .wire import Closed, Wire, codes

ILLEGAL_GENERATION, UNKNOWN_MEMBER, POLICY_VIOLATION, STALE_EPOCH, INVALID_STATE = 22, 25, 44, 47, 48
UNKNOWN_PRODUCER, INVALID_TIMEOUT, ID_DENIED, NOT_ATTEMPTED, UNSTABLE, FENCED, NOT_FOUND = 49, 50, 53, 55, 88, 90, 105
MAX_TIMESTAMP: int = -3


def transactions(part: Part) -> None:
    def run(part: Part, rule: Any, node: Node) -> None:
        """Each rule has a topic, a group and a transactional id of its own name."""
        with Wire(node) as wire:
            wire.must(messages.create_topic(rule.__name__))
            part.step(rule, wire, rule.__name__)

    with part.cluster(1, tls="off") as cluster:
        part.side_by_side([(run, rule, cluster.nodes[0]) for rule in (
            outside, ends, late_end, fencing, repeated_init, additions, limits, timeout, stable_offset, times,
            unstable_offsets, members, descriptions)])
    with part.cluster(3, STEADY_LEADER, tls="off") as cluster:
        stage = Stage(cluster)
        part.side_by_side([(transactional_clients.check, stage, client) for client in transactional_clients.CLIENTS])
        part.step(transactional_clients.administration, stage)


def begin(wire: Wire, name: str, topic: str | None = None, **fields: int) -> Transactor:
    wire.must(messages.add_to_transaction(producer := transactor(wire, name, **fields), topic or name))
    return producer


def finish(wire: Wire, producer: Transactor, commits: bool = True) -> None:
    """Also waits for the markers, which may follow the answer on a slow machine."""
    wire.must(messages.end_transaction(producer, commits))
    wait("the markers", lambda: transaction_state(wire, producer.id).startswith("Complete"))


def offsets(wire: Wire, topic: str, timestamp: int = messages.LATEST) -> list[int]:
    """For read_uncommitted and for read_committed."""
    return [first_partition(wire.must(messages.list_offsets(topic, timestamp, isolation_level=level))).offset
            for level in (0, 1)]


def outside(part: Part, wire: Wire, name: str) -> None:
    producer = transactor(wire, name)
    first = messages.produce_in_transaction(producer, name, 0, b"x")
    expect(part, "a batch without a transaction is refused", wire.settle(first), INVALID_STATE)
    wire.must(messages.add_group(producer, name))
    expect(part, "a batch for a partition that was not added is refused", wire.settle(first), INVALID_STATE)
    wire.must(messages.add_to_transaction(producer, name))
    expect(part, "a batch needs the id in its request", wire.settle(but(first, transactional_id=None)), ID_DENIED)
    wire.must(first)
    finish(wire, producer, commits=False)
    expect(part, "a batch after its abort is refused",
           wire.settle(messages.produce_in_transaction(producer, name, 1, b"x")), INVALID_STATE)
    expect(part, "offsets after their abort are refused",
           wire.settle(messages.commit_in_transaction(producer, name, name)), INVALID_STATE)
    part.check("only one batch and its marker are stored", (found := offsets(wire, name)) == [2, 2], found)
    expect(part, "the id means nothing to a plain batch",
           wire.settle(messages.produce(name, messages.batch(b"x"), transaction=name)))


def ends(part: Part, wire: Wire, name: str) -> None:
    producer = transactor(wire, name)
    expect(part, "nothing can be committed at first", wire.settle(messages.end_transaction(producer)), INVALID_STATE)
    for sequence, commits in enumerate((True, False)):
        wire.must(messages.add_to_transaction(producer, name))
        wire.must(batch := messages.produce_in_transaction(producer, name, sequence, b"x"))
        part.check("a repeated batch gets its offset", first_partition(wire.must(batch)).base_offset == 2 * sequence)
        finish(wire, producer, commits)
        expect(part, "EndTxn can be repeated", wire.settle(messages.end_transaction(producer, commits)))
        expect(part, "a decision stands", wire.settle(messages.end_transaction(producer, not commits)), INVALID_STATE)
    found = [(batch.is_control_batch, batch.producer_id) for batch in messages.batches(wire.must(messages.fetch(name)))]
    part.check("each transaction has one marker",
               found == [(False, producer.producer_id), (True, producer.producer_id)] * 2, found)
    expect(part, "the id has one producer",
           wire.settle(messages.end_transaction(producer._replace(producer_id=producer.producer_id + 16))),
           UNKNOWN_PRODUCER)


def late_end(part: Part, wire: Wire, name: str) -> None:
    """The producer has given a connection up, on which its EndTxn arrives during its next transaction."""
    with Wire(wire.node) as abandoned:
        producer = begin(abandoned, name)
        with Wire(wire.node) as newer:
            finish(newer, producer)
            newer.must(messages.add_to_transaction(producer, name))
        try:
            part.check("a late EndTxn gets no answer", False, abandoned.ask(messages.end_transaction(producer)))
        except Closed:
            part.check("a late EndTxn ends nothing", (found := transaction_state(wire, name)) == "Ongoing", found)
    with Wire(wire.node) as newest:
        expect(part, "a new connection ends the transaction", newest.settle(messages.end_transaction(producer, False)))


def fencing(part: Part, wire: Wire, name: str) -> None:
    zombie = begin(wire, name)
    wire.must(messages.add_group(zombie, name))
    wire.must(messages.produce_in_transaction(zombie, name, 0, b"x"))
    heir = transactor(wire, name)
    part.check("the next instance has a higher epoch", heir[:2] == zombie[:2] and heir.epoch > zombie.epoch, heir)
    part.check("it finds the open transaction aborted", (found := offsets(wire, name)) == [2, 2], found)
    former = messages.init_producer(name, producer_id=zombie.producer_id, producer_epoch=zombie.epoch)
    for message, first, knows_from in (
            (messages.add_to_transaction(zombie, name), 0, 2), (messages.add_group(zombie, name), 0, 2),
            (messages.end_transaction(zombie), 0, 2), (messages.commit_in_transaction(zombie, name, name), 0, 99),
            (messages.produce_in_transaction(zombie, name, 1, b"x"), 3, 99), (former, 3, 4)):
        for version in (number for number in wire.versions(message.api) if number >= first):
            expect(part, f"{message.api} v{version} fences a zombie", wire.settle(message, version),
                   FENCED if version >= knows_from else STALE_EPOCH)
    wire.must(messages.add_to_transaction(heir, name))
    expect(part, "sequences begin again", wire.settle(messages.produce_in_transaction(heir, name, 0, b"x")))


def repeated_init(part: Part, wire: Wire, name: str) -> None:
    first = begin(wire, name)
    second, again = (transactor(wire, name, producer_id=first.producer_id, producer_epoch=first.epoch)
                     for _ in range(2))
    part.check("a repeated InitProducerId raises the epoch once", second == again and second.epoch > first.epoch,
               (first, second, again))
    expect(part, "a former id needs its epoch",
           wire.settle(messages.init_producer(name, producer_id=first.producer_id)), INVALID_REQUEST)
    expect(part, "the new epoch works", wire.settle(messages.add_to_transaction(second, name)))


def additions(part: Part, wire: Wire, name: str) -> None:
    producer = transactor(wire, name)
    wire.must(messages.create_topic("unsynced", settings={"flush": "os"}))
    for message, expected in (
            (messages.add_to_transaction(producer, name, "absent"), [NOT_ATTEMPTED, UNKNOWN_TOPIC]),
            (messages.add_to_transaction(producer, name, partitions=(-1, 0, 1)),
             [UNKNOWN_TOPIC, NOT_ATTEMPTED, UNKNOWN_TOPIC]),
            (messages.add_to_transaction(producer, "unsynced", name), [POLICY_VIOLATION, NOT_ATTEMPTED])):
        found = [each.partition_error_code for topic in wire.settle(message).results_by_topic_v3_and_below
                 for each in topic.results_by_partition]
        part.check(f"each partition gets its own code: {expected}", found == expected, found)
    part.check("a refused addition opens nothing", (found := transaction_state(wire, name)) == "Empty", found)
    expect(part, "an unknown id adds nothing",
           wire.settle(messages.add_to_transaction(Transactor("absent"), name)), UNKNOWN_PRODUCER)


def limits(part: Part, wire: Wire, name: str) -> None:
    for milliseconds, expected in ((0, [INVALID_TIMEOUT]), (900_001, [INVALID_TIMEOUT]), (900_000, [])):
        expect(part, f"a timeout of {milliseconds} ms gets {expected}",
               wire.settle(messages.init_producer(name, transaction_timeout_ms=milliseconds)), *expected)
    for length, expected in ((0, [INVALID_REQUEST]), (513, [INVALID_REQUEST]), (512, [])):
        for message in (messages.find_coordinator("x" * length, 1), messages.init_producer("x" * length)):
            expect(part, f"{message.api} with an id of {length} bytes gets {expected}", wire.settle(message), *expected)
    expect(part, "too many partitions are refused",
           wire.settle(messages.add_to_transaction(transactor(wire, name), name, partitions=range(4097))),
           POLICY_VIOLATION)
    found = wire.must(but(messages.find_coordinator(name, 1), coordinator_keys=["a", "b"])).coordinators
    part.check("FindCoordinator takes several ids", [each.key for each in found] == ["a", "b"], found)


def timeout(part: Part, wire: Wire, name: str) -> None:
    def written() -> Transactor | None:
        """On a slow machine the time may be over before the batch is stored."""
        producer = begin(wire, name, transaction_timeout_ms=1500)
        return None if codes(wire.settle(messages.produce_in_transaction(producer, name, 0, b"x"))) else producer

    producer = wait("a batch in a short transaction", written)
    part.eventually("an abandoned transaction is aborted", lambda: transaction_state(wire, name) == "CompleteAbort")
    found = first_partition(wire.must(messages.fetch(name, isolation_level=1)))
    part.check("its records don't count", found.aborted_transactions
               and found.last_stable_offset == found.high_watermark, found)
    expect(part, "it can't be committed", wire.settle(messages.end_transaction(producer)), FENCED)
    expect(part, "a new instance goes on", wire.settle(messages.add_to_transaction(transactor(wire, name), name)))


def stable_offset(part: Part, wire: Wire, name: str) -> None:
    def read(level: int, offset: int = 0) -> tuple[Any, ...]:
        """The batches, the stable offset, the high watermark and the producers of aborted transactions."""
        found = first_partition(answer := wire.must(messages.fetch(name, offset, isolation_level=level)))
        return ([batch.base_offset for batch in messages.batches(answer)], found.last_stable_offset,
                found.high_watermark, [each.producer_id for each in found.aborted_transactions or ()])

    first, second = begin(wire, name), begin(wire, f"{name}-2", name)
    plain = messages.produce(name, messages.batch(b"x"))
    for message in (plain, messages.produce_in_transaction(first, name, 0, b"x"),
                    messages.produce_in_transaction(second, name, 0, b"x"), plain):
        wire.must(message)
    part.check("read_committed ends at an open transaction", (found := read(1)) == ([0], 1, 4, []), found)
    part.check("it is empty beyond it", (found := read(1, 3)) == ([], 1, 4, []), found)
    part.check("read_uncommitted reads on", (found := read(0)) == ([0, 1, 2, 3], 1, 4, []), found)
    part.check("the latest offset follows the isolation", (found := offsets(wire, name)) == [4, 1], found)
    found = {each.producer_id: each.current_txn_start_offset
             for each in first_partition(wire.must(messages.producers(name))).active_producers}
    part.check("DescribeProducers has the starts", found == {first.producer_id: 1, second.producer_id: 2}, found)
    finish(wire, second)
    part.check("a later commit stays behind it", (found := read(1)) == ([0], 1, 5, []), found)
    with Wire(wire.node) as waiting:
        # The node may wait longer than this check does, so only the marker can end the wait in time.
        version = max(wire.versions("Fetch"))
        waiting.socket.sendall(messages.fetch(name, 1, isolation_level=1, max_wait_ms=600_000).frame(version))
        finish(wire, first, commits=False)
        part.check("a marker ends a fetch's wait", messages.batches(waiting.answer("Fetch", version, 1)))
    for offset in (0, 3):
        part.check(f"a fetch from {offset} lists the abort",
                   (found := read(1, offset)) == ([*range(offset, 6)], 6, 6, [first.producer_id]), found)
    wire.must(plain)
    part.check("a fetch behind the marker does not", (found := read(1, 6)) == ([6], 7, 7, []), found)


def times(part: Part, wire: Wire, name: str) -> None:
    """The records are older than the markers. The offsets are: committed, marker, aborted, marker, open."""
    base = int(time.time() * 1000) - 600_000
    producer = transactor(wire, name)
    for sequence, commits in enumerate((True, False, None)):
        wire.must(messages.add_to_transaction(producer, name))
        wire.must(messages.produce_in_transaction(producer, name, sequence, b"x", times=[base + sequence]))
        if commits is not None:
            finish(wire, producer, commits)
    for timestamp, expected in ((base, [0, 0]), (base + 1, [2, -1]), (base + 2, [4, -1]), (base + 3, [-1, -1]),
                                (MAX_TIMESTAMP, [4, 0])):
        part.check(f"a search by time finds {expected}", (found := offsets(wire, name, timestamp)) == expected, found)


def unstable_offsets(part: Part, wire: Wire, name: str) -> None:
    def read(topic: str | None = name, version: int | None = None, require_stable: bool = True) -> tuple[int, int]:
        found = first_partition(wire.settle(messages.committed(name, topic, require_stable=require_stable), version))
        return found.committed_offset, found.error_code

    producer = transactor(wire, name)
    for offset, commits, before, after in ((5, True, -1, 5), (7, False, 5, 5)):
        wire.must(messages.add_group(producer, name))
        wire.must(messages.commit_in_transaction(producer, name, name, offset))
        found = {read(topic, version) for topic in (name, None) for version in (7, 8, 9)}
        part.check("a pending offset is unstable", found == {(-1000, UNSTABLE)}, found)
        part.check("other readers get the last one", (found := read(require_stable=False)) == (before, 0), found)
        finish(wire, producer, commits)
        part.check(f"the offset is then {after}", (found := read()) == (after, 0), found)


def members(part: Part, wire: Wire, name: str) -> None:
    member, producer = synced(wire, name), transactor(wire, name)
    for group in (name, "nobody's"):
        wire.must(messages.add_group(producer, group))
    for case, group, member_id, generation, expected in (
            ("a member", name, member.member_id, member.generation_id, []), ("no member", name, "", -1, []),
            ("another generation", name, member.member_id, member.generation_id + 1, [ILLEGAL_GENERATION]),
            ("a lost generation", name, member.member_id, -1, [ILLEGAL_GENERATION]),
            ("a stranger", name, "stranger", member.generation_id, [UNKNOWN_MEMBER]),
            ("a former member of an empty group", "nobody's", "stranger", -1, [])):
        message = messages.commit_in_transaction(producer, group, name, member_id=member_id, generation_id=generation)
        expect(part, f"offsets of {case} get {expected}", wire.settle(message), *expected)
    expect(part, "offsets of an unknown topic are refused",
           wire.settle(messages.commit_in_transaction(producer, name, "absent")), UNKNOWN_TOPIC)
    # The only member joins again, so the group waits for its assignment.
    member = wire.must(messages.join(name, name, member.member_id))
    expect(part, "a member commits during a rebalance", wire.settle(messages.commit_in_transaction(
        producer, name, name, member_id=member.member_id, generation_id=member.generation_id)))


def descriptions(part: Part, wire: Wire, name: str) -> None:
    def is_listed(**filters: Any) -> bool:
        found = wire.must(messages.list_transactions(**filters)).transaction_states
        return name in [each.transactional_id for each in found]

    before = time.time() * 1000
    producer = begin(wire, name, transaction_timeout_ms=800_000)
    [found] = wire.must(messages.describe_transaction(name)).transaction_states
    part.check("a transaction is described",
               (found.producer_id, found.producer_epoch, found.transaction_timeout_ms) == (*producer[1:], 800_000)
               and [(each.topic, each.partitions) for each in found.topics] == [(name, [0])]
               and before - 5000 < found.transaction_start_time_ms < time.time() * 1000 + 5000, found)
    expect(part, "an unknown id is not found", wire.settle(messages.describe_transaction("absent")), NOT_FOUND)
    for filters, expected in (({}, True), ({"state_filters": ["Ongoing", "Dead"]}, True),
                              ({"state_filters": ["Empty"]}, False), ({"state_filters": ["Odd"]}, False),
                              ({"producer_id_filters": [-1]}, False), ({"duration_filter": 0}, True),
                              ({"duration_filter": 800_000}, False)):
        part.check(f"listed with {filters}: {expected}", is_listed(**filters) == expected)
    found = wire.must(messages.list_transactions(state_filters=["Odd", "Dead"])).unknown_state_filters
    part.check("an unknown state is named", found == ["Odd"], found)
