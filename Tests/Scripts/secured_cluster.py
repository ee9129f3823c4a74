"""Runs a cluster with TLS and users on loopback, for checks that use it from outside. Needs only Python and openssl.

    with Cluster(server, nodes=3, flags=["--transport", "grpc"]) as cluster:
        cluster.start()                       # all nodes are ready, and the user "admin" exists
        token = cluster.add_user("ada", ["read:cluster"])
        cluster.nodes[0].call("GET", "/status", token=token).json()

Leaving the block ends the nodes and deletes their files. If an exception leaves it, the end of each log is printed.
"""
import base64
import collections
import http.client
import itertools
import json
import os
import pathlib
import random
import secrets
import shutil
import socket
import ssl
import subprocess
import sys
import tempfile
import time

ROOT = pathlib.Path(__file__).resolve().parents[2]
HOST = "127.0.0.1"
LISTENERS = ("grpc", "http", "resp", "peers")
PASSWORD = "a password for checks"
WAIT_SECONDS = 100
_port_numbers = itertools.count(random.randrange(20000))
_source_numbers = itertools.count()


class Failure(Exception):
    """The cluster did not do what a check needs in order to go on."""


class Answer(collections.namedtuple("Answer", "status text headers")):
    """An HTTP response. Without one the status is 0 and the text says why."""

    def json(self):
        return json.loads(self.text)


def wait(what, condition, seconds=WAIT_SECONDS):
    """Polls until the condition gives something true, and returns that."""
    deadline = time.monotonic() + seconds
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise Failure(f"waited {seconds} s for {what}")
        time.sleep(0.1)
    return result


def free_port():
    """A port below the ephemeral range, so that no outgoing connection takes it while its node restarts."""
    while True:
        port = 10000 + next(_port_numbers) % 20000
        with socket.socket() as probe:
            try:
                probe.bind((HOST, port))
                return port
            except OSError:
                continue


def dev_certs(folder, *arguments):
    done = subprocess.run([ROOT / "Scripts/dev-certs", folder, *arguments], capture_output=True, text=True)
    if done.returncode:
        raise Failure(f"dev-certs failed: {done.stderr}")


class Node:
    """One process. Its `tls` (off, allow, prefer, require), `auth` and `flags` take effect at the next start."""

    def __init__(self, cluster, name, tls, auth, flags):
        self.cluster, self.name, self.tls, self.auth, self.flags = cluster, name, tls, auth, list(flags)
        self.ports = {listener: free_port() for listener in LISTENERS}
        self.data, self.log = cluster.folder / name, cluster.folder / f"{name}.log"
        self.certificate = cluster.certificates / f"{name}.pem"
        self.peers, self.process = [], None

    def address(self, listener):
        return f"{HOST}:{self.ports[listener]}"

    @property
    def url(self):
        return f"{'http' if self.tls == 'off' else 'https'}://{self.address('http')}"

    def arguments(self):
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

    def start(self):
        """Starts the process and does not wait for it."""
        environment = {name: value for name, value in os.environ.items() if not name.startswith("STRATA_")}
        with self.log.open("a") as log:
            self.process = subprocess.Popen(
                self.arguments(), stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment)

    def is_running(self):
        return self.process is not None and self.process.poll() is None

    def wait_until_ready(self):
        def is_ready():
            if not self.is_running():
                raise Failure(f"{self.name} has ended with status {self.process.returncode}")
            return self.call("GET", "/readyz", token=None).status == 200
        wait(f"{self.name} to be ready", is_ready)

    def stop(self):
        self.process.terminate()
        self.process.wait(WAIT_SECONDS)

    def kill(self):
        if self.is_running():
            self.process.kill()
            self.process.wait()

    def restart(self):
        self.stop()
        self.start()
        self.wait_until_ready()

    def call(self, method, path, body=None, token=..., headers=None, source=HOST, seconds=WAIT_SECONDS):
        """One request on a new connection: as the administrator unless `token` is another one or None."""
        token = self.cluster.token if token is ... else token
        headers = {**({"Authorization": f"Bearer {token}"} if token else {}), **(headers or {})}
        if body is not None:
            body, headers = json.dumps(body).encode(), {"Content-Type": "application/json", **headers}
        options = {"timeout": seconds, "source_address": (source, 0)}
        if self.tls == "off":
            connection = http.client.HTTPConnection(self.address("http"), **options)
        else:
            connection = http.client.HTTPSConnection(self.address("http"), context=self.cluster.context(), **options)
        try:
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            return Answer(response.status, response.read().decode(errors="replace"), response.headers)
        except (OSError, http.client.HTTPException) as error:
            return Answer(0, repr(error), {})
        finally:
            connection.close()

    def must(self, method, path, body=None, if_repeated=(), **options):
        """Like `call`, but retries while the cluster is unavailable, and fails unless the request succeeds."""
        deadline = time.monotonic() + WAIT_SECONDS
        done_before = [404 if method == "DELETE" else 409, *if_repeated]
        for attempt in itertools.count():
            answer = self.call(method, path, body, **options)
            # An earlier attempt that timed out may have made the change.
            if answer.status // 100 == 2 or attempt and answer.status in done_before:
                return answer
            if answer.status not in (0, 429, 503, 504) or time.monotonic() > deadline or not self.is_running():
                raise Failure(f"{method} {path} at {self.name}: {answer.status} {answer.text}")
            time.sleep(0.1)


