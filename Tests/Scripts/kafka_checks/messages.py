"""A small valid request of each API. Where versions name a thing in different fields, it is in all of them."""
import time
from collections.abc import Iterable
from typing import Any, NamedTuple

from kafka.protocol.consumer import ConsumerProtocolSubscription
from kafka.record.default_records import DefaultRecordBatchBuilder
from kafka.record.memory_records import MemoryRecords
from kafka.record.util import calc_crc32c

from .wire import Message

TIMEOUT_MS: int = 30_000
LATEST, EARLIEST = -1, -2
TOPIC_RESOURCE: int = 2
EVERY_ACL: dict[str, Any] = {"resource_type_filter": 1, "resource_name_filter": None, "pattern_type_filter": 1,
                             "principal_filter": None, "host_filter": None, "operation": 1, "permission_type": 1}


class Transactor(NamedTuple):
    """One instance of a transactional producer. With the defaults, no coordinator knows it."""
    id: str
    producer_id: int = 1 << 50
    epoch: int = 0

    @property
    def fields(self) -> dict[str, Any]:
        return {"transactional_id": self.id, "producer_id": self.producer_id, "producer_epoch": self.epoch}


def batch(*values: bytes | None, times: Iterable[int] = (), producer: tuple[int, int, int] = (-1, -1, -1),
          is_transactional: bool = False, codec: int = 0, keys: Iterable[bytes | None] = ()) -> bytes:
    """`producer` is the id, the epoch and the first sequence number."""
    builder = DefaultRecordBatchBuilder(2, codec, is_transactional, *producer, batch_size=1 << 30)
    stamps = list(times) or [int(time.time() * 1000)] * len(values)
    for offset, record in enumerate(zip(stamps, list(keys) or [b"key"] * len(values), values, strict=True)):
        builder.append(offset, *record, [])
    return bytes(builder.build())


def resealed(changed: bytes) -> bytes:
    """A batch with the checksum that fits its changed bytes."""
    return changed[:17] + calc_crc32c(changed[21:]).to_bytes(4, "big") + changed[21:]


def batches(fetched: Any) -> list[Any]:
    """The record batches in the answer to `fetch`."""
    stored = MemoryRecords(bytes(fetched.responses[0].partitions[0].records or b""))
    return list(iter(stored.next_batch, None))


def metadata(topics: list[str] | None, create: bool = False) -> Message:
    named = None if topics is None else [{"name": name} for name in topics]
    return Message("Metadata", {"topics": named, "allow_auto_topic_creation": create})


def produce(topic: str, records: bytes, acks: int = -1, partition: int = 0,
            transaction: str | None = None) -> Message:
    data = [{"name": topic, "partition_data": [{"index": partition, "records": records}]}]
    return Message("Produce",
                   {"transactional_id": transaction, "acks": acks, "timeout_ms": TIMEOUT_MS, "topic_data": data})


def fetch(topic: str, offset: int = 0, partitions: Iterable[int] = (0,), bytes_max: int = 4 << 20,
          **fields: int) -> Message:
    wanted = [{"partition": each, "fetch_offset": offset, "partition_max_bytes": bytes_max} for each in partitions]
    return Message("Fetch", {"replica_id": -1, "max_wait_ms": 0, "min_bytes": 1, "max_bytes": bytes_max,
                             "topics": [{"topic": topic, "partitions": wanted}], **fields})


def list_offsets(topic: str, timestamp: int = LATEST, **fields: int) -> Message:
    wanted = [{"name": topic, "partitions": [{"partition_index": 0, "timestamp": timestamp}]}]
    return Message("ListOffsets", {"replica_id": -1, "topics": wanted, **fields})


def epoch_end(topic: str, epoch: int) -> Message:
    wanted = [{"topic": topic, "partitions": [{"partition": 0, "leader_epoch": epoch}]}]
    return Message("OffsetForLeaderEpoch", {"replica_id": -1, "topics": wanted})


def init_producer(transaction: str | None = None, **fields: int) -> Message:
    return Message("InitProducerId", {"transactional_id": transaction, "transaction_timeout_ms": TIMEOUT_MS, **fields})


