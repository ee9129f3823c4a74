"""Counts each key's records with Quix Streams. See counters.py."""
import sys

from quixstreams import Application, State


def count(event: dict, state: State) -> None:
    if event["forget"]:
        state.delete("seen")
        total = 0
    else:
        total, last = state.get("seen", (0, -1))
        total += event["number"] > last
        state.set("seen", (total, max(last, event["number"])))
    print("counted", event["number"], total, flush=True)


application = Application(broker_address=sys.argv[1], consumer_group="counter", auto_offset_reset="earliest",
                          state_dir="state", commit_interval=0.2)
application.dataframe(application.topic("events")).update(count, stateful=True)
application.run()
