"""Container engines that keep their processes, mounts, networks and files apart from those of the machine."""
import contextlib
import json
import os
import pathlib
import resource
import shutil
import signal
import subprocess
import sys
import tempfile

from harness import LONG_WAIT_SECONDS, Failure, wait
from namespace_hosts import call, own_network, run

# Nothing answers there. Without a name server beyond loopback, the engines give public ones to the containers.
NAME_SERVER = "10.200.0.1"
# podman's defaults ask for more than the kernel grants to a process without CAP_SYS_RESOURCE.
LIMITS = ["{0}={1}:{1}".format(name, resource.getrlimit(kind)[1]) for name, kind in (
    ("nofile", resource.RLIMIT_NOFILE), ("nproc", resource.RLIMIT_NPROC))]


def run_in_namespaces(kept):
    """Runs this script again, with `--inside`. Whatever that starts or mounts ends with it. Returns its status."""
    work = kept.resolve() if kept else pathlib.Path(tempfile.mkdtemp(prefix="check-containers."))
    groups = control_groups()
    inside = subprocess.Popen([
        "unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc", "catatonit", "--", sys.executable,
        *sys.argv, f"--inside={work}"])

    def stop(*_):
        # The first process of a namespace ends last, so `unshare` then returns when all are gone.
        subprocess.run(["pkill", "-KILL", f"--parent={inside.pid}"], check=False)

    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, stop)
    status = inside.wait()
    for group in sorted(control_groups() - groups, reverse=True):
        # The kernel refuses this for a group that another engine uses.
        with contextlib.suppress(OSError):
            os.rmdir(group)
    if not kept:
        shutil.rmtree(work)
    return status


def control_groups():
    """Those of containers, and those of builds, which stay if a build is interrupted."""
    return {folder for folder, _, _ in os.walk("/sys/fs/cgroup") if "/libpod_parent" in folder or "/buildah-" in folder}


class Engine:
    """podman or Docker. Calling it runs one of its commands, and returns what that has printed."""

    def __init__(self, work, name="podman"):
        self.work, self.name = work, name
        self.podman = self if name == "podman" else Engine(work)

    def attempt(self, *words, **options):
        return subprocess.run([self.name, *map(str, words)], **{
            "capture_output": True, "text": True, "timeout": LONG_WAIT_SECONDS, "cwd": self.work, **options})

    def __call__(self, *words, **options):
        result = self.attempt(*words, **options)
        if result.returncode:
            printed = f"{(result.stdout or '')[-1500:]}{(result.stderr or '')[-1500:]}"
            raise Failure(f"{self.name} {' '.join(map(str, words))[:300]} ends with {result.returncode}\n{printed}")
        return result.stdout

    def has(self, image):
        return self.attempt("image", "inspect", image).returncode == 0

    def build(self, tag, *words, **options):
        # Only Docker's format has a health check.
        own = ["--format=docker", "--pull-never", *(f"--ulimit={limit}" for limit in LIMITS)]
        self("build", *(own if self is self.podman else []), "--network=none", f"--tag={tag}", *words, timeout=3 * 3600,
             **options)

    def start(self, name, *words, **settings):
        """Starts a node without security. `settings` are its variables, without STRATA_."""
        variables = [f"--env=STRATA_{key}={value}" for key, value in {"INSECURE_LISTEN": "true", **settings}.items()]
        self("run", "--detach", f"--name={name}", *variables, *words, "strata")
        return Container(self, name)

    def folder(self):
        """A new folder for what one part writes."""
        folder = pathlib.Path(tempfile.mkdtemp(dir=self.work / "scratch"))
        folder.chmod(0o755)
        return folder

    def remove_all(self, shows_logs=False):
        for engine in {self, self.podman}:
            for name in engine("ps", "--all", "--format={{.Names}}").split() if shows_logs else []:
                print(f"-- {name}\n{Container(engine, name).log()[-1500:]}", file=sys.stderr)
            if engine is self.podman:
                engine("pod", "rm", "--all", "--force", "--time=0")
                engine("rm", "--all", "--force", "--time=0")
            elif names := engine("ps", "--all", "--quiet").split():
                engine("rm", "--force", *names)
            if volumes := engine("volume", "ls", "--quiet").split():
                engine("volume", "rm", *volumes)
            engine("network", "prune", "--force")


