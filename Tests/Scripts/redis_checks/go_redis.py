"""Builds and runs go_writer.go. The library comes from Debian's release forky, the first that has its version 9, and
the compiler from conda-forge. Both are unpacked beside the Python clients, and the system's packages stay as they are.
"""
import ast
import contextlib
import os
import pathlib
import subprocess
from collections.abc import Callable, Iterator

from harness import ROOT, Cluster, Failure, packages

SOURCE: str = ("deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] "
               "http://deb.debian.org/debian forky main\n")
LIBRARIES: list[str] = [
    f"golang-github-{name}-dev" for name in ("redis-go-redis", "cespare-xxhash-v2", "dgryski-go-rendezvous")]


def _run(*words: object, folder: pathlib.Path, **variables: str) -> None:
    done = subprocess.run(list(map(str, words)), cwd=folder, env=os.environ | variables, capture_output=True, text=True)
    if done.returncode:
        raise Failure(f"{words[0]} could not provide go-redis: {done.stderr}")


def _unpack_libraries(folder: pathlib.Path) -> None:
    apt = folder / "apt"
    (apt / "lists/partial").mkdir(parents=True, exist_ok=True)
    (apt / "sources.list").write_text(SOURCE)
    options = [f"-oDir::Etc::SourceList={apt}/sources.list", "-oDir::Etc::SourceParts=-", f"-oDir::Cache={apt}",
               f"-oDir::State::Lists={apt}/lists"]
    _run("apt-get", *options, "update", folder=apt)
    _run("apt-get", *options, "download", *LIBRARIES, folder=apt)
    for package in apt.glob("*.deb"):
        _run("dpkg", "--extract", package, "unpacked", folder=apt)
    (apt / "unpacked/usr/share/gocode").rename(folder / "gocode")


def _program() -> pathlib.Path:
    clients = pathlib.Path(os.environ.get("REDIS_CLIENTS") or ROOT / ".build/redis-clients")
    folder = clients.resolve().with_name("go-redis")
    packages.install_from_conda(folder / "go", "bin/go", ["go-nocgo=1.26"])
    with packages.locked(folder):
        if not (folder / "gocode").exists():
            _unpack_libraries(folder)
        # Without modules, Go downloads nothing. It finds a path with /v9 only for an importer that has a go.mod.
        own = folder / "gocode/src/go_writer"
        own.mkdir(exist_ok=True)
        (own / "go.mod").write_text("module go_writer\n")
        (own / "main.go").write_text(pathlib.Path(__file__).with_name("go_writer.go").read_text())
        _run(folder / "go/bin/go", "build", "-o", folder / "go_writer", folder=own, GO111MODULE="off", CGO_ENABLED="0",
             GOPATH=str(folder / "gocode"), GOCACHE=str(folder / "cache"), GOTOOLCHAIN="local")
    return folder / "go_writer"


@contextlib.contextmanager
def client(cluster: Cluster, *access: str) -> Iterator[Callable[[str], str]]:
    """A function that runs a command, and returns its reply or raises `Failure`. One thread may call it at a time."""
    def call(command: str) -> str:
        assert process.stdin and process.stdout
        print(command, file=process.stdin, flush=True)
        line = process.stdout.readline() or '-"go_writer has ended"'
        text: str = ast.literal_eval(line[1:])
        if line[0] == "-":
            raise Failure(text)
        return text

    addresses = ",".join(node.address("resp") for node in cluster.nodes)
    with subprocess.Popen([_program(), addresses, *access], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          stderr=subprocess.DEVNULL, text=True) as process:
        try:
            yield call
        finally:
            process.kill()
