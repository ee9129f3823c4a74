"""Each client with TLS, SASL PLAIN and a certificate. check-security runs the table of permissions over Kafka."""
import re

from secured_cluster import PASSWORD, dev_certs
from security_checks.part import Part

from . import messages
from .clients import CLIENTS, Client, Pair, Settings
from .stage import Stage, read, refusal, side_by_side, write
from .wire import Closed, Wire, codes

PAIRS: list[Pair] = [("key", "small"), ("key", "x" * 300_000)]
RIGHTS: list[str] = ["read:topic:open-*", "write:topic:open-*", "read:group:open-*"]
UNSUPPORTED_SASL_MECHANISM, SASL_AUTHENTICATION_FAILED = 33, 58


def security(part: Part) -> None:
    with part.cluster(1) as cluster:
        stage = Stage(cluster)
        token = cluster.add_user("ada", RIGHTS, password=PASSWORD)
        dev_certs(cluster.certificates, "--user", "ada")
        ways = {"password": stage.settings.but(user="ada", password=PASSWORD),
                "token": stage.settings.but(user="ada", password=token),
                "certificate": stage.settings.but(certificate=cluster.certificates / "ada.pem")}
        for topic in ("closed", "open-empty"):
            stage.add_topic(topic)
        side_by_side(part, [(round_trip, stage, client, way, settings) for client in CLIENTS
                            for way, settings in ways.items() if part.is_full or way != "token"])
        part.step(strangers, stage)
        # kafka-python repeats a refused sign-in until its time-out for the bootstrap, half a minute.
        side_by_side(part,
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
        answer = wire.ask(messages.Message("SaslHandshake", {"mechanism": "SCRAM-SHA-256"}))
        part.check("SCRAM is declined in favour of PLAIN",
                   codes(answer) == {UNSUPPORTED_SASL_MECHANISM} and answer.mechanisms == ["PLAIN"], answer)


def refusals(part: Part, client: Client, settings: Settings) -> None:
    for case, changed, topic, words in (
            ("a topic without permission", settings, "closed", "authoriz"),
            ("a wrong password", settings.but(password="wrong"), "open-empty", "authentic|bootstrap"),
            ("SCRAM", settings.but(mechanism="SCRAM-SHA-256"), "open-empty", "mechanism|bootstrap")):
        text = refusal(client, changed, topic)
        part.check(f"{client} reports {case}", re.search(words, text, re.I), text)


def without_users(part: Part) -> None:
    with part.cluster(1, auth="off") as cluster:
        stage = Stage(cluster)
        side_by_side(part, [(round_trip, stage, client, "bare-tls", stage.settings) for client in CLIENTS])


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
