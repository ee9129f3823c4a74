"""What Strata does not offer is declined so that a client goes on or shows a clear error."""
import contextlib

import confluent_kafka.admin
from harness import WAIT_SECONDS, Part, wait

from . import messages
from .stage import Stage
from .wire import Wire

SECURITY_DISABLED: int = 54
FETCH_SESSION_ID_NOT_FOUND = 70


def declined(part: Part) -> None:
    """GSSAPI is in the part `security`."""
    with part.cluster(1, tls="off") as cluster:
        stage = Stage(cluster)
        stage.command("produce", "--topic", "plain", "--message", "one")
        part.side_by_side([(check, stage) for check in (fetch_sessions, acls, share_groups, credentials)])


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


def share_groups(part: Part, stage: Stage) -> None:
    consumer = confluent_kafka.ShareConsumer(stage.settings.confluent | {"group.id": "shared"})

    def failure() -> str:
        try:
            return "".join(str(each.error()) for each in consumer.poll(0.2))
        except confluent_kafka.KafkaException as error:
            return str(error)

    try:
        consumer.subscribe(["plain"])
        found = wait("a share consumer to fail", failure)
        part.check("a share consumer learns that it is not supported", "not supported" in found, found)
    finally:
        with contextlib.suppress(confluent_kafka.KafkaException):
            consumer.close()


def credentials(part: Part, stage: Stage) -> None:
    client = confluent_kafka.admin.AdminClient(stage.settings.confluent)
    error = client.describe_user_scram_credentials().exception(WAIT_SECONDS)
    part.check("the calls for SCRAM are said to be missing", "not supported by broker" in str(error), error)