class Cluster:
    """Nodes called node1, node2, … The administrator is "admin", with `PASSWORD`, `token` and `token_file`."""

    def __init__(self, server, nodes=3, flags=(), tls="require", auth=None):
        self.server = pathlib.Path(server).resolve()
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="strata-secured-"))
        self.certificates = self.folder / "certificates"
        self.authority = self.folder / "authorities.pem"
        self.token = self.token_file = None
        self.nodes = [Node(self, f"node{number + 1}", tls, auth, flags) for number in range(nodes)]
        for node in self.nodes:
            node.peers = [peer for peer in self.nodes if peer is not node]
        dev_certs(self.certificates, *(node.name for node in self.nodes))
        shutil.copy(self.certificates / "ca.pem", self.authority)

    def __enter__(self):
        return self

    def __exit__(self, kind, error, trace):
        if error:
            self.show_logs()
        for node in self.nodes:
            node.kill()
        shutil.rmtree(self.folder, ignore_errors=True)

    def show_logs(self, lines=25):
        for node in self.nodes:
            if node.log.exists():
                tail = node.log.read_text(errors="replace").splitlines()[-lines:]
                print(f"--- the log of {node.name}", *(line[:300] for line in tail), sep="\n", file=sys.stderr)

    def context(self, certificate=None):
        """A client's TLS settings. The key of `certificate`, NAME.pem, is in NAME.key."""
        context = ssl.create_default_context(cafile=self.authority)
        if certificate:
            context.load_cert_chain(certificate, certificate.with_suffix(".key"))
        return context

    def secret_file(self, secret):
        path = self.folder / f"secret-{secrets.token_hex(6)}"
        path.touch(0o600)
        path.write_text(secret + "\n")
        return path

    def start(self, bootstrap=True):
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            node.wait_until_ready()
        if bootstrap and self.nodes[0].tls == "require" and self.nodes[0].auth != "off":
            self.bootstrap()

    def bootstrap_token(self):
        path = self.nodes[0].data / "bootstrap-token"
        return wait("the bootstrap token", lambda: path.exists() and path.read_text().strip())

    def bootstrap(self):
        body = {"token": self.bootstrap_token(), "name": "admin", "password": PASSWORD}
        # An attempt with an unknown outcome may have used the token up. The sign-in shows whether it did.
        self.nodes[0].must("POST", "/bootstrap", body, if_repeated=[401])
        self.sign_in()

    def sign_in(self):
        """Gets a token for the administrator, because checking a password is slow on purpose."""
        node, headers = self.nodes[0], {"Authorization": basic("admin", PASSWORD)}
        wait("the administrator", lambda: node.call("GET", "/whoami", headers=headers).status == 200)
        self.token = node.must("POST", "/users/admin/tokens", {}, headers=headers).json()["token"]
        self.token_file = self.secret_file(self.token)
        self.wait_until_known(self.token)

    def wait_until_known(self, token):
        for node in filter(Node.is_running, self.nodes):
            wait(f"{node.name} to know a token",
                 lambda: node.call("GET", "/whoami", token=token, source=fresh_source()).status == 200)

    def add_user(self, name, permissions=(), roles=(), password=None):
        """Makes a user, and a role of that name for `permissions`. Returns a token that all running nodes know."""
        node, roles = next(filter(Node.is_running, self.nodes)), list(roles)
        if permissions:
            node.must("PUT", f"/roles/{name}", {"permissions": list(permissions)})
            roles.append(name)
        node.must("POST", "/users", {"name": name, "roles": roles, **({"password": password} if password else {})})
        token = node.must("POST", f"/users/{name}/tokens", {}).json()["token"]
        self.wait_until_known(token)
        return token


def basic(user, password):
    """The value of an Authorization header."""
    return "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()


def fresh_source():
    """Another loopback address at each call, so that the penalty for a failed attempt hits no other request."""
    number = next(_source_numbers)
    return f"127.1.{number // 250 % 250}.{number % 250 + 1}"
