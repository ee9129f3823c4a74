"""Each client with TLS, SASL and a certificate. check-security runs the table of permissions over Kafka."""
import re
import struct
import time
from typing import Any

import confluent_kafka.admin as confluent
from harness import PASSWORD, WAIT_SECONDS, Part, dev_certs
from kafka.net.sasl.scram import ScramClient

from . import messages
from .clients import CLIENTS, Client, Pair, Settings
from .stage import Stage, read, refusal, write
from .wire import Closed, Wire, codes

PAIRS: list[Pair] = [("key", "small"), ("key", "x" * 300_000)]
RIGHTS: list[str] = ["read:topic:open-*", "write:topic:open-*", "read:group:open-*"]
UNSUPPORTED_SASL_MECHANISM, SASL_AUTHENTICATION_FAILED = 33, 58
ILLEGAL_SASL_STATE, POLICY_VIOLATION = 34, 44
SCRAMS: list[str] = ["SCRAM-SHA-256", "SCRAM-SHA-512"]


def security(part: Part) -> None:
    with part.cluster(1) as cluster:
        stage = Stage(cluster)
        token = cluster.add_user("ada", RIGHTS, password=PASSWORD)
        dev_certs(cluster.certificates, "--user", "ada")
        ways = {"password": stage.settings.but(user="ada", password=PASSWORD),
                "token": stage.settings.but(user="ada", password=token),
                "certificate": stage.settings.but(certificate=cluster.certificates / "ada.pem")}
        ways |= {name: ways["password"].but(mechanism=name) for name in SCRAMS}
        for topic in ("closed", "open-empty"):
            stage.add_topic(topic)
        part.side_by_side([(round_trip, stage, client, way, settings) for client in CLIENTS
                           for way, settings in ways.items() if part.is_full or way != "token"]
                          + [(idle_certificate, stage)] * part.is_full)
        part.step(strangers, stage)
        part.step(scram, stage)
        part.step(acls, stage)
        # kafka-python repeats a refused sign-in until its time-out for the bootstrap, half a minute.
        part.side_by_side(
            [(refusals, client, ways["token"]) for client in (CLIENTS if part.is_full else CLIENTS[1:2])])
        part.check("refused clients have stored nothing", stage.stored("closed") == stage.stored("open-empty") == [])
    if part.is_full:
        part.step(without_users)
        part.step(throttling)


def round_trip(part: Part, stage: Stage, client: Client, way: str, settings: Settings) -> None:
    name = f"open-{client}-{way}"
    stage.add_topic(name)
    write(client, settings, name, PAIRS)
    found = [record.pair for record in read(client, settings.but(group=name), name, len(PAIRS))]
    part.check(f"{client} writes and reads with a {way}", found == PAIRS, len(found))


def idle_certificate(part: Part, stage: Stage) -> None:
    """A stranger's connection is closed after 10 s."""
    with Wire(stage.node, stage.cluster.context(stage.cluster.certificates / "ada.pem")) as wire:
        wire.versions("Metadata")
        time.sleep(12)
        part.check("a user's certificate keeps an idle connection", not codes(wire.ask(messages.metadata([]))))


def strangers(part: Part, stage: Stage) -> None:
    def is_closed(wire: Wire, version: int | None = None) -> bool:
        try:
            wire.ask(messages.metadata(None), version)
            return False
        except (Closed, ConnectionError):
            return True

    with Wire(stage.node) as wire:
        part.check("plain text gets no answer", is_closed(wire, 1))
    with Wire(stage.node, stage.cluster.context()) as wire:
        part.check("a stranger gets the versions and nothing else", wire.ranges and is_closed(wire))
    with Wire(stage.node, stage.cluster.context()) as wire:
        part.check("a wrong password is refused", wire.sign_in("ada", "wrong") == {SASL_AUTHENTICATION_FAILED})
        part.check("a wrong password ends the connection", is_closed(wire))
    with Wire(stage.node, stage.cluster.context()) as wire:
        answer = wire.ask(messages.Message("SaslHandshake", {"mechanism": "GSSAPI"}))
        part.check("GSSAPI is declined in favour of PLAIN and SCRAM",
                   codes(answer) == {UNSUPPORTED_SASL_MECHANISM} and answer.mechanisms == ["PLAIN", *SCRAMS], answer)


