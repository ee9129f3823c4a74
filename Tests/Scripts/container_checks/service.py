"""The Debian package under systemd, with the unit's sandbox in force."""
import pathlib
import re

from harness import ROOT, wait
from namespace_hosts import run

from .images import SYSTEMD

READY = "curl --silent --fail --retry 100 --retry-delay 1 --retry-all-errors localhost:8080/readyz"
SETTINGS = "/etc/strata/strata.yaml"


def make_packages(server, folder):
    """The last release's package, from its own scripts and files, and today's."""
    release = (ROOT / "Tests/Fixtures/Releases/releases.txt").read_text().split()[-1]
    older = pathlib.Path(run(ROOT / "Scripts/build-release").strip()) / "Server"
    run("sh", "-c", 'git -C "$0" archive "$1" Deploy Scripts LICENSE | tar -x -C "$2"', ROOT, release, folder)
    made = (run("env", "COMPRESSION=0", home / "Scripts/package-deb", program, folder)
            for home, program in ((folder, older), (ROOT, server)))
    return [pathlib.Path(path.strip()).name for path in made]


def service(part, engine):
    podman, folder = engine.podman, engine.folder()
    older, newer = make_packages(part.server, folder)
    run(ROOT / "Scripts/dev-certs", folder / "trial", "node1")
    example = re.findall(r"^#  ( .*)$", (ROOT / "Deploy/systemd/strata.yaml").read_text(), re.M)
    (folder / "example.yaml").write_text("\n".join(["strata:", *example, ""]).replace("/etc/strata", "/given/trial"))
    podman("run", "--detach", "--name=machine", "--network=none", "--systemd=always", f"--volume={folder}:/given:ro",
           SYSTEMD)
    wait("systemd has booted", lambda: podman.attempt(
        "exec", "machine", "systemctl", "is-system-running").stdout.strip() in ("running", "degraded"))

    def type_in(line):
        return podman("exec", "--env=DEBIAN_FRONTEND=noninteractive", "machine", "bash", "-ec", line)

    def expect(case, line, wanted):
        part.check(case, wanted in (answer := type_in(line)), answer)

    def main_process():
        return type_in("systemctl show strata --property=MainPID --value").strip()

    type_in(f"apt-get install --yes /given/{older}; {READY}; strata set name ada; echo '  rack: one' >>{SETTINGS}")
    type_in(f"apt-get install --yes /given/{newer}; {READY}")
    expect("the upgrade restarts the node", "strata cluster status", newer.split("_")[1])
    expect("it keeps the keys", "strata get name", "ada")
    expect("it keeps the changed settings", f"cat {SETTINGS}", "rack: one")
    process = main_process()
    expect("the sandbox is in force", f"cat /proc/{process}/status", "CapBnd:\t0000000000000000")
    type_in(f"echo '  log: {{level: debug}}' >>{SETTINGS}; systemctl reload strata")
    part.eventually("a reload takes the settings over", lambda: "log.level" in type_in("journalctl --unit strata"))
    part.check("the node runs on", main_process() == process)
    expect("the service ends well", "systemctl stop strata; systemctl show strata --property=Result", "success")
    type_in(f"systemctl start strata; {READY}; apt-get remove --yes strata")
    part.check("a removal stops the node", main_process() == "0")
    expect("it keeps data and settings", f"ls {SETTINGS} /var/lib/strata/data/node", "node.json")
    left = type_in("apt-get purge --yes strata >/dev/null; find / -xdev -name '*strata*'")
    part.check("a purge leaves nothing", not left, left)

    type_in(f"apt-get install --yes /given/{newer}; {READY}")
    expect("the example in the settings is right", "strata config check /given/example.yaml", "is valid")
    for name in ("strata", "strata-loadgen"):
        expect(f"{name} has its name and a manual", f"ls /usr/share/man/man1/{name}.1.gz; {name} -h", f"USAGE: {name} ")
    expect("LoadGen finds the server",
           "cd /var/tmp; runuser --user nobody -- strata-loadgen run kv_write --duration 1; find Results",
           "report.html")
    part.notes.append(f"{older} was upgraded to {newer}")
