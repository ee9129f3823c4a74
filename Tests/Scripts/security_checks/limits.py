"""Quotas and the audit log. No case may depend on speed, so the rates are far below what any machine does."""
import concurrent.futures
import contextlib
import json

from harness import PASSWORD, basic, fresh_source

from . import etcd_requests as etcd
from .clients import CLOSED, LIMITED, OK, RPC, STRANGER, Caller, Command, connect, reads, resp_line, writes


def limits(part):
    with part.cluster(1) as cluster:
        ada, bob = (cluster.add_user(name, ["write:key:*"]) for name in ("ada", "bob"))
        node = cluster.nodes[0]
        for scope in ("", "client-", "user-"):
            for unit, value, check in (("requests", 1, check_rate), ("bytes", 1000, check_rate),
                                       ("connections", 3, check_connections)):
                node.flags = [f"--limit-{scope}{unit}", value]
                node.restart()
                part.step(check, node, ada, bob)
        part.step(check_guessing, node)


def check_bystander(part, node, ada, bob):
    """A limit for one client or one user leaves the others alone."""
    flag = node.flags[0]
    if "client" in flag or "user" in flag:
        other = {"token": bob} if "user" in flag else {"token": ada, "source": fresh_source()}
        answer = node.call("GET", "/whoami", **other)
        part.check(f"{flag} spares others", answer.status == 200, answer)


def check_rate(part, node, ada, bob):
    flag = node.flags[0]
    requests = writes("k", "v" * 1500)
    part.expect(f"the first request under {flag}", requests[0](node, Caller(ada)), OK)
    for request in requests:
        def is_limited():
            outcome = request(node, Caller(ada))
            return outcome.verdict == LIMITED and flag in outcome.text
        part.eventually(f"{request} reaches {flag}", is_limited)
    check_bystander(part, node, ada, bob)
    if flag == "--limit-requests":
        for _ in range(3):
            part.expect(f"etcd's sign-in under {flag}", etcd.sign_in("admin", PASSWORD)[0](node, STRANGER), OK)
    part.check(f"{flag} spares probes", node.call("GET", "/healthz", token=None).status == 200)
    part.eventually(f"{flag} serves again", lambda: requests[0](node, Caller(ada)).verdict == OK)


def check_connections(part, node, ada, bob):
    flag, count = node.flags
    with contextlib.ExitStack() as held:
        for _ in range(count):
            part.eventually(f"a connection within {flag}",
                            lambda: resp_line(held.enter_context(connect(node, "resp")), "AUTH", ada).verdict == OK)
        for request in writes("k"):
            part.expect(f"{request} beyond {flag}", request(node, Caller(ada)), LIMITED, CLOSED)
        check_bystander(part, node, ada, bob)
    part.eventually(f"{flag} frees its places", lambda: writes("k")[0](node, Caller(ada)).verdict == OK)


def check_guessing(part, node):
    source = fresh_source()

    def guess(number):
        headers = {"Authorization": basic("admin", f"guess {number}")}
        return node.call("GET", "/whoami", headers=headers, source=source).status

    with concurrent.futures.ThreadPoolExecutor(100) as pool:
        guesses = [pool.submit(guess, number) for number in range(100)]
        part.eventually("guesses are throttled", lambda: any(each.done() and each.result() == 429 for each in guesses))
        part.check("a token works meanwhile", node.call("GET", "/whoami").status == 200)
        # Nothing is learned from waiting for the hashes that are queued.
        node.kill()


def audit(part):
    with part.cluster(1, ["--log-level", "trace", "--history", "on"]) as cluster:
        node, admin = cluster.nodes[0], Caller(cluster.token)
        path, token = node.data / "audit.log", cluster.add_user("ada", ["read:key:a"])
        for request in writes("forbidden", "classified"):
            for caller in (Caller(token), Caller(token + "0")):
                request(node, caller)
        reads("a")[0](node, STRANGER)
        signed_in = etcd.token_of(etcd.sign_in("admin", PASSWORD)[0](node, STRANGER))
        part.expect("Authenticate's token", etcd.DESCRIBES[0](node, Caller(signed_in)), OK)
        etcd.puts("by-etcd", "classified")[0](node, Caller(token))
        RPC("LogBroker.CreateTopic", name='x"}\n{"user":"forged')(node, Caller(token))
        for words in ("topics create orders", "cluster transfer node1", f"users revoke ada {token.split('_')[1]}",
                      "users change ada --no-roles", "users remove-role ada", "users remove ada"):
            part.expect(words, Command(*words.split())(node, admin), OK)
        node.stop()
        events = [json.loads(line) for line in path.read_text().splitlines()]
        wanted = [{"action": "user.bootstrap", "resource": "user:admin", "outcome": "ok"}]
        wanted += [{"user": "admin", "action": action, "resource": resource, "outcome": "ok"} for action, resource in (
            ("role.set", "role:ada"), ("user.add", "user:ada"), ("token.add", "user:ada"), ("token.revoke", "user:ada"),
            ("user.change", "user:ada"), ("role.remove", "role:ada"), ("user.remove", "user:ada"),
            ("topic.create", "topic:orders"), ("leader.transfer", "node:node1"))]
        for listener in ("http", "resp", "grpc"):
            wanted += [{"listener": listener, "user": "ada", "action": "write", "outcome": "denied"},
                       {"listener": listener, "action": "authenticate", "outcome": "unauthenticated"}]
        wanted.append({"user": "ada", "action": "write", "resource": "key:by-etcd", "outcome": "denied"})
        for fields in wanted:
            part.check(f"the audit log has {fields}", any(fields.items() <= event.items() for event in events))
        part.check("each event says when and from where",
                   all(event["time"] and event["address"].startswith("127.") for event in events), events)
        part.check("a client can't forge a line", all(event["user"] != "forged" for event in events))
        part.check("other accounts can't read the audit log", path.stat().st_mode & 0o007 == 0)
        secrets = [PASSWORD, basic("admin", PASSWORD)[6:], token[-20:], cluster.token[-20:], signed_in[20:40],
                   "classified"]
        files = [file for file in (node.log, *node.data.rglob("*")) if file.is_file() and file.name != "ballast"]
        leaks = [file for file in files if any(secret.encode() in file.read_bytes() for secret in secrets)]
        part.check("no log and no data file holds a password or a token", not leaks, leaks)
