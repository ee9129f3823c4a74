"""A results folder of a release's LoadGen. The runs are far too short to measure anything; only their files count."""
import pathlib
import re

from .nodes import run

SMALL = ["--duration", "0.3", "--clients", "4"]


def write(loadgen: pathlib.Path, work: pathlib.Path) -> pathlib.Path:
    """Runs the suite. If the release has these commands, adds two runs that can be merged, and their comparison.

    It also adds a run with transactions, which has counts and checks of its own.
    """
    folder = work / "results"

    def call(*arguments: str) -> None:
        run([str(loadgen), *arguments, "--results", folder.name, "--seed", "1"], work)

    call("suite", "quick", *SMALL, "--partitions", "1", "--trials", "1", "--name", "suite")
    if re.search(r"\bmerge\b", run([str(loadgen), "--help"], work)):
        for name in ("first", "second"):
            call("run", "kv_write", *SMALL, "--keys", "100", "--warmup", "0.1", "--name", name)
        call("compare", "runs", *[path.name for path in sorted((folder / "runs").iterdir())[1:]])
    if re.search(r"\btransact\b", run([str(loadgen), "run", "--help"], work)):
        call("run", "transact", "--duration", "2", "--clients", "2", "--partitions", "2", "--name", "transact",
             "--warmup", "0.1")
    return folder
