"""Cuts a node off from its peers without root."""
import contextlib
import select
import socket
import socketserver
import threading

from .nodes import Node
from .ports import HOST, free_port


class Relay(socketserver.ThreadingTCPServer):
    """Stands before a node's peer port. Once it is cut, it drops all bytes."""

    daemon_threads = True

    def __init__(self, node: Node) -> None:
        super().__init__((HOST, free_port()), socketserver.BaseRequestHandler)
        self.node, self.is_cut = node, False
        node.flags += ["--advertise", f"{node.address('grpc')},peers={HOST}:{self.server_address[1]}"]
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()

    def finish_request(self, request: socket.socket, _: object) -> None:
        with contextlib.suppress(OSError), socket.create_connection((HOST, self.node.ports["peers"])) as target:
            other = {request: target, target: request}
            for side in other:
                side.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := (side := select.select(other, [], [])[0][0]).recv(65536):
                if not self.is_cut:
                    other[side].sendall(data)
