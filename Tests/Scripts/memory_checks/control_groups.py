"""Control groups of version 1 or 2 that limit the memory of one node each. It never changes a group that it found."""
import contextlib
import os
import pathlib
import re
from collections.abc import Iterator

from harness import Failure, Node

ADVICE: str = "see Tests/Scripts/check-memory --help"


def parent_folder() -> pathlib.Path:
    """The group that MEMORY_CGROUP names, or else that of this process."""
    if named := os.environ.get("MEMORY_CGROUP"):
        return pathlib.Path(named)
    lines = [line.split(":", 2) for line in pathlib.Path("/proc/self/cgroup").read_text().splitlines()]
    paths = {controller: path for _, controllers, path in lines for controller in controllers.split(",")}
    is_first_version = "memory" in paths
    own = pathlib.Path(paths.get("memory" if is_first_version else "", "/"))
    for line in pathlib.Path("/proc/self/mountinfo").read_text().splitlines():
        (root, point), (kind, *_, options) = line.split()[3:5], line.partition(" - ")[2].split()
        has_memory = kind == "cgroup" and "memory" in options.split(",") if is_first_version else kind == "cgroup2"
        if has_memory and own.is_relative_to(root):
            return point / own.relative_to(root)
    raise Failure(f"no control group of memory is mounted; {ADVICE}")


class ControlGroup:
    def __init__(self, folder: pathlib.Path) -> None:
        self._folder: pathlib.Path = folder
        self._is_first_version: bool = (folder / "memory.limit_in_bytes").exists()

    def set_limit(self, limit_bytes: int) -> None:
        """Also forbids swapping, which would hide a node that is too large."""
        if self._is_first_version:
            limit = "memory.limit_in_bytes"
            others = {"memory.memsw.limit_in_bytes": limit_bytes, "memory.swappiness": 0}
        else:
            limit, others = "memory.max", {"memory.swap.max": 0}
        if not (self._folder / limit).exists():
            raise Failure(f"the groups below {self._folder.parent} have no memory controller; {ADVICE}")
        for name, value in {limit: limit_bytes, **others}.items():
            if (self._folder / name).exists():
                (self._folder / name).write_text(str(value))

    @property
    def entry(self) -> list[str]:
        """Runs the command that follows inside the group."""
        return ["sh", "-c", 'echo $$ >"$0" && exec "$@"', str(self._folder / "cgroup.procs")]

    @property
    def kills(self) -> int:
        """How many processes the kernel has killed for lack of memory."""
        events = self._folder / ("memory.oom_control" if self._is_first_version else "memory.events")
        return sum(map(int, re.findall(r"^oom_kill (\d+)", events.read_text(), re.M)))


@contextlib.contextmanager
def limited(node: Node, limit_bytes: int) -> Iterator[ControlGroup]:
    """Each start of the node is inside a new group. The end of the block kills the node and removes the group."""
    folder = parent_folder() / f"strata-{os.getpid()}-{node.name}"
    with contextlib.ExitStack() as stack:
        try:
            folder.mkdir()
            stack.callback(folder.rmdir)
            group = ControlGroup(folder)
            group.set_limit(limit_bytes)
        except OSError as error:
            raise Failure(f"can't make a control group with a memory limit: {error}; {ADVICE}") from None
        stack.callback(node.kill)
        node.entry = group.entry
        yield group
