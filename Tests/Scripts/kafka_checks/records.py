"""Records cross between all clients and Strata's own, with default settings, each codec and each kind of acks."""
from harness import Part, wait

from . import messages
from .clients import CLIENTS, HEADER, Client, Pair
from .stage import Stage, read, write
from .wire import Wire

CODECS: dict[str, int] = {"gzip": 1, "snappy": 2, "lz4": 3, "zstd": 4}
# Clients send a batch uncompressed if that is smaller, so each value shrinks by itself.
PAIRS: list[Pair] = [(f"key-{number % 5}", f"{number} größer " + "again " * 100) for number in range(40)]
UNUSUAL: list[Pair] = [("tombstone", None), ("large", "x" * 500_000)]


def records(part: Part) -> None:
    with part.cluster(1, tls="off") as cluster:
        stage = Stage(cluster)
        stage.settings = stage.settings.but(bootstrap=f"localhost:{stage.node.ports['grpc']}")
        part.side_by_side([(check, stage, client) for client in CLIENTS for check in (defaults, codecs, acks)])
        part.step(from_strata, stage)


def defaults(part: Part, stage: Stage, client: Client) -> None:
    """The first use creates the topic."""
    topic, pairs = f"defaults-{client}", PAIRS + UNUSUAL
    write(client, stage.settings, topic, pairs)
    stored = stage.stored(topic)
    part.check(f"Server reads what {client} wrote", [record.pair for record in stored] == pairs, stored[:2])
    part.check(f"{client}'s headers are stored", all(record.headers == (HEADER,) for record in stored), stored[:1])
    for reader in CLIENTS if part.is_full else [client]:
        found = read(reader, stage.settings, topic, len(pairs))
        part.check(f"{reader} reads what {client} wrote", found == stored, found[:2])


def codecs(part: Part, stage: Stage, client: Client) -> None:
    topic, end = f"codecs-{client}", 0
    stage.add_topic(topic)
    with Wire(stage.node) as wire:
        for codec, number in CODECS.items():
            write(client, stage.settings.but(codec=codec, is_idempotent=True), topic, PAIRS)
            batches = messages.batches(wire.must(messages.fetch(topic, end)))
            found = {batch.compression_type for batch in batches}
            part.check(f"{client}'s batches are stored as {codec}", found == {number}, found)
            part.check(f"{client}'s batches have a producer id", all(batch.producer_id >= 0 for batch in batches))
            end += len(PAIRS)
    stored = stage.stored(topic)
    part.check(f"Server reads {client}'s codecs", [record.pair for record in stored] == PAIRS * len(CODECS),
               len(stored))
    for reader in CLIENTS if part.is_full else [client]:
        part.check(f"{reader} reads {client}'s codecs", read(reader, stage.settings, topic, end) == stored)


def acks(part: Part, stage: Stage, client: Client) -> None:
    for level in (0, 1):
        topic = f"acks{level}-{client}"
        stage.add_topic(topic)
        write(client, stage.settings.but(acks=level, is_idempotent=False), topic, PAIRS)
        stored = wait(f"all records of {topic}", lambda topic=topic: (found := stage.stored(topic))[len(PAIRS) - 1:]
                      and found)
        part.check(f"{client} writes with acks={level}", [record.pair for record in stored] == PAIRS, len(stored))


def from_strata(part: Part, stage: Stage) -> None:
    lines = "".join(f"{key}\t{value}\n" for key, value in PAIRS)
    for codec in ("none", *CODECS):
        stage.command("produce", "--topic", "ours", "--key-separator", "\t", "--header", "=".join(HEADER),
                      "--compression", codec, stdin=lines)
    wanted = [(pair, (HEADER,)) for pair in PAIRS] * (1 + len(CODECS))

    def reads_ours(part: Part, client: Client) -> None:
        found = [(record.pair, record.headers) for record in read(client, stage.settings, "ours", len(wanted))]
        part.check(f"{client} reads what Server wrote, in each codec", found == wanted, found[:1])

    part.side_by_side([(reads_ours, client) for client in CLIENTS])