def add_to_transaction(producer: Transactor, *topics: str, partitions: Iterable[int] = (0,)) -> Message:
    fields = producer.fields | {"topics": [{"name": name, "partitions": list(partitions)} for name in topics]}
    return Message("AddPartitionsToTxn", {f"v3_and_below_{name}": value for name, value in fields.items()})


def produce_in_transaction(producer: Transactor, topic: str, sequence: int, *values: bytes,
                           times: Iterable[int] = ()) -> Message:
    records = batch(*values, times=times, producer=(producer.producer_id, producer.epoch, sequence),
                    is_transactional=True)
    return produce(topic, records, transaction=producer.id)


def add_group(producer: Transactor, group: str) -> Message:
    return Message("AddOffsetsToTxn", producer.fields | {"group_id": group})


def commit_in_transaction(producer: Transactor, group: str, topic: str, offset: int = 0, **fields: Any) -> Message:
    topics = commit(group, topic, offset).fields["topics"]
    return Message("TxnOffsetCommit", producer.fields | {"group_id": group, "topics": topics, **fields})


def end_transaction(producer: Transactor, commits: bool = True) -> Message:
    return Message("EndTxn", producer.fields | {"committed": commits})


def describe_transaction(transaction: str) -> Message:
    return Message("DescribeTransactions", {"transactional_ids": [transaction]})


def list_transactions(**filters: Any) -> Message:
    return Message("ListTransactions", {"state_filters": [], "producer_id_filters": [], **filters})


def find_coordinator(key: str, key_type: int = 0) -> Message:
    """The key is a group, or with type 1 a transactional id."""
    return Message("FindCoordinator", {"key": key, "key_type": key_type, "coordinator_keys": [key]})


def join(group: str, topic: str, member: str = "") -> Message:
    subscription = bytes(ConsumerProtocolSubscription(version=0, topics=[topic], user_data=b"").encode())
    return Message("JoinGroup", {
        "group_id": group, "session_timeout_ms": TIMEOUT_MS, "rebalance_timeout_ms": TIMEOUT_MS, "member_id": member,
        "protocol_type": "consumer", "protocols": [{"name": "range", "metadata": subscription}]})


def sync(group: str, member: str, generation: int, assignment: bytes = b"") -> Message:
    return Message("SyncGroup", {
        "group_id": group, "generation_id": generation, "member_id": member, "protocol_type": "consumer",
        "protocol_name": "range", "assignments": [{"member_id": member, "assignment": assignment}]})


def heartbeat(group: str, member: str, generation: int) -> Message:
    return Message("Heartbeat", {"group_id": group, "generation_id": generation, "member_id": member})


def leave(group: str, member: str) -> Message:
    return Message("LeaveGroup", {"group_id": group, "member_id": member, "members": [{"member_id": member}]})


def consumer_heartbeat(group: str, member: str, epoch: int, **fields: Any) -> Message:
    """The epoch -1 leaves the group, and -2 leaves it until the instance returns."""
    return Message("ConsumerGroupHeartbeat", {"group_id": group, "member_id": member, "member_epoch": epoch, **fields})


def consumer_join(group: str, member: str, *topics: str, **fields: Any) -> Message:
    return consumer_heartbeat(group, member, 0, rebalance_timeout_ms=600_000, subscribed_topic_names=list(topics),
                              topic_partitions=[], **fields)


def describe_consumer_group(group: str) -> Message:
    return Message("ConsumerGroupDescribe", {"group_ids": [group]})


def share_join(group: str) -> Message:
    return Message("ShareGroupHeartbeat", {"group_id": group, "member_id": "member", "subscribed_topic_names": ["any"]})


def commit(group: str, topic: str, offset: int = 0, note: str = "") -> Message:
    offsets = [{"partition_index": 0, "committed_offset": offset, "committed_metadata": note}]
    return Message("OffsetCommit", {"group_id": group, "generation_id_or_member_epoch": -1, "member_id": "",
                                    "topics": [{"name": topic, "partitions": offsets}]})


