"""What the workers in Python share. See ../crew.py."""
import pathlib
import sys
import time

BOOTSTRAP, IDENTITY, TIMEOUT_MS, NAME = sys.argv[1], sys.argv[2], int(sys.argv[3]), sys.argv[4]
# A worker aborts one of this many transactions by itself.
ABORT_EVERY: int = 10
PAUSE_SECONDS: float = 0.2
# For librdkafka, which soon gives up on a frozen node with these.
CONNECTIONS: dict[str, object] = {
    "client.id": NAME, "socket.timeout.ms": 2000, "socket.connection.setup.timeout.ms": 1000,
    "reconnect.backoff.max.ms": 500, "topic.metadata.refresh.interval.ms": 1000}
PRODUCER: dict[str, object] = {
    **CONNECTIONS, "transactional.id": IDENTITY, "transaction.timeout.ms": TIMEOUT_MS, "request.timeout.ms": 2000}
CONSUMER: dict[str, object] = {**CONNECTIONS, "session.timeout.ms": 4000, "heartbeat.interval.ms": 500}


def hold() -> None:
    if (file := pathlib.Path(f"{NAME}.hold")).exists():
        print("holding", flush=True)
        while file.exists():
            time.sleep(0.005)
        print("released", flush=True)


def report(name: str, error: object) -> None:
    print("error", name, repr(error), flush=True)
