"""What a client says is obeyed or refused: on the short path, behind Hummingbird, and in the gateway on both ports."""
import json
import socket

from harness import Node, Part, wait

from .wire import Connection, ask, request

# What Java's HttpClient sends.
OFFER = ("Connection: Upgrade, HTTP2-Settings", "Upgrade: h2c", "HTTP2-Settings: AAEAAEAAAAIAAAAB")
SET = '{"key":"k","value":"1"}'
ETCD_PUT = '{"key":"aw==","value":"MQ=="}'
PATHS = [("http", "GET /get?key=k", ""), ("http", "POST /set", SET), ("http", "GET /v1/kv/k", ""),
         ("http", "PUT /v1/kv/k", "1"), ("http", "POST /v3/kv/put", ETCD_PUT), ("grpc", "POST /v3/kv/put", ETCD_PUT),
         ("grpc", "GET /version", "")]
WRITES = [("POST /set", SET), ("GET /put?key=k&val=1", ""), ("DELETE /delete?key=k", ""), ("PUT /increment?key=k", ""),
          ("POST /session", ""), ("POST /v1/txn", '{"then":[{"op":"increment","key":"k"}]}'),
          ("POST /v1/leases", '{"ttl":600}'), ("DELETE /v1/leases/1", ""), ("POST /v1/compact", '{"revision":1}'),
          ("POST /v3/kv/put", ETCD_PUT), ("POST /users", '{"name":"ada"}'), ("PUT /roles/r", '{"permissions":[]}'),
          ("POST /cluster/transfer", '{"to":"node1"}'), ("POST /console/topics", '{"name":"t"}'),
          ("DELETE /v1/kv?prefix=k", "")]
DATE = "Sat, 01 Jan 2000 00:00:00 GMT"
TAGS = ['If-Match: "999"', "If-None-Match: *"]
OTHERS = [f"If-Unmodified-Since: {DATE}", f"If-Modified-Since: {DATE}", 'If-Range: "9"', 'If: (["9"])',
          "Content-Range: bytes 1-1/2", "Range: bytes=1-1", "Content-Encoding: gzip", "Strata-TTL-Ms: 5",
          "Strata-Lease: 5", "Idempotency-Key: a", "X-HTTP-Method-Override: PATCH"]


def requests(part: Part) -> None:
    with part.cluster(1, ["--history", "on"], tls="off") as cluster:
        node = cluster.nodes[0]
        wait("history", lambda: ask(node, request("POST /v3/kv/put", body=ETCD_PUT)).status == 200)
        for check in (upgrades, last_requests, refused_writes, reads, limits):
            part.step(check, node)


def upgrades(part: Part, node: Node) -> None:
    for listener, line, body in PATHS:
        for offer in (OFFER, ("Proxy-Connection: upgrade", "upgrade: websocket"), ("Upgrade: h2c",)):
            text = request(line, *offer, body=body)
            with Connection(node, listener) as connection:
                # The second request is cut inside its head, and two more follow it without a pause.
                statuses = [connection.ask(text + text[:40]).status]
                connection.send(text[40:] + text + request(line, body=body))
                connection.socket.shutdown(socket.SHUT_WR)
                statuses += [connection.answer().status for _ in range(4)]
            part.check(f"{listener} goes on after {line} with {offer[0]}", statuses == [200] * 4 + [0], statuses)
    with Connection(node) as connection:
        connection.ask(request("GET /v1/watch/k", *OFFER))
        part.check("a watch begins after an offer", connection.input.readline() == b"event: ready\n")


def last_requests(part: Part, node: Node) -> None:
    chunks = "1\r\n2\r\n0\r\n\r\n"
    for listener in ("http", "grpc"):
        for text, statuses in [
                (request("CONNECT localhost:1"), (404, 421)),
                (request("GET /version", "Connection: upgrade, close", "Upgrade: h2c"), (200,)),
                (request("PUT /v1/kv/k", "Transfer-Encoding: gzip, chunked") + chunks, (501,)),
                (request("PUT /v1/kv/k", "Transfer-Encoding: gzip", "Transfer-Encoding: chunked") + chunks, (501,)),
                (request("GET /version", "Blank:" + " " * 4_000_000 + "x"), (431,))]:
            with Connection(node, listener) as connection:
                answer = connection.ask(text + request("GET /version"))
                is_last = answer.headers.get("Connection") == "close" and connection.rest() == ""
            part.check(f"{text[:80]!r} ends its {listener} connection", answer.status in statuses and is_last, answer)


def refused_writes(part: Part, node: Node) -> None:
    before = node.must("GET", "/v1/kv").json()["revision"]
    cases = [("http", line, body, TAGS + OTHERS) for line, body in WRITES]
    cases += [("grpc", "POST /v3/kv/put", ETCD_PUT, TAGS + OTHERS), ("http", "DELETE /v1/kv/k", "", OTHERS),
              ("http", "PUT /v1/kv/k", "1", OTHERS)]
    for listener, line, body, fields in cases:
        for field in fields:
            answer, name = ask(node, request(line, field, body=body), listener), field.split(":")[0]
            status = 415 if name == "Content-Encoding" else 400
            part.check(f"{line} refuses {name}", answer.status == status and name in answer.text, answer)
    part.check("nothing was written", node.must("GET", "/v1/kv").json()["revision"] == before)
    for fields in (["Content-Encoding: identity"], ["If-Match: *", f"If-Unmodified-Since: {DATE}"]):
        answer = ask(node, request("PUT /v1/kv/k", *fields, body="1"))
        part.check(f"a write takes {fields}", answer.status == 200, answer)


def reads(part: Part, node: Node) -> None:
    for line in ("GET /get?key=k", "GET /v1/kv?prefix=k", "GET /status"):
        answer = ask(node, request(line, 'If-None-Match: "999"', f"If-Modified-Since: {DATE}", "Range: bytes=0-0"))
        part.check(f"{line} gives a cache the whole answer", answer.status == 200, answer)
        for field in TAGS:
            part.check(f"{line} refuses {field}", ask(node, request(line, field)).status == 400)
    for line in ("GET /v1/kv", "GET /v1/watch"):
        part.check(f"{line} refuses a range in its body", ask(node, request(line, body='{"prefix":"a"}')).status == 400)
    part.check("the console refuses a repeated name", node.call("GET", "/console/keys?prefix=a&prefix=b").status == 400)


def limits(part: Part, node: Node) -> None:
    puts = [{"op": "put", "key": f"many/{number}", "value": "x"} for number in range(1100)]
    answer = node.call("POST", "/v1/txn", {"then": puts})
    part.check("1,100 puts are written", answer.status == 200 and len(answer.json()["results"]) == 1100, answer)
    for path, body, status, words in [
            ("/v1/txn", json.dumps({"then": [None] * 600_000}), 413, "tooLarge"),
            ("/set", json.dumps({"key": [0] * 5000}), 413, "4096 values"),
            ("/set", "[" * 40 + "]" * 40, 400, "more than 32"),
            ("/set", json.dumps(dict.fromkeys(range(300))), 400, "256 names"),
            ("/set", '{"key":"a","key":"b"}', 400, "twice")]:
        answer = ask(node, request(f"POST {path}", body=body))
        is_named = words in answer.text and "not JSON" not in answer.text
        part.check(f"{path} says {words}", answer.status == status and is_named, answer)
    answer = ask(node, request("GET /status", *["A: b"] * 201))
    part.check("a head with too many fields is told so", answer.status == 431 and "200 fields" in answer.text, answer)
