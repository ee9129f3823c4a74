"""One container, as `docker run` starts it."""
import json
import os

from deployed_load import output
from harness import ROOT

PROFILE = f"--security-opt=seccomp={ROOT}/Deploy/docker/seccomp.json"
REFUSALS = {
    "": "STRATA_INSECURE_LISTEN=true", "STRATA_IO=urnig": "STRATA_IO", "STRATA_PEER=node2:9092": "STRATA_PEERS",
    "STRATA_JOIN=true": "STRATA_PEERS", "STRATA_HTTP=0.0.0.0:9092": "STRATA_HTTP",
    "STRATA_TLS_KEY=/missing": "STRATA_TLS_CERTIFICATE"}


def single(part, engine):
    for variable, name in REFUSALS.items():
        result = engine.attempt("run", "--rm", *([f"--env={variable}"] if variable else []), "strata")
        part.check(f"the refusal of '{variable}' names {name}", result.returncode == 1 and name in result.stderr
                   and " --" not in result.stderr, result.stderr)
    # podman gives a new volume to the container's user, which would hide a wrong mode of the image's folder.
    plain = ["--image-volume=ignore"] if engine is engine.podman else []
    for user in ("10001", "54321", "54321:54321"):
        node = engine.start("node", f"--user={user}", "--ulimit=nofile=1024:1024", "--ulimit=nproc=1024:1024",
                            "--cap-drop=ALL", *plain, "--publish=127.0.0.1:9092:9092", ADVERTISE="localhost")
        node.wait_until_ready()
        output(["kcat", "-b", "localhost:9092", "-P", "-t", "events"], "hello\n")
        records = output(["kcat", "-b", "localhost:9092", "-C", "-t", "events", "-e"])
        part.check(f"user {user} keeps a record", records == "hello\n", records)
        engine("stop", "node")
        part.check(f"user {user}'s node ends well", node.facts()["State"]["ExitCode"] == 0, node.log())
        engine("rm", "--volumes", "node")


def backends(part, engine):
    """The engine's seccomp profile forbids io_uring, and ours allows it. Logs and reports say which backend ran."""
    for backend, flags in (("posix", []), ("uring", [PROFILE])):
        node = engine.start(backend, *flags, IO="uring")
        node.wait_until_ready()
        part.eventually(f"{backend} is healthy", node.is_healthy)
        part.check(f"the metrics name {backend}", f'backend="{backend}"' in node.call("GET", "/metrics")[1])
        warnings = [line for line in node.log().splitlines() if "warning" in line and "seccomp filter forbids" in line]
        part.check(f"{backend} warns only if it falls back", len(warnings) == (backend == "posix"), node.log())
        results = engine.folder()
        os.chown(results, 1234, 1234)
        workload = ["--quick"] if flags else ["run", "kv_write", "--duration=1"]
        result = engine.attempt(
            "run", "--rm", "--user=1234", f"--volume={results}:/var/lib/strata/Results", *flags,
            "--entrypoint=strata-loadgen", "strata", *workload, "--io=uring")
        named = [json.loads(file.read_text())["identity"]["backend"] for file in results.glob("runs/*/run.json")]
        part.check(f"the report names {backend}", result.returncode == 0 and named == [backend], result.stderr[-400:])
        part.check(f"LoadGen on {backend} warns only if it falls back",
                   ("io_uring is not available" in result.stderr) == (backend == "posix"), result.stderr)
