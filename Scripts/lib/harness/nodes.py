"""Runs nodes on loopback, for scripts that use them from outside. By default they have TLS and users.

    with Cluster(server, nodes=3, flags=["--transport", "grpc"]) as cluster:
        cluster.start()                       # all nodes are ready, and the user "admin" exists
        token = cluster.add_user("ada", ["read:cluster"])
        cluster.nodes[0].call("GET", "/status", token=token).json()

Leaving the block ends the nodes and deletes their files. If an exception leaves it, the end of each log is printed.
"""
import base64
import contextlib
import functools
import http.client
import json
import os
import pathlib
import re
import secrets
import shutil
import ssl
import subprocess
import sys
import tempfile
from collections.abc import Iterable, Iterator, Mapping
from types import EllipsisType
from typing import Any, NamedTuple

from .packages import ROOT
from .ports import HOST, free_port, fresh_source
from .waiting import LONG_WAIT_SECONDS, WAIT_SECONDS, Failure, poll, wait

LISTENERS = ("grpc", "http", "resp", "peers")
PASSWORD = "a password for checks"
# With these flags, a pause of a second or a slow disk causes no election, and no node counts as away. An election fails
# the writes in flight, and librdkafka can hang for good if its group's coordinator is away (its issue 5511).
STEADY_LEADER: list[str] = ["--election-timeout", "2000", "--stall-limit", "60000"]

# Parts of a command line, such as texts, numbers and paths.
Words = Iterable[object]


class Answer(NamedTuple):
    """An HTTP response. Without one the status is 0 and the text says why."""
    status: int
    text: str
    headers: Any

    def json(self) -> Any:
        return json.loads(self.text)


def dev_certs(folder: pathlib.Path, *arguments: str) -> None:
    done = subprocess.run([ROOT / "Scripts/dev-certs", folder, *arguments], capture_output=True, text=True)
    if done.returncode:
        raise Failure(f"dev-certs failed: {done.stderr}")


def _environment() -> dict[str, str]:
    """Without the user's settings, which may name a real cluster."""
    return {name: value for name, value in os.environ.items() if not name.startswith("STRATA_")}


