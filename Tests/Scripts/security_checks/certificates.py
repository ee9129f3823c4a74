"""TLS itself: which versions and ciphers each listener speaks, and which certificates it refuses.

Each refusal stands beside the same request with a good certificate, so that a broken client never passes for a refusal.
"""
import json
import re
import struct

from harness import HOST, LISTENERS, Failure, dev_certs, wait

from .clients import (CLOSED, DENIED, OK, RPC, UNAUTHENTICATED, Caller, Command, connect, message_class, run, s_client,
                      until_closed, writes)

SUITES = {"TLS_AES_128_GCM_SHA256": True, "TLS_AES_256_GCM_SHA384": True, "TLS_CHACHA20_POLY1305_SHA256": True,
          "TLS_AES_128_CCM_SHA256": False, "TLS_AES_128_CCM_8_SHA256": False}
# OpenSSL 3 can't speak these two, so their hello messages are written out.
OLD_HELLOS = {"SSL 2": bytes.fromhex("801c 01 0002 0003 0000 0010 010080") + bytes(16),
              "SSL 3": bytes.fromhex("160300002d 01000029 0300") + bytes(32) + bytes.fromhex("00 0002 c009 0100")}
ALERT_RECORD = b"\x15"


def protocols(part):
    with part.cluster(2, auth="off") as cluster:
        node = cluster.nodes[0]
        for listener in LISTENERS:
            text = s_client(node, listener, "-verify_ip", HOST, "-comp")
            for line in ("New, TLSv1.3", "Verification: OK", "Compression: NONE", "Renegotiation IS NOT supported"):
                part.check(f"{listener}: {line}", line in text, text[-400:])
            for version in ("-tls1", "-tls1_1", "-tls1_2"):
                text = s_client(node, listener, version, "-cipher", "ALL:COMPLEMENTOFALL:@SECLEVEL=0")
                part.check(f"{listener} refuses {version} with every cipher", "alert protocol version" in text, text)
            for version, hello in OLD_HELLOS.items():
                heard = until_closed(connect(node, listener, Caller(is_plain=True)), hello)
                part.check(f"{listener} refuses {version}", heard is not None and heard[:1] in ALERT_RECORD, heard)
            for suite, is_spoken in SUITES.items():
                text = s_client(node, listener, "-tls1_3", "-ciphersuites", suite)
                part.check(f"{listener}: {suite}", f"Cipher is {suite if is_spoken else '(NONE)'}" in text, text)
            for group, is_spoken in (("X25519", True), ("P-256", True), ("ffdhe2048", False)):
                text = s_client(node, listener, "-tls1_3", "-groups", group)
                part.check(f"{listener}: {group}", ("New, TLSv1.3" if is_spoken else "alert") in text, text)
        text = s_client(node, "resp", "-ign_eof", stdin="QUIT\r\n")
        part.check("no ticket allows early data", "+OK" in text and not re.search("Max Early Data: [1-9]", text), text)


def issue(cluster, name, subject, days=1, signer="ca", extensions="extendedKeyUsage=serverAuth,clientAuth"):
    """A certificate that dev-certs would not make. Its file has the signer's certificate too."""
    path, signer = (cluster.certificates / f"{each}.pem" for each in (name, signer))
    path.with_suffix(".ext").write_text(extensions + "\n")
    for words in (["req", "-new", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", subject,
                   "-keyout", path.with_suffix(".key"), "-out", path.with_suffix(".csr")],
                  ["x509", "-req", "-in", path.with_suffix(".csr"), "-days", days, "-CA", signer, "-out", path,
                   "-CAkey", signer.with_suffix(".key"), "-extfile", path.with_suffix(".ext")]):
        status, text = run("openssl", *words)
        if status != 0:
            raise Failure(f"openssl {words[0]}: {text}")
    path.write_text(path.read_text() + signer.read_text())
    return path


def certificates(part):
    with part.cluster(3) as cluster:
        dev_certs(cluster.certificates, "--user", "admin", "--user", "unknown", "node9")
        dev_certs(cluster.folder / "foreign", "--user", "admin", "node3")
        for check in (check_users, check_servers, check_peers):
            part.step(check, cluster)


def check_users(part, cluster):
    node, folder = cluster.nodes[0], cluster.certificates
    for case, path, *verdicts in (
            ("good", issue(cluster, "good", "/CN=admin"), OK),
            ("expired", issue(cluster, "expired", "/CN=admin", days=-1), CLOSED),
            ("of another authority", cluster.folder / "foreign/admin.pem", CLOSED),
            ("signed by a user", issue(cluster, "derived", "/CN=admin", signer="unknown"), CLOSED),
            ("for servers", issue(cluster, "server", "/CN=admin", extensions="extendedKeyUsage=serverAuth"), CLOSED),
            ("of an unknown user", folder / "unknown.pem", UNAUTHENTICATED),
            ("of two users", issue(cluster, "two", "/CN=unknown/CN=admin"), UNAUTHENTICATED),
            ("of a node called admin", issue(cluster, "namesake", "/OU=strata-node/CN=admin"), UNAUTHENTICATED),
            ("of a member", folder / "node2.pem", UNAUTHENTICATED, DENIED)):
        caller = Caller(certificate=path)
        for request in writes("k") + [Command("topics", "create", "t"), Command("users", "list")]:
            part.expect(f"{request} with a certificate that is {case}", request(node, caller), *verdicts)
        for listener in LISTENERS if verdicts == [CLOSED] else ():
            text = s_client(node, listener, "-quiet", *caller.certificate_flags("-cert", "-key"))
            part.check(f"{listener} sends an alert for a certificate that is {case}", "alert" in text, text)


