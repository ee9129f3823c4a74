"""Unmodified clients, whose answers are reduced to one set of verdicts so that one table can judge all front ends.

A time-out is never a refusal: a node that hangs must not pass for one that keeps strangers out.
"""
import collections
import dataclasses
import json
import pathlib
import re
import socket
import subprocess

import grpc
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

from harness import HOST, ROOT, WAIT_SECONDS, basic, poll, resp, wait

OK, UNAUTHENTICATED, DENIED, LIMITED, UNAVAILABLE = "served", "unauthenticated", "denied", "limited", "unavailable"
INVALID = "invalid"  # Access control let the request through, and the service found fault with it.
CLOSED = "closed"  # The handshake failed, or the connection ended without an answer.
UNCLEAR = "unclear"
Outcome = collections.namedtuple("Outcome", "verdict text messages", defaults=[()])


@dataclasses.dataclass(frozen=True)
class Caller:
    """What a client shows. The key of the certificate NAME.pem is in NAME.key."""
    token: str = None
    user: str = None
    password: str = None
    certificate: pathlib.Path = None
    is_plain: bool = False

    @property
    def authorization(self):
        return f"Bearer {self.token}" if self.token else basic(self.user, self.password) if self.user else None

    @property
    def metadata(self):
        return [("authorization", self.authorization)] if self.authorization else []

    def certificate_flags(self, certificate, key):
        return [certificate, self.certificate, key, self.certificate.with_suffix(".key")] if self.certificate else []


STRANGER = Caller()


def run(*words, stdin=""):
    """The status of a program and all that it printed. The status is None after a time-out."""
    try:
        done = subprocess.run([str(word) for word in words], input=stdin, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, errors="replace", timeout=WAIT_SECONDS)
        return done.returncode, done.stdout
    except subprocess.TimeoutExpired:
        return None, "timed out"


class Request:
    """One request of one client. Calling it sends it, and repeats it while the node is unavailable."""

    def __call__(self, node, caller):
        return poll(lambda: self.send(node, caller), until=lambda outcome: outcome.verdict != UNAVAILABLE)


class Curl(Request):
    VERDICTS = {200: OK, 400: INVALID, 401: UNAUTHENTICATED, 403: DENIED, 404: INVALID, 409: INVALID, 410: INVALID,
                429: LIMITED, 503: UNAVAILABLE, 504: UNAVAILABLE}
    # The exit statuses for a failed handshake, an empty reply, a failure to send or receive, and a bad certificate.
    CLOSED_STATUSES = (35, 52, 55, 56, 60)

    def __init__(self, method, path, body=None, flags=()):
        self.method, self.path, self.body, self.flags = method, path, body, flags

    def __str__(self):
        return f"curl {self.method} {self.path}"

    def send(self, node, caller):
        words = ["curl", "-q", "-sSig", "--path-as-is", "--cacert", node.cluster.authority, *self.flags,
                 *caller.certificate_flags("--cert", "--key")]
        words += ["--head"] if self.method == "HEAD" else ["-X", self.method]
        words += ["--oauth2-bearer", caller.token] if caller.token else []
        words += ["--user", f"{caller.user}:{caller.password}"] if caller.user else []
        words += ["-H", "Expect:", "--data-binary", "@-"] if self.body is not None else []
        url = f"{'http' if caller.is_plain else 'https'}://{node.address('http')}{self.path}"
        status, text = run(*words, url, stdin=json.dumps(self.body))
        if found := re.search(r"^HTTP/1.1 (\d+)", text, re.M):
            return Outcome(self.VERDICTS.get(int(found[1]), UNCLEAR), text)
        return Outcome(CLOSED if status in self.CLOSED_STATUSES else UNCLEAR, text)


def resp_verdict(text, otherwise):
    for pattern, verdict in (("TRYAGAIN.*(--limit|too many)|max number of clients", LIMITED),
                             ("TRYAGAIN|UNKNOWN|CLUSTERDOWN|LOADING", UNAVAILABLE),
                             ("NOAUTH|WRONGPASS", UNAUTHENTICATED), ("NOPERM", DENIED), (r"\(error\)|^-", INVALID),
                             ("^Error: |I/O error|SSL_connect failed", CLOSED)):
        if re.search(pattern, text):
            return verdict
    return otherwise


