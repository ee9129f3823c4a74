"""The methods of Strata's own gRPC services, and the ways to refuse, cancel and drop any call."""
import struct
import time

from harness import Failure, fresh_source
from security_checks.clients import METHODS, RPC, connect

from .client import GROUP, KEY, SINK, TOPIC, VALUE, Case, Client, case, fresh, named

# With an empty SETTINGS frame.
PREFACE: bytes = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0"
DATA, HEADERS, RST_STREAM = 0, 1, 3
END_STREAM, END_HEADERS, CANCEL = 1, 4, 8
PAIR: dict[str, bytes] = {"key": KEY.encode(), "value": VALUE.encode()}
RECORDS: list[dict[str, bytes]] = [PAIR]
COMMIT: dict[str, object] = {"group": GROUP, "member_epoch": -1, "offsets": [{"topic": TOPIC}]}
# A node keeps a transactional id for days, so all transactions have the same.
TRANSACTIONAL_ID: str = "grpc-transactions"
REQUESTS: list[RPC] = [
    RPC("KeyValue.Put", **PAIR), RPC("KeyValue.Get", key=KEY.encode()), RPC("KeyValue.Increment", key=b"count"),
    RPC("KeyValue.Delete", key=VALUE.encode()),
    RPC("KeyValue.Pipeline", operations=[{"put": PAIR}, {"get": {"key": KEY.encode()}}, {"delete": {"key": b"count"}}]),
    *(RPC(f"LogBroker.{name}", topic=SINK, records=RECORDS) for name in ("Produce", "ProduceStream")),
    *(RPC(name, topic=TOPIC) for name in ("LogBroker.Consume", "LogBroker.ConsumeBatches", "Admin.PreviewRecords")),
    *(RPC(f"LogBroker.{name}") for name in ("ListTopics", "FetchMetadata", "InitProducer")),
    *(RPC(f"Admin.{name}", topic=TOPIC, nodes=["node1"]) for name in ("PlacePartition", "CheckPlacement")),
    RPC("Admin.BalanceReplicas"), RPC("Admin.DescribeNode"), RPC("Admin.DeleteRecords", topic=SINK),
    RPC("Admin.ChangeTopic", name=SINK, settings={"retention.ms": "9000000"}),
    RPC("ConsumerGroups.CommitOffsets", **COMMIT), RPC("ConsumerGroups.CommitMany", commits=[COMMIT]),
    RPC("ConsumerGroups.ResetOffsets", group=GROUP, offsets=COMMIT["offsets"]), RPC("ConsumerGroups.ListGroups"),
    *(RPC(f"ConsumerGroups.{name}", group=GROUP) for name in ("FetchOffsets", "DescribeGroup")),
    RPC("Transactions.ListTransactions"),
    RPC("Backup.CopyGroup", group="controller"), RPC("Health.Check"),
    RPC("ServerReflection.ServerReflectionInfo", file_containing_symbol="strata.v1.KeyValue")]
REFUSED: list[RPC] = [
    RPC("KeyValue.Increment", key=KEY.encode()), RPC("KeyValue.CloseSession", client=999_999_999),
    RPC("KeyValue.Put", session={"client": 999_999_999, "sequence": 1}, **PAIR),
    RPC("LogBroker.Produce", topic=SINK, record_batch=VALUE.encode()), RPC("LogBroker.CreateTopic", name=VALUE),
    RPC("LogBroker.ProduceStream", topic=SINK, partition=9, records=RECORDS),
    RPC("LogBroker.Consume", topic=TOPIC, offset=9), RPC("Admin.AddPartitions", name=TOPIC),
    RPC("Admin.DeleteTopic", name="missing"), RPC("Backup.CopyGroup", group=VALUE),
    RPC("ConsumerGroups.Heartbeat", group=GROUP, member_id="missing", member_epoch=9),
    RPC("ConsumerGroups.LeaveGroup", group=GROUP, member_id="missing"),
    RPC("Transactions.InitTransactions"), RPC("Transactions.DescribeTransaction", transactional_id="missing"),
    *(RPC(f"Transactions.{name}", producer={"transactional_id": "missing"})
      for name in ("AddParticipants", "CommitTransactionOffsets", "EndTransaction")), RPC("Backup.Cut"),
    RPC("ConsumerGroups.DeleteGroup", group="missing"), *(RPC(name) for name in METHODS if name.startswith("Peer."))]
ENDLESS: list[RPC] = [
    RPC("Health.Watch"),
    *(RPC(f"LogBroker.{name}", topic=TOPIC, follow=True) for name in ("Consume", "ConsumeBatches"))]


def frame(kind: int, flags: int, stream: int, payload: bytes = b"") -> bytes:
    return len(payload).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream) + payload


