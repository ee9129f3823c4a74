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
    #: The servers' metrics. Takes LoadGen's process id, and returns None if the servers can't be asked now.
    page: Callable[[int], str | None]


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


def requests(page: str, *labels: str) -> int:
    return total(page, "strata_requests_total", '"ok"', *labels)


def writes(page: str) -> int:
    """The keys and records of the table's loads, in any system. LoadGen's bookkeeping in Strata goes by gRPC."""
    calls = re.search(r"cmdstat_set:calls=(\d+)", page)
    return (requests(page, '"Put"', '"resp"') + BATCH * requests(page, '"Produce"')
            + total(page, "etcd_mvcc_put_total") + (int(calls[1]) if calls else 0))


def _pages(addresses: list[str]) -> str | None:
    pages = [scrape(address) for address in addresses]
    return None if None in pages else "".join(filter(None, pages))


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

    def page(loadgen: int) -> str | None:
        if len(before := nodes(loadgen)) < 3 or first.setdefault(loadgen, before) != before:
            return None
        found = _pages(list(before.values()))
        return found if nodes(loadgen) == before else None

    yield Target("own", [], page)


@contextlib.contextmanager
def running(part: Part, scheme: str = "") -> Iterator[Target]:
    with part.cluster(3, [*STEADY_LEADER, "--history", "on"], tls="off") as cluster:
        addresses = [node.address("http") for node in cluster.nodes]
        options = ["--endpoints", scheme + cluster.nodes[0].address("grpc")]
        yield Target("kafka" if scheme else "running", options, lambda _: _pages(addresses))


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

    def page(_: int) -> str | None:
        with contextlib.suppress(OSError), Connection(port) as connection:
            return str(connection.call("INFO", "commandstats").value.decode())
        return None

    with _process("redis-server", "--bind", HOST, "--port", port, "--save", ""):
        wait("redis-server", lambda: page(0))
        yield Target("redis", ["--endpoints", f"redis://{HOST}:{port}"], page)


@contextlib.contextmanager
def etcd(part: Part) -> Iterator[Target]:
    address, peer = f"{HOST}:{free_port()}", f"http://{HOST}:{free_port()}"

    with _process("etcd", "--listen-client-urls", f"http://{address}", "--advertise-client-urls", f"http://{address}",
                  "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
                  "--initial-cluster", f"default={peer}"):
        wait("etcd", lambda: total(scrape(address) or "", "etcd_server_has_leader"))
        yield Target("etcd", ["--endpoints", f"etcd://{address}"], lambda _: scrape(address))


TARGETS: dict[str, Callable[[Part], contextlib.AbstractContextManager[Target]]] = {
    "own": own, "running": running, "redis": redis, "etcd": etcd,
    # LoadGen takes these nodes for any brokers, and speaks only Kafka's protocol to them.
    "kafka": lambda part: running(part, "kafka://"),
}
