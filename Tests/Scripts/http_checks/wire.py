"""Sends HTTP/1.1 byte for byte, and reads the answers of one connection in their order."""
import http.client
import socket

from harness import HOST, WAIT_SECONDS, Answer, Node


def request(line: str, *fields: str, body: str = "") -> str:
    length = [f"Content-Length: {len(body)}"] if body else []
    return "\r\n".join([f"{line} HTTP/1.1", "Host: localhost", *fields, *length, "", body])


class Connection:
    def __init__(self, node: Node, listener: str = "http") -> None:
        self.socket = socket.create_connection((HOST, node.ports[listener]), WAIT_SECONDS)
        self.input = self.socket.makefile("rb")

    def __enter__(self) -> "Connection":
        return self

    def __exit__(self, *_: object) -> None:
        self.input.close()
        self.socket.close()

    def send(self, text: str) -> None:
        self.socket.sendall(text.encode())

    def answer(self) -> Answer:
        """The status is 0 if the connection has ended. The body of a stream is left for `rest`."""
        if not (line := self.input.readline()):
            return Answer(0, "", {})
        headers = http.client.parse_headers(self.input)
        return Answer(int(line.split()[1]), self.input.read(int(headers.get("Content-Length", 0))).decode(), headers)

    def ask(self, text: str) -> Answer:
        self.send(text)
        return self.answer()

    def rest(self) -> str:
        return self.input.read().decode()


def ask(node: Node, text: str, listener: str = "http") -> Answer:
    with Connection(node, listener) as connection:
        return connection.ask(text)
