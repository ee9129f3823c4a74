"""Who gets in: a node without settings, callers without credentials, and callers whose credentials were revoked.

Routes, commands and methods are not listed here but found, so that a new one can never escape the check.
"""
import http.client
import queue
import re

import grpc

from harness import HOST, LISTENERS, PASSWORD, ROOT, WAIT_SECONDS, basic, dev_certs, fresh_source, wait

from . import etcd_requests as etcd
from .clients import (CLOSED, DENIED, INVALID, METHODS, OK, RPC, STRANGER, UNAUTHENTICATED, UNAVAILABLE, Caller,
                      Command, Curl, Redis, add_topic, channel, connect, reads, resp_line, run, until_closed, writes)

PUBLIC_PATHS = ("/", "/health", "/healthz", "/readyz", "/version")


def defaults(part):
    with part.cluster(1, start=False, tls="off") as cluster:
        node = cluster.nodes[0]
        for node.tls, node.auth in (("off", None), ("prefer", "optional"), ("require", "off"), ("require", "optional")):
            for flag, listener in (("--address", "grpc"), ("--http", "http"), ("--resp", "resp")):
                status, text = run(*node.arguments(), flag, f"0.0.0.0:{node.ports[listener]}")
                part.check(f"{flag} 0.0.0.0 is refused in one sentence with TLS {node.tls}, auth {node.auth}",
                           status == 1 and "--insecure-listen" in text and text.count("\n") == 1, text)
        part.check("a refused node makes no folder", not node.data.exists())
        node.tls, node.auth, node.flags = "off", None, ["--http", f":{node.ports['http']}"]
        cluster.start()
        listening = f"0100007F:{node.ports['http']:04X} 00000000:0000 0A"
        with open("/proc/net/tcp") as sockets:
            part.check("a port without a host is on loopback", listening in sockets.read())
        check_exposure(part, node, "off", False)
        for field in ("Origin: https://other.example", "Sec-Fetch-Site: cross-site", "Host: rebound.example"):
            request = Curl("GET", "/put?key=a&val=b", flags=["-H", field])
            part.expect(f"a write with {field}", request(node, Caller(is_plain=True)), DENIED)
            for listener in ("http", "grpc"):
                status, text = run("curl", "-q", "-sSi", "-H", field, "-d", '{"key":"YQ=="}',
                                   f"http://{node.address(listener)}/v3/kv/put")
                part.check(f"etcd's gateway on the {listener} port refuses {field}", "HTTP/1.1 403" in text, text)
        # RESP is the listener that gives least away, for the moment in which it is open.
        wide = ["--resp", f"0.0.0.0:{node.ports['resp']}"]
        node.flags = wide + ["--insecure-listen", "--host-names", "own.example"]
        node.restart()
        for host, wanted in (("own.example", "200"), ("rebound.example", "403")):
            status, text = run("curl", "-q", "-sSi", "-H", f"Host: {host}", f"http://{node.address('http')}/healthz")
            part.check(f"with --insecure-listen, {host} gets {wanted}", f"HTTP/1.1 {wanted}" in text, text)
        check_exposure(part, node, "off", True)
        part.eventually("--insecure-listen is warned of",
                        lambda: re.search("warning.*insecure-listen", node.log.read_text()))
        node.tls, node.flags = "require", wide
        node.restart()
        check_bootstrap(part, cluster)
        check_exposure(part, node, "require", False)


def check_exposure(part, node, mode, is_insecure):
    status = node.must("GET", "/status").json()
    found = (status["tls"], status["auth"], status["insecureListen"], node.metric("strata_insecure_listen"))
    part.check("status and metrics show the protection", found == (mode, mode, is_insecure, is_insecure), found)


def check_bootstrap(part, cluster):
    node, token = cluster.nodes[0], cluster.bootstrap_token()
    path = node.data / "bootstrap-token"
    part.check("only the node's account reads the bootstrap token", path.stat().st_mode & 0o777 == 0o600)
    for request in writes("early"):
        part.expect(f"{request} before there are users", request(node, STRANGER), UNAUTHENTICATED)

    def attempt(token):
        return Curl("POST", "/bootstrap", {"token": token, "name": "eve", "password": PASSWORD})(node, STRANGER)
    for wrong in ("", token[:-1]):
        part.expect("a wrong bootstrap token", attempt(wrong), UNAUTHENTICATED)
    cluster.bootstrap()
    part.expect("a second bootstrap", attempt(token), UNAUTHENTICATED, INVALID)
    part.eventually("the token's file is removed", lambda: not path.exists())
    part.check("the log lacks the token", token not in node.log.read_text())
    node.restart()
    for used in ("", token):
        part.expect("a bootstrap after a restart", attempt(used), UNAUTHENTICATED, INVALID)


def route_paths():
    """InterfaceTests keep this list complete."""
    lines = (ROOT / "Tests/Interfaces/routes.txt").read_text().splitlines()
    return sorted({line.split()[0].replace("*", "admin") for line in lines})


