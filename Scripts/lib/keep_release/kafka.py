"""A producer, members of consumer groups and an admin client, in the oldest versions of Kafka's requests."""
import socket
import struct

from harness import WAIT_SECONDS, Failure, wait

from .nodes import GRPC_PORTS

PRODUCE, METADATA, OFFSET_COMMIT, JOIN_GROUP, SYNC_GROUP = 0, 3, 8, 11, 14
CREATE_TOPICS, CREATE_PARTITIONS, REASSIGN, LIST_REASSIGNMENTS, CONSUMER_HEARTBEAT = 19, 37, 45, 46, 68
NOT_LEADER = 6
# In flexible versions, a header and each structure end with their tagged fields.
NO_TAGS = b"\0"
# The coordinator is loading, is not available, or is another node.
TRY_ELSEWHERE = (14, 15, 16)


def string(text: str) -> bytes:
    return struct.pack(">h", len(text)) + text.encode()


def counted(content: bytes) -> bytes:
    return struct.pack(">i", len(content)) + content


def array(*elements: bytes) -> bytes:
    return struct.pack(">i", len(elements)) + b"".join(elements)


def compact(*elements: bytes) -> bytes:
    """An array of a flexible version, with fewer than 127 elements."""
    return bytes([len(elements) + 1]) + b"".join(elements)


def compact_string(text: str) -> bytes:
    return bytes([len(text) + 1]) + text.encode()


def numbers_of(*numbers: int) -> list[bytes]:
    return [struct.pack(">i", number) for number in numbers]


def ask(port: int, key: int, version: int, body: bytes) -> bytes:
    with socket.create_connection(("127.0.0.1", port), WAIT_SECONDS) as connection:
        connection.sendall(counted(struct.pack(">hhi", key, version, 1) + string("kept") + body))
        stream = connection.makefile("rb")
        return stream.read(int.from_bytes(stream.read(4), "big"))[4:]


def produce(port: int, topic: str, partitions: int, batch: bytes) -> list[int]:
    """Sends a batch to all partitions in one request. Returns those that took it: the node leads them."""
    parts = array(*(struct.pack(">i", number) + counted(batch) for number in range(partitions)))
    answer = ask(port, PRODUCE, 3, struct.pack(">hhi", -1, -1, 1000 * WAIT_SECONDS) + array(string(topic) + parts))
    results = list(struct.iter_unpack(">ihqq", answer[4 + len(string(topic)) + 4:-4]))
    if any(code not in (0, NOT_LEADER) for _, code, *_ in results):
        raise Failure(f"Produce to {topic} got {results}")
    return [number for number, code, *_ in results if code == 0]


def call(key: int, version: int, body: bytes, error_at: int = 0) -> bytes:
    """Returns the coordinator's answer. `error_at` is the place of its error code."""
    answers = []

    def is_answered(port: int) -> bool:
        answers.append(ask(port, key, version, body))
        (code,) = struct.unpack_from(">h", answers[-1], error_at)
        if code not in (0, *TRY_ELSEWHERE):
            raise Failure(f"Kafka's request {key} got error {code}")
        return bool(code == 0)

    wait("a coordinator answers", lambda: any(map(is_answered, GRPC_PORTS)))
    return answers[-1]


def join(group: str, topic: str, partitions: int) -> tuple[str, int]:
    """Joins an empty group and takes all partitions. Returns the member's id and the generation."""
    subscription = b"\0\0" + array(string(topic)) + counted(b"")
    protocols = string("consumer") + array(string("range") + counted(subscription))
    answer = call(JOIN_GROUP, 0, string(group) + struct.pack(">i", 300_000) + string("") + protocols)
    (generation,) = struct.unpack_from(">i", answer, 2)
    leader = answer[6 + len(string("range")):]
    member = leader[2:2 + int.from_bytes(leader[:2], "big")].decode()
    numbers = array(*(struct.pack(">i", number) for number in range(partitions)))
    assignment = b"\0\0" + array(string(topic) + numbers) + counted(b"")
    call(SYNC_GROUP, 0, sender(group, member, generation) + array(string(member) + counted(assignment)))
    return member, generation


def sender(group: str, member: str, generation: int) -> bytes:
    return string(group) + struct.pack(">i", generation) + string(member)


def commit(member: bytes, topic: str, partition: int, offset: int, metadata: str) -> None:
    """`member` comes from `sender`."""
    offsets = array(string(topic) + array(struct.pack(">iq", partition, offset) + string(metadata)))
    call(OFFSET_COMMIT, 2, member + struct.pack(">q", -1) + offsets, error_at=-2)


def visit(group: str, topic: str) -> None:
    """Joins a group by Kafka's consumer protocol, and leaves it."""
    def heartbeat(member: str, epoch: int) -> bytes:
        # No instance, no rack, a rebalance time-out, the topics, no assignor, and no partitions so far.
        rest = b"\0\0" + struct.pack(">i", 300_000) + compact(compact_string(topic)) + b"\0" + compact() + NO_TAGS
        body = NO_TAGS + compact_string(group) + compact_string(member) + struct.pack(">i", epoch) + rest
        return call(CONSUMER_HEARTBEAT, 0, body, error_at=5)

    answer = heartbeat("", 0)
    heartbeat(answer[9:8 + answer[8]].decode(), -1)


def create_assigned(topic: str, first: list[int], added: list[int]) -> None:
    """Creates a topic whose partition is on the brokers `first`, and adds one on the brokers `added`."""
    timeout = struct.pack(">i", 1000 * WAIT_SECONDS)
    assignment = array(struct.pack(">i", 0) + array(*numbers_of(*first)))
    settings = array(string("retention.ms") + string("-1"))
    call(CREATE_TOPICS, 0, array(string(topic) + struct.pack(">ih", -1, -1) + assignment + settings) + timeout, -2)
    more = array(string(topic) + struct.pack(">i", 2) + array(array(*numbers_of(*added))))
    call(CREATE_PARTITIONS, 0, more + timeout + b"\0", error_at=8 + len(string(topic)))


def reassign(topic: str, partition: int, replicas: list[int]) -> None:
    """Moves a partition, and waits until no move is under way."""
    timeout = struct.pack(">i", 1000 * WAIT_SECONDS)
    move = compact(struct.pack(">i", partition) + compact(*numbers_of(*replicas)) + NO_TAGS)
    body = NO_TAGS + timeout + compact(compact_string(topic) + move + NO_TAGS) + NO_TAGS
    call(REASSIGN, 0, body, error_at=14 + len(compact_string(topic)))
    listing = NO_TAGS + timeout + b"\0" + NO_TAGS
    wait("the partition has moved", lambda: call(LIST_REASSIGNMENTS, 0, listing, error_at=5)[8:9] == compact())


def brokers() -> list[int]:
    """The numbers by which Kafka's requests name the nodes."""
    answer, at, found = ask(GRPC_PORTS[0], METADATA, 1, array()), 4, []
    for _ in range(int.from_bytes(answer[:4], "big")):
        number, host_bytes = struct.unpack_from(">ih", answer, at)
        at += 6 + host_bytes + 4
        at += 2 + max(0, struct.unpack_from(">h", answer, at)[0])
        found.append(number)
    return sorted(found)
