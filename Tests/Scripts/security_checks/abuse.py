"""Strangers misbehave on all listeners of one node while clients write to it. The node must never end, fail a client,
keep a stranger's connection, or grow beyond its budget."""
import concurrent.futures
import contextlib
import os
import pathlib
import random
import re
import socket
import struct
import time

from harness import LISTENERS, WAIT_SECONDS, fresh_source

from .certificates import ALERT_RECORD, OLD_HELLOS
from .clients import STRANGER, Caller, connect, resp_line, s_client, until_closed
from .load import Load

GROWTH_MIB_MAX = 256
HALF_OPEN = 10_000
STALLED = 1200  # More than ConnectionLimits.speakingUnauthenticatedMax.
PLAIN = Caller(is_plain=True)


def http2_frame(kind, flags, stream, payload=b""):
    return len(payload).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream) + payload


def grpc_call(path):
    """The head of a call, and the length of a message of 4 MB."""
    fields = {b":method": b"POST", b":scheme": b"https", b":path": path, b":authority": b"localhost",
              b"content-type": b"application/grpc", b"te": b"trailers"}
    head = b"".join(bytes([0, len(name)]) + name + bytes([len(value)]) + value for name, value in fields.items())
    return (b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + http2_frame(4, 0, 0) + http2_frame(1, 4, 1, head)
            + http2_frame(0, 0, 1, struct.pack(">BI", 0, 4_000_000) + bytes(200_000))[:14])


