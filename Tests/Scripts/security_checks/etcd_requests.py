"""The calls of etcd's API, over gRPC and through the JSON gateway on both ports."""
import contextlib
import http.client
import json

from google.protobuf import json_format
from harness import HOST, WAIT_SECONDS

from .clients import (
    CLOSED,
    DENIED,
    INVALID,
    METHODS,
    OK,
    RPC,
    UNAUTHENTICATED,
    UNCLEAR,
    Curl,
    Outcome,
    Request,
    message_class,
)

PATHS = {
    "KV.Range": "kv/range", "KV.Put": "kv/put", "KV.DeleteRange": "kv/deleterange", "KV.Txn": "kv/txn",
    "KV.Compact": "kv/compaction", "Watch.Watch": "watch", "Lease.LeaseGrant": "lease/grant",
    "Lease.LeaseRevoke": "lease/revoke", "Lease.LeaseKeepAlive": "lease/keepalive",
    "Lease.LeaseTimeToLive": "lease/timetolive", "Lease.LeaseLeases": "lease/leases",
    "Cluster.MemberList": "cluster/member/list", "Maintenance.Alarm": "maintenance/alarm",
    "Maintenance.Status": "maintenance/status", "Auth.Authenticate": "auth/authenticate",
    "Maintenance.Defragment": "maintenance/defragment", "Maintenance.HashKV": "maintenance/hashkv",
    "Maintenance.MoveLeader": "maintenance/transfer-leadership", "Lock.Lock": "lock/lock", "Lock.Unlock": "lock/unlock",
    **{f"Election.{name}": f"election/{name.lower()}"
       for name in ("Campaign", "Proclaim", "Leader", "Observe", "Resign")}}
OWN_METHODS = [name for name, (path, _) in METHODS.items() if path.startswith(("/etcdserverpb.", "/v3"))]


def judged(outcome):
    """etcd calls missing credentials an invalid argument, and refuses a watch in a message of a sound stream."""
    for words, verdict in (("user name is empty", UNAUTHENTICATED), ("authentication failed", UNAUTHENTICATED),
                           ("invalid auth token", UNAUTHENTICATED), ("permission denied", DENIED),
                           ("requested lease not found", INVALID)):
        if f"etcdserver: {words}" in outcome.text:
            return outcome._replace(verdict=verdict)
    return outcome._replace(verdict=UNCLEAR) if "canceled" in outcome.text else outcome


class Call(RPC):
    """Only the first answer counts, because a watch does not end. A token travels as etcd's clients send it."""

    def stream(self, opened, caller, messages=None):
        call = opened.stream_stream(self.path, response_deserializer=self.answer.FromString)
        metadata = [("token", caller.token)] if caller.token else caller.metadata
        return call(messages or iter([self.message]), metadata=metadata, timeout=2 * WAIT_SECONDS)

    @classmethod
    def outcome(cls, answers):
        return judged(super().outcome(answer for _, answer in zip([1], answers, strict=False)))


class Gateway(Request):
    """The same call as JSON. A token travels without a scheme, as etcd's clients send it."""

    def __init__(self, listener, method, /, **fields):
        self.verb, self.listener, self.path = "POST", listener, f"/v3/{PATHS[method]}"
        self.body = json.dumps(json_format.MessageToDict(message_class(METHODS[method][1].input_type)(**fields)))

    def __str__(self):
        return f"{self.verb} {self.path} on the {self.listener} port"

    def send(self, node, caller):
        address = (HOST, node.ports[self.listener])
        connection = (
            http.client.HTTPConnection(*address, timeout=WAIT_SECONDS) if caller.is_plain else
            http.client.HTTPSConnection(*address, timeout=WAIT_SECONDS,
                                        context=node.cluster.context(caller.certificate)))
        headers = {"Authorization": caller.token} if caller.token else dict(caller.metadata)
        with contextlib.closing(connection):
            try:
                connection.request(self.verb, self.path, self.body.encode(), headers)
                answer = connection.getresponse()
                return judged(Outcome(Curl.VERDICTS.get(answer.status, UNCLEAR), answer.readline().decode()))
            except (OSError, http.client.HTTPException) as error:
                return Outcome(UNCLEAR if isinstance(error, TimeoutError) else CLOSED, repr(error))


class Metrics(Gateway):
    """The metrics where etcd has them."""

    def __init__(self):
        self.verb, self.listener, self.path, self.body = "GET", "grpc", "/metrics", ""


def calls(method, /, **fields):
    return [Call(method, **fields), Gateway("grpc", method, **fields), Gateway("http", method, **fields)]


def keys(key, end=""):
    return {"key": key.encode(), "range_end": end.encode()}


def transaction(**parts):
    return [Call("KV.Txn", **parts)]


def hidden(step):
    """The step in the branch that does not run, of a transaction within a transaction."""
    return transaction(success=[{"request_txn": {"failure": [step]}}])


def watches(key, end=""):
    return calls("Watch.Watch", create_request=keys(key, end))


def reads(key, end=""):
    span = keys(key, end)
    return (calls("KV.Range", **span) + [Call("KV.Range", count_only=True, serializable=True, **span)]
            + watches(key, end) + calls("KV.Txn", compare=[span]) + hidden({"request_range": span}))


def puts(key, value="1"):
    return calls("KV.Put", key=key.encode(), value=value.encode())


def deletes(key, end=""):
    return calls("KV.DeleteRange", **keys(key, end)) + hidden({"request_delete_range": keys(key, end)})


def writes(key):
    return puts(key) + hidden({"request_put": {"key": key.encode()}}) + deletes(key)


def reads_by_writing(key):
    put = {"key": key.encode(), "prev_kv": True}
    return ([Call("KV.Put", **put), Call("KV.DeleteRange", **put)] + hidden({"request_put": put})
            + transaction(compare=[keys(key)], success=[{"request_put": {"key": key.encode()}}]))


def queues_for(name):
    """These need both permissions for the keys below the name. The lease is unknown, so none of them waits."""
    entry, term = {"name": name.encode(), "lease": 404}, {"key": f"{name}/404".encode(), "rev": 1}
    return (calls("Lock.Lock", **entry) + calls("Election.Campaign", **entry) + calls("Election.Resign", leader=term)
            + calls("Election.Proclaim", leader={**term, "rev": 0, "lease": 404}))


def observes(name):
    return calls("Election.Leader", name=name.encode()) + calls("Election.Observe", name=name.encode())


def sign_in(user, password):
    return calls("Auth.Authenticate", name=user, password=password)


def token_of(outcome):
    """The token in an answer to `sign_in`; None if it failed."""
    if outcome.verdict != OK:
        return None
    return outcome.messages[0].token if outcome.messages else json.loads(outcome.text)["token"]


USES_LEASES = (calls("Lease.LeaseGrant", TTL=3600) + calls("Lease.LeaseKeepAlive", ID=7)
               + calls("Lease.LeaseRevoke", ID=7))
LOOKS_AT_LEASES = calls("Lease.LeaseLeases") + calls("Lease.LeaseTimeToLive", ID=7, keys=True)
MANAGES = calls("Maintenance.Defragment") + calls("Maintenance.MoveLeader", targetID=5)
DESCRIBES = calls("Cluster.MemberList") + calls("Maintenance.Status") + calls("Maintenance.Alarm")
