"""Plants faults in a temporary copy and shows that each is caught. It must never plant one in the repository."""
import pathlib
import shutil
import tempfile

from . import CHECKS, EXCEPTIONS, findings
from .repository import Repository

PAGE, SOURCE = "Docs/Planted.md", "Sources/Support/Base/Planted.swift"
# The kind, the file, the text to append, and the subject of the expected finding. Kind None: nothing may be found.
PLANTED = (
    (None, PAGE, "# Top\n[Up](#top) `Scripts/test` `Server config show --data d` `strata.id` `strata_node_info`", ""),
    (None, SOURCE, "/// Documented and used.\n@inlinable\npublic func heartbeat() {}", ""),
    ("file", PAGE, "`Sources/Absent`", "Sources/Absent"),
    ("file", PAGE, "`Absent.swift`", "Absent.swift"),
    ("file", SOURCE, "// See Docs/Planted.md#absent.", "Docs/Planted.md#absent"),
    ("link", PAGE, "[A page](Absent.md)", "Absent.md"),
    ("link", PAGE, "[A heading](../README.md#absent)", "../README.md#absent"),
    ("command", PAGE, "`Server config absent`", "absent"),
    ("command", PAGE, "`LoadGen missing`", "missing"),
    ("flag", PAGE, "`--absent`", "--absent"),
    ("flag", PAGE, "```sh\nLoadGen list \\\n    --peers a\n```", "--peers"),
    ("metric", PAGE, "`strata_absent_total`", "strata_absent_total"),
    ("key", PAGE, "`strata.absent`", "strata.absent"),
    ("key", PAGE, "`STRATA_ABSENT`", "STRATA_ABSENT"),
    ("symbol", PAGE, "`RaftCore.absentMethod()`", "absentMethod"),
    ("figure", PAGE, "It stores 987654 writes/s.", "987654"),
    ("width", PAGE, "long " * 25, "the line"),
    ("generated-document", "Docs/Run/Configuration.md", "Edited by hand.", "the page"),
    ("generated-code", "Sources/Protocols/GRPC/Proto/strata/v1/peer.proto", "message Planted {}", "the file"),
    ("generated-code", "Sources/Protocols/GRPC/Generated/peer.pb.swift", "// Edited by hand.", "the file"),
    ("shell", "Scripts/planted", "#!/bin/sh\nls $1", "SC2086"),
    ("undocumented", SOURCE, "public let count = 0", "count"),
    ("dead", SOURCE, "/// Only this comment names plantedUnused.\npublic func plantedUnused() {}", "plantedUnused"),
    ("word", SOURCE, "let fetchWish = 0", "fetchWish"),
    ("word", PAGE, "Writes are held back.", "held back"),
    ("exception", EXCEPTIONS, "word | * | wish |", "word | * | wish |"),
    ("exception", EXCEPTIONS, "flag | * | --obsolete | No document names it.", "--obsolete"),
)


def passes(repository):
    with tempfile.TemporaryDirectory() as folder:
        root = pathlib.Path(folder)
        for file in repository.files:
            (root / file).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(repository.root / file, root / file)
        # A finding that is there before the planting proves nothing.
        before = findings(Repository(root, repository.programs, [root / file for _, file, _, _ in PLANTED]))
        for _, file, text, _ in PLANTED:
            with open(root / file, "a", encoding="utf-8") as output:
                print(text, file=output)
        found = {(each.kind, each.file, each.subject): each
                 for each in findings(Repository(root, repository.programs)) if each not in before}
    failures = [f"no fault is planted for {kind}" for kind in CHECKS.keys() - {each[0] for each in PLANTED}]
    for kind, file, text, subject in PLANTED:
        if caught := found.pop((kind, file, subject), None):
            print("caught", caught)
        elif kind:
            failures.append(f"[{kind}] found nothing new for {text!r} in {file}")
    failures += [f"false alarm: {each}" for each in found.values() if each.file in (PAGE, SOURCE)]
    for failure in failures:
        print("FAIL", failure)
    return not failures
