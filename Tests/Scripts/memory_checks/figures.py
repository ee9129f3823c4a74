"""The memory of a node at one moment, as the kernel and the node's metrics give it, and the verdicts on it."""
import dataclasses
import pathlib
import re

from harness import WAIT_SECONDS, Node, Part

MIB: int = 1 << 20
GROWTH_MAX, UNCOUNTED_SHARE_MAX = 1.5, 0.2
SAMPLE: re.Pattern[str] = re.compile(r'^(strata_(?:memory|store_memory|malloc)_\w+(?:\{.*\})?) (\S+)$', re.M)
USE: re.Pattern[str] = re.compile(r'strata_memory_used_bytes\{use="(\w+)"\}')


def resident_bytes(node: Node) -> int:
    """The anonymous pages, which a kernel without swap can't take back. 0 for a node that has ended."""
    status = pathlib.Path(f"/proc/{node.process.pid}/status").read_text() if node.is_running() else ""
    return sum(map(int, re.findall(r"^RssAnon:\s+(\d+)", status, re.M))) << 10


@dataclasses.dataclass(frozen=True)
class Figures:
    resident: int
    samples: dict[str, float]

    @classmethod
    def read(cls, node: Node, seconds: float = WAIT_SECONDS) -> "Figures | None":
        answer = node.call("GET", "/metrics", seconds=seconds)
        samples = {name: float(value) for name, value in SAMPLE.findall(answer.text)}
        return cls(resident_bytes(node), samples) if samples else None

    @property
    def uses(self) -> dict[str, float]:
        """With the uncounted rest."""
        return {found[1]: value for name, value in self.samples.items() if (found := USE.fullmatch(name))}

    @property
    def malloc(self) -> float:
        return self.samples.get('strata_malloc_bytes{state="allocated"}', 0)

    @property
    def allocated(self) -> float:
        """Older releases report only their malloc."""
        return self.samples.get("strata_memory_allocated_bytes", self.malloc)

    @property
    def caches(self) -> float:
        return sum(self.samples.get(f'strata_store_memory_bytes{{use="{use}"}}', 0) for use in ("table", "cache"))

    @property
    def size(self) -> float:
        return self.resident - self.caches

    @property
    def rows(self) -> dict[str, float]:
        return self.uses | {"allocated": self.allocated, "  by malloc": self.malloc, "resident": self.resident,
                            "  caches": self.caches, "  the rest": self.size}


class History:
    """The figures of each node: `idle` before the load, at its `peak` of allocated bytes, and `after` the rest."""

    def __init__(self, nodes: list[Node]) -> None:
        self._figures: dict[Node, dict[str, Figures]] = {node: {} for node in nodes}
        self._resident_max: dict[Node, int] = dict.fromkeys(nodes, 0)

    def note(self, moment: str) -> None:
        for node, known in self._figures.items():
            if figures := Figures.read(node):
                known[moment] = figures

    def look_for_peaks(self) -> None:
        for node, known in self._figures.items():
            self._resident_max[node] = max(self._resident_max[node], resident_bytes(node))
            if (figures := Figures.read(node, seconds=2)) and figures.allocated >= known.get("peak", figures).allocated:
                known["peak"] = figures

    def show(self) -> None:
        columns = [(node.name, moment, figures.rows) for node, known in self._figures.items()
                   for moment, figures in known.items()]
        print(f"  {'MiB':12}", *(f"{name:>7}" for name, _, _ in columns))
        print(f"  {'':12}", *(f"{moment:>7}" for _, moment, _ in columns))
        for row in dict.fromkeys(row for _, _, rows in columns for row in rows):
            print(f"  {row:12}", *(f"{rows.get(row, 0) / MIB:7.1f}" for _, _, rows in columns))
        print("  most resident:", ", ".join(f"{node.name} {size // MIB}" for node, size in self._resident_max.items()),
              flush=True)

    def judge(self, part: Part, limit_bytes: int) -> None:
        for node, known in self._figures.items():
            if missing := {"idle", "peak", "after"} - known.keys():
                part.check(f"{node.name} gives its metrics", False, missing)
                continue
            before, after = known["idle"].size, known["after"].size
            part.check(f"{node.name} returns to {GROWTH_MAX} times its idle size", after <= GROWTH_MAX * before,
                       f"{before / MIB:.0f} MiB before the load, {after / MIB:.0f} after it")
            budget = known["idle"].samples.get("strata_memory_budget_bytes")
            part.check(f"the budget of {node.name} is its limit", budget == limit_bytes, budget)
            for moment, figures in known.items():
                counted = sum(size for use, size in figures.uses.items() if use != "uncounted")
                part.check(f"{node.name} counts what it has allocated ({moment})",
                           counted > 0 and abs(counted - figures.allocated) <= UNCOUNTED_SHARE_MAX * figures.allocated,
                           f"{counted / MIB:.0f} of {figures.allocated / MIB:.0f} MiB")