def check_servers(part, cluster):
    """Clients refuse a node's certificate, and a node refuses to start with a bad one."""
    node, admin, subject = cluster.nodes[2], Caller(cluster.token), "/OU=strata-node/CN=node3"
    own, trusted = node.certificate, cluster.authority
    requests = [Command("topics", "list"), Command("users", "list")]
    cluster.authority = cluster.folder / "foreign/ca.pem"
    for request in requests:
        part.expect(f"{request} at a node of another authority", request(node, admin), CLOSED)
    cluster.authority = trusted
    node.stop()
    for node.certificate, reason in ((issue(cluster, "old", subject, days=-1), "expired"),
                                     (cluster.certificates / "node9.pem", "CN=node3"),
                                     (cluster.folder / "foreign/node3.pem", "no authority")):
        status, text = run(*node.arguments())
        part.check(f"a node does not start, and says '{reason}'", status == 1 and reason in text, text)
    node.certificate = issue(cluster, "elsewhere", subject, extensions="subjectAltName=DNS:other.example")
    node.start()
    wait("node3 to listen", lambda: all("New, TLSv1.3" in s_client(node, each) for each in ("grpc", "http")))
    for request in requests:
        outcome = request(node, admin)
        part.check(f"{request} refuses a certificate for another host", "another host" in outcome.text, outcome)
    node.certificate = own


def founder_id(name):
    """A founder's Raft id: the 64-bit FNV-1a hash of its name."""
    value = 0xcbf29ce484222325
    for byte in name.encode():
        value = (value ^ byte) * 0x100000001b3 % 2**64
    return value


def check_peers(part, cluster):
    """The check poses as node3 with all that its data folder says, so only the certificate can give it away."""
    node, absent, subject = cluster.nodes[0], cluster.nodes[2], "/OU=strata-node/CN=node3"
    absent.kill()
    record = json.loads((absent.data / "node/node.json").read_text())
    identity = {"node_id": "node3", "incarnation": record["incarnation"], "cluster_id": record["clusterID"],
                "raft_id": founder_id("node3"), "protocol_version": 2,
                "heartbeat_milliseconds": 50, "election_milliseconds": 150,
                "address": absent.address("grpc"), "feature_level": node.must("GET", "/status").json()["featureLevel"]}
    hello = b"\0" + message_class("strata.v1.PeerIdentity")(**identity).SerializeToString()
    frame = struct.pack("<I", len(hello)) + hello
    handshake, *lanes = (RPC(f"Peer.{name}", identity=identity)
                         for name in ("Handshake", "RequestVote", "AppendEntries", "InstallSnapshot"))
    member = Caller(certificate=cluster.certificates / "node3.pem")
    part.eventually("a member is told the members", lambda: "node2" in handshake(node, member).text)
    for request in lanes + [RPC("Admin.DescribeNode")]:
        part.expect(f"{request} of a member", request(node, member), OK)
    for case, caller, verdict in (
            ("plain text", Caller(is_plain=True), CLOSED),
            ("the administrator's token", Caller(cluster.token), UNAUTHENTICATED),
            ("a user's certificate", Caller(certificate=issue(cluster, "user", "/CN=node3")), UNAUTHENTICATED),
            ("another member's name", Caller(certificate=cluster.certificates / "node2.pem"), UNAUTHENTICATED),
            ("an unknown name", Caller(certificate=cluster.certificates / "node9.pem"), UNAUTHENTICATED),
            ("an expired certificate", Caller(certificate=issue(cluster, "old", subject, days=-1)), CLOSED),
            ("another authority", Caller(certificate=cluster.folder / "foreign/node3.pem"), CLOSED)):
        for request in [handshake] + lanes:
            part.expect(f"{request} with {case}", request(node, caller), verdict)
        part.check(f"the peer port refuses {case}", until_closed(connect(node, "peers", caller), frame) == b"")
    lane = connect(node, "peers", member)
    lane.settimeout(1)
    part.check("the peer port keeps a member's lane", until_closed(lane, frame) is None)
    lane = connect(node, "peers", member)
    lane.sendall(frame)
    node.must("DELETE", "/cluster/members/node3")
    part.check("a removed member's open lane ends", until_closed(lane) == b"")
    part.check("the peer port refuses a removed member", until_closed(connect(node, "peers", member), frame) == b"")
    for request in lanes + [RPC("Admin.DescribeNode"), RPC("LogBroker.FetchMetadata")]:
        part.expect(f"{request} of a removed member", request(node, member), UNAUTHENTICATED, DENIED)
    text = handshake(node, member).text
    part.check("a removed member learns only that", "removed: true" in text and "node2" not in text, text)
