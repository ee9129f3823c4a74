"""Rotation and migration under load, and snapshots over TLS. The steps must never differ from Docs/Run/Security.md."""
import re
import ssl

from harness import LISTENERS, PASSWORD, Failure, dev_certs, wait

from .clients import CLOSED, OK, STRANGER, UNAUTHENTICATED, Caller, Command, connect, resp_line, writes
from .load import Load


def replace(path, *sources):
    """Renames, so that no reader sees half a file."""
    path.with_suffix(".new").write_bytes(b"".join(source.read_bytes() for source in sources))
    path.with_suffix(".new").replace(path)


def check_served(part, node):
    wanted = ssl.PEM_cert_to_DER_cert(node.certificate.read_text())
    for listener in LISTENERS:
        def is_served():
            with connect(node, listener) as connection:
                return connection.getpeercert(binary_form=True) == wanted
        part.eventually(f"{listener} of {node.name} shows the certificate of its file", is_served)


def trust(cluster, *folders):
    """Nodes and clients share one file of authorities here."""
    before = [node.metric("strata_tls_reloads_total") for node in cluster.nodes]
    replace(cluster.authority, *(folder / "ca.pem" for folder in folders))
    for node, count in zip(cluster.nodes, before):
        wait(f"{node.name} to reload", lambda: node.metric("strata_tls_reloads_total") > count)


def wait_until_all_up(node):
    wait("all members to be up",
         lambda: all(member["state"] == "up" for member in node.must("GET", "/cluster").json()["members"]))


def rotation(part):
    with part.cluster(3) as cluster:
        old, new, first = cluster.certificates, cluster.folder / "new", cluster.nodes[0]
        names = [node.name for node in cluster.nodes]
        dev_certs(old, "--user", "admin")
        dev_certs(new, "--user", "admin", *names)
        before = Caller(certificate=old / "admin.pem")
        with Load(part, cluster.nodes, before) as load, connect(first, "resp") as kept:
            resp_line(kept, "AUTH", cluster.token)
            replace(first.certificate.with_suffix(".key"), new / "node1.key")
            part.eventually("a wrong key is reported", lambda: first.metric("strata_tls_reload_failed") == 1)
            check_served(part, first)
            dev_certs(old, *names)
            for node in cluster.nodes:
                check_served(part, node)
            load.advance()
            trust(cluster, old, new)
            load.advance()
            for node in cluster.nodes:
                for file in (f"{node.name}.key", f"{node.name}.pem"):
                    replace(old / file, new / file)
                check_served(part, node)
            load.caller = Caller(certificate=new / "admin.pem")
            load.advance()
            trust(cluster, new)
            for node in cluster.nodes:
                for request in writes("k"):
                    part.expect(f"{request} with the old authority", request(node, before), CLOSED)
            part.expect("a connection from before the rotation", resp_line(kept, "PING"), OK)
            # Only new connections show that the peers dial with the new files.
            first.restart()
            wait_until_all_up(first)


def migration(part):
    with part.cluster(3, tls="off") as cluster, Load(part, cluster.nodes, Caller(is_plain=True)) as load:
        first = cluster.nodes[0]

        def roll(tls, auth):
            for node in cluster.nodes:
                load.advance()
                node.tls, node.auth = tls, auth
                node.restart()
                wait_until_all_up(node)
                status = node.must("GET", "/status").json()
                part.check(f"{node.name} runs with {tls}, {auth}", (status["tls"], status["auth"]) == (tls, auth))

        def users(caller, *words):
            outcome = Command("users", *words)(first, caller)
            # An attempt that met an election may have made the change. The next step fails if it did not.
            if outcome.verdict != OK and not re.search("already|used up", outcome.text):
                raise Failure(f"Server users {words[0]}: {outcome.text}")
            return outcome.text

        roll("allow", "off")
        roll("prefer", "optional")
        cluster.bootstrap_token()
        users(STRANGER, "bootstrap", "admin", "--bootstrap-file", first.data / "bootstrap-token",
              "--new-password-file", cluster.secret_file(PASSWORD))
        cluster.sign_in()
        admin = Caller(user="admin", password=PASSWORD)
        users(admin, "set-role", "app", "read:key:load/*", "write:key:load/*", "read:topic:load", "write:topic:load")
        users(admin, "add", "app", "--role", "app")
        token = next(word for word in users(admin, "token", "app").split() if word.startswith("strata_"))
        cluster.wait_until_known(token)
        load.caller = Caller(token)
        roll("require", "require")
        for node in cluster.nodes:
            for request in writes("k"):
                part.expect(f"{request} without credentials", request(node, STRANGER), UNAUTHENTICATED)
                part.expect(f"{request} without TLS", request(node, Caller(token, is_plain=True)), CLOSED)


def transports(part):
    for transport in ("tcp", "grpc"):
        part.step(check_snapshot, transport)


def check_snapshot(part, transport):
    with part.cluster(3, ["--transport", transport, "--log-retained", 65536]) as cluster:
        *staying, away = cluster.nodes
        revoked = cluster.add_user("ada", ["read:key:*"])
        away.kill()
        last_seen = max(node.metric('strata_raft_last_index{group="keyvalue"}') for node in staying)
        staying[0].must("DELETE", "/users/ada")
        values = {f"k{number}": f"{number:04}" * 16384 for number in range(32)}
        for key, value in values.items():
            staying[0].must("POST", "/set", {"key": key, "value": value})
        for node in staying:
            wait("a shorter log", lambda: node.metric('strata_raft_first_index{group="keyvalue"}') > last_seen + 1)
        away.start()
        status = wait("an answer", lambda: {away.call("GET", "/whoami", token=revoked).status} - {0, 503})
        part.check(f"{transport}: a node that was away never accepts a removed user", status == {401}, status)
        part.eventually(f"{transport}: a snapshot arrives", lambda: away.metric("strata_snapshots_received_total"))
        part.eventually(f"{transport}: the node has all values", lambda: all(
            value in away.call("GET", f"/get?key={key}&consistency=stale").text for key, value in values.items()))
        staying[0].kill()
        part.eventually(f"{transport}: it is part of a majority",
                        lambda: away.call("POST", "/set", {"key": "after", "value": "1"}).status == 200)
