"""A real etcd on loopback, and the steps of Docs/Use/MoveFromEtcd.md, for check-etcd-move and check-kubernetes."""
import base64
import http.client
import json
import os
import pathlib
import subprocess
from collections.abc import Iterator

from harness import HOST, WAIT_SECONDS, Cluster, Failure, Node, dev_certs, free_port, wait

COMMAND_SECONDS = 600


def environment() -> dict[str, str]:
    """Without the user's settings, which may name a real cluster."""
    return {name: value for name, value in os.environ.items() if not name.startswith(("ETCD", "STRATA_"))}


def encoded(value: bytes) -> str:
    return base64.b64encode(value).decode()


class Etcd:
    """One member. `url` needs TLS and a client certificate; the check itself calls the JSON gateway on `plain`."""

    def __init__(self, program: str | pathlib.Path, folder: pathlib.Path) -> None:
        self.program, self.folder = program, folder
        self.plain, self.url = f"{HOST}:{free_port()}", f"https://{HOST}:{free_port()}"
        self.authority, self.certificate, self.key = (folder / name for name in ("ca.pem", "mover.pem", "mover.key"))
        self.flags: list = ["--etcd", self.url, "--etcd-ca-file", self.authority, "--etcd-cert-file", self.certificate,
                            "--etcd-key-file", self.key]
        dev_certs(folder, "--user", "mover", "etcd")

    def __enter__(self) -> "Etcd":
        peer, urls = f"http://{HOST}:{free_port()}", f"http://{self.plain},{self.url}"
        with (self.folder / "etcd.log").open("a") as log:
            self.process = subprocess.Popen(
                [self.program, "--data-dir", self.folder / "data", "--unsafe-no-fsync", "--max-txn-ops", "2000",
                 "--listen-client-urls", urls, "--advertise-client-urls", urls, "--listen-peer-urls", peer,
                 "--initial-advertise-peer-urls", peer, "--initial-cluster", f"default={peer}",
                 "--cert-file", self.folder / "etcd.pem", "--key-file", self.folder / "etcd.key",
                 "--client-cert-auth", "--trusted-ca-file", self.authority],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment())
        try:
            wait("etcd to answer", self.is_ready)
        except BaseException:
            self.kill()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def is_ready(self) -> bool:
        if self.process.poll() is not None:
            raise Failure(f"etcd has ended: {(self.folder / 'etcd.log').read_text()[-1000:]}")
        try:
            return bool(gateway(self.plain, "kv/range", {"key": "AA=="}))
        except (OSError, Failure):
            return False


def gateway(address: str, path: str, request: dict) -> dict:
    """The answer of etcd's JSON gateway; of a stream, the first."""
    return next(answers(address, path, request))


def answers(address: str, path: str, request: dict) -> Iterator[dict]:
    connection = http.client.HTTPConnection(address, timeout=WAIT_SECONDS)
    try:
        connection.request("POST", f"/v3/{path}", json.dumps(request))
        response = connection.getresponse()
        if response.status != 200:
            raise Failure(f"{path} at {address}: {response.status} {response.read(500)}")
        yield from map(json.loads, response)
    finally:
        connection.close()


def command(cluster: Cluster, *words: object, status: int = 0) -> str:
    """Runs `Server`, and returns all that it has printed."""
    done = subprocess.run([cluster.server, *map(str, words)], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, env=environment(), timeout=COMMAND_SECONDS)
    if done.returncode != status:
        raise Failure(f"Server {' '.join(map(str, words))} ended with {done.returncode}: {done.stdout}")
    return done.stdout.strip()


def credentials(cluster: Cluster) -> list:
    return ["--ca-file", cluster.authority, "--token-file", cluster.token_file] if cluster.token else []


def import_words(node: Node) -> list:
    return ["etcd", "import", "--data", node.data, "--id", node.name, "--address", node.address("grpc")]


def start_imported(cluster: Cluster) -> None:
    """Starts the first node on its imported folder, and adds the others."""
    first, *others = cluster.nodes
    first.peers = []
    first.start()
    first.wait_until_ready()
    if first.tls == "require":
        cluster.bootstrap()
    for node in others:
        node.peers, node.flags = [first], [*node.flags, "--join"]
        node.start()
        wait(f"{node.name} to apply", lambda node=node: node.name in first.must("GET", "/cluster").json()["applicants"])
        command(cluster, "cluster", "add", node.name, "--endpoint", first.address("http"), *credentials(cluster))
    wait("all nodes to vote", lambda: all(len(group["voters"]) == len(cluster.nodes)
                                          for group in first.must("GET", "/cluster").json()["groups"]))
    for node in others:
        node.wait_until_ready()


def compare(cluster: Cluster, etcd: Etcd, node: Node, status: int = 0) -> str:
    return command(cluster, "etcd", "compare", *etcd.flags, "--endpoint", node.address("grpc"), *credentials(cluster),
                   status=status)
