"""What Strata does not offer is declined so that a client goes on or shows a clear error."""
import confluent_kafka.admin
from harness import WAIT_SECONDS, Part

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
        part.side_by_side([(check, stage) for check in (fetch_sessions, acls)])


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
