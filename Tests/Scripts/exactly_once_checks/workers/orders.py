"""What the workers in Python share. See ../crew.py."""
import os
import pathlib
import sys
import threading
import time

BOOTSTRAP, IDENTITY, TIMEOUT_MS, NAME = sys.argv[1], sys.argv[2], int(sys.argv[3]), sys.argv[4]
# A worker aborts one of this many transactions by itself.
ABORT_EVERY: int = 10
PAUSE_SECONDS: float = 0.2
HANG_SECONDS: int = 4
# For librdkafka, which soon gives up on a frozen node with these.
CONNECTIONS: dict[str, object] = {
    "client.id": NAME, "socket.timeout.ms": 2000, "socket.connection.setup.timeout.ms": 1000,
    "reconnect.backoff.max.ms": 500, "topic.metadata.refresh.interval.ms": 1000}
PRODUCER: dict[str, object] = {
    **CONNECTIONS, "transactional.id": IDENTITY, "transaction.timeout.ms": TIMEOUT_MS, "request.timeout.ms": 2000}
CONSUMER: dict[str, object] = {**CONNECTIONS, "session.timeout.ms": 4000, "heartbeat.interval.ms": 500}
if os.environ.get("GROUP_PROTOCOL") == "consumer":
    # The server sets the session's times.
    CONSUMER = {**CONNECTIONS, "group.protocol": "consumer"}


def hold() -> None:
    if (file := pathlib.Path(f"{NAME}.hold")).exists():
        print("holding", flush=True)
        while file.exists():
            time.sleep(0.005)
        print("released", flush=True)


def watch_for_hang() -> None:
    """Ends the process if it stays in a function called send_offsets_to_transaction.

    librdkafka may wait there for a group's coordinator that has left the metadata, and ignores its timeout meanwhile
    (its issues 5511 and 5456).
    """
    def watch() -> None:
        last = None
        while True:
            frame = sys._current_frames()[threading.main_thread().ident]
            if frame is last and frame.f_code.co_name == "send_offsets_to_transaction":
                report("librdkafka-5511", "")
                os._exit(1)
            last = frame
            time.sleep(HANG_SECONDS)

    threading.Thread(target=watch, daemon=True).start()


def report(name: str, error: object) -> None:
    print("error", name, repr(error), flush=True)
