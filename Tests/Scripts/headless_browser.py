"""Drives one tab of headless Chromium by the DevTools protocol, over a pipe. Needs only Python."""
import base64
import fcntl
import itertools
import json
import os
import select
import shutil
import signal
import time

from harness import Failure

ANSWER_SECONDS = 120
KEY_CODES = {"Tab": 9, "Enter": 13, "Escape": 27, " ": 32, "ArrowUp": 38, "ArrowDown": 40, "/": 191}


class Browser:
    """`events` collects all that the tab reports. The variable CHROMIUM may name the program."""

    def __init__(self, folder):
        names = [os.environ.get("CHROMIUM", "chromium"), "chromium-browser", "google-chrome"]
        program = next(filter(None, map(shutil.which, names)), None)
        if not program:
            raise Failure("Chromium is missing; install it, or name it in the variable CHROMIUM")
        (commands, writing), (self.answers, answers) = os.pipe(), os.pipe()
        # Chromium reads descriptor 3 and writes descriptor 4; the copies keep clear of both.
        ends = [fcntl.fcntl(end, fcntl.F_DUPFD_CLOEXEC, 10) for end in (commands, answers)]
        self.pid = os.posix_spawn(
            program,
            [program, "--headless", "--remote-debugging-pipe", f"--user-data-dir={folder}/browser", "--no-sandbox",
             "--disable-gpu", "--disable-dev-shm-usage", "--ignore-certificate-errors", "--no-proxy-server",
             "--disable-background-networking", "--disable-extensions", "--hide-scrollbars", "--enable-automation",
             "--no-first-run", "about:blank"],
            os.environ, setpgroup=0,
            file_actions=[(os.POSIX_SPAWN_DUP2, ends[0], 3), (os.POSIX_SPAWN_DUP2, ends[1], 4),
                          (os.POSIX_SPAWN_OPEN, 2, os.devnull, os.O_WRONLY, 0)])
        for end in (commands, answers, *ends):
            os.close(end)
        self.commands = os.fdopen(writing, "wb")
        self.numbers, self.unread, self.events, self.session = itertools.count(1), b"", [], {}

    def __enter__(self):
        target = self.send("Target.createTarget", url="about:blank")
        self.session = self.send("Target.attachToTarget", flatten=True, **target)
        for domain in ("Page", "Runtime", "Network", "Log"):
            self.send(f"{domain}.enable")
        self.send("Emulation.setFocusEmulationEnabled", enabled=True)
        return self

    def __exit__(self, *_):
        os.killpg(self.pid, signal.SIGKILL)
        os.waitpid(self.pid, 0)

    def receive(self, deadline):
        while b"\0" not in self.unread:
            is_ready = select.select([self.answers], [], [], max(0, deadline - time.monotonic()))[0]
            if not is_ready or not (chunk := os.read(self.answers, 1 << 20)):
                raise Failure("Chromium does not answer")
            self.unread += chunk
        text, self.unread = self.unread.split(b"\0", 1)
        self.events.append(json.loads(text))
        return self.events[-1]

    def send(self, method, **parameters):
        number, deadline = next(self.numbers), time.monotonic() + ANSWER_SECONDS
        command = {"id": number, "method": method, "params": parameters, **self.session}
        self.commands.write(json.dumps(command).encode() + b"\0")
        self.commands.flush()
        while self.receive(deadline).get("id") != number:
            pass
        answer = self.events.pop()
        if "error" in answer:
            raise Failure(f"{method}: {answer['error']}")
        return answer["result"]

    def reported(self, method):
        return [event["params"] for event in self.events if event.get("method") == method]

    def open(self, url):
        """Returns when the page has loaded."""
        self.send("Page.setLifecycleEventsEnabled", enabled=True)
        loader, deadline = self.send("Page.navigate", url=url)["loaderId"], time.monotonic() + ANSWER_SECONDS
        while not any((step["loaderId"], step["name"]) == (loader, "load")
                      for step in self.reported("Page.lifecycleEvent")):
            self.receive(deadline)

    def run(self, function, *arguments):
        """Calls a JavaScript function in the page, and waits if it returns a promise."""
        answer = self.send("Runtime.evaluate", expression=f"({function})(...{json.dumps(arguments)})",
                           awaitPromise=True, returnByValue=True)
        if "exceptionDetails" in answer:
            raise Failure(f"{function[:200]}: {answer['result'].get('description')}")
        return answer["result"].get("value")

    def press(self, key):
        stroke = {"key": key, "windowsVirtualKeyCode": KEY_CODES[key]}
        text = {"Enter": "\r", " ": " ", "/": "/"}.get(key, "")
        self.send("Input.dispatchKeyEvent", type="keyDown", text=text, **stroke)
        self.send("Input.dispatchKeyEvent", type="keyUp", **stroke)

    def emulate(self, scheme="light", width=1280, height=800, scale=1):
        self.send("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])
        self.send("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=scale,
                  mobile=False)

    def screenshot(self, path):
        self.run("() => { document.activeElement.blur(); scrollTo(0, 0); }")
        path.write_bytes(base64.b64decode(self.send("Page.captureScreenshot")["data"]))
