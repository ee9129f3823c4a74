"""The admin calls of each client, against three nodes, so that they must find controller, leader and coordinator."""
import asyncio
import json
import subprocess
from typing import Any

import aiokafka
import aiokafka.admin
import confluent_kafka
import confluent_kafka.admin as confluent
import kafka
import kafka.admin
from aiokafka.admin.config_resource import ConfigResource, ConfigResourceType
from confluent_kafka import ConsumerGroupTopicPartitions, KafkaError, TopicPartition
from harness import WAIT_SECONDS, Part, wait

from . import messages
from .clients import CLIENTS, Pair
from .stage import Stage, read, write
from .wire import Wire

PAIRS: list[Pair] = [("key", str(number)) for number in range(10)]


def admin(part: Part) -> None:
    with part.cluster(3, tls="off") as cluster:
        stage = Stage(cluster)
        for node in cluster.nodes:
            with Wire(node) as wire:
                wait(f"{node.name} to hear the others", lambda: len(wire.must(messages.metadata([])).brokers) == 3)
        part.side_by_side([(check, stage) for check in (by_kcat, by_confluent, by_kafka_python, by_aiokafka)])


def fill(stage: Stage, name: str) -> None:
    """Writes ten records to the topic, and lets the group of that name commit them."""
    write(CLIENTS[1], stage.settings, name, PAIRS)
    read(CLIENTS[1], stage.settings.but(group=name), name, len(PAIRS))


def shows(part: Part, stage: Stage, case: str, topic: str, text: str) -> None:
    part.eventually(f"{topic}: {case}", lambda: text in stage.command("topics", "describe", topic))


def is_gone(part: Part, stage: Stage, topic: str) -> None:
    part.eventually(f"{topic} is deleted", lambda: topic not in stage.command("topics", "list").split())


def by_kcat(part: Part, stage: Stage) -> None:
    def kcat(*words: str) -> str:
        return subprocess.run([*stage.settings.kcat, *words], capture_output=True, text=True,
                              timeout=WAIT_SECONDS).stdout

    def is_listed() -> bool:
        found = json.loads(kcat("-L", "-J", "-t", "kcat") or "{}")
        ids = {broker["id"] for broker in found.get("brokers", ())}
        partitions = found["topics"][0]["partitions"] if ids else []
        return len(ids) == 3 and len(partitions) == 2 and all(
            each["leader"] in ids and {replica["id"] for replica in each["isrs"]} == ids for each in partitions)

    stage.add_topic("kcat", 2)
    part.eventually("kcat -L shows three brokers, leaders and replicas in sync", is_listed)
    stage.command("produce", "--topic", "kcat", "--partition", 0, "--message", "a", "--message", "b", "--message", "c")
    part.check("kcat -Q finds the end", "offset 3" in (text := kcat("-Q", "-t", "kcat:0:-1")), text)
    part.check("kcat reads the last record", (text := kcat("-C", "-t", "kcat", "-o", "-1", "-e")) == "c\n", text)


def only(futures: dict[Any, Any]) -> Any:
    return next(iter(futures.values())).result(WAIT_SECONDS)


def error_of(futures: dict[Any, Any]) -> int | None:
    try:
        only(futures)
    except confluent_kafka.KafkaException as error:
        return error.args[0].code()
    return None


