"""New connections to a secured node, with and without credentials."""
from harness import PASSWORD, Failure, Node, fresh_source
from harness.resp import command
from kafka_checks import messages
from security_checks.clients import Caller, connect

from .client import KEY, Case, Client, named

# `PasswordChecks.cachedMax`.
ADDRESSES_REMEMBERED: int = 16_384


def fill_password_cache(node: Node) -> None:
    """A node remembers each address that gave a right password, up to a bound. Only growth past it is a leak."""
    context = node.cluster.context()
    for _ in range(ADDRESSES_REMEMBERED):
        with connect(node, "resp", Caller(is_plain=True), fresh_source()) as plain:
            with context.wrap_socket(plain, server_hostname=plain.getpeername()[0]) as connection:
                connection.sendall(f'AUTH admin "{PASSWORD}"\r\n'.encode())
                if (answer := connection.recv(256)) != b"+OK\r\n":
                    raise Failure(f"{node.name} answers a right password with {answer!r}")


def sign_in(client: Client) -> None:
    """RESP and Kafka sign in before the first request of a connection."""
    with client.another() as other:
        other.resp(command("GET", KEY))
        other.http("GET", f"/v1/kv/{KEY}")
        other.rpc("KeyValue.Get", key=KEY.encode())
        other.kafka(messages.describe_cluster())


def no_credentials(client: Client) -> None:
    sign_in(Client(client.node, None, client.note))


CASES: list[Case] = named(sign_in, no_credentials)
