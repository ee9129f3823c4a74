"""`LoadGen kafka` measures and verifies by Kafka's protocol: beside gRPC, and beside brokers that run already."""
import json
import pathlib
import subprocess
import tempfile

from harness import PASSWORD, WAIT_SECONDS, Part

from .stage import Stage


def measures(part: Part, case: str, *words: object) -> None:
    loadgen = pathlib.Path(part.server).resolve().with_name("LoadGen")
    with tempfile.TemporaryDirectory() as folder:
        done = subprocess.run([loadgen, "kafka", "--debug-ok", "--partitions", "2", "--blocks", "2", *map(str, words)],
                              cwd=folder, capture_output=True, text=True, timeout=6 * WAIT_SECONDS)
    part.check(f"LoadGen measures {case}", done.returncode == 0 and "raw reads" in done.stdout, done.stderr[-400:])


def catches_up(part: Part) -> None:
    """Each consumer has several partitions at a broker, and several brokers."""
    loadgen = pathlib.Path(part.server).resolve().with_name("LoadGen")
    line = "run backlog --protocol kafka --partitions 13 --connections 2 --quick --debug-ok --json"
    with tempfile.TemporaryDirectory() as folder:
        run = json.loads(subprocess.run([loadgen, *line.split()], cwd=folder, capture_output=True, check=True,
                                        timeout=6 * WAIT_SECONDS).stdout)
    read, written = run["scenarios"][0]["counts"]["ok"], run["verification"]["records_checked"]
    part.check("consumers of several partitions read each record once", read == written > 0, f"{read} of {written}")


def lab(part: Part) -> None:
    part.step(catches_up)
    part.step(measures, "gRPC and Kafka")
    with part.cluster(3) as cluster:
        stage = Stage(cluster)
        measures(part, "brokers with TLS and SASL", "--nodes", 1, "--brokers", stage.node.address("grpc"),
                 "--setting", "retention.ms=3600000", "--ca-file", cluster.authority, "--user", "admin",
                 "--password-file", cluster.secret_file(PASSWORD))
        part.eventually("LoadGen removes its topics", lambda: "run-" not in stage.command("topics", "list"))
