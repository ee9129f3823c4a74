"""Counts each key's records in a table of Faust. See counters.py."""
import sys

import faust

application = faust.App("counter", broker=[f"kafka://{address}" for address in sys.argv[1].split(",")],
                        store="memory://", web_enabled=False, topic_partitions=1, topic_replication_factor=3,
                        broker_commit_interval=0.2, stream_recovery_delay=0)
seen = application.Table("seen", partitions=1)


@application.agent(application.topic("events", key_type=str, key_serializer="raw"))
async def count(events: faust.Stream) -> None:
    async for key, event in events.items():
        if event["forget"]:
            seen.pop(key, None)
            total = 0
        else:
            total, last = seen.get(key, (0, -1))
            total += event["number"] > last
            seen[key] = total, max(last, event["number"])
        print("counted", event["number"], total, file=sys.__stdout__, flush=True)


sys.argv[1:] = ["worker", "--loglevel", "info"]
application.main()