class Node:
    """One process. Its `tls` (off, allow, prefer, require), `auth` and `flags` take effect at the next start."""

    def __init__(self, cluster: "Cluster", name: str, tls: str, auth: str | None, flags: Words) -> None:
        self.cluster, self.name, self.tls, self.auth, self.flags = cluster, name, tls, auth, list(flags)
        self.ports = {listener: free_port() for listener in LISTENERS}
        self.data, self.log = cluster.folder / name, cluster.folder / f"{name}.log"
        self.peers: list[Node] = []
        # A command in front of the node's own, which must replace itself with that.
        self.entry: list[str] = []
        self._process: subprocess.Popen[bytes] | None = None

    @functools.cached_property
    def certificate(self) -> pathlib.Path:
        return self.cluster.certificates / f"{self.name}.pem"

    @property
    def process(self) -> subprocess.Popen[bytes]:
        """That of the last start."""
        if not self._process:
            raise Failure(f"{self.name} was never started")
        return self._process

    def address(self, listener: str) -> str:
        return f"{HOST}:{self.ports[listener]}"

    @property
    def url(self) -> str:
        return f"{'http' if self.tls == 'off' else 'https'}://{self.address('http')}"

    def arguments(self) -> list[str]:
        words = [self.cluster.server, "--id", self.name, "--data", self.data, "--address", self.address("grpc"),
                 "--http", self.address("http"), "--resp", self.address("resp"), "--peer-port", self.ports["peers"]]
        if self.peers:
            words += ["--peers", ",".join(peer.address("grpc") for peer in self.peers)]
        if self.tls != "off":
            words += ["--tls-certificate", self.certificate, "--tls-key", self.certificate.with_suffix(".key"),
                      "--tls-authority", self.cluster.authority, "--tls-mode", self.tls]
        if self.auth:
            words += ["--auth-mode", self.auth]
        return [str(word) for word in words + self.flags]

    def start(self) -> None:
        """Starts the process and does not wait for it."""
        with self.log.open("a") as log:
            self._process = subprocess.Popen(
                self.entry + self.arguments(), stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                cwd=self.cluster.folder, env=_environment())

    def is_running(self) -> bool:
        return self._process is not None and self._process.poll() is None

    def wait_until_ready(self) -> None:
        def is_ready() -> bool:
            if not self.is_running():
                raise Failure(f"{self.name} has ended with status {self.process.returncode}")
            return self.call("GET", "/readyz", token=None).status == 200
        wait(f"{self.name} to be ready", is_ready)

    def stop(self) -> None:
        self.process.terminate()
        self.process.wait(WAIT_SECONDS)

    def kill(self) -> None:
        if self.is_running():
            self.process.kill()
            self.process.wait()

    def restart(self) -> None:
        self.stop()
        self.start()
        self.wait_until_ready()

    def call(self, method: str, path: str, body: object = None, token: str | None | EllipsisType = ...,
             headers: Mapping[str, str] | None = None, source: str = HOST, seconds: float = WAIT_SECONDS) -> Answer:
        """One request on a new connection: as the administrator unless `token` is another one or None."""
        token = self.cluster.token if isinstance(token, EllipsisType) else token
        headers = {**({"Authorization": f"Bearer {token}"} if token else {}), **(headers or {})}
        if body is not None:
            headers = {"Content-Type": "application/json", **headers}
        options: dict[str, Any] = {"timeout": seconds, "source_address": (source, 0)}
        if self.tls == "off":
            connection = http.client.HTTPConnection(self.address("http"), **options)
        else:
            connection = http.client.HTTPSConnection(self.address("http"), context=self.cluster.context(), **options)
        try:
            connection.request(method, path, None if body is None else json.dumps(body).encode(), headers)
            response = connection.getresponse()
            return Answer(response.status, response.read().decode(errors="replace"), response.headers)
        except (OSError, http.client.HTTPException) as error:
            return Answer(0, repr(error), {})
        finally:
            connection.close()

    def must(self, method: str, path: str, body: object = None, if_repeated: Iterable[int] = (),
             **options: Any) -> Answer:
        """Like `call`, but retries while the cluster is unavailable, and fails unless the request succeeds."""
        def is_final(answer: Answer) -> bool:
            return answer.status not in (0, 429, 503, 504) or not self.is_running()

        answer, done_before = self.call(method, path, body, **options), []
        if not is_final(answer):
            # An earlier attempt that timed out may have made the change.
            done_before = [404 if method == "DELETE" else 409, *if_repeated]
            answer = poll(lambda: self.call(method, path, body, **options), is_final)
        if answer.status // 100 != 2 and answer.status not in done_before:
            raise Failure(f"{method} {path} at {self.name}: {answer.status} {answer.text}")
        return answer

    def command(self, *words: object) -> str:
        """Runs a subcommand of Server against this node, which must be without TLS."""
        return self.cluster.command(*words, "--endpoint", self.address("grpc"))

    def metric(self, sample: str) -> float:
        """The value of one sample, which is named with its labels."""
        found = re.search(rf"^{re.escape(sample)} (\S+)$", self.must("GET", "/metrics").text, re.M)
        if not found:
            raise Failure(f"{self.name} has no metric {sample}")
        return float(found[1])


#: What a node logs if a Kafka client gets a code that ErrorCodeList.swift does not have.
UNLISTED_CODE = "an error code that is not listed"


