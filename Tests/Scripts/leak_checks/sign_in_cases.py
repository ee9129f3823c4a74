"""New connections to a secured node, with and without credentials."""
from kafka_checks import messages
from redis_checks.wire import command

from .client import KEY, Case, Client, named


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