class Redis(Request):
    def __init__(self, *words):
        self.words = words

    def __str__(self):
        return "redis-cli " + " ".join(self.words)[:60]

    def send(self, node, caller):
        words = ["redis-cli", "--no-raw", "--no-auth-warning", "-h", HOST, "-p", node.ports["resp"]]
        if not caller.is_plain:
            words += ["--tls", "--cacert", node.cluster.authority, *caller.certificate_flags("--cert", "--key")]
        words += ["--pass", caller.token] if caller.token else []
        words += ["--user", caller.user, "--pass", caller.password] if caller.user else []
        status, text = run(*words, *self.words)
        # A write to a connection that the node has closed ends redis-cli with SIGPIPE.
        return Outcome(resp_verdict(text, {0: OK, -13: CLOSED}.get(status, UNCLEAR)), text)


class Command(Request):
    """A subcommand of Server, and so the Swift client."""

    def __init__(self, *words):
        self.words = [str(word) for word in words]

    def __str__(self):
        return "Server " + " ".join(self.words)

    def send(self, node, caller):
        cluster = node.cluster
        is_http = self.words[0] in ("users", "cluster", "get", "set", "scan")
        words = [*self.words, "--endpoint", node.address("http" if is_http else "grpc")]
        if not caller.is_plain:
            words += ["--ca-file", cluster.authority, *caller.certificate_flags("--cert-file", "--key-file")]
        words += ["--token-file", cluster.secret_file(caller.token)] if caller.token else []
        words += ["--user", caller.user, "--password-file", cluster.secret_file(caller.password)] if caller.user else []
        status, text = run(cluster.server, *words)
        if status != 1:
            return Outcome(OK if status == 0 else UNCLEAR, text)
        for pattern, verdict in (("lacks (the|a) permission|has no permission", DENIED),
                                 ("authentication is required|credentials are wrong|token is wrong", UNAUTHENTICATED),
                                 ("TLS|certificate|no answer from", CLOSED),
                                 ("try again|unavailable, nothing was written|outcome unknown", UNAVAILABLE)):
            if re.search(pattern, text):
                return Outcome(verdict, text)
        return Outcome(INVALID, text)


def load_methods():
    """Every method of the protocol, by a name such as KeyValue.Get."""
    files = descriptor_pb2.FileDescriptorSet.FromString(
        (ROOT / "Sources/Protocols/GRPC/Generated/descriptors.binpb").read_bytes()).file
    for file in files:
        POOL.Add(file)
    return {f"{service.name}.{method.name}": (f"/{file.package}.{service.name}/{method.name}", method)
            for file in files for service in file.service for method in service.method}


def message_class(name):
    # Protobuf 4.22 replaced the factory's method with a function.
    make = getattr(message_factory, "GetMessageClass", None) or message_factory.MessageFactory(POOL).GetPrototype
    return make(POOL.FindMessageTypeByName(name.lstrip(".")))


POOL = descriptor_pool.DescriptorPool()
METHODS = load_methods()


