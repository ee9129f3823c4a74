"""The loops in which users read or drain all keys page by page. Scripts/growth times them."""
import base64
import contextlib
import http.client
import json
import urllib.parse
from collections.abc import Callable, Iterator
from typing import Any

from harness import LONG_WAIT_SECONDS, Failure, Node, resp

PAGE = 100

#: Returns how many keys it has seen.
Loop = Callable[[], int]


@contextlib.contextmanager
def _calls(node: Node) -> Iterator[Callable[..., Any]]:
    """Requests over one connection: GET, or POST with fields. Bytes among them go as base64."""
    with contextlib.closing(http.client.HTTPConnection(node.address("http"), timeout=LONG_WAIT_SECONDS)) as connection:
        def call(path: str, **fields: object) -> Any:
            body = json.dumps(fields, default=lambda value: base64.b64encode(value).decode()) if fields else None
            connection.request("POST" if fields else "GET", path, body)
            answer = connection.getresponse()
            if answer.status != 200:
                raise Failure(f"{path}: {answer.status} {answer.read(200)!r}")
            return json.loads(answer.read())
        yield call


def scan(node: Node, deletes: bool = False) -> int:
    """With `deletes` it begins again after each page, as a queue's worker does."""
    seen, cursor = 0, b"0"
    with resp.Connection(node.ports["resp"]) as link:
        while True:
            cursor, page = (part.value for part in link.call("SCAN", cursor, "COUNT", PAGE).value)
            seen += len(page)
            if deletes and page:
                link.call("DEL", *(key.value for key in page))
                cursor = b"0"
            elif cursor == b"0":
                return seen


def listing(node: Node, query: str = "") -> int:
    seen, cursor = 0, ""
    with _calls(node) as call:
        while True:
            page = call(f"/v1/kv?limit={PAGE}{query}{cursor}")
            seen += len(page["records"])
            if "next" not in page:
                return seen
            cursor = "&cursor=" + urllib.parse.quote(page["next"])


def ranges(node: Node, revision: int = 0, deletes: bool = False) -> int:
    """etcd's Range. With `deletes` it asks for the first page again and again."""
    seen, start = 0, b"key"
    with _calls(node) as call:
        while True:
            page = call("/v3/kv/range", key=start, range_end=b"kez", limit=PAGE, revision=revision)
            seen += len(page.get("kvs", []))
            if "kvs" not in page:
                return seen
            last = base64.b64decode(page["kvs"][-1]["key"])
            if deletes:
                call("/v3/kv/deleterange", key=start, range_end=last + b"\0")
            else:
                start = last + b"\0"


def revision_of(node: Node) -> int:
    with _calls(node) as call:
        return int(call("/v3/kv/range", key=b"none")["header"]["revision"])


def compact(node: Node) -> None:
    with _calls(node) as call:
        call("/v3/kv/compaction", revision=revision_of(node), physical=True)
