"""The APIs of Kafka's protocol, each in its newest version."""
import functools

from harness import Node
from kafka_checks import messages
from kafka_checks.records import CODECS
from kafka_checks.wire import Message, Wire, codes

from .client import GROUP, SINK, TOPIC, VALUE, Case, Client, case, fresh, named

BATCH: bytes = messages.batch(VALUE.encode())
STRANGER: messages.Transactor = messages.Transactor("missing")
REQUESTS: list[Message] = [
    Message("ApiVersions", {"client_software_name": "check-leaks", "client_software_version": "1"}),
    messages.metadata(None), messages.produce(SINK, BATCH), messages.fetch(TOPIC), messages.list_offsets(TOPIC, 1),
    messages.epoch_end(TOPIC, 0), messages.init_producer(), messages.find_coordinator(GROUP),
    messages.commit(GROUP, TOPIC), messages.committed(GROUP, TOPIC), messages.list_groups(),
    messages.describe_group(GROUP), messages.delete_records(SINK, -1), messages.describe_settings(TOPIC),
    messages.change_setting(SINK, "retention.ms", "9000000"), messages.replace_settings(TOPIC, "retention.ms", "-1"),
    messages.describe_cluster(), messages.log_dirs(), messages.producers(TOPIC), messages.list_transactions(),
    messages.reassign(TOPIC, [1]), messages.reassignments()]
REFUSED: list[Message] = [
    messages.metadata([VALUE]), messages.produce(SINK, BATCH[:-1] + b"?"), messages.fetch(TOPIC, 9),
    messages.list_offsets(VALUE), messages.epoch_end(VALUE, 0), messages.init_producer(VALUE),
    messages.commit(GROUP, TOPIC, note=VALUE), messages.join(GROUP, TOPIC, "missing"),
    messages.sync(GROUP, "missing", 1, VALUE.encode()), messages.heartbeat(GROUP, "missing", 1),
    messages.leave(GROUP, "missing"), messages.delete_offsets("missing", TOPIC), messages.delete_group("missing"),
    messages.create_topic(TOPIC), messages.delete_topic("missing"), messages.add_partitions(TOPIC, 1),
    messages.delete_records(TOPIC, 9), messages.describe_settings(VALUE), messages.change_setting(SINK, VALUE, "1"),
    messages.replace_settings(SINK, "retention.ms", VALUE), messages.producers(VALUE), messages.create_acl(),
    messages.delete_acls(), messages.add_to_transaction(STRANGER, VALUE), messages.add_group(STRANGER, GROUP),
    messages.commit_in_transaction(STRANGER, GROUP, TOPIC), messages.end_transaction(STRANGER),
    messages.describe_transaction(VALUE), messages.reassign(TOPIC, [9]), messages.describe_consumer_group("missing"),
    messages.consumer_heartbeat(GROUP, "missing", 1), messages.share_join(GROUP),
    messages.consumer_join(GROUP, "member", subscribed_topic_regex=f"({VALUE}")]


@functools.cache
def advertised(node: Node) -> dict[int, range]:
    with Wire(node, None if node.tls == "off" else node.cluster.context()) as wire:
        return wire.ranges


def drop(client: Client, message: Message) -> None:
    sign_in = [Message("SaslHandshake", {"mechanism": "PLAIN"}),
               Message("SaslAuthenticate", {"auth_bytes": f"\0token\0{client.caller.token}".encode()})]
    client.drop("grpc", b"".join(
        each.frame(min(advertised(client.node)[each.kind.API_KEY][-1], each.kind.max_version))
        for each in [*(sign_in if client.caller.token else []), message]))


def topic(client: Client) -> None:
    name = fresh()
    for message in (messages.create_topic(name), messages.produce(name, messages.batch(b"1", producer=(0, 0, 0))),
                    messages.list_offsets(name, 1), messages.add_partitions(name, 2), messages.delete_topic(name)):
        client.kafka(message)


def take_part(client: Client, name: str, milliseconds: int) -> bool:
    """Joins and leaves a new group. Returns False if the member was too slow for this rebalance time-out."""
    offer = client.kafka(messages.join(name, TOPIC))
    if not (member := offer and offer.member_id):
        return True
    fields = messages.join(name, TOPIC, member).fields | {"rebalance_timeout_ms": milliseconds}
    generation = getattr(client.kafka(Message("JoinGroup", fields)), "generation_id", 0)
    return not codes([client.kafka(message) for message in (
        messages.sync(name, member, generation), messages.heartbeat(name, member, generation),
        messages.leave(name, member))])


def group(client: Client) -> None:
    name = fresh()
    # A new group waits 3 s for more members, unless the time-out is shorter.
    for milliseconds in (50, 500, 30_000):
        if take_part(client, name, milliseconds):
            break
    for message in (messages.commit(name, TOPIC), messages.commit(name, SINK), messages.delete_offsets(name, TOPIC),
                    messages.delete_group(name)):
        client.kafka(message)


def consumer_group(client: Client) -> None:
    name = fresh()
    for message in (messages.consumer_join(name, name, TOPIC, subscribed_topic_regex=f"{name}.*", instance_id=name),
                    messages.describe_consumer_group(name),
                    messages.consumer_heartbeat(name, name, -1, instance_id=name), messages.delete_group(name)):
        client.kafka(message)


def transaction(client: Client) -> None:
    """A coordinator keeps an id for a week, and a partition keeps an abort, so this commits with one id."""
    found = client.kafka(messages.init_producer("kafka"))
    producer = messages.Transactor("kafka", getattr(found, "producer_id", -1), getattr(found, "producer_epoch", -1))
    for message in (messages.add_to_transaction(producer, SINK), messages.add_group(producer, GROUP),
                    messages.produce_in_transaction(producer, SINK, 0, VALUE.encode()),
                    messages.commit_in_transaction(producer, GROUP, TOPIC),
                    messages.committed(GROUP, TOPIC, require_stable=True), messages.describe_transaction(producer.id),
                    messages.end_transaction(producer)):
        client.kafka(message)


CASES: list[Case] = [
    *(case(message.api, Client.kafka, message) for message in REQUESTS),
    *(case(f"refused {message.api}", Client.kafka, message) for message in REFUSED),
    *(case(f"dropped {api}", drop, message)
      for api, message in {each.api: each for each in REFUSED + REQUESTS}.items()),
    *(case(f"Produce with {name}", Client.kafka, messages.produce(SINK, messages.batch(VALUE.encode(), codec=codec)))
      for name, codec in CODECS.items()),
    case("refused transactional Produce", Client.kafka, messages.produce_in_transaction(STRANGER, SINK, 0, BATCH)),
    case("Fetch that waits", Client.kafka, messages.fetch(TOPIC, 1, max_wait_ms=1)),
    case("dropped Fetch that waits", drop, messages.fetch(TOPIC, 1, max_wait_ms=300_000)),
    *named(topic, group, consumer_group, transaction)]
USER_CASES: list[Case] = [case("DescribeAcls", Client.kafka, messages.describe_acls())]
