"""What an operator sees of transactions: `Server transactions`, `Server consume`, and the metrics."""
import json
from typing import Any

import confluent_kafka
from harness import WAIT_SECONDS, Failure, Part, wait

from .stage import Stage

# It would clear a terminal.
UNRULY: str = 'a "b"\x1b[2J'


def operating(part: Part) -> None:
    with part.cluster(1, tls="off") as cluster:
        stage = Stage(cluster)
        stage.add_topic("orders", 2)
        part.check("a new cluster lists no transactions", listed(stage) == [])
        begin(stage, UNRULY, "committed").commit_transaction(WAIT_SECONDS)
        begin(stage, "aborts", "aborted").abort_transaction(WAIT_SECONDS)
        unfinished = begin(stage, "open", "open")
        stage.command("produce", "--topic", "orders", "--partition", 1, "--message", "plain")
        wait("the markers", lambda: len(listed(stage, "--open")) == 1)
        part.step(check_commands, stage)
        part.check("consume stops at an open transaction", consumed(stage) == ["committed"], consumed(stage))
        everything = consumed(stage, "--uncommitted")
        part.check("consume --uncommitted prints all", everything == ["committed", "aborted", "open", "plain"],
                   everything)
        part.eventually("the metrics show an open transaction", lambda: gauges(stage) == (3, 1, True))
        unfinished.commit_transaction(WAIT_SECONDS)
        part.eventually("consume goes on after the commit", lambda: consumed(stage) == ["committed", "open", "plain"])
        part.eventually("the metrics show no open transaction", lambda: gauges(stage) == (3, 0, False))
        counts = [stage.node.metric(f'strata_transactions_total{{outcome="{outcome}"}}')
                  for outcome in ("committed", "aborted", "timed_out")]
        part.check("the metrics count each outcome", counts == [2, 1, 0], counts)


def begin(stage: Stage, name: str, value: str) -> confluent_kafka.Producer:
    producer = confluent_kafka.Producer(
        stage.settings.confluent | {"transactional.id": name, "transaction.timeout.ms": 600_000})
    # Otherwise librdkafka looks for the coordinator, and later for the topic, only after a pause.
    producer.list_topics("orders", WAIT_SECONDS)
    producer.init_transactions(WAIT_SECONDS)
    producer.begin_transaction()
    producer.produce("orders", value, partition=1)
    producer.flush(WAIT_SECONDS)
    return producer


def listed(stage: Stage, *flags: str) -> list[dict[str, Any]]:
    return [json.loads(line) for line in stage.command("transactions", "list", "--format", "json", *flags).splitlines()]


def consumed(stage: Stage, *flags: str) -> list[str]:
    return stage.command("consume", "--topic", "orders", "--from-beginning", "--exit-at-end", *flags).splitlines()


def gauges(stage: Stage) -> tuple[float, float, bool]:
    return (stage.node.metric("strata_transactional_ids"), stage.node.metric("strata_transactions_open"),
            stage.node.metric("strata_transaction_oldest_open_seconds") > 0)


def check_commands(part: Part, stage: Stage) -> None:
    states = [(found["id"], found["state"], "ageMs" in found) for found in listed(stage)]
    part.check("the list has each id with its state", states == [
        (UNRULY, "CompleteCommit", False), ("aborts", "CompleteAbort", False), ("open", "Ongoing", True)], states)
    table = stage.command("transactions")
    part.check("the table escapes control characters", len(table.splitlines()) == 4 and "\x1b" not in table, table)
    found = json.loads(stage.command("transactions", "describe", "open", "--format", "json"))
    part.check("the description has the timeout and the partitions",
               (found["timeoutMs"], found["partitions"]) == (600_000, [{"topic": "orders", "partition": 1}]), found)
    rows = [line.split() for line in stage.command("transactions", "describe", "open").splitlines()]
    part.check("so have its tables", (rows[1][:2], rows[1][3], rows[-1]) == (
        ["open", "Ongoing"], "600.0s", ["orders", "1"]), rows)
    try:
        part.check("an unknown id is refused", False, stage.command("transactions", "describe", "nobody"))
    except Failure as error:
        part.check("the refusal is about the id", "transactional id" in str(error), error)
