"""What the parts share: a cluster as Kafka's clients and Server's commands reach it, and readers in the background."""
import contextlib
import json
import subprocess
import threading
from collections.abc import Callable
from typing import Any

from harness import WAIT_SECONDS, Cluster, Failure, Node, wait

from .clients import Client, Pair, Record, Settings
from .wire import Closed, Message, Wire, codes


class Stage:
    """A running cluster. If it is secured, `command` acts as the administrator."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster: Cluster = cluster
        self.node: Node = cluster.nodes[0]
        self.settings: Settings = Settings(
            ",".join(node.address("grpc") for node in cluster.nodes),
            authority=None if self.node.tls == "off" else cluster.authority)

    def command(self, *words: object, stdin: str = "") -> str:
        """Runs a subcommand of Server, and so the Swift client. Returns what it printed."""
        words += ("--endpoint", self.settings.bootstrap)
        words += ("--ca-file", self.settings.authority) if self.settings.authority else ()
        words += ("--token-file", self.cluster.token_file) if self.cluster.token_file else ()
        done = subprocess.run([self.cluster.server, *map(str, words)], input=stdin, capture_output=True, text=True,
                              timeout=WAIT_SECONDS)
        if done.returncode:
            raise Failure(f"Server {' '.join(map(str, words[:3]))}: {done.stderr}")
        return done.stdout

    def add_topic(self, topic: str, partitions: int = 1) -> None:
        self.command("topics", "create", topic, "--partitions", partitions)

    def persist(self, message: Message) -> tuple[Node, Any]:
        """Asks one node after the other until one answers without an error. Returns that node and its answer."""
        def attempt() -> tuple[Node, Any] | None:
            for node in filter(Node.is_running, self.cluster.nodes):
                with contextlib.suppress(Closed, ConnectionError), Wire(node) as wire:
                    if not codes(answer := wire.ask(message)):
                        return node, answer
            return None
        return wait(f"a node that serves {message.api}", attempt)

    def stored(self, topic: str) -> list[Record]:
        """All records, as the Swift client reads them."""
        lines = self.command("consume", "--topic", topic, "--from-beginning", "--exit-at-end", "--format", "json")
        return [Record(found["partition"], found["offset"], found.get("key"), found.get("value"),
                       tuple((header["name"], header["value"]) for header in found.get("headers", ())))
                for found in map(json.loads, lines.splitlines())]


class Reader:
    """A consumer that runs until the end of its `with` block."""

    def __init__(self, client: Client, settings: Settings, topic: str) -> None:
        self.records: list[Record] = []
        self.name: str = f"{client}'s consumer of {topic}"
        self._error: Exception | None = None
        self._stop: threading.Event = threading.Event()
        self._thread: threading.Thread = threading.Thread(target=self._run, args=[client, settings, topic], daemon=True)

    def _run(self, client: Client, settings: Settings, topic: str) -> None:
        try:
            client.consume(settings, topic, self.records.append, self._stop)
        except Exception as error:
            self._error = error

    def __enter__(self) -> "Reader":
        self._thread.start()
        return self

    def __exit__(self, kind: object, *_: object) -> None:
        self._stop.set()
        # After a failure the nodes may be gone, and a consumer would try to commit for a long time.
        self._thread.join(WAIT_SECONDS if kind is None else 2)
        if kind is None:
            self.check()
            if self._thread.is_alive():
                raise Failure(f"{self.name} does not end")

    def check(self) -> None:
        if self._error:
            raise Failure(f"{self.name} failed: {self._error!r}")

    def until(self, what: str, condition: Callable[[], Any]) -> Any:
        """Waits, but not for a consumer that has failed."""
        return wait(f"{what} ({self.name})", lambda: self.check() or condition())


def read(client: Client, settings: Settings, topic: str, count: int) -> list[Record]:
    """At least `count` records, ordered by partition and then as they came."""
    with Reader(client, settings, topic) as reader:
        reader.until(f"{count} records", lambda: len(reader.records) >= count)
    return sorted(reader.records, key=lambda record: record.partition)


def write(client: Client, settings: Settings, topic: str, pairs: list[Pair]) -> None:
    delivery = client.produce(settings, topic, pairs)
    if delivery.errors or len(delivery.acknowledged) != len(pairs):
        raise Failure(f"{client} wrote {len(delivery.acknowledged)} of {len(pairs)} to {topic}: {delivery.errors[:2]}")


def refusal(client: Client, settings: Settings, topic: str) -> str:
    """What a client says when it can't write one record; empty if it could."""
    try:
        return " ".join(client.produce(settings, topic, [("key", "refused")]).errors)
    except Exception as error:
        return repr(error)
