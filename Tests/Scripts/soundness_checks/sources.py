"""Checks of the code itself. They read formatted text and must never need a compiler."""
import collections
import hashlib
import json
import re

DIGESTS = "Sources/Protocols/GRPC/Proto/generated.sha256"
PUBLIC = re.compile(r" *(?:@\w+(?:\([^)]*\))? |[a-z()]+ )*?(?:public|open) (?:[a-z()]+ )*?"
                    r"(?:(?:func|var|let|struct|enum|class(?! func| var)|actor|protocol|typealias) `?(\w+|[^\s(]+)"
                    r"|(init|subscript)\b)")
# The private word, and the field's word for it. Words that are also plain English (take, mark, work, heard, switch)
# are left to the reviewer.
WORDS = {
    "wish(?:es)?": "pending read", "applied moments?": "apply waiter", "beats?": "heartbeat",
    "heard within|note heard": "last contact, or bounded staleness", "settled version": "observed version",
    "gather(?:s|ed|ing)?": "linger, or group commit", "(?:holds?|holding|held) back": "throttle",
    "pieces?": "chunk", "waves?": "batch", "read views?": "super version", "freezes?": "snapshot",
    "switches|position of (?:a|each|the) switch": "option, or value",
}


def generated(repository):
    """The .proto files and their Swift are as Scripts/generate-protos left them."""
    recorded = dict(line.split()[::-1] for line in repository.text(DIGESTS).splitlines())
    for file in recorded.keys() - set(repository.files):
        yield DIGESTS, 1, file, "is gone; run Scripts/generate-protos"
    for file in repository.selected:
        if re.match(r"Sources/Protocols/GRPC/(Generated/|.*\.proto$)", file):
            if recorded.get(file) != hashlib.sha256((repository.root / file).read_bytes()).hexdigest():
                yield file, 1, "the file", "changed after the code was generated; run Scripts/generate-protos"


def shell(repository):
    """Each shell script passes shellcheck."""
    scripts = [file for file in repository.checked
               if file.endswith(".sh") or re.match(r"#!.*\b(ba)?sh\b", repository.text(file))]
    for each in json.loads(repository.run("shellcheck", "-x", "--format=json", *scripts).stdout) if scripts else ():
        yield each["file"], each["line"], f"SC{each['code']}", each["message"]


def public_declarations(repository):
    """-> (file, line number, name, has a documentation comment)"""
    for file in repository.checked:
        is_documented = False
        for number, line in repository.lines(file) if re.fullmatch(r"Sources/.*\.swift", file) else ():
            if ("public " in line or "open " in line) and (match := PUBLIC.match(line)):
                yield file, number, match[1] or match[2], is_documented
            if not re.fullmatch(r" *(// .*|@available\(.*\)|(@\w+(\([^)]*\))? ?)+( // .*)?)", line):
                is_documented = line.lstrip().startswith("///")


def undocumented(repository):
    """Each declaration in Sources that is marked public has a documentation comment."""
    for file, number, name, is_documented in public_declarations(repository):
        if not is_documented:
            yield file, number, name, "is public; give it a /// comment"


def dead(repository):
    """The name of each public declaration occurs a second time in the code."""
    declarations = list(public_declarations(repository))
    code = repository.code("Sources", "Tests", "Examples", "Benchmarks") if declarations else ""
    counts = collections.Counter(re.findall(r"\w+", code))
    for file, number, name, _ in declarations:
        if counts[name] == 1:
            yield file, number, name, "is never used; remove it, or test it"


def words(repository):
    """No private word stands in code, prose or a file name where the field has its own."""
    any_word = "|".join(WORDS)
    candidate = re.compile(any_word.replace(" ", "[ _]?"))
    for file in repository.checked:
        # The name joins the first line. ASCII keeps its positions in lower case.
        text = f"{file} {repository.text(file)}".encode("ascii", "replace").decode()
        for match in candidate.finditer(text.lower()):
            before = text[text.rfind("\n", 0, match.start()) + 1:match.start()]
            # The kernel's context switches are the field's word.
            if re.search(r"(context|ctxt)[ _]?$", before.lower()) and match[0] == "switches":
                continue
            subject = re.search(r"\w*$", before)[0] + text[match.start():match.end()]
            subject += re.compile(r"\w*").match(text, match.end())[0]
            plain = re.sub(r"(?<=[a-z0-9])(?=[A-Z])|_", " ", subject).lower()
            for better in (better for word, better in WORDS.items() if re.search(rf"\b({word})\b", plain)):
                yield file, text.count("\n", 0, match.start()) + 1, subject, f"is a private word; write: {better}"