def watch_idle_user(cluster):
    """Connects with a user's certificate and makes no call, as Kubernetes does. Returns the check of that."""
    node, states = cluster.nodes[0], []
    dev_certs(cluster.certificates, "--user", "admin")
    opened = channel(node, Caller(certificate=cluster.certificates / "admin.pem"))
    opened.subscribe(states.append, try_to_connect=True)
    wait("a connection", lambda: grpc.ChannelConnectivity.READY in states)
    later = connect(node, "grpc")

    def idle_user(part):
        part.check("an idle stranger is closed", until_closed(later) is not None)
        part.check("an idle user with a certificate is not", states[-1] == grpc.ChannelConnectivity.READY, states)
        opened.unsubscribe(states.append)
        opened.close()
    return idle_user


def strangers(part):
    with part.cluster(2, ["--history", "on"]) as cluster:
        node, admin = cluster.nodes[0], Caller(cluster.token)
        node.must("POST", "/set", {"key": "k", "value": "classified"})
        add_topic(node, "classified")
        secrets = ["classified", "node2", cluster.nodes[1].address("grpc"),
                   node.must("GET", "/cluster").json()["cluster"], node.must("GET", "/status").json()["version"]]

        def tells_nothing(request, caller, *verdicts):
            outcome = request(node, caller)
            told = [secret for secret in secrets if secret in outcome.text]
            part.check(f"{request} should be {verdicts[0]} and tell nothing",
                       outcome.verdict in verdicts and not told, (told, outcome))

        check_idle_user = watch_idle_user(cluster)
        paths = route_paths()
        commands = re.findall(r'"(\w+)"', Redis("COMMAND", "LIST")(node, admin).text)
        part.check("routes and commands were found", {"/get", "/users"} <= set(paths) and "set" in commands)
        for path in PUBLIC_PATHS:
            tells_nothing(Curl("GET", path), STRANGER, OK)
        for path in paths + ["/missing", "//status", "/healthz/../status", "/%73tatus"]:
            for method in ("GET", "POST", "PUT", "PATCH", "DELETE"):
                if not (method == "GET" and path in PUBLIC_PATHS or (method, path) == ("POST", "/bootstrap")):
                    tells_nothing(Curl(method, path + "?key=k"), STRANGER, UNAUTHENTICATED)
        lines = [f"{command} k" for command in commands if command not in ("quit", "hello")]
        for line in lines + ["SET k 1", "INCRBY k 1", "HELLO", "HELLO 3", "INFO", "COMMAND", "CONFIG GET *", "MULTI",
                             "CLIENT INFO", "SESSION OPEN", "SESSION 1 SEQ 1 SET k 1", "HELLO 3 AUTH default x"]:
            tells_nothing(Redis(*line.split()), STRANGER, UNAUTHENTICATED)
        for method in METHODS:
            for request in etcd.calls(method) if method in etcd.OWN_METHODS else [RPC(method)]:
                tells_nothing(request, STRANGER, UNAUTHENTICATED)
        for request in [*etcd.reads("k"), etcd.Metrics()]:
            tells_nothing(request, STRANGER, UNAUTHENTICATED)
        swift = [Command("topics", "list"), Command("cluster", "status")]
        forged = cluster.token[:-8] + cluster.token[-8:][::-1]
        for request in writes("k") + etcd.puts("k") + swift:
            for caller in (STRANGER, Caller(forged), Caller("strata__")):
                tells_nothing(request, caller, UNAUTHENTICATED)
            tells_nothing(request, Caller(cluster.token, is_plain=True), CLOSED)
        for request in reads("k"):
            tells_nothing(request, Caller(user="admin", password="wrong"), UNAUTHENTICATED)
            part.check(f"{request} finds the value unchanged", "classified" in request(node, admin).text)
        answers = {node.call("GET", "/whoami", headers={"Authorization": basic(name, "wrong")},
                             source=fresh_source())[:2] for name in ("admin", "missing")}
        part.check("an unknown user is answered as a wrong password is", len(answers) == 1, answers)
        for listener in LISTENERS:
            heard = until_closed(connect(node, listener, Caller(is_plain=True)), b"GET /status HTTP/1.1\r\n\r\n")
            part.check(f"{listener} says nothing in plain text", heard == b"", heard)
        heard = until_closed(connect(node, "peers"), b"\xff\xff\xff\x07")
        part.check("the peer port says nothing to a stranger", heard == b"", heard)
        part.step(check_idle_user)
        cluster.nodes[1].kill()
        wait("the loss of the majority", lambda: node.call("GET", "/health").status == 503)
        answer = node.call("GET", "/health", token=None)
        part.check("a stranger is not told why a node is unhealthy", answer.json().keys() == {"status"}, answer)
        part.notes.append(f"{len(paths)} routes, {len(commands)} commands, {len(METHODS)} methods")


