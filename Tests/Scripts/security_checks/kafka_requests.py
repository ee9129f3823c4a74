"""Requests of Kafka's protocol for the table of permissions, with the verdicts of the other clients."""
from harness import Node
from kafka_checks import messages
from kafka_checks.wire import RETRIABLE, Closed, Message, Wire, codes

from .clients import CLOSED, DENIED, INVALID, OK, UNAUTHENTICATED, UNAVAILABLE, Caller, Outcome, Request

# Authorization failed for a topic, a group, the cluster or a transactional id.
DENIALS: set[int] = {29, 30, 31, 53}


class Kafka(Request):
    """One request in its newest version, on a new connection."""

    def __init__(self, message: Message) -> None:
        self.message: Message = message

    def __str__(self) -> str:
        return f"Kafka {self.message.api}"

    def send(self, node: Node, caller: Caller) -> Outcome:
        with Wire(node, node.cluster.context(caller.certificate)) as wire:
            try:
                secret = caller.token or caller.password
                if secret and (refused := wire.sign_in(caller.user or "token", secret)):
                    return Outcome(UNAUTHENTICATED, str(refused))
                answer = wire.ask(self.message)
            except Closed as error:
                return Outcome(CLOSED, str(error))
        found = codes(answer)
        verdict = DENIED if found & DENIALS else UNAVAILABLE if found & RETRIABLE else INVALID if found else OK
        return Outcome(verdict, str(answer), [answer])


def _requests(*all_messages: Message) -> list[Kafka]:
    return [Kafka(message) for message in all_messages]


def consumes(topic: str) -> list[Kafka]:
    return _requests(messages.fetch(topic), messages.producers(topic))


def produces(topic: str) -> list[Kafka]:
    return _requests(messages.produce(topic, messages.batch(b"1")))


def describes(topic: str) -> list[Kafka]:
    return _requests(messages.metadata([topic]), messages.list_offsets(topic), messages.epoch_end(topic, 0),
                     messages.describe_settings(topic))


def manages(topic: str) -> list[Kafka]:
    return _requests(
        messages.create_topic(topic), messages.add_partitions(topic, 2), messages.delete_records(topic, 0),
        messages.change_setting(topic, "retention.ms", "9000000"),
        messages.replace_settings(topic, "retention.ms", "9000000"), messages.delete_topic(topic))


def joins(group: str, topic: str) -> list[Kafka]:
    """The group does not know the member, so that no request waits for a rebalance."""
    return _requests(messages.commit(group, topic), messages.join(group, topic, "stranger"),
                     messages.consumer_heartbeat(group, "stranger", 1, subscribed_topic_names=[topic]))


def stays(group: str) -> list[Kafka]:
    return _requests(messages.sync(group, "stranger", 1), messages.heartbeat(group, "stranger", 1),
                     messages.leave(group, "stranger"), messages.share_join(group))


def describes_group(group: str) -> list[Kafka]:
    return _requests(messages.find_coordinator(group), messages.describe_group(group),
                     messages.describe_consumer_group(group), messages.committed(group, None))


def deletes_group(group: str) -> list[Kafka]:
    return _requests(messages.delete_group(group))


def deletes_offsets(group: str, topic: str) -> list[Kafka]:
    return _requests(messages.delete_offsets(group, topic))


def transacts(transaction: str) -> list[Kafka]:
    return _requests(messages.init_producer(transaction), messages.end_transaction(messages.Transactor(transaction)))


def produces_in(transaction: str, topic: str) -> list[Kafka]:
    producer = messages.Transactor(transaction)
    return _requests(messages.add_to_transaction(producer, topic),
                     messages.produce_in_transaction(producer, topic, 0, b"1"))


def commits_in(transaction: str, group: str, topic: str) -> list[Kafka]:
    """Only the second request names the topic."""
    producer = messages.Transactor(transaction)
    return _requests(messages.add_group(producer, group), messages.commit_in_transaction(producer, group, topic))


def describes_transaction(transaction: str) -> list[Kafka]:
    return _requests(messages.find_coordinator(transaction, 1), messages.describe_transaction(transaction))


def open_transaction(node: Node, transaction: str, *topics: str) -> None:
    """As the administrator."""
    with Wire(node, node.cluster.context()) as wire:
        wire.sign_in("token", node.cluster.token)
        found = wire.must(messages.init_producer(transaction, transaction_timeout_ms=900_000))
        producer = messages.Transactor(transaction, found.producer_id, found.producer_epoch)
        wire.must(messages.add_to_transaction(producer, *topics))


INIT_PRODUCER, DESCRIBE_CLUSTER, TOPIC_LIST, GROUP_LIST, BROKER_SETTINGS = _requests(
    messages.init_producer(), messages.describe_cluster(), messages.metadata(None), messages.list_groups(),
    Message("DescribeConfigs", {"resources": [{"resource_type": 4, "resource_name": "1", "configuration_keys": None}]}))
LOG_DIRS: Kafka = Kafka(messages.log_dirs())
REASSIGN, REASSIGNMENTS = _requests(messages.reassign("orders", [1]), messages.reassignments())
TRANSACTION_LIST: Kafka = Kafka(messages.list_transactions())
ACLS: list[Kafka] = _requests(messages.describe_acls(), messages.create_acl(), messages.delete_acls())


def untried(node: Node, requests: list[Request]) -> set[int]:
    """The keys of the advertised APIs that are not among the requests. Each request begins with three others."""
    tried = [request.message for request in requests if isinstance(request, Kafka)]
    tried += [Message(api, {}) for api in ("ApiVersions", "SaslHandshake", "SaslAuthenticate")]
    with Wire(node, node.cluster.context()) as wire:
        return set(wire.ranges) - {message.kind.API_KEY for message in tried}
