"""The servers under load, and their own counts of the keys and records that they have stored."""
import contextlib
import dataclasses
import pathlib
import re
import subprocess
import tempfile
import urllib.request
from collections.abc import Callable, Iterator

from harness import HOST, STEADY_LEADER, Part, free_port, wait
from harness.resp import Connection

#: The records of each batch in the table's loads.
BATCH = 10
_OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


@dataclasses.dataclass
class Target:
    name: str
    options: list[str]
    #: Takes LoadGen's process id. Returns None if the servers can't be asked now.
    count: Callable[[int], int | None]


def total(page: str, name: str, *labels: str) -> int:
    """The sum of the samples that have all these labels."""
    samples = re.findall(rf"^{name}(\{{.*\}})? (\S+)$", page, re.M)
    return round(sum(float(value) for found, value in samples if all(label in found for label in labels)))


def scrape(address: str) -> str | None:
    try:
        with _OPENER.open(f"http://{address}/metrics", timeout=10) as answer:
            return str(answer.read().decode())
    except OSError:
        return None


def strata_count(addresses: list[str]) -> int | None:
    """LoadGen's own bookkeeping in a cluster goes by gRPC, and its loads of keys by RESP."""
    pages = [scrape(address) for address in addresses]
    if not pages or None in pages:
        return None
    page, name = "".join(filter(None, pages)), "strata_requests_total"
    return total(page, name, '"Put"', '"resp"', '"ok"') + BATCH * total(page, name, '"Produce"', '"ok"')


@contextlib.contextmanager
def own(part: Part) -> Iterator[Target]:
    """The nodes that LoadGen starts. Their count is unknown once they have been restarted."""
    first: dict[int, dict[str, str]] = {}

    def nodes(loadgen: int) -> dict[str, str]:
        found = {}
        with contextlib.suppress(OSError):
            for pid in pathlib.Path(f"/proc/{loadgen}/task/{loadgen}/children").read_text().split():
                if address := re.search(r"--http[\0=]([^\0]+)", pathlib.Path(f"/proc/{pid}/cmdline").read_text()):
                    found[pid] = address[1]
        return found

    def count(loadgen: int) -> int | None:
        if len(before := nodes(loadgen)) < 3 or first.setdefault(loadgen, before) != before:
            return None
        counted = strata_count(list(before.values()))
        return counted if nodes(loadgen) == before else None

    yield Target("own", [], count)


@contextlib.contextmanager
def running(part: Part, scheme: str = "") -> Iterator[Target]:
    with part.cluster(3, STEADY_LEADER, tls="off") as cluster:
        addresses = [node.address("http") for node in cluster.nodes]
        options = ["--endpoints", scheme + cluster.nodes[0].address("grpc")]
        yield Target("kafka" if scheme else "running", options, lambda _: strata_count(addresses))


@contextlib.contextmanager
def _process(*words: object) -> Iterator[None]:
    with tempfile.TemporaryDirectory() as folder, subprocess.Popen(
            [str(word) for word in words], cwd=folder, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            yield
        finally:
            process.kill()


@contextlib.contextmanager
def redis(part: Part) -> Iterator[Target]:
    port = free_port()

    def count(_: int) -> int | None:
        with contextlib.suppress(OSError), Connection(port) as connection:
            calls = re.search(rb"cmdstat_set:calls=(\d+)", connection.call("INFO", "commandstats").value)
            return int(calls[1]) if calls else 0
        return None

    with _process("redis-server", "--bind", HOST, "--port", port, "--save", ""):
        wait("redis-server", lambda: count(0) is not None)
        yield Target("redis", ["--endpoints", f"redis://{HOST}:{port}"], count)


@contextlib.contextmanager
def etcd(part: Part) -> Iterator[Target]:
    address, peer = f"{HOST}:{free_port()}", f"http://{HOST}:{free_port()}"

    def count(_: int) -> int | None:
        page = scrape(address)
        return total(page, "etcd_mvcc_put_total") if page and total(page, "etcd_server_has_leader") else None

    with _process("etcd", "--listen-client-urls", f"http://{address}", "--advertise-client-urls", f"http://{address}",
                  "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
                  "--initial-cluster", f"default={peer}"):
        wait("etcd", lambda: count(0) is not None)
        yield Target("etcd", ["--endpoints", f"etcd://{address}"], count)


TARGETS: dict[str, Callable[[Part], contextlib.AbstractContextManager[Target]]] = {
    "own": own, "running": running, "redis": redis, "etcd": etcd,
    # LoadGen takes these nodes for any brokers, and speaks only Kafka's protocol to them.
    "kafka": lambda part: running(part, "kafka://"),
}
