"""A producer and a member of a classic consumer group, in the oldest versions of Kafka's requests."""
import socket
import struct

from harness import WAIT_SECONDS, Failure, wait

from .nodes import GRPC_PORTS

PRODUCE, OFFSET_COMMIT, JOIN_GROUP, SYNC_GROUP = 0, 8, 11, 14
NOT_LEADER = 6
# The coordinator is loading, is not available, or is another node.
TRY_ELSEWHERE = (14, 15, 16)


def string(text: str) -> bytes:
    return struct.pack(">h", len(text)) + text.encode()


def counted(content: bytes) -> bytes:
    return struct.pack(">i", len(content)) + content


def array(*elements: bytes) -> bytes:
    return struct.pack(">i", len(elements)) + b"".join(elements)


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
