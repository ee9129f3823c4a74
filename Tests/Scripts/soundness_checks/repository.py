"""Reads the repository's files and asks its programs, once each. It must never write to the repository."""
import functools
import json
import os
import re
import subprocess
import sys
import tempfile

PROGRAMS = ("Server", "LoadGen")
RUN_SECONDS_MAX = 300
# Stored runs and generated code are not edited by hand; the checks themselves name every fault.
UNCHECKED = re.compile(
    r"Results/(?!README\.md)|Sources/Protocols/GRPC/Generated/|Tests/Interfaces/|Tests/Scripts/soundness"
    r"|Tests/Fixtures/Results/|Tests/LabKitTests/Fixtures/failover")


class Repository:
    def __init__(self, root, programs, selection=()):
        self.root, self.programs = root, programs
        # With an empty index, git lists every file that is not ignored, also in an unpacked archive.
        with tempfile.TemporaryDirectory() as empty:
            self.output("git", "init", "--quiet", "--bare", empty)
            listed = self.output("git", "--git-dir", empty, "--work-tree", ".", "ls-files", "-oz", "--exclude-standard")
        self.files = [file for file in listed.split("\0") if (root / file).is_file()]
        self.selected = [file for file in self.files
                         if not selection or any((root / file).is_relative_to(path) for path in selection)]
        self.checked = [file for file in self.selected if not UNCHECKED.match(file)]
        self.documents = [file for file in self.checked if file.endswith(".md")]

    def run(self, *command):
        environment = {name: value for name, value in os.environ.items() if not name.startswith(("STRATA_", "GIT_"))}
        try:
            return subprocess.run(
                command, cwd=self.root, env=environment, capture_output=True, encoding="utf-8", timeout=RUN_SECONDS_MAX)
        except FileNotFoundError:
            sys.exit(f"soundness: {command[0]} is missing; run Scripts/setup --tests, and Scripts/build or --programs")

    def output(self, *command):
        result = self.run(*command)
        if result.returncode:
            sys.exit(f"soundness: {' '.join(map(str, command))} failed: {result.stderr}")
        return result.stdout

    @functools.cache
    def text(self, file):
        """The content of a file; empty for a binary file."""
        data = (self.root / file).read_bytes()
        return "" if b"\0" in data else data.decode(errors="replace")

    def lines(self, file):
        return enumerate(self.text(file).split("\n"), 1)

    @functools.cache
    def code(self, *folders):
        """Everything in the folders but documents, comments and the lists of interfaces."""
        texts = (self.text(file) for file in self.files if file.startswith(folders)
                 and not file.endswith(".md") and not file.startswith(("Tests/Scripts/soundness", "Tests/Interfaces/")))
        return re.sub(r"//[/ ].*", "", "\n".join(texts))

    @functools.cached_property
    def names(self):
        """Every word of the code and of the file names."""
        code = self.code("Sources", "Tests", "Scripts", "Deploy", "Examples", "Benchmarks", "Package.swift")
        return set(re.findall(r"\w+", code + " ".join(self.files)))

    @functools.cache
    def command(self, program):
        """The program's tree of subcommands and arguments, as swift-argument-parser describes it."""
        return json.loads(self.output(self.programs / program, "--experimental-dump-help"))["command"]
