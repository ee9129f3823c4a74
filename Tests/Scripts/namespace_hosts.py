"""Hosts made of Linux namespaces, each with a network, a host name and files of its own, and one bridge between them.
For scripts that run nodes as on several machines. Needs root, and a network namespace of the script's own."""
import contextlib
import ctypes
import http.client
import itertools
import os
import pathlib
import signal
import subprocess
import threading

from harness import Failure

CLONE_NEWNET = 0x40000000
GATEWAY = "10.77.0.1"
# What a host sees of its own: names, an account's folder, what Kubernetes mounts.
HOST = """set -e
hostname "$1"
mount --make-rprivate /
mount -t tmpfs tmpfs /run
mount -t tmpfs tmpfs /var/lib
mkdir -p /run/etc/upper /run/etc/work
mount -t overlay overlay -o lowerdir=/etc,upperdir=/run/etc/upper,workdir=/run/etc/work /etc
: >/etc/resolv.conf
mount --bind "$2" /etc/hosts
shift 2
while [ $# -gt 0 ]; do mkdir -p "$2"; mount --bind "$1" "$2"; shift 2; done
ip link set lo up
echo ready
exec sleep infinity
"""


def run(*command):
    result = subprocess.run([str(part) for part in command], capture_output=True, text=True, check=False)
    if result.returncode != 0:
        raise Failure(f"{' '.join(map(str, command))[:200]}\n{result.stdout}{result.stderr}")
    return result.stdout


def own_network():
    """Moves this thread, and all that it starts from now on, to a new network that has only loopback."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET) != 0:
        raise Failure(f"no network of its own ({os.strerror(ctypes.get_errno())}); run this part as root")
    run("ip", "link", "set", "lo", "up")


def call(address, method, path, body=None, tls=None, port=8080, name=None):
    """An HTTP call to a node: status and text; 0 when nobody answers."""
    connection = (
        http.client.HTTPSConnection(address, port, timeout=5, context=tls) if tls
        else http.client.HTTPConnection(address, port, timeout=5))
    try:
        headers = {"Content-Type": "application/json"} if body else {}
        connection.request(method, path, body, headers | ({"Host": name} if name else {}))
        answer = connection.getresponse()
        return answer.status, answer.read().decode()
    except OSError as error:
        return 0, str(error)
    except http.client.HTTPException as error:
        return 0, repr(error)
    finally:
        connection.close()


class Network:
    """The hosts' names and addresses, one bridge between them."""

    numbers = itertools.count(2)

    def __init__(self, work):
        self.work, self.names, self.hosts, self.servers, self.is_closed = work, {}, [], [], False
        # The TLS context with which the script itself calls nodes.
        self.tls = None
        self.file = work / "hosts"
        self.file.touch()
        self.write()

    def volume(self, name, user):
        folder = self.work / "volumes" / name
        folder.mkdir(parents=True, exist_ok=True)
        os.chown(folder, user, user)
        return folder

    def serve(self, server):
        """Runs a server of `socketserver` until the network is closed."""
        self.servers.append(server)
        threading.Thread(target=server.serve_forever, daemon=True).start()

    def close(self):
        self.is_closed = True
        for host in self.hosts:
            host.close()
        for server in self.servers:
            server.shutdown()
            server.socket.close()
        run("ip", "neighbour", "flush", "dev", "bridge")

    def publish(self, names, address):
        self.names[names] = address
        self.write()

    def write(self):
        # In place, because every host has this file mounted, and by one write of the same length, because they read it
        # meanwhile.
        lines = [f"{address} {names}" for names, address in self.names.items()]
        text = "\n".join(["127.0.0.1 localhost", *lines]).encode().ljust(4096, b"\n")
        with self.file.open("r+b", buffering=0) as file:
            file.write(text)


class Host:
    """A machine on the network; its processes come and go."""

    def __init__(self, network, names, mounts):
        self.network, self.names, self.process, self.address = network, names, None, None
        number = next(Network.numbers)
        arguments = [names.split()[-1], network.file, *(part for pair in mounts.items() for part in pair)]
        self.holder = subprocess.Popen(
            ["unshare", "--net", "--mount", "--uts", "sh", "-c", HOST, "sh", *map(str, arguments)],
            stdout=subprocess.PIPE, text=True)
        if self.holder.stdout.readline() != "ready\n":
            raise Failure("this machine can't make hosts of namespaces")
        self.link = f"host{number}"
        run("ip", "link", "add", self.link, "type", "veth", "peer", "name", "eth0", "netns", self.holder.pid)
        self.connect(True)
        self.inside = ["nsenter", f"--target={self.holder.pid}", "--net", "--mount", "--uts"]
        network.hosts.append(self)

    def connect(self, is_connected):
        """A host that is not connected keeps its address, but its packets get lost."""
        run("ip", "link", "set", self.link, *(["master", "bridge"] if is_connected else ["nomaster"]), "up")

    def move(self):
        """Gives it a new address, which its names lead to from now on."""
        number = next(Network.numbers)
        self.address = f"10.77.{number // 200}.{number % 200 + 2}"
        run(*self.inside, "ip", "address", "flush", "dev", "eth0")
        run(*self.inside, "ip", "address", "add", f"{self.address}/16", "dev", "eth0")
        run(*self.inside, "ip", "link", "set", "eth0", "up")
        self.network.publish(self.names, self.address)

    def command(self, arguments, environment, user):
        path = f"{self.network.work}/bin:/usr/bin:/bin"
        variables = [f"{name}={value}" for name, value in environment.items()]
        return [
            *self.inside, "setpriv", f"--reuid={user}", f"--regid={user}", "--clear-groups", "--no-new-privs", "env",
            "--ignore-environment", "--chdir=/var/lib/strata", f"PATH={path}", *variables, *arguments]

    def start(self, arguments, environment, user):
        self.kill()
        with (self.network.work / f"{self.names.split()[-1]}.log").open("a") as log:
            self.process = subprocess.Popen(
                self.command(arguments, environment, user), stdout=log, stderr=log, start_new_session=True)

    def program(self):
        """The name of the program that its process runs now."""
        with contextlib.suppress(OSError):
            return pathlib.Path(f"/proc/{self.process.pid}/comm").read_text().strip()
        return None

    def stop(self):
        """SIGTERM, as every engine does; a node that was removed may have ended before."""
        self.process.terminate()
        self.process.wait(timeout=30)

    def kill(self):
        """Ends its process with all that this has started, as the end of a container does."""
        with contextlib.suppress(ProcessLookupError):
            if self.process:
                os.killpg(self.process.pid, signal.SIGKILL)

    def close(self):
        self.kill()
        self.holder.kill()
        self.holder.wait()

    def call(self, method, path, body=None):
        return call(self.address, method, path, body, self.network.tls)

    def is_ready(self):
        return self.call("GET", "/readyz")[0] == 200
