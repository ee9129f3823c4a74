"""A rate slows a client down, and never costs it its place in a group."""
from typing import Any

from harness import Part, wait

from . import messages
from .clients import CLIENTS, Client
from .coordination import but, expect
from .partitions import NOT_ENOUGH_REPLICAS
from .stage import Stage, read, write
from .versions import first_partition
from .wire import Message, Wire, codes


def rates(part: Part) -> None:
    part.side_by_side([(in_debt,), (few_requests,), (fetch_size,)])
    if part.is_full:
        part.side_by_side([(backlog, client) for client in CLIENTS])


def member(wire: Wire) -> tuple[Message, Message]:
    """Joins a group that reads the new topic "t". Returns the member's heartbeat and commit."""
    wire.must(messages.create_topic("t"))
    joined = wire.must(but(messages.join("g", "t"), session_timeout_ms=300_000), 3)
    name, generation = joined.member_id, joined.generation_id
    wire.must(messages.sync("g", name, generation))
    return (messages.heartbeat("g", name, generation),
            but(messages.commit("g", "t"), member_id=name, generation_id_or_member_epoch=generation))


def pipeline(wire: Wire, requests: list[Message]) -> list[Any]:
    numbered = [(each, max(wire.versions(each.api)), number) for number, each in enumerate(requests)]
    wire.socket.sendall(b"".join(each.frame(version, number) for each, version, number in numbered))
    return [wire.answer(each.api, version, number) for each, version, number in numbered]


def in_debt(part: Part) -> None:
    """One batch uses up the rate for a minute. That the later ones are declined shows that nothing waited for it."""
    with part.cluster(1, ["--limit-client-bytes", 1000], tls="off") as cluster, Wire(cluster.nodes[0]) as wire:
        heartbeat, commit = member(wire)
        wire.must(messages.list_offsets("t"))
        produce = messages.produce("t", messages.batch(b"x" * 400_000))
        found = wire.must(produce).throttle_time_ms
        part.check("a member is told to pause for less than a session", 0 < found < 1000, found)
        for message in (heartbeat, commit, messages.metadata(["t"]), messages.find_coordinator("g"),
                        messages.committed("g", "t"), messages.list_offsets("t")):
            part.check(f"{message.api} has no throttle time", wire.must(message).throttle_time_ms == 0)
        fetched, _ = pipeline(wire, [messages.fetch("t"), messages.metadata(["t"])])
        part.check("a throttled Fetch is empty", fetched.throttle_time_ms > 0 and not fetched.responses)
        *produced, answered = pipeline(wire, [produce, produce, heartbeat])
        expect(part, "batches before a heartbeat are declined", produced, NOT_ENOUGH_REPLICAS)
        expect(part, "the heartbeat passes", answered)
        part.check("they are not stored", first_partition(wire.must(messages.list_offsets("t"))).offset == 1)


def few_requests(part: Part) -> None:
    """At this rate the requests of the pipeline would take a minute."""
    with part.cluster(1, ["--limit-requests", 1], tls="off") as cluster, Wire(cluster.nodes[0]) as wire:
        heartbeat, commit = member(wire)
        answers = pipeline(wire, [messages.fetch("t")] * 40 + [commit, heartbeat] * 10)
        part.check("fetches yield to a member's requests", not all(each.responses for each in answers[:40]))
        part.check("these pass without a throttle time",
                   not any(codes(each) or each.throttle_time_ms for each in answers[40:]), answers[40:])


def fetch_size(part: Part) -> None:
    with part.cluster(1, ["--limit-bytes", 100_000], tls="off") as cluster, Wire(cluster.nodes[0]) as wire:
        wire.must(messages.create_topic("t"))
        for _ in range(4):
            wire.must(messages.produce("t", messages.batch(b"x" * 40_000)))
        found = wait("records", lambda: (got := wire.must(messages.fetch("t"))).responses and messages.batches(got))
        part.check("a Fetch has a second's worth of bytes", len(found) == 2, len(found))


def backlog(part: Part, client: Client) -> None:
    with part.cluster(1, ["--limit-client-bytes", 100_000, "--limit-requests", 20], tls="off") as cluster:
        stage, pairs = Stage(cluster), [(str(number), "x" * 300_000) for number in range(4)]
        write(client, stage.settings, "t", pairs)
        found = read(client, stage.settings.but(group="g"), "t", len(pairs))
        part.check(f"{client} reads a backlog once", [each.pair for each in found] == pairs, len(found))
