"""The first tier, and what CI adds to it."""
from .jobs import BUILD, CHECKED_TARGETS, build, check, checked_build, checked_tests, command, suites
from .schedule import Job, Lane

FIRST_TIER = r"^(?!ClusterProcessTests\.|LongTests\.|TimeBoundTests\.|SimulationTests\.PlacementScale)"
# The engine's example needs no cluster. Its second run must find the log entry of the first.
EMBEDDED_EXAMPLE = f"""
rm -rf {BUILD}/embedded
{BUILD}/EmbeddedEngine {BUILD}/embedded
{BUILD}/EmbeddedEngine {BUILD}/embedded | grep -x '2: ada signed in'
rm -r {BUILD}/embedded"""


def first(programs: Job, tests: Job, pattern: str = FIRST_TIER) -> list[Job]:
    return [
        command("Scripts/format --lint", Lane.COMPUTE),
        command("Tests/Scripts/check-style", Lane.COMPUTE),
        command("Tests/Scripts/lint-python", Lane.COMPUTE),
        command("Tests/Scripts/check-performance", Lane.COMPUTE),
        command("Tests/Scripts/check-tiers", Lane.WAIT),
        Job("soundness", Lane.COMPUTE, f"Scripts/soundness --programs {BUILD}", [programs]),
        suites("the first tier", pattern, tests),
    ]


def first_tier() -> list[Job]:
    # The tests depend on the programs, so one plan builds all.
    built = build("strataPackageTests")
    return first(built, built)


def processes(only: str, *tests: Job, variables: str = "") -> Job:
    """The suites with real processes whose names match."""
    return suites("the tests with processes", r"^ClusterProcessTests\.", *tests, variables=variables, only=only)


def all_tier() -> list[Job]:
    """The checks from outside need only the programs, so they run while the rest is compiled."""
    programs = build("Programs")
    tests = build("strataPackageTests", needs=[programs])
    others = build("EventStream", "KeyValueStore", "EmbeddedEngine", "ParserFuzz", needs=[tests])
    # The engine and the front ends as they are released.
    released = build("HotPaths", "RaftCheck", needs=[others], variables="CONFIGURATION=release")
    checked = checked_build("strataPackageTests", released)
    raft = ".build/release/RaftCheck"
    return [
        # The simulations run below, with their asserts.
        *first(programs, tests, rf"{FIRST_TIER}(?!({'|'.join(CHECKED_TARGETS)})\.)"),
        check("security", BUILD, "", programs),
        *(check(name, BUILD, "--short", programs) for name in ("kafka", "redis", "etcd", "leaks", "full-disk", "lab")),
        *(check(name, BUILD, "", programs, places=1) for name in ("console", "http")),
        # Each query of Grafana's dashboards and each rule of Prometheus returns data from a cluster under load.
        Job("check-dashboards", Lane.WAIT, f"Tests/Scripts/check-dashboards --server {BUILD}/Server", [programs]),
        Job("soundness --self-test", Lane.COMPUTE, f"Scripts/soundness --programs {BUILD} --self-test", [programs]),
        command("Tests/Scripts/check-site", Lane.COMPUTE),
        processes(".", tests),
        Job("the engine's example", Lane.WAIT, EMBEDDED_EXAMPLE, [others]),
        checked_tests("whole clusters", r"^WholeClusterTests\.", checked, variables="STRATA_CLUSTER_SEEDS=200"),
        checked_tests("the other simulations", r"^SimulationTests\.(?!PlacementScale)", checked),
        # Each parser, of files and of bytes from sockets, reads damaged input for a second.
        command(f"{BUILD}/ParserFuzz", Lane.COMPUTE, others),
        # Hot functions stay free of reference counting, exclusivity checks and allocation; hot paths cost the same.
        *(Job(name, Lane.BUILD, f"CONFIGURATION=release {line}", [released]) for name, line in (
            ("hot-symbols", "Tests/Scripts/hot-symbols"), ("benchmarks --check", "Scripts/benchmarks --check"))),
        command(f"{raft} regressions --file Tests/Simulation/regressions.txt", Lane.COMPUTE, released),
        command(f"{raft} seeds --count 500 --events 10000", Lane.COMPUTE, released),
    ]
