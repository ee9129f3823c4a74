"""Reads, judges and stores the results of LoadGen. A result that is not valid must never be stored or quoted."""
import dataclasses
import json
import pathlib
import re
import shlex
import shutil
from typing import Any

Document = dict[str, Any]

# The file with the figures, and the page that LoadGen writes beside it.
PAGES: dict[str, str] = {"run.json": "report.html", "result.json": "index.html", "peers.json": "peers.html"}
# The whole command, which the result itself may not know, and the commit.
ORIGIN: str = "origin.json"
UNKNOWN: str = "unknown"


class ResultError(Exception):
    """A result can't be used; the text says why."""


@dataclasses.dataclass(frozen=True)
class Result:
    file: pathlib.Path
    document: Document
    command: str
    commit: str

    @property
    def words(self) -> list[str]:
        return shlex.split(self.command)

    def option(self, flag: str) -> str | None:
        return self.words[self.words.index(flag) + 1] if flag in self.words else None


# By the names of their folders.
Published = dict[str, Result]


def quantile(latency: Document, share: float) -> float | None:
    """In seconds. LoadGen leaves a percentile out unless ten values lie beyond it."""
    return next((each["seconds"] for each in latency.get("quantiles", []) if each["quantile"] == share), None)


def short_commit(text: str) -> str:
    """Eight digits, and a + for uncommitted changes. Zeros are a build's placeholder and name no commit."""
    found: re.Match[str] | None = re.fullmatch(r"([0-9a-f]{7,8})[0-9a-f]*(\+?)", text)
    return found[1] + found[2] if found and found[1].strip("0") else UNKNOWN


def clean_commit(text: str, subject: str, expected: str | None) -> str:
    """The commit that `subject` names. A reader must be able to check it out and get the same programs."""
    commit: str = short_commit(text)
    if commit == UNKNOWN:
        raise ResultError(f"{subject} does not know its commit; build it with Scripts/build in a git checkout")
    if commit.endswith("+"):
        raise ResultError(f"{subject} may have uncommitted changes; commit them, and build with Scripts/build")
    if expected and not commit.startswith(expected):
        raise ResultError(f"{subject} is of commit {commit}, not of {expected}; use programs of one commit")
    return commit


def read_json(file: pathlib.Path) -> Document:
    try:
        document: object = json.loads(file.read_text(encoding="utf-8"))
    except (OSError, ValueError) as error:
        raise ResultError(f"{file} can't be read: {error}") from error
    if not isinstance(document, dict):
        raise ResultError(f"{file} holds no JSON object")
    return document


def flaws(document: Document) -> list[str]:
    """Why the figures must not be quoted; empty if they may."""
    found: list[str] = []
    if document.get("state") != "complete":
        found.append(f"it is not complete ({document.get('failure') or document.get('state')})")
    if document.get("environment", {}).get("build") != "release":
        found.append("it is not of a release build")
    voiding: list[str] = [f"{check['check']}: {check['detail']}" for check in document.get("checks", [])
                          if (check["voids_run"] or check.get("is_about_data")) and not check["passed"]]
    if document.get("schema") == "strata.run/1":
        if document.get("valid") is not True:
            found += voiding or ["LoadGen calls it invalid"]
        else:
            found += [f"{figure['figure']}: {figure.get('reason')}" for figure in document.get("figures", [])
                      if not figure["quotable"]]
    elif document.get("schema") == "strata.compare/2":
        found += document.get("failures", []) + voiding
        if not document.get("is_interleaved") or not document.get("rows"):
            found.append("it has no interleaved rows")
        elif "rule" not in document:
            found.append("its verdicts come from an earlier rule; run LoadGen report FOLDER --judge-again")
        if "checks" not in document:
            found.append("it has no checks")
    else:
        found.append("its schema is not known")
    return found


def valid_result(folder: pathlib.Path) -> tuple[pathlib.Path, Document]:
    """The one result in or below a folder."""
    files: list[pathlib.Path] = [file for name in PAGES for file in folder.rglob(name)]
    if len(files) != 1:
        raise ResultError(f"it has {len(files)} results instead of one")
    document: Document = read_json(files[0])
    if found := flaws(document):
        raise ResultError("; ".join(found))
    return files[0], document


def commit_of(document: Document, expected: str | None) -> str:
    environment: Document = document["environment"]
    named: str = environment["commit"].rstrip("+") + "+" if environment["dirty"] else environment["commit"]
    return clean_commit(named, "the result's LoadGen", expected)


def load(folder: pathlib.Path) -> Result | None:
    """A published result; None if there is none."""
    if not folder.exists():
        return None
    try:
        file, document = valid_result(folder)
        origin: Document = read_json(folder / ORIGIN)
        commit: str = commit_of(document, origin["commit"])
    except ResultError as error:
        raise ResultError(f"{folder} can't be quoted: {error}; remove it, or measure it again") from error
    return Result(file, document, origin["command"], commit)


def stage(output: pathlib.Path, folder: pathlib.Path, command: str, expected_commit: str | None) -> None:
    """Makes `folder` of what LoadGen wrote below `output`, if that is valid and of a clean commit."""
    file, document = valid_result(output)
    commit: str = commit_of(document, expected_commit)
    folder.mkdir(parents=True)
    for each in (file, file.with_name(PAGES[file.name])):
        if each.exists():
            shutil.copyfile(each, folder / each.name)
    (folder / ORIGIN).write_text(json.dumps({"command": command, "commit": commit}, indent=2) + "\n", encoding="utf-8")


def publish(staged: pathlib.Path, published: pathlib.Path) -> None:
    """Replaces the published folders by those in `staged`."""
    published.mkdir(parents=True, exist_ok=True)
    for folder in staged.iterdir():
        shutil.rmtree(published / folder.name, ignore_errors=True)
        shutil.move(folder, published / folder.name)
