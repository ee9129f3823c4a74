"""Counts each key's records with Quix Streams. Each process builds its state from the changelog. See ../crew.py."""
import orders
from confluent_kafka import KafkaError
from quixstreams import Application, State


def count(number: str, state: State) -> str:
    state.set("count", total := state.get("count", 0) + 1)
    return f"{number} {total}"


class Counter(Application):
    """When its session ends, Quix Streams 3.28 closes its stores, but keeps the checkpoint that uses them."""
    has_lost_partitions: bool = False

    def _on_lost(self, *arguments: object) -> None:
        self.has_lost_partitions = True
        super()._on_lost(*arguments)


application = Counter(
    broker_address=orders.BOOTSTRAP, consumer_group="chain", auto_offset_reset="earliest",
    processing_guarantee="exactly-once", state_dir=f"{orders.NAME}.state", commit_interval=orders.PAUSE_SECONDS,
    consumer_extra_config=orders.CONSUMER, producer_extra_config=orders.PRODUCER)
counts = application.dataframe(application.topic("input", value_deserializer="str")).apply(count, stateful=True)
counts = counts.to_topic(application.topic("output", value_serializer="str"), key=str.encode)
counts.update(lambda _: orders.hold())
orders.watch_for_hang()
try:
    application.run()
except Exception as failure:
    # Quix Streams wraps the client's errors, and may meet another one on its way out.
    error: BaseException | None = failure
    causes = []
    while error:
        causes += [each for each in (*error.args, getattr(error, "error", None)) if isinstance(each, KafkaError)]
        error = error.__context__
    name = type(failure).__name__ + ("-after-lost-partitions" if application.has_lost_partitions else "")
    orders.report(causes[-1].name() if causes else name, [failure, *causes])
    raise
