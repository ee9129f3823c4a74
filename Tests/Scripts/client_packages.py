"""Makes other people's Python clients importable. They come from PyPI, once, into a folder below .build."""
import os
import pathlib
import site
import subprocess
import sys

ROOT: pathlib.Path = pathlib.Path(__file__).resolve().parents[2]
PYTHON: str = f"python{sys.version_info.major}.{sys.version_info.minor}"


def install(system: str, packages: list[str]) -> pathlib.Path:
    """Returns the environment's folder: for "Kafka" .build/kafka-clients, or what the variable KAFKA_CLIENTS names."""
    folder = pathlib.Path(os.environ.get(f"{system.upper()}_CLIENTS") or ROOT / f".build/{system.lower()}-clients")
    stamp, wanted = folder / "installed", " ".join([PYTHON, *packages])
    if not stamp.exists() or stamp.read_text() != wanted:
        print(f"** installing {system}'s Python clients into {folder}", file=sys.stderr, flush=True)
        for words in ([sys.executable, "-m", "venv", folder],
                      [folder / "bin" / PYTHON, "-m", "pip", "install", "-q", "--disable-pip-version-check",
                       *packages]):
            if subprocess.run(words).returncode:
                sys.exit(f"** could not install {system}'s Python clients; they need python3-venv and access to PyPI")
        stamp.write_text(wanted)
    return folder.resolve()


def provide(system: str, packages: list[str]) -> None:
    site.addsitedir(str(install(system, packages) / "lib" / PYTHON / "site-packages"))