def channel(node, caller):
    """A gRPC channel that shares its connection with no other."""
    options = [("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0)]
    if caller.is_plain:
        return grpc.insecure_channel(node.address("grpc"), options)
    own = [caller.certificate.with_suffix(end).read_bytes() for end in (".key", ".pem") if caller.certificate]
    credentials = grpc.ssl_channel_credentials(node.cluster.authority.read_bytes(), *own)
    return grpc.secure_channel(node.address("grpc"), credentials, options)


class RPC(Request):
    VERDICTS = {"UNAUTHENTICATED": UNAUTHENTICATED, "PERMISSION_DENIED": DENIED, "RESOURCE_EXHAUSTED": LIMITED,
                "UNAVAILABLE": UNAVAILABLE, "DEADLINE_EXCEEDED": UNAVAILABLE, "INVALID_ARGUMENT": INVALID,
                "NOT_FOUND": INVALID, "FAILED_PRECONDITION": INVALID, "ALREADY_EXISTS": INVALID,
                "OUT_OF_RANGE": INVALID}

    def __init__(self, method, /, **fields):
        self.method, (self.path, types) = method, METHODS[method]
        self.message = message_class(types.input_type)(**fields).SerializeToString()
        self.answer = message_class(types.output_type)

    def __str__(self):
        return f"gRPC {self.method}"

    def stream(self, opened, caller, messages=None):
        """The answers. On the wire every kind of method is a stream in both directions."""
        call = opened.stream_stream(self.path, response_deserializer=self.answer.FromString)
        return call(messages or iter([self.message]), metadata=caller.metadata, timeout=2 * WAIT_SECONDS)

    def send(self, node, caller):
        with channel(node, caller) as opened:
            return self.outcome(self.stream(opened, caller))

    @classmethod
    def outcome(cls, answers):
        messages = []
        try:
            for message in answers:
                messages.append(message)
            return Outcome(OK, "".join(map(str, messages)), messages)
        except grpc.RpcError as error:
            text = f"{error.code().name} {error.details()} {error.trailing_metadata()} {messages}"
            is_closed = re.search("failed to connect|Socket closed|reset by peer|Broken pipe", text)
            return Outcome(CLOSED if is_closed else cls.VERDICTS.get(error.code().name, UNCLEAR), text, messages)


class Pipelined(RPC):
    """One operation in a pipeline, whose failure is a result and no status."""

    def __init__(self, kind, **fields):
        super().__init__("KeyValue.Pipeline", operations=[{kind: fields}])

    def send(self, node, caller):
        with channel(node, caller) as opened:
            return self.outcome(self.raising(self.stream(opened, caller)))

    @staticmethod
    def raising(answers):
        for answer in answers:
            if answer.results[0].HasField("failure"):
                raise FailedOperation(answer.results[0].failure)
            yield answer


class FailedOperation(grpc.RpcError):
    def __init__(self, failure):
        self.failure = failure

    def code(self):
        return next(code for code in grpc.StatusCode if code.value[0] == self.failure.status)

    def details(self):
        return self.failure.message

    def trailing_metadata(self):
        return dict(self.failure.metadata)


def reads(key):
    return [Curl("GET", f"/get?key={key}"), Redis("GET", key), RPC("KeyValue.Get", key=key.encode())]


def writes(key, value="1"):
    return [Curl("POST", "/set", {"key": key, "value": value}), Redis("SET", key, value),
            RPC("KeyValue.Put", key=key.encode(), value=value.encode())]


def s_client(node, listener, *flags, stdin=""):
    return run("openssl", "s_client", "-connect", node.address(listener), "-CAfile", node.cluster.authority,
               *(["-alpn", "h2"] if listener == "grpc" else []), *flags, stdin=stdin)[1]


def connect(node, listener, caller=STRANGER, source=HOST, seconds=WAIT_SECONDS):
    """A socket, for the cases that keep a connection or send what no client would."""
    plain = socket.create_connection((HOST, node.ports[listener]), seconds, (source, 0))
    plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    if caller.is_plain:
        return plain
    context = node.cluster.context(caller.certificate)
    if listener == "grpc":
        context.set_alpn_protocols(["h2"])
    return context.wrap_socket(plain, server_hostname=HOST)


def until_closed(connection, sent=b""):
    """All that the node sends until it closes the connection; None if it keeps the connection open."""
    received = bytearray()
    with connection:
        try:
            connection.sendall(sent)
            while chunk := connection.recv(65536):
                received += chunk
        except TimeoutError:
            return None
        except OSError:
            pass
    return bytes(received)


def resp_line(connection, *words):
    """Sends one command whose reply is one line."""
    line = b""
    try:
        connection.sendall(resp.encoded([resp.command(*words)]))
        while not line.endswith(b"\n") and (chunk := connection.recv(4096)):
            line += chunk
    except OSError as error:
        return Outcome(UNCLEAR if isinstance(error, TimeoutError) else CLOSED, repr(error))
    return Outcome(resp_verdict(line.decode(), OK if line else CLOSED), line.decode())


def add_topic(node, name):
    """Makes a topic with one record."""
    admin = Caller(node.cluster.token)
    create = RPC("LogBroker.CreateTopic", name=name, partitions=1, if_not_exists=True)
    produce = Command("produce", "--topic", name, "--message", "classified")
    wait(f"a record in {name}", lambda: create(node, admin).verdict == produce(node, admin).verdict == OK)