def revocation(part):
    with part.cluster(2, ["--history", "on"]) as cluster:
        add_topic(cluster.nodes[0], "orders")
        for way in ("token", "password", "certificate", "role"):
            part.step(revoke, cluster, way)
        node = cluster.nodes[0]
        brief = Caller(node.must("POST", "/users/admin/tokens", {"seconds": 1}).json()["token"])
        for request in reads("k"):
            part.eventually(f"{request} refuses an expired token",
                            lambda: request(node, brief).verdict == UNAUTHENTICATED)


def revoke(part, cluster, name):
    """Opens connections and streams at one node, and takes the right away at the other."""
    token = cluster.add_user(name, ["write:key:*", "read:key:*", "read:topic:orders", "write:topic:orders",
                                    "write:group:job", "read:cluster"],
                             password=PASSWORD if name == "password" else None)
    dev_certs(cluster.certificates, "--user", name)
    caller, change, verdict = {
        "token": (Caller(token), ("DELETE", f"/users/{name}/tokens/{token.split('_')[1]}"), UNAUTHENTICATED),
        "password": (Caller(user=name, password=PASSWORD), ("PATCH", f"/users/{name}", {"password": "another one"}),
                     UNAUTHENTICATED),
        "certificate": (Caller(certificate=cluster.certificates / f"{name}.pem"), ("DELETE", f"/users/{name}"),
                        UNAUTHENTICATED),
        "role": (Caller(token), ("PUT", f"/roles/{name}", {"permissions": ["write:key:other"]}), DENIED)}[name]
    other, node = cluster.nodes
    consume = RPC("LogBroker.Consume", topic="orders", allow_follower=True)
    wait("the record", lambda: consume(node, caller).messages)
    web, events, watch = (http.client.HTTPSConnection(HOST, node.ports["http"], timeout=WAIT_SECONDS,
                                                      context=cluster.context(caller.certificate)) for _ in range(3))

    def over_http():
        web.request("PUT", "/put?key=k&val=1", headers=dict(caller.metadata))
        with web.getresponse() as response:
            response.read()
            return Curl.VERDICTS.get(response.status)

    with connect(node, "resp", caller) as resp, channel(node, caller) as opened:
        if caller.authorization:
            resp_line(resp, "AUTH", *([caller.token] if caller.token else [caller.user, caller.password]))
        kept = {"HTTP": over_http, "RESP": lambda: resp_line(resp, "SET", "k", "1").verdict,
                "gRPC": lambda: RPC.outcome(RPC("KeyValue.Put", key=b"k").stream(opened, caller)).verdict,
                "etcd": lambda: etcd.Call.outcome(etcd.puts("k")[0].stream(opened, caller)).verdict}
        for front_end, write in kept.items():
            part.eventually(f"{front_end} serves with the {name}", lambda: write() == OK)
        batches, produce = queue.Queue(), RPC("LogBroker.ProduceStream", topic="orders", records=[{"value": b"1"}])
        batches.put(produce.message)
        steps, end = queue.Queue(), RPC("Transactions.EndTransaction", producer={"transactional_id": "job"})
        steps.put(end.message)
        follow = RPC("LogBroker.Consume", topic="orders", allow_follower=True, follow=True)
        streams = {"producer": produce.stream(opened, caller, iter(batches.get, None)),
                   "transactional producer": end.stream(opened, caller, iter(steps.get, None)),
                   "consumer": follow.stream(opened, caller)}
        for stream in streams.values():
            next(stream)
        events.request("GET", "/console/events", headers=dict(caller.metadata))
        feed = events.getresponse()
        watch.request("GET", "/v1/watch/news", headers=dict(caller.metadata))
        changes = watch.getresponse()
        etcd_watch = etcd.watches("news")[0].stream(opened, caller)
        part.expect(f"etcd's watch with the {name}", etcd.Call.outcome(etcd_watch), OK)
        other.must(*change)
        other.must("POST", "/set", {"key": "news", "value": "classified"})
        told = changes.read().decode()
        part.check(f"a running watch ends without the {name}",
                   changes.status == 200 and "event: end" in told and "classified" not in told, told)
        # etcd's clients resume after UNAVAILABLE, and then sign in again.
        ended = etcd.Call.outcome(etcd_watch)
        part.check(f"etcd's watch ends without the {name}",
                   ended.verdict in (verdict, UNAVAILABLE) and "classified" not in ended.text, ended)
        wait("the change to arrive", lambda: over_http() == verdict)
        for front_end, write in kept.items():
            part.check(f"an open {front_end} connection loses the {name}", (found := write()) == verdict, found)
        batches.put(produce.message)
        batches.put(None)
        steps.put(end.message)
        steps.put(None)
        for role, stream in streams.items():
            part.expect(f"a running {role} without the {name}", RPC.outcome(stream), verdict)
        part.eventually(f"the console's events end with the {name}", lambda: feed.status == 200 and not feed.read1())