def committed(group: str, topic: str | None, **fields: bool) -> Message:
    """Without a topic it asks for all."""
    topics = [{"name": topic, "partition_indexes": [0]}] if topic else None
    return Message("OffsetFetch",
                   {"group_id": group, "topics": topics, "groups": [{"group_id": group, "topics": topics}], **fields})


def delete_offsets(group: str, topic: str) -> Message:
    return Message("OffsetDelete",
                   {"group_id": group, "topics": [{"name": topic, "partitions": [{"partition_index": 0}]}]})


def list_groups() -> Message:
    return Message("ListGroups", {})


def describe_group(group: str) -> Message:
    return Message("DescribeGroups", {"groups": [group]})


def delete_group(group: str) -> Message:
    return Message("DeleteGroups", {"groups_names": [group]})


def create_topic(topic: str, partitions: int = 1, settings: dict[str, str] | None = None) -> Message:
    configs = [{"name": name, "value": value} for name, value in (settings or {}).items()]
    return Message("CreateTopics", {"timeout_ms": TIMEOUT_MS, "topics": [
        {"name": topic, "num_partitions": partitions, "replication_factor": -1, "configs": configs}]})


def delete_topic(topic: str) -> Message:
    return Message("DeleteTopics", {"topics": [{"name": topic}], "topic_names": [topic], "timeout_ms": TIMEOUT_MS})


def add_partitions(topic: str, count: int) -> Message:
    return Message("CreatePartitions", {"topics": [{"name": topic, "count": count, "assignments": None}],
                                        "timeout_ms": TIMEOUT_MS})


def reassign(topic: str, replicas: list[int] | None, partitions: Iterable[int] = (0,), **fields: bool) -> Message:
    """Without replicas it cancels."""
    wanted = [{"name": topic, "partitions": [{"partition_index": each, "replicas": replicas} for each in partitions]}]
    return Message("AlterPartitionReassignments", {"timeout_ms": TIMEOUT_MS, "topics": wanted, **fields})


def reassignments(topic: str | None = None, partitions: Iterable[int] = (0,)) -> Message:
    """Without a topic it asks for all."""
    wanted = topic and [{"name": topic, "partition_indexes": list(partitions)}]
    return Message("ListPartitionReassignments", {"timeout_ms": TIMEOUT_MS, "topics": wanted})


def delete_records(topic: str, before: int) -> Message:
    return Message("DeleteRecords",
                   {"topics": [{"name": topic, "partitions": [{"partition_index": 0, "offset": before}]}],
                                     "timeout_ms": TIMEOUT_MS})


def describe_settings(topic: str) -> Message:
    return Message("DescribeConfigs", {"resources": [
        {"resource_type": TOPIC_RESOURCE, "resource_name": topic, "configuration_keys": None}]})


def change_setting(topic: str, name: str, value: str) -> Message:
    return Message("IncrementalAlterConfigs", {"resources": [{
        "resource_type": TOPIC_RESOURCE, "resource_name": topic,
        "configs": [{"name": name, "config_operation": 0, "value": value}]}]})


def replace_settings(topic: str, name: str, value: str) -> Message:
    return Message("AlterConfigs", {"resources": [
        {"resource_type": TOPIC_RESOURCE, "resource_name": topic, "configs": [{"name": name, "value": value}]}]})


def describe_cluster() -> Message:
    return Message("DescribeCluster", {})


def log_dirs(topic: str | None = None) -> Message:
    return Message("DescribeLogDirs", {"topics": topic and [{"topic": topic, "partitions": [0]}]})


def producers(topic: str, partitions: Iterable[int] = (0,)) -> Message:
    return Message("DescribeProducers", {"topics": [{"name": topic, "partition_indexes": list(partitions)}]})


def describe_acls() -> Message:
    return Message("DescribeAcls", EVERY_ACL)


def create_acl() -> Message:
    """Lets ada read the topic `orders`."""
    return Message("CreateAcls", {"creations": [{
        "resource_type": TOPIC_RESOURCE, "resource_name": "orders", "resource_pattern_type": 3,
        "principal": "User:ada", "host": "*", "operation": 3, "permission_type": 3}]})


def delete_acls() -> Message:
    return Message("DeleteAcls", {"filters": [EVERY_ACL]})