class Container:
    """A node's container, as a host of deployed_load."""

    def __init__(self, engine, name, address=None):
        self.engine, self.names, self._address = engine, name, address

    @property
    def address(self):
        self._address = self._address or next(iter(self.facts()["NetworkSettings"]["Networks"].values()))["IPAddress"]
        return self._address

    def facts(self):
        return json.loads(self.engine("container", "inspect", self.names))[0]

    def log(self):
        result = self.engine.attempt("logs", self.names)
        return result.stdout + result.stderr

    def call(self, method, path, body=None):
        return call(self.address, method, path, body)

    def command(self, *words):
        return [self.engine.name, "exec", "--interactive", self.names, *words]

    def wait_until_ready(self):
        wait(f"{self.names} is ready", lambda: self.call("GET", "/readyz")[0] == 200)

    def is_healthy(self):
        # Without systemd, podman runs no health check by itself.
        if self.engine is self.engine.podman:
            return self.engine.attempt("healthcheck", "run", self.names).returncode == 0
        return self.facts()["State"]["Health"]["Status"] == "healthy"


def cover(path, text, work):
    """Gives a file of the machine other contents, for this check's processes only."""
    file = work / "scratch" / pathlib.Path(path).name
    file.write_text(text)
    run("mount", "--bind", file, path)


def private_podman(work):
    """Call it inside the namespaces. The machine's network can still be used afterwards."""
    shutil.rmtree(work / "scratch", ignore_errors=True)
    for name in ("scratch", "tmp"):
        (work / name).mkdir(parents=True, exist_ok=True)
    # The file may be a link into /run.
    resolver = pathlib.Path("/etc/resolv.conf").resolve()
    servers = resolver.read_text()
    for folder in ("/run", "/dev/shm", "/var/lib/containers"):
        run("mount", "--mkdir", "--types=tmpfs", "tmpfs", folder)
    if not resolver.exists():
        resolver.parent.mkdir(parents=True)
        resolver.write_text(servers)
    (work / "storage.conf").write_text(
        f'[storage]\ndriver = "overlay"\nrunroot = "/run/containers"\ngraphroot = {json.dumps(f"{work}/storage")}\n')
    # crun refuses machines that have both versions of control groups.
    (work / "containers.conf").write_text(f"""
        [containers]
        default_ulimits = {json.dumps(LIMITS)}
        log_driver = "k8s-file"
        [network]
        network_backend = "netavark"
        network_config_dir = {json.dumps(f"{work}/networks")}
        [engine]
        runtime = "runc"
        cgroup_manager = "cgroupfs"
        events_logger = "file"
        pull_policy = "never"
        """)
    for name in [name for name in os.environ if name.startswith(("DOCKER_", "COMPOSE_", "CONTAINER_", "STRATA_"))]:
        del os.environ[name]
    os.environ.update(
        CONTAINERS_CONF=f"{work}/containers.conf", CONTAINERS_STORAGE_CONF=f"{work}/storage.conf", TMPDIR=f"{work}/tmp",
        DOCKER_HOST="unix:///run/engine.sock", DOCKER_CONFIG=str(work))
    (work / "config.json").write_text("{}")
    return Engine(work)


def start_offline(podman):
    """Moves this process to a network of its own, and starts the engine that Compose talks to."""
    work, socket = podman.work, os.environ["DOCKER_HOST"]
    own_network()
    run("ip", "address", "add", f"{NAME_SERVER}/32", "dev", "lo")
    cover("/etc/resolv.conf", f"nameserver {NAME_SERVER}\n", work)
    cover("/etc/hosts", "127.0.0.1 localhost\n", work)
    engine, daemon = podman, ["podman", "system", "service", "--time=0", socket]
    if shutil.which("dockerd"):
        (work / "daemon.json").write_text(json.dumps({"data-root": f"{work}/docker", "hosts": [socket]}))
        engine = Engine(work, "docker")
        daemon = ["dockerd", f"--config-file={work}/daemon.json", "--cgroup-parent=/libpod_parent"]
    with (work / "daemon.log").open("w") as log:
        process = subprocess.Popen(daemon, stdout=log, stderr=log, cwd=work)
    wait(f"{engine.name} starts", lambda: process.poll() is not None or engine.attempt("info").returncode == 0)
    if process.poll() is not None:
        raise Failure(f"{engine.name} can't run here\n{(work / 'daemon.log').read_text()[-2000:]}")
    engine.remove_all()
    return engine
