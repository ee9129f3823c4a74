"""One process of LoadGen, with a mock of a Pushgateway that keeps its live figures."""
import http.server
import json
import pathlib
import re
import subprocess
import tempfile
import threading
from collections.abc import Sequence
from typing import Any

from harness import HOST, LONG_WAIT_SECONDS, Part

from .targets import total


class Generator:
    def __init__(self, part: Part, words: Sequence[str], pushes: bool = True) -> None:
        #: The last push of live figures, and that of the results.
        self.live, self.results = "", ""
        self._folder = tempfile.TemporaryDirectory(prefix="strata-lab-")
        self.folder = pathlib.Path(self._folder.name)
        generator = self

        class Gateway(http.server.BaseHTTPRequestHandler):
            def do_PUT(self) -> None:
                page = self.rfile.read(int(self.headers["Content-Length"])).decode()
                setattr(generator, "results" if "loadgen_run_info" in page else "live", page)
                self.send_response(200)
                self.send_header("Content-Length", "0")
                self.end_headers()

            def log_message(self, *_: object) -> None:
                pass

        self._gateway = http.server.ThreadingHTTPServer((HOST, 0), Gateway)
        threading.Thread(target=self._gateway.serve_forever, args=(0.05,), daemon=True).start()
        line = [str(pathlib.Path(part.server).resolve().with_name("LoadGen")), *words]
        line += [f"--push-gateway=http://{HOST}:{self._gateway.server_port}"] if pushes else []
        with (self.folder / "log").open("w") as log:
            self.process = subprocess.Popen(line, cwd=self.folder, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def __enter__(self) -> "Generator":
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.wait()
        self._gateway.shutdown()
        self._gateway.server_close()
        self._folder.cleanup()

    def wait(self) -> int:
        return self.process.wait(LONG_WAIT_SECONDS)

    @property
    def output(self) -> str:
        return " ".join((self.folder / "log").read_text().split())

    @property
    def report(self) -> Any:
        return json.loads(next(self.folder.glob("Results/runs/*/run.json")).read_text())

    def check(self, name: str) -> Any:
        return next(check for check in self.report["checks"] if check["check"] == name)

    def counted_live(self, *steps: str) -> int:
        """The successes of these steps; by default of all but the reading back."""
        names = steps or set(re.findall(r'scenario="(\w+)"', self.live)) - {"verify"}
        return sum(total(self.live, "loadgen_operations_total", '"ok"', f'scenario="{name}"') for name in names)

    def counted_in_series(self, *steps: str) -> int:
        chosen = [series for series in self.report["series"]["scenarios"]
                  if (series["scenario"] in steps if steps else series["scenario"] != "verify")]
        return sum(point["ok"] for series in chosen for point in series["points"])
