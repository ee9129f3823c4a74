"""Cuts a node off from its peers without root."""
import contextlib
import functools
import os
import pathlib
import select
import socket
import socketserver
import threading
from typing import Any

from .nodes import Node
from .ports import HOST, free_port


class Relay(socketserver.ThreadingTCPServer):
    """Stands before a node's peer port. Once it is cut, it drops all bytes; else only those of `ignored`."""

    daemon_threads = True

    def __init__(self, node: Node) -> None:
        super().__init__((HOST, free_port()), socketserver.BaseRequestHandler)
        self.node, self.is_cut = node, False
        self.ignored: Node | None = None
        node.flags += ["--advertise", f"{node.address('grpc')},peers={HOST}:{self.server_address[1]}"]
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()

    def finish_request(self, request: Any, source: Any) -> None:
        # The search is slow, and nodes lengthen their timeouts after a slow answer. So it waits for the cut.
        is_from = functools.cache(lambda node: _has_port(node, source[1]))
        with contextlib.suppress(OSError), socket.create_connection((HOST, self.node.ports["peers"])) as target:
            other = {request: target, target: request}
            for side in other:
                side.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := (side := select.select(other, [], [])[0][0]).recv(65536):
                if not self.is_cut and not (self.ignored and is_from(self.ignored)):
                    other[side].sendall(data)


def _has_port(node: Node, port: int) -> bool:
    """Whether the node's process has a socket with this local port."""
    if not node.is_running():
        return False
    rows = [line.split() for line in pathlib.Path("/proc/net/tcp").read_text().splitlines()]
    sockets = {f"socket:[{row[9]}]" for row in rows if row[1].endswith(f":{port:04X}")}
    for link in pathlib.Path(f"/proc/{node.process.pid}/fd").glob("*"):
        with contextlib.suppress(OSError):
            if os.readlink(link) in sockets:
                return True
    return False
