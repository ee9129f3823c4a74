"""Counts the cases of one part of check-security. A case that fails must never keep the others from running."""
import contextlib
import re
import sys
import traceback

from secured_cluster import Cluster, Failure, wait


class Part:
    def __init__(self, name, server, is_full):
        self.name, self.server, self.is_full = name, server, is_full
        self.passed, self.failed, self.notes = 0, 0, []

    def check(self, case, holds, found=""):
        if holds:
            self.passed += 1
        else:
            self.failed += 1
            print(f"  FAILED {self.name}: {case}: {str(found).strip()[:400]}", file=sys.stderr, flush=True)

    def expect(self, case, outcome, *verdicts):
        self.check(f"{case} should be {' or '.join(verdicts)}", outcome.verdict in verdicts, outcome)

    def eventually(self, case, condition, **deadline):
        try:
            self.check(case, wait("it", condition, **deadline))
        except Failure as error:
            self.check(case, False, error)

    def step(self, function, *arguments):
        """Calls function(part, *arguments). An exception counts as one failed case."""
        try:
            function(self, *arguments)
        except Exception as error:
            if not isinstance(error, Failure):
                traceback.print_exc()
            self.check(f"{function.__name__} runs to its end", False, error)

    @contextlib.contextmanager
    def cluster(self, nodes, flags=(), start=True, **modes):
        """A cluster whose logs are shown if a case fails."""
        failed = self.failed
        with Cluster(self.server, nodes, flags, **modes) as cluster:
            if start:
                cluster.start()
            yield cluster
            if self.failed > failed:
                cluster.show_logs(lines=10)


def metric(node, sample):
    """The value of one sample, which is named with its labels."""
    found = re.search(rf"^{re.escape(sample)} (\S+)$", node.must("GET", "/metrics").text, re.M)
    if not found:
        raise Failure(f"{node.name} has no metric {sample}")
    return float(found[1])
