"""Compares the requests that were served with Tests/Interfaces, and with the APIs that Kafka's listener advertises."""
import re
from collections.abc import Iterable

from harness import ROOT
from security_checks.etcd_requests import OWN_METHODS, PATHS

# A single node serves these once or never, so it is enough that they are sent.
ONLY_REFUSED: tuple[str, ...] = ("CONFIG SET", "/bootstrap POST", "/cluster/members/* DELETE", "strata.v1.Peer/",
                                 "SCRIPT KILL", "Kafka's API 30", "Kafka's API 31",  # CreateAcls and DeleteAcls
                                 "Kafka's API 76")  # ShareGroupHeartbeat


def listed(name: str) -> list[str]:
    return (ROOT / "Tests/Interfaces" / name).read_text().splitlines()


class Coverage:
    def __init__(self, parts: Iterable["Coverage"] = ()) -> None:
        """Begins with all that these others have noted."""
        self._sent: set[str] = set()
        self._served: set[str] = set()
        self._expected: set[str] = {
            *listed("resp.txt"), *listed("routes.txt"),
            *(line.partition("(")[0] for line in listed("protos.txt") if " returns " in line),
            *(f"/v3/{PATHS.get(method, method)} POST" for method in OWN_METHODS)}
        for part in parts:
            self._sent |= part._sent
            self._served |= part._served
            self._expected |= part._expected

    def expect_kafka(self, keys: Iterable[int]) -> None:
        self._expected |= {f"Kafka's API {key}" for key in keys}

    def note(self, name: str, is_served: bool) -> None:
        # Fresh names and ids would fill the sets.
        name = re.sub(r"\d{4,}", "0", name[:200])
        self._sent.add(name)
        if is_served:
            self._served.add(name)

    def missing(self) -> list[str]:
        def is_covered(name: str) -> bool:
            pattern = re.compile(re.escape(name).replace(r"\*\*", ".+").replace(r"\*", "[^/]+"))
            return any(map(pattern.fullmatch, self._sent if name.startswith(ONLY_REFUSED) else self._served))
        return sorted(name for name in self._expected if not is_covered(name))