def frames(client: Client, request: RPC, stream: int, timeout: str) -> bytes:
    """A call. A library may never send one that is cancelled at once, and it keeps the deadline itself."""
    fields = [(":method", "POST"), (":scheme", "http"), (":path", request.path), (":authority", "localhost"),
              ("content-type", "application/grpc"), ("te", "trailers"), ("grpc-timeout", timeout)]
    # HPACK's literals, for texts of less than 127 bytes.
    block = "".join(f"\0{len(name):c}{name}{len(value):c}{value}" for name, value in fields + client.caller.metadata)
    return (frame(HEADERS, END_HEADERS, stream, block.encode())
            + frame(DATA, END_STREAM, stream, struct.pack(">BI", 0, len(request.message)) + request.message))


def abandon(client: Client, request: RPC) -> None:
    """One call is cancelled, one misses its deadline, and one loses its connection."""
    client.drop("grpc", PREFACE + frames(client, request, 1, "1H") + frame(RST_STREAM, 0, 1, struct.pack(">I", CANCEL))
                + frames(client, request, 3, "1u") + frames(client, request, 5, "99999999H"))


def expire(client: Client, request: RPC) -> None:
    """The node must end the call at its deadline."""
    with connect(client.node, "grpc", client.caller, fresh_source()) as connection, connection.makefile("rb") as stream:
        connection.sendall(PREFACE + frames(client, request, 1, "2m"))
        while head := stream.read(9):
            stream.read(int.from_bytes(head[:3], "big"))
            if head[3] == RST_STREAM or head[3] == HEADERS and head[4] & END_STREAM:
                return
    raise Failure(f"{request} outlived its deadline")


def refuse_and_abandon(client: Client, request: RPC) -> None:
    client.send(request, request.message + b"\xff")
    abandon(client, request)


def cancel(client: Client, request: RPC) -> None:
    call = client.start(request)
    client.read(request, call, 1)
    call.cancel()


def session(client: Client) -> None:
    number, key = client.rpc("KeyValue.OpenSession").client, fresh().encode()
    for _ in range(2):
        client.rpc("KeyValue.Put", key=key, value=VALUE.encode(), session={"client": number, "sequence": 1})
    client.rpc("KeyValue.Delete", key=key)
    client.rpc("KeyValue.CloseSession", client=number)


def topic(client: Client) -> None:
    name = fresh()
    client.rpc("LogBroker.CreateTopic", name=name, partitions=1)
    client.rpc("LogBroker.Produce", topic=name, records=RECORDS)
    client.rpc("LogBroker.Consume", topic=name)
    client.rpc("Admin.AddPartitions", name=name, count=2)
    client.rpc("Admin.DeleteTopic", name=name)


def group(client: Client) -> None:
    member = {"group": fresh(), "member_id": fresh()}
    epoch = client.rpc("ConsumerGroups.Heartbeat", subscribed_topics={"names": [TOPIC]}, **member).member_epoch
    client.rpc("ConsumerGroups.CommitOffsets", member_epoch=epoch, offsets=COMMIT["offsets"], **member)
    client.rpc("ConsumerGroups.LeaveGroup", **member)
    client.rpc("ConsumerGroups.DeleteGroup", group=member["group"])


def transaction(client: Client) -> None:
    producer = client.rpc("Transactions.InitTransactions", transactional_id=TRANSACTIONAL_ID).producer
    for commit in (True, False):
        number = client.rpc("Transactions.AddParticipants", producer=producer, groups=[TRANSACTIONAL_ID],
                            topics=[{"topic": SINK, "partitions": [0]}]).number
        client.rpc("Transactions.CommitTransactionOffsets", producer=producer,
                   commit=COMMIT | {"group": TRANSACTIONAL_ID})
        client.rpc("Transactions.DescribeTransaction", transactional_id=TRANSACTIONAL_ID)
        client.rpc("ConsumerGroups.FetchOffsets", group=TRANSACTIONAL_ID, require_stable=True)
        client.rpc("Transactions.EndTransaction", producer=producer, number=number, commit=commit)


def cut(client: Client) -> None:
    number = time.time_ns() * 65_536 // 1_000_000
    for step in ("HOLD", "KEEP", "RELEASE"):
        client.rpc("Backup.Cut", step=f"CUT_STEP_{step}", number=number)


def forms(requests: list[RPC], refused: list[RPC], endless: list[RPC]) -> list[Case]:
    one_of_each = {request.method: request for request in refused + requests + endless}
    return [*(case(request.method, Client.send, request) for request in requests),
            *(case(f"refused {request.method}", Client.send, request) for request in refused),
            *(case(f"cancelled {request.method}", cancel, request) for request in endless),
            *(case(f"malformed and abandoned {name}", refuse_and_abandon, one_of_each[name]) for name in one_of_each)]


CASES: list[Case] = [*forms(REQUESTS, REFUSED, ENDLESS), *named(session, topic, group, transaction, cut),
                     *(case(f"expired {request.method}", expire, request) for request in ENDLESS)]