def by_confluent(part: Part, stage: Stage) -> None:
    client, name = confluent.AdminClient(stage.settings.confluent), "confluent"
    cluster = client.describe_cluster().result(WAIT_SECONDS)
    part.check("confluent-kafka describes the cluster", len(cluster.nodes) == 3 and cluster.cluster_id, cluster.nodes)
    only(client.create_topics([confluent.NewTopic("confluent-trial", 1)], validate_only=True))
    only(client.create_topics([confluent.NewTopic(name, 1, 3, config={"retention.ms": "86400000"})]))
    part.check("validation creates nothing", "confluent-trial" not in stage.command("topics", "list"))
    for topic, code in ((confluent.NewTopic(name, 1), KafkaError.TOPIC_ALREADY_EXISTS),
                        (confluent.NewTopic("no spaces", 1), KafkaError.TOPIC_EXCEPTION),
                        (confluent.NewTopic("bad", 1, config={"retention.ms": "soon"}), KafkaError.INVALID_CONFIG)):
        part.check(f"creating {topic} is refused", (found := error_of(client.create_topics([topic]))) == code, found)
    fill(stage, name)
    confluent_settings(part, stage, client, name)
    confluent_groups(part, client, name)
    deleted = only(client.delete_records([TopicPartition(name, 0, 4)]))
    earliest = only(client.list_offsets({TopicPartition(name, 0): confluent.OffsetSpec.earliest()}))
    part.check("confluent-kafka deletes records", deleted.low_watermark == earliest.offset == 4, earliest.offset)
    only(client.create_partitions([confluent.NewPartitions(name, 3)]))
    part.eventually("confluent-kafka describes the new partitions", lambda: len(
        only(client.describe_topics(confluent_kafka.TopicCollection([name]))).partitions) == 3)
    found = error_of(client.create_partitions([confluent.NewPartitions(name, 2)]))
    part.check("fewer partitions are refused", found == KafkaError.INVALID_PARTITIONS, found)
    only(client.delete_topics([name]))
    is_gone(part, stage, name)
    found = error_of(client.delete_topics([name]))
    part.check("deleting an unknown topic is refused", found == KafkaError.UNKNOWN_TOPIC_OR_PART, found)


def confluent_settings(part: Part, stage: Stage, client: confluent.AdminClient, name: str) -> None:
    def described() -> dict[str, Any]:
        return only(client.describe_configs([confluent.ConfigResource("topic", name)]))

    def change(setting: str, value: str | None, how: confluent.AlterConfigOpType) -> None:
        entry = confluent.ConfigEntry(setting, value, incremental_operation=how)
        only(client.incremental_alter_configs([confluent.ConfigResource("topic", name, incremental_configs=[entry])]))

    found = described()
    part.check("a setting is described", found["retention.ms"].value == "86400000", found)
    part.check("defaults are described", found["segment.ms"].is_default and found["cleanup.policy"].value == "delete",
               found)
    change("retention.bytes", "1000000000", confluent.AlterConfigOpType.SET)
    shows(part, stage, "a setting is changed", name, "retention.bytes=1000000000")
    shows(part, stage, "the other settings stay", name, "retention.ms=86400000")
    change("retention.ms", None, confluent.AlterConfigOpType.DELETE)
    part.eventually("a setting returns to its default", lambda: described()["retention.ms"].is_default)


def confluent_groups(part: Part, client: confluent.AdminClient, name: str) -> None:
    def listed() -> list[str]:
        return [group.group_id for group in client.list_consumer_groups().result(WAIT_SECONDS).valid]

    def offsets() -> list[int]:
        found = only(client.list_consumer_group_offsets([ConsumerGroupTopicPartitions(name)]))
        return [partition.offset for partition in found.topic_partitions]

    part.check("confluent-kafka lists the group once", listed().count(name) == 1, listed())
    group = only(client.describe_consumer_groups([name]))
    part.check("confluent-kafka describes the group", group.state == confluent_kafka.ConsumerGroupState.EMPTY,
               group.state)
    part.check("confluent-kafka lists the offsets", offsets() == [len(PAIRS)], offsets())
    only(client.alter_consumer_group_offsets([ConsumerGroupTopicPartitions(name, [TopicPartition(name, 0, 5)])]))
    part.check("confluent-kafka resets the offsets", offsets() == [5], offsets())
    only(client.delete_consumer_groups([name]))
    part.check("confluent-kafka deletes the group", name not in listed(), listed())


