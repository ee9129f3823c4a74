"""Scenarios with faults, runs that stop early, and generators that fail."""
import contextlib
import pathlib
import shlex
import tempfile
from collections.abc import Iterator

from harness import ROOT, Cluster, Part, checks, wait

from .generator import Generator

LOAD = "run kv_a --keys 500 --clients 16 --rate 100 --warmup 0"
SHIPPED = ROOT / "Workloads/bulk-and-failover.yaml"


def run(part: Part) -> None:
    for fault in ("kill", "partition"):
        part.step(own_leader, fault)
    part.step(failing_command)
    part.step(interrupted_command)
    with part.cluster(3, tls="off") as cluster:
        for step in (refusals, followers, lost_threshold, different_scenarios, failing_generator, killed_leader):
            part.step(step, cluster)
        if part.is_full:
            part.step(killed_generator, cluster)


@contextlib.contextmanager
def team(part: Part, cluster: Cluster, *lines: str) -> Iterator[list[Generator]]:
    options = ["--endpoints", cluster.nodes[0].address("grpc")] + (["--meet=faults/2"] if len(lines) > 1 else [])
    with contextlib.ExitStack() as stack:
        yield [stack.enter_context(Generator(part, shlex.split(line) + options)) for line in lines]


def succeeds_after_the_fault(report: dict) -> bool:
    series = report["series"]
    keys = next(each for each in series["scenarios"] if each["scenario"] == report["scenarios"][0]["scenario"])
    struck = series["faults"][0]["from_seconds"]
    return any(point["ok"] for point in keys["points"] if point["from_seconds"] > struck + 1)


def own_leader(part: Part, fault: str) -> None:
    line = f"run --duration 8 --load '{LOAD[4:]}' --load 'produce --rate 1k' --at '1s {fault} leader for 3s'"
    with Generator(part, shlex.split(line)) as generator:
        checks.require(generator.wait() == 0, generator.output[-1500:])
        bands = generator.report["series"]["faults"]
        part.check(f"{fault}: the report has the fault", [band["fault"].split()[0] for band in bands] == [fault], bands)
        part.check(f"{fault}: the keys go on", succeeds_after_the_fault(generator.report))
        read = generator.report["verification"]
        part.check(f"{fault}: both loads are read back", read["keys_checked"] and read["records_checked"], read)


def failing_command(part: Part) -> None:
    line = f"{LOAD} --nodes 1 --duration 200 --allow-faults --at '1s run echo no pod $LOADGEN_LEADER; exit 7'"
    with Generator(part, shlex.split(line)) as generator:
        part.check("a failed command fails the run", generator.wait() == 1, generator.output[-400:])
        part.check("with the command's words", "no pod node" in generator.report["failure"], generator.report)
        part.check("the rows so far are kept", 0 < generator.report["scenarios"][0]["window_seconds"] < 200)


def interrupted_command(part: Part) -> None:
    line = f"{LOAD} --nodes 1 --duration 200 --allow-faults --at '1s run sleep 200 & echo $! >pid; wait'"
    with Generator(part, shlex.split(line)) as generator:
        file = generator.folder / "pid"
        pid = wait("the command", lambda: file.exists() and file.read_text().strip())
        generator.process.terminate()
        part.check("a stopped command is named", generator.wait() == 130 and "must undo" in generator.output)
        part.eventually("its children end too", lambda: not pathlib.Path(f"/proc/{pid}/exe").exists())


def refusals(part: Part, cluster: Cluster) -> None:
    with tempfile.TemporaryDirectory() as folder:
        file, mark = pathlib.Path(folder, "a.yaml"), pathlib.Path(folder, "mark")
        file.write_text(f"workload: kv_a\nfaults:\n  1s: run touch {mark}\n")
        for line, reason in ((f"run {file}", f"{file}:3: --at"), (f"run {SHIPPED}", "--fault-command"),
                             (f"{LOAD} --at '1s transfer'", "--allow-faults")):
            with team(part, cluster, line) as (generator,):
                part.check(f"{line} is refused", generator.wait() == 2 and reason in generator.output, generator.output)
        part.check("a file's command does not run unasked", not mark.exists())


