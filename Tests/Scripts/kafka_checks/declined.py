"""What Strata does not offer is declined so that a client goes on or shows a clear error."""
import confluent_kafka
import confluent_kafka.admin
from secured_cluster import WAIT_SECONDS
from security_checks.part import Part

from . import messages
from .stage import Stage, side_by_side
from .wire import RETRIABLE, Wire, codes

SECURITY_DISABLED: int = 54
FETCH_SESSION_ID_NOT_FOUND = 70


def declined(part: Part) -> None:
    """GSSAPI is in the part `security`."""
    with part.cluster(1, tls="off") as cluster:
        stage = Stage(cluster)
        stage.command("produce", "--topic", "plain", "--message", "one")
        side_by_side(part, [(check, stage) for check in (transactions, fetch_sessions, acls)])


def transactions(part: Part, stage: Stage) -> None:
    try:
        confluent_kafka.Producer(stage.settings.confluent | {"transactional.id": "pay"}).init_transactions(WAIT_SECONDS)
        part.check("a transactional producer is refused", False)
    except confluent_kafka.KafkaException as error:
        part.check("a transactional producer is refused for good", error.args[0].fatal(), error)
    with Wire(stage.node) as wire:
        found = codes(wire.settle(messages.init_producer("pay")))
        part.check("a transactional id gets no producer id", found - RETRIABLE, found)
        producer = wire.must(messages.init_producer())
        batch = messages.batch(b"two", producer=(producer.producer_id, producer.producer_epoch, 0),
                               is_transactional=True)
        found = codes(wire.settle(messages.produce("plain", batch)))
        part.check("a transaction's batch is refused", found - RETRIABLE, found)
        read = wire.must(messages.fetch("plain", isolation_level=1)).responses[0].partitions[0]
        part.check("read_committed reads all", read.last_stable_offset == read.high_watermark == 1 and read.records,
                   read)


def fetch_sessions(part: Part, stage: Stage) -> None:
    with Wire(stage.node) as wire:
        answer = wire.must(messages.fetch("plain", session_id=0, session_epoch=0))
        part.check("a fetch that asks for a session is served without", answer.session_id == 0
                   and messages.batches(answer))
        answer = wire.ask(messages.fetch("plain", session_id=7, session_epoch=1))
        part.check("an unknown session is refused", answer.error_code == FETCH_SESSION_ID_NOT_FOUND, answer)


def acls(part: Part, stage: Stage) -> None:
    """The node has no authentication."""
    kinds = confluent_kafka.admin
    client = kinds.AdminClient(stage.settings.confluent)
    # librdkafka drops the error of DescribeAcls, so this creates one. The part "versions" asks all three calls.
    binding = kinds.AclBinding(kinds.ResourceType.TOPIC, "plain", kinds.ResourcePatternType.LITERAL, "User:ada", "*",
                               kinds.AclOperation.READ, kinds.AclPermissionType.ALLOW)
    error = client.create_acls([binding])[binding].exception(WAIT_SECONDS)
    part.check("ACLs are said to be disabled", error and error.args[0].code() == SECURITY_DISABLED, error)