def by_kafka_python(part: Part, stage: Stage) -> None:
    client, name = kafka.KafkaAdminClient(**stage.settings.python), "python"
    first = kafka.TopicPartition(name, 0)
    try:
        part.check("kafka-python describes the cluster", len(client.describe_cluster()["brokers"]) == 3)
        client.create_topics({name: {"num_partitions": 1, "configs": {"retention.ms": "86400000"}}},
                             wait_for_metadata=True)
        fill(stage, name)
        part.check("kafka-python lists topics", name in client.list_topics())
        part.eventually("kafka-python finds the topic in the folders of three brokers",
                        lambda: sum(f"'{name}'" in str(each) for each in client.describe_log_dirs()) == 3)
        part.check("kafka-python describes producers", first in (found := client.describe_producers([first])), found)
        found = client.describe_configs([kafka.admin.ConfigResource("topic", name)])["topic"][name]
        part.check("kafka-python describes the changed setting alone", list(found) == ["retention.ms"], found)
        client.alter_configs([kafka.admin.ConfigResource("topic", name, {"retention.bytes": "1000000000"})])
        shows(part, stage, "a setting is changed", name, "retention.bytes=1000000000")
        part.check("kafka-python lists groups", name in [group["group_id"] for group in client.list_groups()])
        found = client.describe_groups([name])[name]
        part.check("kafka-python describes the group", found["group_state"] == "Empty", found)
        found = client.list_group_offsets(name)[name]
        part.check("kafka-python lists the offsets", found[first].offset == len(PAIRS), found)
        client.alter_group_offsets(name, {first: kafka.OffsetAndMetadata(5, "a note", -1)})
        found = client.list_group_offsets(name)[name]
        part.check("a commit keeps its metadata", found[first][:2] == (5, "a note"), found)
        client.delete_group_offsets(name, [first])
        part.check("kafka-python deletes the offsets", not (found := client.list_group_offsets(name)[name]), found)
        client.delete_records({first: 4})
        shows(part, stage, "records are deleted", name, "offsets 4 to 10")
        client.create_partitions({name: 2})
        shows(part, stage, "a partition is added", name, f"{name}-1")
        client.delete_topics([name])
        is_gone(part, stage, name)
    finally:
        client.close()


def by_aiokafka(part: Part, stage: Stage) -> None:
    name = "aio"
    first = aiokafka.TopicPartition(name, 0)

    async def calls(client: aiokafka.admin.AIOKafkaAdminClient) -> None:
        part.check("aiokafka describes the cluster", len((await client.describe_cluster())["brokers"]) == 3)
        await client.create_topics([aiokafka.admin.NewTopic(name, 1, 3, topic_configs={"retention.ms": "86400000"})])
        await asyncio.to_thread(wait, f"the topic {name}", lambda: name in stage.command("topics", "list").split())
        await asyncio.to_thread(fill, stage, name)
        part.check("aiokafka lists topics", name in await client.list_topics())
        found = await client.describe_configs([ConfigResource(ConfigResourceType.TOPIC, name)])
        part.check("aiokafka describes settings", "86400000" in str(found), found)
        await client.alter_configs([ConfigResource(ConfigResourceType.TOPIC, name, {"retention.bytes": "1000000000"})])
        shows(part, stage, "the settings are replaced", name, "retention.bytes=1000000000")
        part.check("aiokafka lists groups", name in [group[0] for group in await client.list_consumer_groups()])
        part.check("aiokafka describes the group",
                   "Empty" in str(found := await client.describe_consumer_groups([name])), found)
        found = await client.list_consumer_group_offsets(name)
        part.check("aiokafka lists the offsets", found[first].offset == len(PAIRS), found)
        found = await client.delete_records({first: aiokafka.admin.RecordsToDelete(4)})
        part.check("aiokafka deletes records", found == {first: 4}, found)
        await client.create_partitions({name: aiokafka.admin.NewPartitions(2)})
        shows(part, stage, "a partition is added", name, f"{name}-1")
        await client.delete_topics([name])
        is_gone(part, stage, name)

    async def run() -> None:
        client = aiokafka.admin.AIOKafkaAdminClient(**stage.settings.python)
        try:
            await client.start()
            await calls(client)
        finally:
            await client.close()

    asyncio.run(run())
