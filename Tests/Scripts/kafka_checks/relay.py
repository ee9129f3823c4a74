"""Carries the traffic between the nodes of a cluster, so that a check can cut one off while clients still reach it."""
import contextlib
import os
import pathlib
import socket
import threading

from secured_cluster import HOST, Cluster, Node


class Relays:
    """One relay before each node's peer port. Make it before the nodes start."""

    def __init__(self, cluster: Cluster) -> None:
        self._links: dict[Node, threading.Event] = {node: threading.Event() for node in cluster.nodes}
        self._listeners: list[socket.socket] = []
        self.heal()
        for node in cluster.nodes:
            self._listeners.append(listener := socket.create_server((HOST, 0)))
            node.flags += ["--advertise", f"{node.address('grpc')},peers={HOST}:{listener.getsockname()[1]}"]
            threading.Thread(target=self._accept, args=[listener, node], daemon=True).start()

    def cut(self, node: Node) -> None:
        self._links[node].clear()

    def heal(self) -> None:
        for link in self._links.values():
            link.set()

    def close(self) -> None:
        self.heal()
        for listener in self._listeners:
            listener.shutdown(socket.SHUT_RDWR)
            listener.close()

    def _dialer(self, connection: socket.socket) -> Node:
        """The node whose process holds the other end."""
        ports = [f"{address[1]:04X}" for address in (connection.getpeername(), connection.getsockname())]
        rows = map(str.split, pathlib.Path("/proc/net/tcp").read_text().splitlines())
        names = {f"socket:[{row[9]}]" for row in rows if [row[1][-4:], row[2][-4:]] == ports}
        for node in filter(Node.is_running, self._links):
            for path in pathlib.Path(f"/proc/{node.process.pid}/fd").iterdir():
                with contextlib.suppress(OSError):
                    if os.readlink(path) in names:
                        return node
        raise ConnectionError("no node holds the connection")

    def _accept(self, listener: socket.socket, node: Node) -> None:
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self._serve, args=[listener.accept()[0], node], daemon=True).start()

    def _serve(self, near: socket.socket, node: Node) -> None:
        with contextlib.suppress(OSError), near, socket.create_connection((HOST, node.ports["peers"])) as far:
            ends = [self._dialer(near), node]
            back = threading.Thread(target=self._copy, args=[far, near, ends], daemon=True)
            back.start()
            self._copy(near, far, ends)
            back.join()

    def _copy(self, source: socket.socket, target: socket.socket, ends: list[Node]) -> None:
        with contextlib.suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while chunk := source.recv(1 << 16):
                for node in ends:
                    self._links[node].wait()
                target.sendall(chunk)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)
