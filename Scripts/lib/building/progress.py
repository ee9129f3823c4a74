"""Says how far a first build is: `progress.py PID ARGUMENT…`, where both are those of `swift build`.

SwiftPM counts files, and most files are small ones in C. This weighs each command of SwiftPM's plan by its usual cost.
A command is done once its output exists, so a build that only brings outputs up to date prints nothing.
"""
import argparse
import json
import os
import pathlib
import re
import sys
import time
from typing import NamedTuple

REPORT_SECONDS = 30
# Costs are about the seconds of one processor. Only their ratios matter.
COST_OF_CXX_FILE, COST_OF_OTHER_FILE, COST_OF_MODULE = 0.3, 0.03, 1.0
COST_OF_OWN_MEGABYTE, COST_OF_OTHER_MEGABYTE = 140.0, 45.0
COMMAND = re.compile(
    r'^  "[^\n]*":\n    tool: (\S+)\n    inputs: (\[.*\])\n    outputs: (\[.*\])\n(?:    description: .*\n)?'
    r'(?:    args: (.*))?', re.M)


class Command(NamedTuple):
    tool: str
    inputs: list[str]
    output: str
    arguments: str

    @property
    def module(self) -> str | None:
        return pathlib.Path(self.output).stem if self.output.endswith(".swiftmodule") else None

    def cost(self) -> float:
        if self.tool == "clang":
            return COST_OF_CXX_FILE if self.inputs[0].endswith(".cc") else COST_OF_OTHER_FILE
        if self.module is None:
            return 0
        sources = [name for name in self.inputs if name.endswith(".swift") and os.path.exists(name)]
        is_own = not any("/checkouts/" in name or "/Generated/" in name for name in sources)
        rate = COST_OF_OWN_MEGABYTE if is_own else COST_OF_OTHER_MEGABYTE
        is_optimized = re.findall(r'"-O(\w*)"', self.arguments)[-1:] != ["none"]
        return COST_OF_MODULE + sum(map(os.path.getsize, sources)) / 1e6 * rate / (1 if is_optimized else 3)


def needed(plan: str, goal: str) -> list[Command]:
    """The commands of a plan that lead to the nodes whose names match `goal`."""
    makers: dict[str, Command] = {}
    for tool, inputs, outputs, arguments in COMMAND.findall(plan):
        names = json.loads(outputs)
        main = next((name for name in names if name.endswith(".swiftmodule")), names[0])
        makers |= dict.fromkeys(names, Command(tool, json.loads(inputs), main, arguments))
    found: dict[str, Command] = {}
    waiting = [name for name in makers if re.fullmatch(goal, name)]
    while waiting:
        if (command := makers.get(waiting.pop())) and command.output not in found:
            found[command.output] = command
            waiting += command.inputs
    return list(found.values())


def report(costs: list[tuple[Command, float]], cost_at_start: float, seconds: float) -> str | None:
    """One line on what is done and what remains; None if nothing remains."""
    left = [(command, cost) for command, cost in costs if not os.path.exists(command.output)]
    cost_left = sum(cost for _, cost in left)
    if not left:
        return None
    text = f"** {1 - cost_left / sum(cost for _, cost in costs):.0%} built after {seconds / 60:.1f} min"
    if cost_left < 0.9 * cost_at_start:
        text += f", about {max(1, round(seconds * cost_left / (cost_at_start - cost_left) / 60))} min to go"
    modules = [command.module for command, _ in sorted(left, key=lambda pair: -pair[1]) if command.module]
    text += f"; left: {len(modules)} modules ({', '.join(modules[:3])}{', …' if len(modules) > 3 else ''})"
    files = len(left) - len(modules)
    return text + (f" and {files} files in C" if files else "")


def watch(plan: pathlib.Path, goal: str, parent: int) -> None:
    began = time.monotonic()
    costs: list[tuple[Command, float]] = []
    cost_at_start, next_report = 0.0, began + REPORT_SECONDS
    while os.getppid() == parent:
        time.sleep(0.2)
        if (now := time.monotonic()) < next_report:
            continue
        next_report = now + REPORT_SECONDS
        if not costs and plan.exists():
            costs = [(command, cost) for command in needed(plan.read_text(), goal) if (cost := command.cost())]
            cost_at_start = sum(cost for command, cost in costs if not os.path.exists(command.output))
        if line := report(costs, cost_at_start, now - began):
            # On a terminal, SwiftPM leaves the cursor behind a line that it draws again.
            print(("\r\033[K" if sys.stderr.isatty() else "") + line, file=sys.stderr, flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(add_help=False, allow_abbrev=False)
    for option in ("-c", "--product", "--target", "--scratch-path", "--package-path"):
        parser.add_argument(option)
    given = parser.parse_known_args(sys.argv[2:])[0]
    scratch = pathlib.Path(given.scratch_path or os.path.join(given.package_path or ".", ".build"))
    name = re.escape(given.product or given.target) if given.product or given.target else r"\w+(?<!Tests)"
    watch(scratch / f"{given.c}.yaml", rf"<{name}-[\w-]+-{given.c}\.(module|exe|test)>", int(sys.argv[1]))


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        pass