class Cluster:
    """Nodes called node1, node2, … The administrator is "admin", with `PASSWORD`, `token` and `token_file`."""

    def __init__(self, server: str | pathlib.Path, nodes: int = 3, flags: Words = (), tls: str = "require",
                 auth: str | None = None, folder: pathlib.Path | None = None) -> None:
        self.server = pathlib.Path(server).resolve()
        self.folder = folder or pathlib.Path(tempfile.mkdtemp(prefix="strata-cluster-"))
        self.token: str | None = None
        self.token_file: pathlib.Path | None = None
        self.nodes = [Node(self, f"node{number + 1}", tls, auth, flags) for number in range(nodes)]
        for node in self.nodes:
            node.peers = [peer for peer in self.nodes if peer is not node]

    @functools.cached_property
    def certificates(self) -> pathlib.Path:
        """The folder of Scripts/dev-certs. It is made at its first use, which a cluster without TLS never has."""
        folder = self.folder / "certificates"
        dev_certs(folder, *(node.name for node in self.nodes))
        shutil.copy(folder / "ca.pem", self.folder / "authorities.pem")
        return folder

    @functools.cached_property
    def authority(self) -> pathlib.Path:
        """The file of the authorities that nodes and clients trust."""
        return self.certificates.with_name("authorities.pem")

    def __enter__(self) -> "Cluster":
        return self

    def __exit__(self, kind: object, error: object, trace: object) -> None:
        if error:
            self.show_logs()
        for node in self.nodes:
            node.kill()
        unlisted = [line for node in self.nodes if node.log.exists()
                    for line in node.log.read_text(errors="replace").splitlines() if UNLISTED_CODE in line]
        shutil.rmtree(self.folder, ignore_errors=True)
        if unlisted and not error:
            raise Failure("\n".join(unlisted))

    def show_logs(self, lines: int = 25) -> None:
        for node in self.nodes:
            if node.log.exists():
                tail = node.log.read_text(errors="replace").splitlines()[-lines:]
                print(f"--- the log of {node.name}", *(line[:300] for line in tail), sep="\n", file=sys.stderr)

    def command(self, *words: object) -> str:
        """Runs a subcommand of Server in the cluster's folder, and returns its output."""
        line = [str(word) for word in (self.server, *words)]
        done = subprocess.run(line, cwd=self.folder, env=_environment(), capture_output=True, text=True,
                              timeout=LONG_WAIT_SECONDS)
        if done.returncode:
            raise Failure(f"{' '.join(line)}: {done.stderr or done.stdout}")
        return done.stdout

    def context(self, certificate: pathlib.Path | None = None) -> ssl.SSLContext:
        """A client's TLS settings. The key of `certificate`, NAME.pem, is in NAME.key."""
        context = ssl.create_default_context(cafile=self.authority)
        if certificate:
            context.load_cert_chain(certificate, certificate.with_suffix(".key"))
        return context

    def secret_file(self, secret: str) -> pathlib.Path:
        path = self.folder / f"secret-{secrets.token_hex(6)}"
        path.touch(0o600)
        path.write_text(secret + "\n")
        return path

    def start(self, bootstrap: bool = True) -> None:
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            node.wait_until_ready()
        if bootstrap and self.nodes[0].tls == "require" and self.nodes[0].auth != "off":
            self.bootstrap()

    def bootstrap_token(self) -> str:
        path = self.nodes[0].data / "bootstrap-token"
        return wait("the bootstrap token", lambda: path.read_text().strip() if path.exists() else None)

    def bootstrap(self) -> None:
        body = {"token": self.bootstrap_token(), "name": "admin", "password": PASSWORD}
        # An attempt with an unknown outcome may have used the token up. The sign-in shows whether it did.
        self.nodes[0].must("POST", "/bootstrap", body, if_repeated=[401])
        self.sign_in()

    def sign_in(self) -> None:
        """Gets a token for the administrator, because checking a password is slow on purpose."""
        node, headers = self.nodes[0], {"Authorization": basic("admin", PASSWORD)}
        wait("the administrator", lambda: node.call("GET", "/whoami", headers=headers).status == 200)
        token = node.must("POST", "/users/admin/tokens", {}, headers=headers).json()["token"]
        self.token, self.token_file = token, self.secret_file(token)
        self.wait_until_known(token)

    def wait_until_known(self, token: str) -> None:
        def knows(node: Node) -> bool:
            return node.call("GET", "/whoami", token=token, source=fresh_source()).status == 200

        for node in filter(Node.is_running, self.nodes):
            wait(f"{node.name} to know a token", functools.partial(knows, node))

    def add_user(self, name: str, permissions: Iterable[str] = (), roles: Iterable[str] = (),
                 password: str | None = None) -> str:
        """Makes a user, and a role of that name for `permissions`. Returns a token that all running nodes know."""
        node, roles = next(filter(Node.is_running, self.nodes)), list(roles)
        if permissions:
            node.must("PUT", f"/roles/{name}", {"permissions": list(permissions)})
            roles.append(name)
        node.must("POST", "/users", {"name": name, "roles": roles, **({"password": password} if password else {})})
        token: str = node.must("POST", f"/users/{name}/tokens", {}).json()["token"]
        self.wait_until_known(token)
        return token


@contextlib.contextmanager
def single_node(server: pathlib.Path, *flags: str) -> Iterator[Node]:
    """One running node without TLS, for the scripts that time a server."""
    with Cluster(server, 1, flags, tls="off") as cluster:
        cluster.start()
        yield cluster.nodes[0]


def basic(user: str, password: str) -> str:
    """The value of an Authorization header."""
    return "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()
