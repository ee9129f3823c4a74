"""Makes Kafka's Python clients importable. They come from PyPI, once, into .build/kafka-clients.

The variable KAFKA_CLIENTS names another folder for them.
"""
import os
import pathlib
import site
import subprocess
import sys

PACKAGES: list[str] = ["confluent-kafka==2.16.2", "kafka-python==3.0.13", "aiokafka==0.15.0", "cramjam==2.15.1",
                       "lz4==4.4.5", "python-snappy==0.7.3", "zstandard==0.26.0", "crc32c==2.9.post0"]
ROOT: pathlib.Path = pathlib.Path(__file__).resolve().parents[2]


def provide() -> None:
    folder = pathlib.Path(os.environ.get("KAFKA_CLIENTS") or ROOT / ".build/kafka-clients")
    python = f"python{sys.version_info.major}.{sys.version_info.minor}"
    stamp, wanted = folder / "installed", " ".join([python, *PACKAGES])
    if not stamp.exists() or stamp.read_text() != wanted:
        print(f"** installing Kafka's Python clients into {folder}", file=sys.stderr, flush=True)
        for words in ([sys.executable, "-m", "venv", folder],
                      [folder / "bin" / python, "-m", "pip", "install", "-q", "--disable-pip-version-check",
                       *PACKAGES]):
            if subprocess.run(words).returncode:
                sys.exit("** could not install Kafka's Python clients; they need python3-venv and access to PyPI")
        stamp.write_text(wanted)
    site.addsitedir(str(folder / "lib" / python / "site-packages"))
