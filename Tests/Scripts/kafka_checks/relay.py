"""Carries the traffic between the nodes of a cluster, so that a check can cut one off while clients still reach it."""
import contextlib
import os
import pathlib
import socket
import struct
import threading
from typing import Any

from harness import HOST, Cluster, Node

# Where the relays for clients listen, each on its node's port.
CLIENT_HOST: str = "127.0.0.2"
NETLINK_SOCK_DIAG, SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST = 4, 20, 1


def _far_inode(connection: socket.socket) -> int:
    """The inode of the other end's socket, by sock_diag(7). Reading /proc/net/tcp takes longer than a peer waits."""
    (far_host, far_port), (host, port) = connection.getpeername(), connection.getsockname()
    request = struct.pack("=BBxxi", socket.AF_INET, socket.IPPROTO_TCP, -1) + struct.pack(
        "!HH16s16s4xq", far_port, port, socket.inet_aton(far_host), socket.inet_aton(host), -1)
    with socket.socket(socket.AF_NETLINK, socket.SOCK_DGRAM, NETLINK_SOCK_DIAG) as kernel:
        kernel.send(struct.pack("=IHH8x", 16 + len(request), SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST) + request)
        answer = kernel.recv(1024)
    if struct.unpack_from("=H", answer, 4)[0] != SOCK_DIAG_BY_FAMILY:
        raise ConnectionError("the other end is gone")
    return struct.unpack_from("=I", answer, 84)[0]


class Relays:
    """One relay before each node's peer port. Make it before the nodes start.

    With `for_clients` the nodes also send their clients to relays, so that a client's process can be cut off.
    """

    def __init__(self, cluster: Cluster, for_clients: bool = False) -> None:
        self._links: dict[Any, threading.Event] = {node: threading.Event() for node in cluster.nodes}
        self._cut_links: dict[frozenset[Node], threading.Event] = {}
        self._listeners: list[socket.socket] = []
        self.heal()
        for node in cluster.nodes:
            address, port = node.address("grpc"), node.ports["grpc"]
            if for_clients:
                address = self._listen((CLIENT_HOST, port), port, [])
            node.flags += ["--advertise", f"{address},peers={self._listen((HOST, 0), node.ports['peers'], [node])}"]

    def add(self, client: Any) -> None:
        """Makes a client known before it starts. Like a node, it has `process` and `is_running`."""
        link = threading.Event()
        link.set()
        self._links = self._links | {client: link}

    def cut(self, end: Any) -> None:
        """Keeps the bytes of a node or a client until `heal`."""
        self._links[end].clear()

    def cut_link(self, one: Node, other: Node) -> None:
        """Keeps the bytes between two nodes until `heal`."""
        self._cut_links.setdefault(frozenset([one, other]), threading.Event()).clear()

    def heal(self) -> None:
        for link in [*self._links.values(), *self._cut_links.values()]:
            link.set()

    def close(self) -> None:
        self.heal()
        for listener in self._listeners:
            listener.shutdown(socket.SHUT_RDWR)
            listener.close()

    def _listen(self, address: tuple[str, int], port: int, ends: list[Node]) -> str:
        self._listeners.append(listener := socket.create_server(address))
        threading.Thread(target=self._accept, args=[listener, port, ends], daemon=True).start()
        return "{}:{}".format(*listener.getsockname())

    def _dialer(self, connection: socket.socket, is_peer: bool) -> list[Any]:
        """The node or the known client whose process holds the other end."""
        name = f"socket:[{_far_inode(connection)}]"
        for end in [each for each in self._links if isinstance(each, Node) == is_peer and each.is_running()]:
            for path in pathlib.Path(f"/proc/{end.process.pid}/fd").iterdir():
                with contextlib.suppress(OSError):
                    if os.readlink(path) == name:
                        return [end]
        if is_peer:
            raise ConnectionError("no node holds the connection")
        return []

    def _accept(self, listener: socket.socket, port: int, ends: list[Node]) -> None:
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self._serve, args=[listener.accept()[0], port, ends], daemon=True).start()

    def _serve(self, near: socket.socket, port: int, ends: list[Node]) -> None:
        with contextlib.suppress(OSError), near, socket.create_connection((HOST, port)) as far:
            ends = self._dialer(near, is_peer=bool(ends)) + ends
            back = threading.Thread(target=self._copy, args=[far, near, ends], daemon=True)
            back.start()
            self._copy(near, far, ends)
            back.join()

    def _copy(self, source: socket.socket, target: socket.socket, ends: list[Any]) -> None:
        with contextlib.suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while chunk := source.recv(1 << 16):
                for end in ends:
                    self._links[end].wait()
                if link := self._cut_links.get(frozenset(ends)):
                    link.wait()
                target.sendall(chunk)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)
