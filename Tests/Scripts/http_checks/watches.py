"""A watch keeps its connection. A node in trouble tells its watches and its probes, in a form that lets them go on."""
from harness import Answer, Part, wait

from .wire import Connection, ask, request

END = 'event: end\ndata: {"code":"unavailable"'


def may_resume(answer: Answer) -> bool:
    """Whether a browser's EventSource would try again."""
    return (answer.status, answer.headers["Content-Type"]) == (200, "text/event-stream") and answer.text.startswith(END)


def takeover(part: Part) -> None:
    with part.cluster(1, tls="off") as cluster:
        node = cluster.nodes[0]
        node.must("PUT", "/v1/kv/k", 0)
        put = request("PUT /v1/kv/behind", body="123")
        for name, fields, rest in [("alone", [], ""), ("that says close", ["Connection: close"], ""),
                                   ("before a request", [], put), ("before half a request", [], put[:-1])]:
            with Connection(node) as watch:
                watch.ask(request("GET /v1/kv/k") + request("GET /v1/watch/k", *fields) + rest)
                watch.answer()
                node.must("PUT", "/v1/kv/k", 1)
                names = [watch.input.readline() for _ in range(8)][::4]
                part.check(f"a watch {name} gets events", names == [b"event: ready\n", b"event: put\n"], names)
        part.check("no request behind a watch runs", ask(node, request("GET /v1/kv/behind")).status == 404)
        with Connection(node) as watch:
            watch.ask(request("GET /v1/watch/k"))
            node.stop()
            part.check("a watch learns that the node stops", END in watch.rest())


def lost_leader(part: Part) -> None:
    with part.cluster(2, tls="off") as cluster:
        node, other = cluster.nodes
        node.must("PUT", "/v1/kv/k", 1)
        part.eventually("/readyz says ok", lambda: ask(node, request("GET /readyz"), "grpc")[:2] == (200, "ok\n"))
        with Connection(node) as watch, Connection(node) as new, Connection(node) as resumed:
            wait("a watch", lambda: watch.ask(request("GET /v1/watch/k")).status == 200)
            other.kill()
            wait("the loss of the leader", lambda: not node.must("GET", "/status").json()["leader"])
            new.send(request("GET /v1/watch/k"))
            answer = resumed.ask(request("GET /v1/watch/k", "Last-Event-ID: 1"))
            part.check("a resumed watch may try again", may_resume(answer), answer)
            part.check("a new watch is refused", new.answer().status == 503)
            part.check("an open watch ends", END in watch.rest())
        for path, status in [("/livez", 200), ("/readyz", 503), ("/health", 503), ("/health?serializable=true", 200),
                             ("/readyz?verbose&exclude=linearizable_read", 200)]:
            answer = ask(node, request(f"GET {path}"), "grpc")
            part.check(f"{path} says {status} without a leader", answer.status == status, answer)


def limited(part: Part) -> None:
    with part.cluster(1, ["--limit-client-bytes", "1000"], tls="off") as cluster:
        node = cluster.nodes[0]
        # The body uses the rate up for a minute.
        node.call("PUT", "/v1/kv/k", "x" * 100_000)
        part.check("a new watch is refused", ask(node, request("GET /v1/watch/k")).status == 429)
        answer = ask(node, request("GET /v1/watch/k", "Last-Event-ID: 1"))
        part.check("a resumed watch may try again", may_resume(answer), answer)
