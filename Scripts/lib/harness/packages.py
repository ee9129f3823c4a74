"""Finds other people's programs and Python clients. Those that Debian lacks are installed once, below .build."""
import contextlib
import fcntl
import os
import pathlib
import shutil
import site
import subprocess
import sys
from collections.abc import Iterator

ROOT = pathlib.Path(__file__).resolve().parents[3]
PYTHON = f"python{sys.version_info.major}.{sys.version_info.minor}"


@contextlib.contextmanager
def locked(folder: pathlib.Path) -> Iterator[None]:
    """Waits until no other check installs into this folder."""
    folder.parent.mkdir(parents=True, exist_ok=True)
    with open(f"{folder}.lock", "w") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


def install(system: str, packages: list[str]) -> pathlib.Path:
    """Makes a Python environment with packages from PyPI.

    Returns its folder: for "Kafka" .build/kafka-clients, or what the variable KAFKA_CLIENTS names.
    """
    folder = pathlib.Path(os.environ.get(f"{system.upper()}_CLIENTS") or ROOT / f".build/{system.lower()}-clients")
    stamp, wanted = folder / "installed", " ".join([PYTHON, *packages])
    with locked(folder):
        if not stamp.exists() or stamp.read_text() != wanted:
            print(f"** installing {system}'s Python clients into {folder}", file=sys.stderr, flush=True)
            pip = [str(folder / "bin" / PYTHON), "-m", "pip", "install", "-q", "--disable-pip-version-check"]
            for words in ([sys.executable, "-m", "venv", str(folder)], [*pip, *packages]):
                if subprocess.run(words).returncode:
                    sys.exit(f"** could not install {system}'s Python clients; they need python3-venv and PyPI")
            stamp.write_text(wanted)
    return folder.resolve()


def provide(system: str, packages: list[str]) -> None:
    """Makes the packages importable."""
    site.addsitedir(str(install(system, packages) / "lib" / PYTHON / "site-packages"))


def install_from_conda(folder: pathlib.Path, file: str, packages: list[str], *flags: str) -> None:
    """Makes an environment with packages from conda-forge, unless the folder has this file already."""
    with locked(folder):
        if (folder / file).exists():
            return
        if not shutil.which("micromamba"):
            sys.exit(f"** install micromamba, or make a conda environment in {folder}: {' '.join(packages)}")
        if subprocess.run(["micromamba", "create", "--yes", "--quiet", "--prefix", folder, "--override-channels",
                           "--channel", "conda-forge", *flags, *packages]).returncode:
            sys.exit(f"** micromamba could not install {' '.join(packages)}")


def peer(program: str) -> str | None:
    """The path of a program that Scripts/install-peers has installed."""
    folder = pathlib.Path(os.environ.get("LOADGEN_PEERS") or pathlib.Path.home() / ".local/share/strata/peers")
    return shutil.which(folder / "bin" / program)