# The beginnings of large requests. Any letters may follow them.
OPENINGS = {"grpc": grpc_call(b"/strata.v1.Peer/Handshake"), "http": b"POST /set HTTP/1.1\r\nHost: localhost\r\nX: ",
            "resp": b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$4000000\r\n", "peers": struct.pack("<I", 4000)}
HELLO_OPENING = bytes.fromhex("1603013e84 01003e80 0303")


def mebibytes(node, field):
    return int(re.search(rf"{field}:\s+(\d+)", pathlib.Path(f"/proc/{node.process.pid}/status").read_text())[1]) // 1024


def descriptors(node):
    return len(os.listdir(f"/proc/{node.process.pid}/fd"))


def abuse(part):
    with part.cluster(3) as cluster:
        node = cluster.nodes[0]
        with Load(part, [node], Caller(cluster.token)) as load:
            load.advance()
            resident, opened = mebibytes(node, "VmRSS"), descriptors(node)
            # The slow users only wait, for two minutes.
            part.side_by_side([(strangers, node, load), *([(slow_users, node)] if part.is_full else [])])
            part.eventually("the descriptors are given back", lambda: descriptors(node) < opened + 50)
            peak = mebibytes(node, "VmHWM")
            part.check(f"memory grows by {GROWTH_MIB_MAX} MiB at most", peak - resident <= GROWTH_MIB_MAX, peak)
            part.check("strangers don't fill the log", (size := node.log.stat().st_size) < 1 << 20, size)
            part.notes.append(f"resident {resident} MiB before, {peak} MiB at most")


def strangers(part, node, load):
    for check in (garbage, huge_hellos, renegotiation, stalled_requests, half_open):
        part.step(check, node, load)
        node.wait_until_ready()


def garbage(part, node, load):
    seconds = 60 if part.is_full else 3
    deadline = time.monotonic() + seconds

    def send(listener):
        chance, count = random.Random(listener), 0
        while time.monotonic() < deadline or count < 10:
            caller, opening = chance.choice([(PLAIN, b""), (PLAIN, HELLO_OPENING), (STRANGER, b""),
                                             (STRANGER, OPENINGS[listener]), (STRANGER, OPENINGS[listener])])
            noise = bytearray(opening + chance.randbytes(1 << chance.randrange(18)))
            noise[chance.randrange(min(len(noise), 2 * len(opening) + 1))] = chance.randrange(256)
            with contextlib.suppress(OSError), connect(node, listener, caller, fresh_source()) as connection:
                connection.settimeout(0.02)
                connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", count % 2, 0))
                connection.sendall(noise)
                if count % 3:
                    connection.recv(4096)
            count += 1
        return count

    with concurrent.futures.ThreadPoolExecutor(len(LISTENERS)) as pool:
        part.notes.append(f"{seconds} s of garbage on {sum(pool.map(send, LISTENERS))} connections")


def huge_hellos(part, node, load):
    record = bytes.fromhex("1603014000")
    hellos = {"of 16 MiB": record + b"\x01\xff\xff\xff" + bytes(16380) + (record + bytes(16384)) * 1023,
              "in a record that is too long": bytes.fromhex("160301ffff") + bytes(65535),
              "of empty records": bytes.fromhex("1603010000") * 100_000}
    for listener in LISTENERS:
        for case, hello in hellos.items():
            heard = until_closed(connect(node, listener, PLAIN), hello)
            part.check(f"{listener} refuses a hello {case}", heard is not None and heard[:1] in ALERT_RECORD, heard)


def renegotiation(part, node, load):
    """TLS 1.3 has none, so OpenSSL does not even try. A second hello is written below TLS instead."""
    for listener in LISTENERS:
        text = s_client(node, listener, "-tls1_2", "-legacy_renegotiation", stdin="R\n")
        part.check(f"{listener} has no version that renegotiates", "Cipher is (NONE)" in text, text)
        connection = connect(node, listener)
        if listener == "resp":
            # No deadline ends a user's connection, so only the hello can.
            resp_line(connection, "AUTH", node.cluster.token)
        with contextlib.suppress(OSError):
            os.write(connection.fileno(), b"\x16\x03\x03" + OLD_HELLOS["SSL 3"][3:])
        part.check(f"{listener} ends a connection with a second hello", until_closed(connection) is not None)


def stalled_requests(part, node, load):
    """Each connection finishes its handshake, sends more than the node reads from a stranger, and stays."""
    source = fresh_source()

    def stall(number):
        listener = ("grpc", "http", "resp")[number % 3]
        connection = connect(node, listener, source=source)
        connection.settimeout(0)
        with contextlib.suppress(OSError):
            connection.sendall(OPENINGS[listener] + b"a" * 150_000)
        return connection

    with contextlib.ExitStack() as held, concurrent.futures.ThreadPoolExecutor(4) as pool:
        for connection in pool.map(stall, range(STALLED if part.is_full else STALLED // 10)):
            held.enter_context(connection)
        load.advance()


def is_established(connection):
    return connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 1) == b"\x01"


def drip(connections):
    """Sends one more byte on each connection. Returns whether the node has ended them all."""
    for connection in connections:
        with contextlib.suppress(OSError):
            connection.send(b"a")
    return not any(map(is_established, connections))


def half_open(part, node, load):
    """Connections that say nothing or half a hello, and a slow-loris among them, which waits for the same deadline."""
    with contextlib.ExitStack() as held:
        def begin(listener, caller, source, opening):
            connection = held.enter_context(connect(node, listener, caller, source))
            with contextlib.suppress(OSError):
                connection.sendall(opening)
            return connection

        sources = [fresh_source() for _ in range(5)]
        with concurrent.futures.ThreadPoolExecutor(32) as pool:
            flood = list(pool.map(
                lambda number: begin(LISTENERS[number % 4], PLAIN, sources[number % 5],
                                     b"" if number % 3 else HELLO_OPENING), range(HALF_OPEN)))
        slow = [begin(listener, caller, fresh_source(), opening) for listener in LISTENERS for _ in range(5)
                for caller, opening in ((PLAIN, HELLO_OPENING), (STRANGER, OPENINGS[listener]))]
        count = node.metric("strata_connections_strangers")
        part.check("the node keeps a bounded number of strangers", count <= 2048 + 1024, count)
        load.advance()
        part.eventually("a slow-loris is ended on each listener", lambda: drip(slow))
        # The node is asked, because the kernel may have dropped some connections without telling the client.
        part.eventually("half-open connections are ended", lambda: descriptors(node) < 200)
        part.notes.append(f"{len(flood)} half-open")


def slow_users(part, node):
    """Credentials do not buy unlimited time: a user must read answers and finish requests too."""
    token = node.cluster.token
    node.must("POST", "/set", {"key": "large", "value": "v" * 100_000})
    with connect(node, "resp") as reader, connect(node, "resp") as resp, connect(node, "http") as web:
        reader.sendall(f"AUTH {token}\r\n".encode() + b"GET large\r\n" * 200)
        resp.sendall(f"AUTH {token}\r\n".encode() + OPENINGS["resp"])
        web.sendall(OPENINGS["http"] + f"x\r\nAuthorization: Bearer {token}\r\nContent-Length: 99999\r\n\r\n".encode())
        part.eventually("a user who sends slowly is ended", lambda: drip([resp, web]), seconds=120 + WAIT_SECONDS)
        part.check("a user who does not read is ended", until_closed(reader) is not None)