def followers(part: Part, cluster: Cluster) -> None:
    def reads() -> list[str]:
        pages = [node.must("GET", "/metrics").text for node in cluster.nodes]
        return [page for page in pages if 'api="Get",protocol="resp"' in page]

    with team(part, cluster, f"{LOAD} --duration 1 --send-to followers --mix read=100") as (generator,):
        checks.require(generator.wait() == 0, generator.output[-1500:])
        row = generator.report["scenarios"][0]
        part.check("reads go to the followers", "to the followers" in row["title"] and len(reads()) >= 2, row["title"])


def lost_threshold(part: Part, cluster: Cluster) -> None:
    line = f"{LOAD} --duration 200 --threshold max<1us --stop-early"
    with team(part, cluster, line, line) as generators:
        for generator in generators:
            part.check("a lost threshold ends all generators", generator.wait() == 99, generator.output[-400:])
            part.check("before their time", generator.report["scenarios"][0]["window_seconds"] < 200)
            part.check("and says so", "max<1us was lost" in generator.check("threshold")["detail"])
            part.check("their data is still read back", generator.check("acknowledged_writes_present")["passed"])


def different_scenarios(part: Part, cluster: Cluster) -> None:
    line = f"{LOAD} --duration 2"
    with team(part, cluster, line, f"{line} --allow-faults --at '50% run true'") as generators:
        for count, generator in enumerate(generators):
            checks.require(generator.wait() == 0, generator.output[-1500:])
            part.check("each runs its own faults", len(generator.report["series"]["faults"]) == count)
            detail = generator.check("generators_together")["detail"]
            part.check("and names the difference", "differ in 'faults:'" in detail, detail)


def failing_generator(part: Part, cluster: Cluster) -> None:
    line = "run produce --rate 1k --duration 200 --meet=faults/2"
    with contextlib.ExitStack() as stack:
        generators = stack.enter_context(team(part, cluster, f"{line} --topic-setting no.such=1"))
        wait("the failure", lambda: "telling the other generators" in generators[0].output)
        for generator in generators + stack.enter_context(team(part, cluster, line)):
            part.check("one failure fails all, also a latecomer", generator.wait() == 1, generator.output[-400:])
            part.check("with its reason", "no.such" in generator.report["failure"], generator.report["failure"])
    keys = cluster.nodes[0].call("GET", "/get?key=loadgen-meeting-faults").json()
    part.check("the meeting is cleared", not keys["found"], keys)


def killed_generator(part: Part, cluster: Cluster) -> None:
    with team(part, cluster, *[f"{LOAD} --duration 1000"] * 2) as (killed, survivor):
        wait("the load", lambda: killed.counted_live("kv_a"))
        killed.process.kill()
        part.check("a killed generator ends the others", survivor.wait() == 1, survivor.output[-400:])
        part.check("and is named", "has given no sign" in survivor.report["failure"], survivor.report["failure"])


def killed_leader(part: Part, cluster: Cluster) -> None:
    """The shipped scenario, with this script as the nodes' supervisor."""
    asked = cluster.folder / "asked"
    command = f"echo $LOADGEN_FAULT $LOADGEN_LEADER >>{asked}; until [ -e {asked}-$LOADGEN_LEADER ]; do sleep 0.1; done"
    line = f"run {SHIPPED} --duration 20 --rate 50 --keys 500 --fault-command '{command}; rm {asked}-*'"
    with team(part, cluster, line, line) as generators:
        for number in range(2):
            lines = wait("a fault", lambda: asked.exists() and asked.read_text().splitlines()[number:])  # noqa: B023
            node = next(node for node in cluster.nodes if lines[0] == f"kill {node.name}")
            node.kill()
            node.start()
            node.wait_until_ready()
            pathlib.Path(f"{asked}-{node.name}").touch()
        for generator in generators:
            checks.require(generator.wait() in (0, 99), generator.output[-1500:])
            report = generator.report
            part.check("both generators have both faults", len(report["series"]["faults"]) == 2, report["series"])
            part.check("the keys follow the new leader", succeeds_after_the_fault(report))
            part.check("rows have the loads' names", {row["load"] for row in report["scenarios"]} == {"keys", "bulk"})
        part.check("only one generator injects them", len(asked.read_text().splitlines()) == 2, asked.read_text())
