"""The kinds of jobs that tiers and parts consist of."""
import dataclasses
import os
import pathlib
import re
import shlex
import subprocess
from collections.abc import Collection, Sequence

from .schedule import Job, Lane

IS_ROOT = os.geteuid() == 0
#: Without root, suites share one network, in which they would take each other's ports.
WAITS_MAX = len(os.sched_getaffinity(0)) + 1 if IS_ROOT else 1
#: The folder of this checkout's build.
BUILD = f".build/{os.environ.get('CONFIGURATION', 'release')}"
TESTS = f"{BUILD}/strataPackageTests.xctest --testing-library swift-testing"
#: The tests that CI runs with asserts. They need the engine and the request layer, which are built a second time.
CHECKED_TARGETS = ("SimulationTests", "WholeClusterTests")
EXCLUSIVE_SUITE = re.compile(r"@Suite\(\s*\.exclusive\b[^{]*?\b(?:struct|class) (\w+)")
#: These begin first, so that none of them is left over at the end.
LONGEST_SUITES = re.compile(r"/(Absence|Membership|RunningCluster|Cluster|ReturningFollower|Snapshot)")


def build(*products: str, needs: Sequence[Job] = (), variables: str = "") -> Job:
    """`Programs` stands for Server and LoadGen."""
    line = "\n".join(
        f"{variables} Scripts/build --{'target' if name == 'Programs' else 'product'} {name}" for name in products)
    return Job(f"build {', '.join(products)}", Lane.BUILD, line, needs, minutes_max=180)


def checked_build(product: str, *needs: Job) -> Job:
    """Builds into .build/debug, with asserts. Of the tests it has only those of `CHECKED_TARGETS`."""
    variables = f"CONFIGURATION=debug INCREMENTAL=no TEST_TARGETS={','.join(CHECKED_TARGETS)}"
    return dataclasses.replace(build(product, needs=needs, variables=variables), name=f"build {product} with asserts")


def checked_tests(name: str, pattern: str, *needs: Job, variables: str = "") -> Job:
    """The tests of `checked_build` whose names match."""
    line = f"{variables} .build/debug/strataPackageTests.xctest --testing-library swift-testing"
    return Job(f"{name}, with asserts", Lane.COMPUTE, f"{line} --filter {shlex.quote(pattern)}", needs, 180)


def command(line: str, lane: Lane, *needs: Job, minutes_max: int = 30) -> Job:
    """A job that is named after its line."""
    return Job(re.sub(r"'[^']*/[^']*'|\S*/Server\b ?|\S*/", "", line).strip(), lane, line, needs, minutes_max)


def check(name: str, programs: str, options: str, *needs: Job, lane: Lane = Lane.WAIT, places: int = 3) -> Job:
    """One of Tests/Scripts/check-*. Most of them run three of their own parts at once."""
    line = f"Tests/Scripts/check-{name} {shlex.quote(programs + '/Server')} {options}"
    return Job(f"check-{name} {options}".strip(), lane, line, needs, minutes_max=60, places=places)


def tests(name: str, lane: Lane, pattern: str, *needs: Job, variables: str = "", options: str = "") -> Job:
    """The Swift tests whose names match, in one process. As root, those that wait get a network of their own."""
    network = "unshare --net bash -c 'ip link set lo up && exec \"$@\"' bash" if IS_ROOT and lane is Lane.WAIT else ""
    return Job(name, lane, f"{variables} {network} {TESTS} --filter {shlex.quote(pattern)} {options}", needs, 60)


def split(listed: Sequence[str], exclusive: Collection[str]) -> tuple[list[str], list[str]]:
    """Returns the exclusive suites that hold some of the tests directly, and the other tests."""
    found, others = set(), []
    for test in listed:
        if (path := re.match(r"([\w./]*[./](\w+))/\w+\(", test)) and path[2] in exclusive:
            found.add(path[1])
        else:
            others.append(test)
    return sorted(found, key=lambda suite: (not LONGEST_SUITES.search(suite), suite)), others


def suites(name: str, pattern: str, *needs: Job, variables: str = "", only: str = "") -> Job:
    """Gives each exclusive suite among the matching tests a process, since they mostly wait. The rest shares one.

    `only` chooses among the exclusive suites by their own names.
    """
    def jobs() -> list[Job]:
        exclusive = {name for file in pathlib.Path("Tests").glob("*Tests/**/*.swift")
                     for name in EXCLUSIVE_SUITE.findall(file.read_text())}
        listed = subprocess.run([*TESTS.split(), "--list-tests"], capture_output=True, text=True, timeout=300)
        found, others = split([test for test in listed.stdout.splitlines() if re.search(pattern, test)], exclusive)
        # This pattern leaves out the suites inside a suite.
        own = {suite: re.escape(suite) + r"/\w+\(" for suite in found}
        made = [tests(re.sub(r".*/", "", suite), Lane.WAIT, "^" + own[suite], variables=variables)
                for suite in found if re.search(only, re.split(r"[./]", suite)[-1])]
        if others:
            skip = "--skip " + shlex.quote(f"^({'|'.join(own.values())})") if own else ""
            shared = tests(f"{name}: shared suites", Lane.COMPUTE, pattern, variables=variables, options=skip)
            # At a low priority, the jobs beside them would use up these suites' time limits.
            made.insert(0, dataclasses.replace(shared, lane=Lane.WAIT, places=2))
        return made or [Job(name, Lane.WAIT, "echo 'no suite has such a name'; false")]

    return Job(f"list {name}", Lane.WAIT, f"{TESTS} --list-tests >/dev/null", needs, places=0, then=jobs)
