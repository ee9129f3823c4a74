"""Remembers which parts of the release check a commit and its programs have passed."""
import hashlib
import pathlib
import re
import subprocess
from typing import NamedTuple


class Cost(NamedTuple):
    seconds: float = 0
    processor_seconds: float = 0


def said(*command: str | pathlib.Path) -> str:
    return subprocess.run(command, capture_output=True, text=True, timeout=60).stdout.strip()


class Passes:
    """A pass holds for one commit, and for programs that were built from it. Other programs must pass again."""

    def __init__(self, root: pathlib.Path, programs: pathlib.Path) -> None:
        self._root, self._programs = root, [programs / "Server", programs / "LoadGen"]
        self.commit = said("git", "-C", root, "rev-parse", "--short=12", "HEAD")
        self._digest = self._digest_now()
        self._folder = root / ".build/passes" / self.commit / self._digest[:12]

    def obstacle(self) -> str | None:
        """Why a pass would say nothing about the commit now."""
        if not self.commit or said("git", "-C", self._root, "status", "--porcelain"):
            return "the checkout has uncommitted changes"
        if said("git", "-C", self._root, "rev-parse", "--short=12", "HEAD") != self.commit:
            return "the checkout has moved to another commit"
        if self._digest_now() != self._digest:
            return "the programs have changed"
        for program in self._programs:
            built = re.search(r"\(commit (\S+)\)", said(program, "--version"))
            if not built or not self.commit.startswith(built[1]):
                return f"{program.name} was built from {built[1] if built else 'an unknown commit'}"
        return None

    def cost(self, part: str) -> Cost | None:
        """What the part took when it passed; None if it has not."""
        try:
            seconds, processor_seconds = map(float, (self._folder / part).read_text().split())
            return Cost(seconds, processor_seconds)
        except (OSError, ValueError):
            return None

    def record(self, part: str, cost: Cost | None) -> None:
        """None records a failure, which takes an earlier pass away."""
        if cost is None:
            (self._folder / part).unlink(missing_ok=True)
        else:
            self._folder.mkdir(parents=True, exist_ok=True)
            (self._folder / part).write_text(f"{cost.seconds:.0f} {cost.processor_seconds:.0f}\n")

    def _digest_now(self) -> str:
        whole = hashlib.sha256()
        for program in self._programs:
            with program.open("rb") as file:
                whole.update(hashlib.file_digest(file, "sha256").digest())
        return whole.hexdigest()
