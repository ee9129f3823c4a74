"""Decides whether Strata's answer equals etcd's. All fields, revisions, codes and error texts must be equal, except:
- the numbers of the cluster, the member and the term, which only have to be there;
- the time that a lease has left, which may differ by the time that the sequence has taken so far;
- the order of the leases, and of the keys of a lease;
- how a watch's events are grouped into responses, as long as no revision is split;
- the previous record of an event at the floor, which Strata may still have;
- which of its errors a request with several faults gets, such as an unknown lease and a missing key;
- what depends on the gateway that etcd was built with: the field `error`, and status 400 or 412 for code 9.
"""
import base64
import collections
import contextlib
import queue
import threading
import time

from harness import WAIT_SECONDS, Failure

from .api import Client, WatchStream, as_json, revision_of

FAILED_PRECONDITION: int = 9
NO_WATCH: int = -1


def normal(answer: dict) -> dict:
    answer = dict(answer)
    if "result" in answer:
        answer["result"] = normal(answer["result"])
    if "header" in answer:
        answer["header"] = {name: value if name == "revision" else "any" for name, value in answer["header"].items()}
    for name in {"keys", "leases"} & answer.keys():
        answer[name] = sorted(answer[name], key=str)
    if answer.get("error") == answer.get("message"):
        answer.pop("error", None)
    if (answer.get("code"), answer.get("status")) == (FAILED_PRECONDITION, 412):
        answer["status"] = 400
    return answer


def difference(expected: dict, found: dict, seconds: float = 0) -> str | None:
    expected, found = normal(expected), normal(found)
    if "grantedTTL" in expected and abs(int(expected["TTL"]) - int(found.get("TTL", 0))) <= seconds + 2:
        found["TTL"] = expected["TTL"]
    return first_difference(expected, found, "")


def first_difference(expected: object, found: object, path: str) -> str | None:
    if expected == found:
        return None
    if isinstance(expected, dict) and isinstance(found, dict) and ("code" in expected) == ("code" in found):
        name = next(name for name in {**expected, **found} if expected.get(name) != found.get(name))
        return first_difference(expected.get(name), found.get(name), f"{path}.{name}")
    if isinstance(expected, list) and isinstance(found, list):
        for index, pair in enumerate(zip(expected, found, strict=False)):
            if inner := first_difference(*pair, f"{path}[{index}]"):
                return inner
        common: int = min(len(expected), len(found))
        expected, found, path = expected[common:], found[common:], f"{path}[{common}:]"
    return f"{path or 'the answer'} is {str(found)[:300]}, not {str(expected)[:300]}"


def with_previous(event: dict, etcd: Client) -> dict:
    """An event of etcd with the `prev_kv` that its watch asked for, read from etcd if it is missing.

    On a busy machine, etcd's events from the past can lack it. Its code starts a watch before it notes that option.
    """
    if "kv" not in event or "prev_kv" in event or event["kv"].get("version") == "1":
        return event
    before: dict = etcd.call(
        "Range", key=base64.b64decode(event["kv"]["key"]), revision=int(event["kv"]["mod_revision"]) - 1)
    return {**event, "prev_kv": before["kvs"][0]} if "kvs" in before else event


class Watches:
    """One stream, and what each of its watches has reported: its creation, its events and its end."""

    def __init__(self, client: Client, is_reference: bool = False) -> None:
        self._client, self._is_reference = client, is_reference
        self.reports: dict[int, list[dict]] = collections.defaultdict(list)
        self.stream: WatchStream = WatchStream(client, 10 * WAIT_SECONDS)
        self._arrived: queue.SimpleQueue = queue.SimpleQueue()
        self._progress: int = 0
        self._floor: int = 0
        self._created: int | None = None
        # The fields of the last request to create a watch, and those of each watch.
        self._request: dict = {}
        self._fields: dict[int, dict] = {}
        # The revision of each watch's last event, unless its last response was a fragment.
        self._complete: dict[int, int] = {}
        threading.Thread(target=self._read, daemon=True).start()

    def create(self, fields: dict, floor: int) -> None:
        """A compacted watch is canceled at once, because etcd reports no progress while the stream has one."""
        self._created, self._floor, self._request = None, floor, fields
        self.stream.send(create_request=fields)
        self._until("a watch to be created", lambda: self._created is not None)
        if self._created != NO_WATCH and (fields.get("start_revision") or floor) < floor:
            self._until("a watch to be compacted", lambda: "canceled" in self.reports[self._created][-1])
            self.cancel(self._created)

    def cancel(self, watch: int) -> None:
        before: int = len(self.reports[watch])
        is_known: bool = before > 0 and self.reports[watch][-1].keys() - {"header", "watch_id"} != {"canceled"}
        self.stream.send(cancel_request={"watch_id": watch})
        self._until(f"watch {watch} to be canceled", lambda: not is_known or len(self.reports[watch]) > before)

    def catch_up(self, revision: int) -> None:
        """etcd ignores a request for progress while a watch is behind, so it is repeated."""
        self._progress = 0
        self._until(f"progress to revision {revision}", lambda: self._progress >= revision,
                    lambda: self.stream.send(progress_request={}))

    def catch_up_with(self, other: "Watches") -> None:
        """etcd 3.4 reports progress before the events. If the other side has reported too much, this gives up."""
        with contextlib.suppress(TimeoutError):
            self._until("", lambda: all(len(self.reports[watch]) >= len(reports)
                                        for watch, reports in other.reports.items()), seconds=WAIT_SECONDS / 10)

    def _until(self, what: str, condition, prompt=lambda: None, seconds: float = WAIT_SECONDS) -> None:
        deadline: float = time.monotonic() + seconds
        prompt()
        while not condition():
            if time.monotonic() > deadline:
                raise TimeoutError(f"waited {seconds} s for {what}")
            try:
                self._note(self._arrived.get(timeout=0.02))
            except queue.Empty:
                prompt()

    def _read(self) -> None:
        try:
            for response in self.stream.responses():
                self._arrived.put(as_json(response))
        except Failure as error:
            self._arrived.put(error)

    def _note(self, response: dict | Failure) -> None:
        if isinstance(response, Failure):
            raise response
        watch: int = int(response.get("watch_id", 0))
        if "events" in response:
            revisions: list[int] = [int(event["kv"]["mod_revision"]) for event in response["events"]]
            if revisions[0] <= self._complete.get(watch, 0) or revision_of(response) < revisions[-1]:
                self.reports[watch].append({"a split revision, or a header behind its events": response})
            self._complete[watch] = 0 if "fragment" in response else revisions[-1]
            if self._is_reference and self._fields[watch].get("prev_kv"):
                response["events"] = [with_previous(event, self._client) for event in response["events"]]
            for event in response["events"][:revisions.count(self._floor)]:
                event.pop("prev_kv", None)
            self.reports[watch] += response["events"]
        elif "created" in response or "canceled" in response:
            if "created" in response:
                self._created, self._fields[watch] = watch, self._request
            self._complete[watch] = 0
            if "compact_revision" in response:
                # etcd says 0, and Strata the store's revision.
                response["header"].pop("revision", None)
            self.reports[watch].append(normal(response))
        elif watch == NO_WATCH:
            self._progress = revision_of(response)
