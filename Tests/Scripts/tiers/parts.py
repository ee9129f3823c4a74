"""The parts of the release check. Docs/Internals/Testing.md says what each holds."""
import dataclasses
import shlex
from collections.abc import Sequence

from .jobs import BUILD, build, check, checked_build, checked_tests, command, suites, tests
from .schedule import Job, Lane
from .tiers import processes


def parts(programs: str) -> dict[str, list[Job]]:
    """The jobs of each part, for the folder with Server and LoadGen. Test programs are built from this checkout."""
    folder = shlex.quote(programs)
    given = f"PROGRAMS={folder}"
    suite, raft = build("strataPackageTests"), build("RaftCheck")
    simulations, fuzzer = checked_build("strataPackageTests"), checked_build("ParserFuzz")
    older = Job("the last release", Lane.BUILD, "Scripts/build-release", minutes_max=180)

    def long(name: str, pattern: str) -> Job:
        return checked_tests(name, pattern, simulations, variables="TEST_TIER=long")

    def checks(*names: str, places: int = 3) -> list[Job]:
        return [check(name.partition(" ")[0], programs, name.partition(" ")[2], places=places) for name in names]

    found: dict[str, Sequence[Job]] = {
        "timing": [
            Job("LoadGen selftest", Lane.ALONE, f"{folder}/LoadGen doctor --selftest"),
            tests("TimeBoundTests", Lane.ALONE, r"^TimeBoundTests\.", suite, variables=given),
            # The README's first command, and its report in front of Prometheus's own checker.
            Job("LoadGen --quick", Lane.ALONE, f"""
                rm -rf .build/test-results
                {folder}/LoadGen --quick --results .build/test-results
                promtool check metrics <.build/test-results/latest.prom"""),
            *(check(name, programs, "--timed only", lane=Lane.ALONE) for name in ("etcd", "redis"))],
        "growth": [Job("growth", Lane.ALONE, f"Scripts/growth {folder}")],
        # It compares the latencies of two runs.
        "memory": [check("memory", programs, "", lane=Lane.ALONE)],
        # It compares the times of arrivals with their plan.
        "traffic": [Job("check-traffic", Lane.ALONE, f"Tests/Scripts/check-traffic {folder}/LoadGen", minutes_max=60)],
        "lab": checks("lab"),
        "kafka": checks("kafka"),
        # It compares rates and the times of writes with bounds.
        "resizing": [check("resizing", programs, "--benchmark", lane=Lane.ALONE)],
        "applications": checks("applications", places=2),
        "transactions": checks("exactly-once"),
        "redis": checks("redis --timed skip"),
        "etcd": checks("etcd --timed skip") + checks("etcd-move", "kubernetes", places=2),
        "security": checks("security --full"),
        "leaks": checks("leaks"),
        "endurance": [
            *checks("leaks --minutes 10", places=1),
            tests("EnduranceTests", Lane.WAIT, r"^LongTests\.Endurance", suite, variables=given)],
        # Of the real processes, those whose files are lost, damaged, copied or many, through io_uring.
        "disks": [
            *checks("full-disk"),
            processes("^(Absence|Chaos|Cluster|Descriptor|Snapshot)", suite, variables=f"STRATA_IO=uring {given}")],
        "upgrade": [suites("LongTests", r"^LongTests\.(?!Endurance)", suite, older, variables=given)],
        # What is below Deploy, as its users would run it.
        "deploy": [
            *checks("topologies"), *checks("deploy", places=1), command("Tests/Scripts/check-manifests", Lane.WAIT)],
        # It compares the times of stops and of LoadGen with bounds.
        "containers": [check("containers", programs, "", older, lane=Lane.ALONE)],
        "simulations": [
            long("whole clusters", r"^WholeClusterTests\."),
            long("placement at scale", r"^SimulationTests\.PlacementScale"),
            long("keyspace seeds", r"^SimulationTests\.Keyspace"),
            long("transaction seeds", r"^SimulationTests\.TransactionChaos")],
        "raft": [
            command(f"{BUILD}/RaftCheck worlds", Lane.COMPUTE, raft, minutes_max=60),
            Job("soak --minutes 2", Lane.BUILD, "Scripts/soak --minutes 2", [raft])],
        "fuzz": [command(".build/debug/ParserFuzz --seconds 10", Lane.COMPUTE, fuzzer)],
        "mutants": [command(f"Scripts/mutants {kind}--quick", Lane.COMPUTE, minutes_max=90)
                    for kind in ("", "--keys ", "--transactions ", "--requests ")],
        "dependent": [dataclasses.replace(check("dependent", programs, "", lane=Lane.COMPUTE), minutes_max=150)],
        "docs": [Job("docs", Lane.BUILD, f"Scripts/docs --bin-path {BUILD}", [suite], minutes_max=90)],
    }
    return {name: [dataclasses.replace(job, part=name) for job in jobs] for name, jobs in found.items()}
