"""Clients that write during a change and remember what was acknowledged. They retry, but never after a refusal."""
import itertools
import threading
import time

from harness import WAIT_SECONDS, wait

from .clients import DENIED, OK, RPC, UNAUTHENTICATED, Command, channel, writes


class Load:
    """One writer for each client, with a new connection for each write. `caller` may be replaced while it runs."""
    CLIENTS = ("curl", "redis-cli", "gRPC", "Server produce")

    def __init__(self, part, nodes, caller):
        self.part, self.nodes, self.caller = part, nodes, caller
        self.acknowledged, self.failures, self.retries = [[] for _ in self.CLIENTS], [], []
        self.stopped = threading.Event()
        self.threads = [threading.Thread(target=self.write, args=(client,)) for client in range(len(self.CLIENTS))]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, kind, error, trace):
        try:
            if not error:
                self.advance()
        finally:
            self.stopped.set()
            for thread in self.threads:
                thread.join()
            self.part.check("no write has failed", not self.failures, self.failures)
        if not error:
            self.read_back()

    def write(self, client):
        nodes = itertools.cycle(self.nodes)
        for number in itertools.count():
            key, deadline = f"load/{client}-{number}", time.monotonic() + WAIT_SECONDS
            request = (writes(key, key) + [Command("produce", "--topic", "load", "--message", key)])[client]
            while True:
                if self.stopped.wait(0.03):
                    return
                outcome = request.send(next(nodes), self.caller)
                if outcome.verdict == OK:
                    self.acknowledged[client].append(key)
                    break
                if outcome.verdict in (UNAUTHENTICATED, DENIED) or time.monotonic() > deadline:
                    self.failures.append((str(request), outcome))
                    break
                self.retries.append(outcome)

    def advance(self):
        """Waits until each client has begun and finished another write."""
        for name, keys, count in [(name, keys, len(keys)) for name, keys in zip(self.CLIENTS, self.acknowledged)]:
            wait(f"writes of {name}", lambda: len(keys) >= count + 2)

    def read_back(self):
        node, (*stored, produced) = self.nodes[0], self.acknowledged
        consumed = Command("consume", "--topic", "load", "--from-beginning", "--exit-at-end")(node, self.caller)
        lost = set(produced) - set(consumed.text.split())
        with channel(node, self.caller) as opened:
            for key in itertools.chain(*stored):
                get = RPC("KeyValue.Get", key=key.encode())
                answers = wait(key, lambda: RPC.outcome(get.stream(opened, self.caller)).messages)
                if answers[0].value != key.encode():
                    lost.add(key)
        self.part.check("each acknowledged write is there", not lost, lost)
        self.part.notes.append(f"{sum(map(len, self.acknowledged))} writes, {len(self.retries)} retries, "
                               f"{len(self.failures)} failed, {len(lost)} lost")
