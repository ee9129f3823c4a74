"""What an operator sees in Redis's tools, with clients on several event loops."""
import contextlib
import pathlib
import re
import socket

import redis
from harness import HOST, WAIT_SECONDS, Node, Part
from harness.resp import Connection

from . import servers
from .applications import equal

CLIENTS: int = 300
SLOW_SCRIPT: str = "local t = os.clock() while os.clock() - t < 0.05 do end"


def operating(part: Part) -> None:
    with (servers.strata(part, 1, "--threads", "3", "--memory", "1GiB") as (node,),
          redis.Redis(HOST, node.ports["resp"], socket_timeout=WAIT_SECONDS, client_name="operator") as client):
        for check in (_clients, _greedy_client, _slow_log, _memory, _keep_alive):
            part.step(check, node, client)


def _clients(part: Part, node: Node, client: redis.Redis) -> None:
    with contextlib.ExitStack() as stack:
        others = [stack.enter_context(Connection(node.ports["resp"])) for _ in range(CLIENTS)]
        for number, other in enumerate(others):
            other.call("CLIENT", "SETNAME", f"worker-{number % 2}")
        equal(part, "CLIENT LIST", sorted(line["name"] for line in client.client_list() if "worker" in line["name"]),
              sorted(["worker-0", "worker-1"] * (CLIENTS // 2)))
        equal(part, "CLIENT INFO", client.client_info()["name"], "operator")
        equal(part, "CLIENT KILL by name", client.execute_command("CLIENT", "KILL", "NAME", "worker-1"), CLIENTS // 2)
        equal(part, "PING after it", [other.call("PING").kind for other in others], ["+", "closed"] * (CLIENTS // 2))
        address = client.client_list(client_id=[str(others[0].call("CLIENT", "ID").value)])[0]["addr"]
        equal(part, "CLIENT KILL by address", [client.client_kill(address), others[0].call("PING").kind],
              [True, "closed"])


def _greedy_client(part: Part, node: Node, client: redis.Redis) -> None:
    def is_listed() -> bool:
        return any(line["name"] == "greedy" and int(line["omem"]) for line in client.client_list())

    client.set("large", bytes(1_000_000))
    with socket.create_connection((HOST, node.ports["resp"])) as greedy:
        greedy.sendall(b"CLIENT SETNAME greedy\r\n" + b"GET large\r\n" * 2000)
        part.eventually("CLIENT LIST shows unread answers", is_listed)
        client.execute_command("CLIENT", "KILL", "NAME", "greedy")
        part.eventually("CLIENT KILL ends a client that reads nothing", lambda: not is_listed())


def _slow_log(part: Part, _: Node, client: redis.Redis) -> None:
    client.slowlog_reset()
    client.eval(SLOW_SCRIPT, 1, "report")
    (entry,) = client.slowlog_get()
    equal(part, "SLOWLOG GET", [entry["command"], entry["client_name"], entry["duration"] >= 50_000],
          [f"EVAL {SLOW_SCRIPT} 1 report".encode(), b"operator", True])
    equal(part, "SLOWLOG RESET", [client.slowlog_len(), client.slowlog_reset(), client.slowlog_len()], [1, True, 0])


def _memory(part: Part, node: Node, client: redis.Redis) -> None:
    def is_near_truth() -> bool:
        status = pathlib.Path(f"/proc/{node.process.pid}/status").read_text()
        (anonymous,) = re.findall(r"RssAnon:\s*(\d+)", status)
        return 0.5 < client.info("memory")["used_memory"] / (int(anonymous) << 10) < 1.1

    for first in range(0, 20_000, 500):
        client.mset({f"page:{number}": bytes(2000) for number in range(first, first + 500)})
    part.eventually("used_memory is near the memory of the process", is_near_truth)
    memory = client.info("memory")
    sizes = [memory[name] for name in ("used_memory", "used_memory_rss", "used_memory_peak", "maxmemory")]
    part.check("INFO's sizes ascend to the budget", sizes == sorted(sizes) and sizes[-1] == 1 << 30, sizes)


def _keep_alive(part: Part, node: Node, _: redis.Redis) -> None:
    def is_probed(port: int) -> bool:
        """In the kernel's table, state 01 is established, and timer 02 is keep-alive, in hundredths of a second."""
        rows = [line.split() for line in pathlib.Path("/proc/net/tcp").read_text().splitlines()]
        timers = [row[5].split(":") for row in rows if row[1].endswith(f":{port:04X}") and row[3] == "01"]
        return bool(timers) and all(kind == "02" and int(left, 16) <= 30_000 for kind, left in timers)

    for listener in ("resp", "grpc", "http"):
        with Connection(port := node.ports[listener]):
            part.eventually(f"a silent client of {listener} is probed within five minutes", lambda p=port: is_probed(p))