def scram(part: Part, stage: Stage) -> None:
    def send(wire: Wire, message: bytes) -> Any:
        return wire.ask(messages.Message("SaslAuthenticate", {"auth_bytes": message}))

    def prove(wire: Wire, user: str, password: str) -> tuple[ScramClient, Any]:
        client = ScramClient(user, password, SCRAMS[0])
        wire.must(messages.Message("SaslHandshake", {"mechanism": SCRAMS[0]}))
        client.process_server_first_message(bytes(send(wire, client.first_message()).auth_bytes))
        return client, send(wire, client.final_message())

    def bare(wire: Wire, message: bytes) -> bytes:
        wire.socket.sendall(struct.pack(">i", len(message)) + message)
        return wire.receive()

    with Wire(stage.node, stage.cluster.context()) as wire:
        client = ScramClient("ada", PASSWORD, SCRAMS[1])
        part.check("a stranger gets the versions", wire.ranges)
        wire.must(messages.Message("SaslHandshake", {"mechanism": SCRAMS[1]}), 0)
        client.process_server_first_message(bare(wire, client.first_message()))
        client.process_server_final_message(bare(wire, client.final_message()))
        part.check("SCRAM works in bare frames", not codes(wire.settle(messages.metadata(["open-empty"]))))
        client, answer = prove(wire, "ada", PASSWORD)
        part.check("a client may sign in again", not codes(answer), answer)
        part.check("a proof counts once", codes(send(wire, client.final_message())) == {ILLEGAL_SASL_STATE})
    answers = []
    for user in ("ada", "missing"):
        with Wire(stage.node, stage.cluster.context()) as wire:
            answer = prove(wire, user, "wrong")[1]
            answers.append((answer.error_code, answer.error_message))
    part.check("a wrong proof and an unknown user get one answer",
               answers[0] == answers[1] and answers[0][0] == SASL_AUTHENTICATION_FAILED, answers)


def acls(part: Part, stage: Stage) -> None:
    stage.cluster.add_user("registrar", ["manage:users"], password=PASSWORD)
    client = confluent.AdminClient(stage.settings.but(user="registrar", password=PASSWORD).confluent)
    fields = (confluent.ResourceType.TOPIC, "open-empty", confluent.ResourcePatternType.MATCH, "User:ada", None,
              confluent.AclOperation.WRITE, confluent.AclPermissionType.ANY)
    found = client.describe_acls(confluent.AclBindingFilter(*fields)).result(WAIT_SECONDS)
    part.check("a role is shown as a binding", [(each.name, each.resource_pattern_type) for each in found]
               == [("open-", confluent.ResourcePatternType.PREFIXED)], found)
    for futures in (client.create_acls(found), client.delete_acls([confluent.AclBindingFilter(*fields)])):
        error = next(iter(futures.values())).exception(WAIT_SECONDS)
        part.check("a change of ACLs names the command for roles",
                   error and error.args[0].code() == POLICY_VIOLATION and "users set-role" in str(error), error)


def refusals(part: Part, client: Client, settings: Settings) -> None:
    for case, changed, topic, words in (
            ("a topic without permission", settings, "closed", "authoriz"),
            ("a wrong password", settings.but(password="wrong"), "open-empty", "authentic|bootstrap"),
            ("a token by SCRAM", settings.but(mechanism=SCRAMS[0]), "open-empty", "authentic|bootstrap")):
        text = refusal(client, changed, topic)
        part.check(f"{client} reports {case}", re.search(words, text, re.I), text)


def without_users(part: Part) -> None:
    with part.cluster(1, auth="off") as cluster:
        stage = Stage(cluster)
        part.side_by_side([(round_trip, stage, client, "bare-tls", stage.settings) for client in CLIENTS])
        with Wire(stage.node, cluster.context()) as wire:
            answer = wire.ask(messages.Message("SaslHandshake", {"mechanism": SCRAMS[0]}))
            part.check("a node without authentication offers only PLAIN",
                       codes(answer) == {UNSUPPORTED_SASL_MECHANISM} and answer.mechanisms == ["PLAIN"], answer)


def throttling(part: Part) -> None:
    """A client beyond a rate is slowed down and loses nothing."""
    with part.cluster(1, ["--limit-bytes", 100_000], tls="off") as cluster:
        with Wire(cluster.nodes[0]) as wire:
            wire.must(messages.create_topic("limited"))
            message, answers = messages.produce("limited", messages.batch(b"x" * 80_000)), []
            part.eventually("an answer has a throttle time",
                            lambda: answers.append(wire.must(message)) or answers[-1].throttle_time_ms > 0)
            end = wire.must(messages.list_offsets("limited")).topics[0].partitions[0].offset
            part.check("throttled batches are stored once", end == len(answers), (end, len(answers)))
