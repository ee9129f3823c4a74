"""Checks that what a document names exists. A document must never count as evidence for another one."""
import fnmatch
import os
import re
import urllib.parse

from .repository import PROGRAMS

COLUMNS_MAX = 120
# Programs that parse their flags by hand.
TOOLS = ("Tests/Fuzz", "Tests/Simulation/RaftCheck")
FENCE = re.compile(r"^ *```.*?^ *```", re.M | re.S)
CODE = re.compile(r"^ *```[^\n]*(?P<block>.*?)^ *```|(?<=\n\n)(?P<indented>(?: {4}[^\n]*\n)+)|`+(?P<span>[^`]+)`+",
                  re.M | re.S)
PATH = re.compile(r"(?<![\w/.$-])(?:\./)?((?:Benchmarks|Deploy|Docs|Examples|Results/published|Scripts|Sources|Tests)"
                  r"/[\w/.+*-]*)(#[\w-]+|[<{$\\…])?")
FLAG = re.compile(r"(?<![\w-])--[a-z][a-z0-9-]*\*?")
CALL = re.compile(r"(?<![\w-])(?<!Sources/)(?<!--product )(Server|LoadGen|(?:Tests/)?Scripts/[\w-]+)"
                  r"(?=((?: +[^\s|;&#>)]\S*)+))")


def matches(pattern, text):
    """-> (line number, match)"""
    number, at = 1, 0
    for match in re.finditer(pattern, text):
        number, at = number + text.count("\n", at, match.start()), match.start()
        yield number, match


def without(pattern, text):
    """Removes the matches and keeps the line numbers."""
    return pattern.sub(lambda match: "\n" * match[0].count("\n"), text)


def code(repository):
    """-> (file, line number, text, is inline) for each code span and each logical line of a code block"""
    for file in repository.documents:
        for number, match in matches(CODE, repository.text(file)):
            if match["span"]:
                yield file, number, " ".join(match["span"].split()), True
                continue
            for offset, line in matches(r"(?:\\\n|.)+", match[match.lastgroup]):
                yield file, number + offset - 1, line[0].replace("\\\n", " "), False


def named(repository, pattern):
    """-> (file, line number, text) for each match in a document"""
    return ((file, number, match[0])
            for file in repository.documents for number, match in matches(pattern, repository.text(file)))


def is_known(name, known):
    """A name may hold `*`, and one that ends with a separator is a prefix."""
    return name in known or bool(fnmatch.filter(known, name + "*" if name[-1] in "_-" else name))


def anchors(text):
    """The anchors that GitHub gives to the headings."""
    found = set(re.findall(r'<a (?:id|name)="(.*?)"', text))
    for heading in re.findall(r"^#+ (.*)", without(FENCE, text), re.M):
        anchor = first = re.sub(r"\]\(.*?\)|[^\w -]", "", heading.strip().lower()).replace(" ", "-")
        count = 0
        while anchor in found:
            count += 1
            anchor = f"{first}-{count}"
        found.add(anchor)
    return found


def files(repository):
    """Each path in a document, a comment or a script exists."""
    known = {file[:end.start()] for file in repository.files for end in re.finditer("/|$", file)}
    for file in repository.checked:
        for number, line in repository.lines(file):
            for path, rest in PATH.findall(line) if re.search(r"[sy]/", line) else ():
                path = path + "*" if rest and rest[0] != "#" else path.rstrip("./")
                if not is_known(path, known):
                    yield file, number, path, "does not exist; correct the path"
                elif rest[1:] and path.endswith(".md") and rest[1:] not in anchors(repository.text(path)):
                    yield file, number, path + rest, "names no heading; correct the anchor"
    for file, number, name in named(repository, r"(?<=`)\w[\w/+*-]*\.(?:swift|proto|py)(?=[`:])"):
        if not PATH.match(name) and name not in known and not is_known("*/" + name, known):
            yield file, number, name, "does not exist; correct the name"


def links(repository):
    """Each relative link leads to a file and to a heading. Links to other sites are not followed."""
    pattern = r'(?m)\]\(([^)\s]+)[^)]*\)|^\[[^\]^]+\]: (\S+)|\b(?:src|href)="(.+?)"|<doc:([\w-]+)'
    for file in repository.documents:
        for number, match in matches(pattern, without(CODE, repository.text(file))):
            link = match[4] + ".md" if match[4] else match[match.lastindex]
            if re.match(r"<?\w+:", link):
                continue
            path, _, anchor = urllib.parse.unquote(link).partition("#")
            target = os.path.normpath(os.path.join(os.path.dirname(file), path)) if path else file
            if target not in repository.files and not is_known(target + "/*", repository.files):
                yield file, number, link, "leads to no file; correct the link"
            elif anchor and target.endswith(".md") and anchor not in anchors(repository.text(target)):
                yield file, number, link, "leads to no heading; correct the link"


def subcommands(command):
    return {name: each for each in command.get("subcommands", ())
            for name in (each["commandName"], *each.get("aliases", ()))}


def flags_of(command, is_recursive=False):
    """The flags of a command and of its default subcommand, or of all its subcommands."""
    own = {"--" + name["name"] for each in command.get("arguments", ()) for name in each.get("names", ())}
    return own.union(*(flags_of(each, is_recursive) for name, each in subcommands(command).items()
                       if is_recursive or name == command.get("defaultSubcommand")))


