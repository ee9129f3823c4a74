"""The routes of the HTTP API and of the console."""
from typing import Any

from harness import PASSWORD

from .client import KEY, TOPIC, VALUE, Case, Client, case, fresh, named

REPORT: str = "report.html"
PAIR: dict[str, str] = {"key": KEY, "value": VALUE}
READS: list[str] = [
    "/", "/cluster", f"/get?key={KEY}", "/hash?group=controller", "/health", "/healthz", "/metrics", "/readyz",
    "/status", f"/v1/kv?prefix={KEY}", f"/v1/kv/{KEY}", "/v1/leases", "/version"]
CONSOLE: list[str] = ["groups", f"keys?prefix={KEY}", f"records?topic={TOPIC}", f"report?name={REPORT}", "reports",
                      f"topics?topic={TOPIC}"]
# The method, the path, and perhaps a body.
REQUESTS: list[tuple[Any, ...]] = [
    *((method, path) for path in READS for method in ("GET", "HEAD")),
    *(("GET", f"/console/{path}") for path in CONSOLE),
    *((method, f"/put?key={KEY}&val={VALUE}") for method in ("GET", "POST", "PUT")),
    *((method, "/increment", {"key": "count"}) for method in ("POST", "PUT")),
    ("POST", "/get", {"key": KEY}), ("POST", "/set", PAIR), ("PUT", f"/v1/kv?key={KEY}&ttl=1h", VALUE),
    ("PUT", f"/v1/kv/{KEY}", VALUE), ("POST", "/cluster/members", {"name": "node1", "role": "voter"}),
    ("POST", "/cluster/transfer", {"to": "node1", "group": "controller"}),
    ("POST", "/cluster/throttle", {"bytesPerSecond": 1 << 20}), ("DELETE", "/cluster/throttle"),
    ("POST", "/v1/txn", {"if": [PAIR], "then": [{"op": "get", "key": KEY}, {"op": "put", **PAIR}]})]
# After the body there may be header fields.
REFUSED: list[tuple[Any, ...]] = [
    ("PATCH", "/set", PAIR), ("POST", "/increment", {"key": KEY}), ("DELETE", "/cluster/members/missing"),
    ("PUT", f"/v1/kv/{KEY}", VALUE, {"If-None-Match": "*"}), ("PUT", f"/v1/kv/{KEY}?lease=404", VALUE),
    ("GET", f"/v1/kv/{KEY}?revision=999999999"), ("GET", "/console/records?topic=missing"),
    ("POST", "/set", PAIR, {"Origin": "http://other.example"}), ("POST", "/set", {"key": VALUE * 5, "value": ""}),
    ("GET", "/hash?group=partition-999999"), ("POST", "/console/topics", {"name": TOPIC}),
    ("POST", "/v1/leases/404/renew")]
DELETES: list[tuple[str, str]] = [
    ("POST", "/delete?key="), ("DELETE", "/delete?key="), ("DELETE", "/v1/kv/"), ("DELETE", "/v1/kv?prefix=")]


def refuse_and_drop(client: Client, method: str, path: str, body: object = None) -> None:
    client.http(method, f"{path.partition('?')[0]}?{fresh()}={VALUE}", body)
    if isinstance(body, dict):
        client.http(method, path, '{"key":"' + VALUE)
    client.drop("http", client.http_bytes(method, path, body))


def delete(client: Client, method: str, path: str) -> None:
    key = fresh()
    client.http("PUT", f"/v1/kv/{key}", VALUE)
    client.http(method, path + key)


def watch(client: Client, path: str) -> None:
    key = fresh()
    with client.http_stream("GET", path + key):
        client.http("PUT", f"/v1/kv/{key}", VALUE)
        client.http("DELETE", f"/v1/kv/{key}")
    client.drop("http", client.http_bytes("GET", path + key))


def console_events(client: Client) -> None:
    with client.http_stream("GET", "/console/events"):
        pass


def console_topic(client: Client) -> None:
    name = fresh()
    client.http("POST", "/console/topics", {"name": name, "partitions": 1})
    client.rpc("Admin.DeleteTopic", name=name)


def session(client: Client) -> None:
    number = client.http("POST", "/session").get("client")
    for _ in range(2):
        client.http("PUT", f"/v1/kv/{KEY}?client={number}&sequence=1", VALUE)
    client.http("DELETE", f"/session?client={number}")


def lease(client: Client) -> None:
    number = client.http("POST", "/v1/leases", {"ttl": 900}).get("id")
    client.http("PUT", f"/v1/kv/{fresh()}?lease={number}", VALUE)
    for method, end in (("POST", "/renew"), ("GET", "?keys=true"), ("HEAD", ""), ("DELETE", "")):
        client.http(method, f"/v1/leases/{number}{end}")


def compaction(client: Client) -> None:
    client.http("POST", "/v1/compact", {"revision": client.http("PUT", f"/v1/kv/{KEY}", VALUE).get("revision")})


def unknown_path(client: Client) -> None:
    client.http("POST", f"/{fresh()}", VALUE)


def users_and_roles(client: Client) -> None:
    name = fresh()
    client.http("PUT", f"/roles/{name}", {"permissions": [f"read:key:{name}"]})
    client.http("POST", "/users", {"name": name})
    client.http("PATCH", f"/users/{name}", {"roles": [name]})
    token = client.http("POST", f"/users/{name}/tokens", {})
    client.http("GET", "/whoami", headers={"authorization": f"Bearer {token.get('token', client.caller.token)}"})
    for path in (f"/users/{name}/tokens/{token.get('id')}", f"/users/{name}", f"/roles/{name}"):
        # The second one is refused.
        client.http("DELETE", path)
        client.http("DELETE", path)


def each(prefix: str, function: Any, requests: list[tuple[Any, ...]]) -> list[Case]:
    return [case(f"{prefix}{request[0]} {request[1][:40]}", function, *request) for request in requests]


CASES: list[Case] = [
    *each("", Client.http, REQUESTS), *each("refused ", Client.http, REFUSED), *each("", delete, DELETES),
    *each("refused and dropped ", refuse_and_drop, [request for request in REQUESTS if request[0] != "HEAD"]),
    *(case(f"GET {path}", watch, path) for path in ("/v1/watch/", "/v1/watch?prefix=")),
    *named(console_events, console_topic, session, lease, compaction, unknown_path),
    case("malformed", Client.drop, "http", f"GET /{VALUE} HTTP/1.1\r\n\0\r\n\r\n".encode())]
USER_CASES: list[Case] = named(users_and_roles) + each("", Client.http, [
    *((method, path) for path in ("/roles", "/users", "/whoami") for method in ("GET", "HEAD")),
    ("POST", "/bootstrap", {"token": "a token that is wrong", "name": "admin", "password": PASSWORD})])
