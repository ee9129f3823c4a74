"""The repository's compose.yaml, with the clients that README shows."""
import json
import os
import pathlib
import re
import subprocess
import time

import deploy_files
from deployed_load import Load, consume, output, produce, succeeds, wait_for_members
from harness import LONG_WAIT_SECONDS, ROOT, Failure, wait
from namespace_hosts import call

from .engines import Container

FIRST = [f"node{number}" for number in range(1, 6)]
MORE = ["node6", "node7"]
LOADGEN_SECONDS_MAX = 120
OWNER = 1234


class Project:
    """Calling it runs `docker compose` at the repository's root."""

    def __init__(self, part, engine, *files):
        self.part, self.engine, self.files, self.results = part, engine, files, engine.folder()
        os.chown(self.results, OWNER, OWNER)
        services = deploy_files.composed(*files)["services"]
        self.nodes = {name: Container(engine, f"strata-{name}-1", services[name]["networks"]["default"]["ipv4_address"])
                      for name in FIRST + MORE}
        self.has_grafana = engine.has(services["grafana"]["image"])
        # Without names, `up` starts all services.
        self.services = [] if self.has_grafana else [*FIRST, "prometheus"]

    def __call__(self, *words):
        result = subprocess.run(
            [deploy_files.PROGRAMS / "docker-compose", *self.files, *words], cwd=ROOT, text=True, capture_output=True,
            stdin=subprocess.DEVNULL, timeout=LONG_WAIT_SECONDS, env={**os.environ, "RESULTS": str(self.results)})
        if result.returncode:
            raise Failure(f"compose {' '.join(words)}\n{result.stdout[-1500:]}{result.stderr[-2000:]}")

    def up(self):
        self("up", "--detach", *self.services)

    def wait_until_ready(self):
        for name in FIRST:
            self.nodes[name].wait_until_ready()

    def on_host(self, _, *words):
        return [self.part.server, *words]

    def check_loadgen(self):
        begin = time.monotonic()
        self("run", "--rm", "loadgen")
        seconds = time.monotonic() - begin
        self.part.check("`run loadgen` ends within two minutes", seconds < LOADGEN_SECONDS_MAX, seconds)
        owners = [file.stat().st_uid for file in self.results.glob("runs/*/report.html")]
        self.part.check("its report belongs to the owner of the host's folder", owners == [OWNER], owners)
        counts = [json.loads(file.read_text())["nodes"] for file in self.results.glob("runs/*/run.json")]
        self.part.check("it has waited for all nodes", counts == [len(FIRST)], counts)
        self.part.notes.append(f"`run loadgen` took {seconds:.0f} s")

    def check_clients(self):
        """Types README's commands. A comment behind one is a part of its answer."""
        block = re.search(r"docker compose up --detach\n.*?```.*?```\n(.*?)```", (ROOT / "README.md").read_text(), re.S)
        self.part.check("README shows four clients", all(
            f"{name} " in block[1] for name in ("curl", "redis-cli", "kcat", "etcdctl")), block[1])
        for line in block[1].splitlines():
            answer = output(["bash", "-o", "pipefail", "-c", line])
            self.part.check(line, line.partition("# ")[2] in answer, answer)
        produce(self.on_host, ":9092", "spread")
        consume(self.nodes["node2"].command, "node1:9092", "spread")
        records = output(["kcat", "-b", "localhost:9092", "-C", "-t", "spread", "-e"]).splitlines()
        self.part.check("kcat reads from all nodes", len(set(records)) == 2000, len(records))

    def check_scraping(self, names):
        def scraped():
            status, text = call("127.0.0.1", "GET", "/api/v1/targets", port=9090)
            targets = json.loads(text)["data"]["activeTargets"] if status == 200 else []
            return sorted((each["labels"]["instance"], each["health"]) for each in targets
                          if each["labels"]["job"] == "strata")

        self.part.eventually(f"Prometheus scrapes {names}", lambda: scraped() == [(name, "up") for name in names])

    def check_stop(self, *options):
        """A container that outlasts its grace time is killed, and then has another status than 0."""
        begin = time.monotonic()
        self(*options, "stop")
        self.part.notes.append(f"`stop` took {time.monotonic() - begin:.0f} s")
        for name in self.engine("ps", "--all", "--format={{.Names}}").split():
            state = Container(self.engine, name).facts()["State"]
            self.part.check(f"{name} stops in time", not state["Running"] and state["ExitCode"] == 0, state)
        self(*options, "down")
        self.part.check("`down` leaves no container", not self.engine("ps", "--all", "--quiet"))


def compose(part, engine):
    project = Project(part, engine)
    nodes = [project.nodes[name] for name in FIRST]
    project.up()
    project.check_loadgen()
    for node in nodes:
        part.eventually(f"{node.names} is healthy", node.is_healthy)
    project.check_clients()
    project.check_scraping(FIRST)
    if project.has_grafana:
        part.eventually("Grafana answers", lambda: call("127.0.0.1", "GET", "/api/health", port=3000)[0] == 200)
    else:
        part.notes.append("Grafana is left out")
    load = Load(nodes.copy)
    kill_leader(project, load)
    project("--profile=more", "up", "--detach", *MORE)
    for name in MORE:
        wait(f"{name} is added", lambda name=name: succeeds(nodes[0].command("strata", "cluster", "add", name)))
    wait_for_members(nodes[0], FIRST + MORE)
    project.check_scraping(FIRST + MORE)
    project.check_stop("--profile=more")
    project("--profile=more", "up", "--detach", *FIRST, *MORE)
    project.wait_until_ready()
    for name in MORE:
        wait(f"{name} is removed", lambda name=name: succeeds(nodes[0].command("strata", "cluster", "remove", name)))
        wait(f"{name} has left", lambda name=name: "was removed" in project.nodes[name].log())
        project("stop", name)
    wait_for_members(nodes[0], FIRST)
    consume(project.on_host, ":9092", "spread")
    part.notes.append(load.check(nodes))


def kill_leader(project, load):
    def write_some():
        count = len(load.acknowledged)
        wait("writes are acknowledged", lambda: len(load.acknowledged) > count + 100)

    write_some()
    leader = wait("a node leads", lambda: next(
        (name for name in FIRST if '"isLeader":true' in project.nodes[name].call("GET", "/status")[1]), None))
    project("kill", leader)
    write_some()
    project("start", leader)
    project.wait_until_ready()


def desktop(part, engine):
    """With the lines in the host's /etc/hosts that Docs/Run/Deployment.md advises."""
    # `engines.cover` has put a file of this check there.
    hosts = engine.work / "scratch" / "hosts"
    before = hosts.read_text()
    hosts.write_text(before + "".join(f"127.0.0.1 {name}.localhost\n" for name in FIRST))
    try:
        project = Project(part, engine, "--file=compose.yaml", "--file=Deploy/docker/desktop.yaml")
        project.up()
        project.check_loadgen()
        project.check_clients()
        loadgen = pathlib.Path(part.server).with_name("LoadGen")
        output([loadgen, "run", "kv_write", "--endpoints=:9092", "--duration=1", "--keys=200", "--no-write"])
        project.check_stop()
    finally:
        hosts.write_text(before)