def calls(repository):
    """-> (file, line number, program or script, its arguments) for each command line"""
    for file, number, text, _ in code(repository):
        text = re.sub(r"""(^|\s)(#|//) .*|"[^"]*"|'[^']*'""", " _", text)
        # The path of a program is only an argument to a script.
        text = re.sub(r"(Scripts/\S+ (?:--\S+ )?)\S+/(Server|LoadGen)\b", r"\1_", text)
        for program, rest in CALL.findall(text):
            # A wide gap starts a remark, unless a flag follows it.
            yield file, number, program, re.split(r"[;)]| -- |  +(?=[^ -])", rest)[0].split()


def resolve(command, words):
    """-> (the subcommand that the first words name, the other words)"""
    while words and words[0] in subcommands(command):
        command, words = subcommands(command)[words[0]], words[1:]
    return command, words


def commands(repository):
    """Each subcommand of Server and LoadGen in a code span or block exists."""
    for file, number, program, words in calls(repository):
        if program not in PROGRAMS:
            continue
        command, rest = resolve(repository.command(program), words)
        if rest and subcommands(command) and re.fullmatch(r"[a-z][a-z\\|-]*", rest[0]):
            for word in set(re.findall(r"[a-z-]+", rest[0])) - subcommands(command).keys():
                yield file, number, word, f"is not a subcommand of {command['commandName']}; see its --help"


def flags(repository):
    """Each flag belongs to the subcommand before it; any other one to some program or script."""
    anywhere = set(FLAG.findall(repository.code("Scripts", "Tests/Scripts", "Benchmarks", "Deploy", *TOOLS)))
    anywhere = anywhere.union(*(flags_of(repository.command(program), True) for program in PROGRAMS))
    uses = [(file, number, text, anywhere, "any program or script")
            for file, number, text, is_inline in code(repository) if is_inline and text.startswith("--")]
    for file, number, program, words in calls(repository):
        if program in PROGRAMS:
            command, rest = resolve(repository.command(program), words)
            has_placeholder = bool(rest) and not rest[0].startswith("-")
            known = flags_of(command, has_placeholder)
            if words[:2] == ["compare", "run"]:
                # It hands these on, so its own help does not list them.
                known |= flags_of(resolve(repository.command(program), ["run"])[0])
            uses.append((file, number, " ".join(rest), known, command["commandName"]))
        else:
            # Scripts pass flags on to the programs.
            uses.append((file, number, " ".join(words), anywhere, "any program or script"))
    for file, number, text, known, owner in uses:
        for flag in FLAG.findall(text):
            if not is_known(flag, known):
                yield file, number, flag, f"is not a flag of {owner}; see --help"


def metrics(repository):
    """Each metric is named by a string in Sources."""
    pattern = r"\b(?:strata|loadgen)_[a-z0-9_*]+"
    known = {name[1:] for name in re.findall('"' + pattern, repository.code("Sources"))}
    # An interpolated part of a name may be any one-word string of the same file.
    for text in (repository.text(file) for file in repository.files if file.startswith("Sources/")):
        for start, end in re.findall(r'"((?:strata|loadgen)_\w*)\\\([\w.]+\)(\w*)"', text):
            known |= {start + word + end for word in re.findall(r'"(\w+)"', text)}
    for file, number, name in named(repository, pattern):
        if not is_known(name, known) and re.sub("_(bucket|sum|count)$", "", name) not in known:
            yield file, number, name, "is not a metric; correct the name"


def keys(repository):
    """Server knows each configuration key, and some code names each environment variable."""
    pattern = r"(?<=`)strata(?!\.v1\b)(?:\.[a-z0-9*]+)+(?=[`:= ])|\bSTRATA_[A-Z0-9_*]+"
    known = set(re.findall(pattern, repository.output(repository.programs / "Server", "config", "reference")))
    known |= {os.path.basename(file) for file in repository.files}
    for file, number, name in named(repository, pattern):
        if not is_known(name, known) and not is_known(name + ".*", known) and name not in repository.names:
            yield file, number, name, "is not a setting; see Docs/Run/Configuration.md"


def symbols(repository):
    """Each camel-case name in a code span occurs in the code."""
    for file, number, text, is_inline in code(repository):
        for name in re.findall(r"\w+", text) if is_inline and re.fullmatch(r"[\w./():]+", text) else ():
            if re.search("[a-z][A-Z]", name) and name not in repository.names:
                yield file, number, name, "occurs in no code; correct the name"


def figures(repository):
    """Each measured figure stands in a linked run (Scripts/check-claims)."""
    result = repository.run("Scripts/check-claims")
    found = re.findall(r"^(\S+):(\d+): (.+?) (is .*)", result.stderr, re.M)
    if result.returncode and not found:
        yield "Scripts/check-claims", 1, "the script", f"failed: {result.stderr}"
    yield from ((file, int(number), *rest) for file, number, *rest in found if file in repository.selected)


def widths(repository):
    """Prose wraps at 120 columns. Code, tables and a link alone on its line may be wider."""
    for file in repository.documents:
        for number, line in enumerate(without(FENCE, repository.text(file)).split("\n"), 1):
            if len(line) > COLUMNS_MAX and not re.fullmatch(r" {4}.*| *\|.*|[ -]*(\S*\[[^\]]*\])?\S*", line):
                yield file, number, "the line", f"has {len(line)} columns; wrap it at {COLUMNS_MAX}"


def generated(repository):
    """A page that begins with <!-- Made by `Server ...` equals the output of that command."""
    for file in repository.documents:
        if made := re.match(r"<!-- Made by `((Server|LoadGen) (.*?))`", repository.text(file)):
            if repository.output(repository.programs / made[2], *made[3].split()) != repository.text(file):
                yield file, 1, "the page", f"is stale; run: {made[1]} > {file}"
