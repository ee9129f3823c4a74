"""The checks of Scripts/soundness, and their exceptions. An exception must never outlive the finding that it excuses.

A check takes a Repository and yields (file, line, subject, advice). A new check needs a fault in self_test.py.
"""
import fnmatch
import typing

from . import documents, sources

EXCEPTIONS = "Tests/Scripts/soundness-exceptions.txt"
CHECKS = {
    "file": documents.files, "link": documents.links, "command": documents.commands, "flag": documents.flags,
    "metric": documents.metrics, "key": documents.keys, "symbol": documents.symbols, "figure": documents.figures,
    "width": documents.widths, "generated-document": documents.generated, "generated-code": sources.generated,
    "shell": sources.shell, "undocumented": sources.undocumented, "dead": sources.dead, "word": sources.words,
}


class Finding(typing.NamedTuple):
    file: str
    line: int
    subject: str
    advice: str
    kind: str

    def __str__(self):
        return f"{self.file}:{self.line}: [{self.kind}] {self.subject} {self.advice}"


def findings(repository, kinds=None):
    """The findings in the selected files that no exception covers, and the faults of the exceptions themselves."""
    kinds = kinds or CHECKS
    found = {Finding(*each, kind) for kind in kinds for each in CHECKS[kind](repository)}
    excused, faults = set(), set()
    for number, line in repository.lines(EXCEPTIONS):
        if not line.strip() or line.startswith("#"):
            continue
        fields = [field.strip() for field in line.split("|")]
        if len(fields) != 4 or not all(fields) or fields[0] not in CHECKS:
            faults.add(Finding(EXCEPTIONS, number, line, "must be: kind | files | subjects | reason", "exception"))
            continue
        kind, files, subjects, _ = fields
        for subject in subjects.split(", "):
            covered = {each for each in found if each.kind == kind and fnmatch.fnmatchcase(each.file, files)
                       and fnmatch.fnmatchcase(each.subject, subject)}
            excused |= covered
            if not covered and kind in kinds and repository.selected == repository.files:
                faults.add(Finding(EXCEPTIONS, number, subject, "excuses nothing; remove it", "exception"))
    return sorted(found - excused | faults)
