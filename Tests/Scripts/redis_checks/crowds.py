"""Scripts and long reads beside many other keys and writers, and scripts that need much memory for a moment."""
import concurrent.futures
import hashlib
import json
import threading
import time

from harness import Node, Part
from harness.resp import Connection, Reply, command

from . import servers
from .applications import equal

# More than one entry may walk or delete.
KEYS: int = 70_000
DELETE_BY_PATTERN: str = "return redis.call('DEL', unpack(redis.call('KEYS', ARGV[1])))"
NESTED: str = """
local function nest(depth) return depth == 0 and 'end' or (('x'):gsub('x', function() return nest(depth - 1) end)) end
return nest(tonumber(ARGV[1]))"""


def crowds(part: Part) -> None:
    with servers.strata(part, 1) as (node,), Connection(node.ports["resp"]) as client:
        for check in (_memory, _script_in_multi, _delete_by_pattern, _mass_expiry):
            part.step(check, node, client)


def _set_all(client: Connection, count: int, *options: object) -> None:
    for first in range(0, count, 1000):
        client.pipeline([command("SET", f"other:{number}", 1, *options) for number in range(first, first + 1000)])


def _memory(part: Part, _: Node, client: Connection) -> None:
    equal(part, "cjson.decode of 0.9 MB",
          client.call("EVAL", "return #cjson.decode(ARGV[1])", 0, json.dumps([0] * 450_000, separators=",:")),
          Reply(":", 450_000))
    equal(part, "60 nested callbacks of gsub", client.call("EVAL", NESTED, 0, 60), Reply("$", b"end"))


def _script_in_multi(part: Part, _: Node, client: Connection) -> None:
    digest = hashlib.sha1(b"return 7").hexdigest()
    found = client.pipeline([command(*words) for words in (
        ["MULTI"], ["SCRIPT", "EXISTS", digest], ["SCRIPT", "LOAD", "return 7"], ["EVALSHA", digest, 0],
        ["SCRIPT", "FLUSH"], ["EVALSHA", digest, 0], ["EXEC"])])[-1].value
    equal(part, "SCRIPT acts in its place inside MULTI", [found[0].value, found[2], found[4].kind],
          [[Reply(":", 0)], Reply(":", 7), "-"])


def _delete_by_pattern(part: Part, node: Node, client: Connection) -> None:
    def write() -> None:
        with Connection(node.ports["resp"]) as writer:
            while not done.is_set():
                writer.call("SET", f"other:{time.monotonic_ns() % (2 * KEYS)}", 1)

    _set_all(client, KEYS)
    done = threading.Event()
    client.pipeline([command("SET", f"user:{number}:page", 1) for number in range(10)])
    with concurrent.futures.ThreadPoolExecutor() as pool:
        writing = pool.submit(write)
        try:
            found = client.call("EVAL", DELETE_BY_PATTERN, 0, "*:page")
        finally:
            done.set()
        writing.result()
    equal(part, "a script deletes by pattern beside other keys and their writer", found, Reply(":", 10))


def _mass_expiry(part: Part, _: Node, client: Connection) -> None:
    """All keys are written again until their common deadline is still ahead at the end."""
    seconds, deadline = 1.0, 0.0
    while time.time() >= deadline:
        client.call("FLUSHALL")
        client.call("SET", "live", 1)
        seconds *= 2
        deadline = time.time() + seconds
        _set_all(client, 2 * KEYS, "PXAT", int(deadline * 1000))
    time.sleep(max(deadline - time.time(), 0) + 0.005)
    live = Reply("$", b"live")
    equal(part, "KEYS and RANDOMKEY just after many keys have expired",
          [client.call("KEYS", "*"), client.call("RANDOMKEY")], [Reply("*", [live]), live])
