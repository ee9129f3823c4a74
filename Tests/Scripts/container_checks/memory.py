"""Nodes with 256 MiB and no swap, under 200 clients with values of 1 MB. They may be slow or refuse, but must live."""
import base64
import collections
import contextlib
import functools
import http.client
import pathlib
import random
import re
import socket
import struct
import subprocess
import threading
import time

from harness import WAIT_SECONDS, resp
from harness.checks import require

from .engines import Container

LIMIT = ["--memory=256m", "--memory-swap=256m"]
CLIENTS = 200
VALUE = base64.b64encode(random.Random(1).randbytes(750_000))

# A client is a generator of one connection's outcomes: True for a success, and False for a refusal.


def redis_set(address, number, value=VALUE):
    with socket.create_connection((address, 6379), WAIT_SECONDS) as connection, connection.makefile("rb") as replies:
        while True:
            for chunk in (b"*3\r\n$3\r\nSET\r\n$3\r\n%03d\r\n$%d\r\n" % (number, len(value)), value, b"\r\n"):
                connection.sendall(chunk)
            yield replies.readline() == b"+OK\r\n"


def redis_get(address, number):
    """It takes its time, so that answers pile up."""
    with socket.create_connection((address, 6379), WAIT_SECONDS) as connection, connection.makefile("rb") as replies:
        while True:
            connection.sendall(resp.encoded([resp.command("GET", f"{number:03}")]))
            time.sleep(0.5)
            yield replies.readline() == b"$%d\r\n" % len(VALUE) and replies.read(len(VALUE) + 2)[:-2] == VALUE


def http_set(address, number):
    with contextlib.closing(http.client.HTTPConnection(address, 8080, WAIT_SECONDS)) as connection:
        while True:
            body = b'{"key": "%03d", "value": "%b"}' % (number, VALUE)
            connection.request("POST", "/set", body, {"Content-Type": "application/json"})
            with connection.getresponse() as answer:
                yield bool(answer.read()) and answer.status == 200


def grpc_put(address, number, method="/strata.v1.KeyValue/Put"):
    import grpc

    # The fields 1 and 2 of both APIs. The three bytes are a million as a varint.
    request = b"\x0a\x03%03d\x12\xc0\x84\x3d%b" % (number, VALUE)
    options = [("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0)]
    with grpc.insecure_channel(f"{address}:9092", options) as channel:
        while True:
            yield channel.unary_unary(method).future(request, timeout=WAIT_SECONDS).exception() is None


def kafka_produce(address, _):
    while True:
        yield subprocess.run(
            ["kcat", "-b", f"{address}:9092", "-P", "-t", "large", "-X", "message.max.bytes=2000000", "-X",
             "message.timeout.ms=60000"], input=(VALUE + b"\n") * 2, capture_output=True).returncode == 0


def kafka_fetch(address, _):
    # Version 4, without a wait: 1 MiB from the start of the first partition.
    request = struct.pack(">hhihiiiibih5siiqi", 1, 4, 0, 0, -1, 0, 1, 1 << 20, 0, 1, 5, b"large", 1, 0, 0, 1 << 20)
    with socket.create_connection((address, 9092), WAIT_SECONDS) as connection, connection.makefile("rb") as answers:
        while True:
            connection.sendall(struct.pack(">i", len(request)) + request)
            time.sleep(0.5)
            yield len(answers.read(int.from_bytes(answers.read(4), "big"))) > len(VALUE)


def resident_mebibytes(pid):
    """What the kernel can't reclaim: the process's own memory, and the bytes in its sockets."""
    with contextlib.suppress(OSError, TypeError):
        own = int(re.search(r"RssAnon:\s+(\d+)", pathlib.Path(f"/proc/{pid}/status").read_text())[1]) << 10
        queues = re.findall(r" 01 (\w{8}):(\w{8}) ", pathlib.Path(f"/proc/{pid}/net/tcp").read_text())
        return (own + sum(int(size, 16) for pair in queues for size in pair)) >> 20
    return 0


def crowd(part, nodes, name, client, seconds, count=CLIENTS):
    addresses, pids = [node.address for node in nodes], [node.facts()["State"]["Pid"] for node in nodes]
    outcomes, end, peak = [], time.monotonic() + seconds, 0

    def work(number):
        try:
            for outcome in client(addresses[number % len(nodes)], number):
                outcomes.append("served" if outcome else "refused")
                if time.monotonic() > end:
                    return
                time.sleep(0 if outcome else 0.2)
        except (OSError, http.client.HTTPException):
            outcomes.append("closed")

    threads = [threading.Thread(target=work, args=(number,), daemon=True) for number in range(count)]
    for thread in threads:
        thread.start()
    while any(thread.is_alive() for thread in threads):
        peak = max(peak, *map(resident_mebibytes, pids))
        time.sleep(0.2)
    counts = dict(collections.Counter(outcomes))
    print(f"  {part.name}: {count} clients, {name}, {seconds} s: {counts}, at most {peak} MiB", flush=True)
    for node in nodes:
        require((state := node.facts()["State"])["Running"], f"{node.names} has not survived {name}: {state}")
        node.wait_until_ready()
    part.check(f"{name} makes progress", "served" in counts, counts)
    # Version 1 of control groups does not count sockets, but version 2 does.
    part.check(f"{name} fits with its sockets", 0 < peak < 256, peak)


def memory(part, engine):
    node = engine.start("small", *LIMIT, HISTORY="on")
    node.wait_until_ready()
    crowd(part, [node], "SET", redis_set, 60)
    etcd_put = functools.partial(grpc_put, method="/etcdserverpb.KV/Put")
    for name, client in {"GET": redis_get, "HTTP": http_set, "gRPC": grpc_put, "etcd": etcd_put,
                         "Produce": kafka_produce, "Fetch": kafka_fetch}.items():
        crowd(part, [node], name, client, 10)
    crowd(part, [node], "SET of 4 MB", functools.partial(redis_set, value=VALUE * 4), 10, CLIENTS // 4)
    engine("kill", "small")
    engine("start", "small")
    node = Container(engine, "small")
    node.wait_until_ready()


def replicas(part, engine):
    engine("network", "create", "small")
    names = ["small1", "small2", "small3"]
    peers = ",".join(f"{name}:9092" for name in names)
    nodes = [engine.start(name, *LIMIT, "--network=small", ID=name, ADVERTISE=name, PEERS=peers) for name in names]
    for node in nodes:
        node.wait_until_ready()
    crowd(part, nodes, "SET", redis_set, 30)
