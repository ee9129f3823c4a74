"""Clients of a deployed cluster, which know what it has acknowledged. A host has `names`, and `call` for HTTP."""
import itertools
import json
import subprocess
import threading
import time

from harness import WAIT_SECONDS, Failure, wait

RECORDS = 2000


class Load:
    """Clients that write to what `hosts` returns while everything changes, and know what was acknowledged."""

    def __init__(self, hosts):
        self.hosts, self.acknowledged, self.longest, self.is_running = hosts, [], 0.0, True
        self.threads = [threading.Thread(target=self.write, args=(number,), daemon=True) for number in range(4)]
        for thread in self.threads:
            thread.start()

    def write(self, client):
        for count in itertools.count():
            begin, key = time.monotonic(), f"{client}-{count}"
            body = json.dumps({"key": key, "value": f"value of {key}"})
            for attempt in itertools.count():
                if not self.is_running:
                    return
                hosts = self.hosts()
                if hosts[(client + attempt) % len(hosts)].call("POST", "/set", body)[0] == 200:
                    break
                time.sleep(0.02)
            self.longest = max(self.longest, time.monotonic() - begin)
            self.acknowledged.append(key)
            time.sleep(0.1)

    def check(self, hosts):
        """Each key that was acknowledged is there, from whatever node one asks."""
        self.is_running = False
        for thread in self.threads:
            thread.join(timeout=30)
        for key, host in zip(self.acknowledged, itertools.cycle(hosts)):
            status, text = host.call("GET", f"/get?key={key}")
            if status != 200 or json.loads(text).get("value") != f"value of {key}":
                raise Failure(f"{key} was acknowledged, and {host.names} answers {status} {text}")
        return f"{len(self.acknowledged)} writes kept, the longest took {self.longest:.1f} s"


def members(host):
    """Name to the number of groups that it votes in, and the number of groups; nothing while the node has no answer."""
    status, text = host.call("GET", "/cluster")
    if status != 200:
        return {}, 0
    cluster = json.loads(text)
    return {member["name"]: member["votesIn"] for member in cluster["members"]}, len(cluster["groups"])


def wait_for_members(host, names):
    wait(f"the members are {' '.join(sorted(names))}", lambda: set(members(host)[0]) == set(names))


def output(command, text=None):
    """Runs a client to its end, and returns what it printed."""
    result = subprocess.run(command, input=text, text=True, check=False, capture_output=True, timeout=WAIT_SECONDS)
    if result.returncode != 0:
        raise Failure(f"{' '.join(map(str, command[-8:]))}: {result.stdout[-2000:]}{result.stderr[-2000:]}")
    return result.stdout


def succeeds(command):
    return subprocess.run(command, capture_output=True, check=False, timeout=WAIT_SECONDS).returncode == 0


def produce(shell, endpoint, topic="events"):
    """Records in a partition of each node. `shell` makes the command line that runs a program somewhere."""
    output(shell("strata", "topics", "create", topic, "--partitions=5", f"--endpoint={endpoint}"))
    output(
        shell("strata", "produce", "--quiet", "--topic", topic, "--partitioner=round-robin", f"--endpoint={endpoint}"),
        "".join(f"record {number}\n" for number in range(RECORDS)))


def consume(shell, endpoint, topic="events"):
    records = output(
        shell("strata", "consume", "--topic", topic, "--from-beginning", "--exit-at-end", f"--endpoint={endpoint}"))
    missing = {f"record {number}" for number in range(RECORDS)} - set(records.splitlines())
    if missing:
        raise Failure(f"{len(missing)} records of the topic are lost, {sorted(missing)[0]} among them")
