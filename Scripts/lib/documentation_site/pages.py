"""Renders the documents and every file that their links reach. It never publishes a file that Git does not track."""
import collections
import dataclasses
import functools
import html
import os
import pathlib
import re
import shutil
import urllib.parse

from .programs import run

# A browser shows or downloads these files as they are. Every other linked file becomes a page.
COPIED = {".svg", ".png", ".html", ".json", ".csv", ".gz", ".zst"}
HEADING = re.compile(r'<h(\d) id="(.*?)">(.*?)</h\1>')


@dataclasses.dataclass(frozen=True)
class Section:
    """A heading and the HTML up to the next heading of any level."""
    level: int
    anchor: str
    heading: str
    body: str


@dataclasses.dataclass(frozen=True)
class Page:
    """A file or folder of the repository as HTML. Its links to other files are URLs from the root of the site."""
    source: pathlib.Path
    body: str

    @property
    def url(self) -> str:
        return url(self.source)

    @functools.cached_property
    def sections(self) -> list[Section]:
        headings = list(HEADING.finditer(self.body))
        ends = [*(heading.start() for heading in headings), len(self.body)][1:]
        return [Section(int(heading[1]), heading[2], plain_text(heading[3]), self.body[heading.end():end])
                for heading, end in zip(headings, ends, strict=True)]

    @property
    def title(self) -> str:
        return next((section.heading for section in self.sections if section.level == 1), str(self.source))


def address(path: pathlib.Path) -> pathlib.Path:
    """The place of a file or folder of the repository in the site."""
    if path.is_dir():
        return path / "index.html"
    if path.suffix == ".md":
        return path.with_name("index.html") if path.name == "README.md" else path.with_suffix(".html")
    return path if path.suffix in COPIED else path.with_name(path.name + ".html")


def url(path: pathlib.Path) -> str:
    return urllib.parse.quote(f"/{address(path)}")


def plain_text(markup: str) -> str:
    """The text that a reader sees, on one line and not escaped."""
    return " ".join(html.unescape(re.sub(r"<!--.*?-->|<.*?>", "", markup, flags=re.S)).split())


def render(path: pathlib.Path, tracked: set[pathlib.Path]) -> str:
    """-> the HTML of a document, a folder's listing or a source file. Headings get the anchors that GitHub gives."""
    seen: collections.Counter[str] = collections.Counter()

    def anchored(heading: re.Match[str]) -> str:
        name = re.sub(r"[^\w -]", "", plain_text(heading[2]).lower()).replace(" ", "-")
        suffix = f"-{seen[name]}" if seen[name] else ""
        seen[name] += 1
        return f'<{heading[1]} id="{name}{suffix}">{heading[2]}</{heading[1]}>'

    if path.suffix == ".md":
        return re.sub(r"<(h\d)>(.*?)</\1>", anchored, run("cmark-gfm", "--unsafe", "-e", "table", path))
    title = f"<h1>{html.escape(str(path))}</h1>\n"
    if path.is_dir():
        names = sorted(html.escape(each.name) for each in path.iterdir() if each in tracked)
        return title + "<ul>\n" + "".join(f'<li><a href="{name}">{name}</a>\n' for name in names) + "</ul>\n"
    return f"{title}<pre><code>{html.escape(path.read_text('utf-8'))}</code></pre>\n"


def collect_pages(site: pathlib.Path) -> tuple[list[Page], list[str]]:
    """Renders the documents and every file that their links reach, and copies the files that need no page to the site.

    Returns the pages and the problems.
    """
    files = [pathlib.Path(name) for name in run("git", "ls-files").splitlines()]
    tracked = {*files, *(folder for file in files for folder in file.parents)}
    queue = [file for file in files if file.suffix == ".md" and file.parts[0] in ("Docs", file.name)]
    pages, problems = [], []

    def relinked(path: pathlib.Path, attribute: re.Match[str]) -> str:
        link = urllib.parse.urlsplit(html.unescape(attribute[2]))
        if link.scheme or link.netloc or not link.path:
            return attribute[0]
        target = pathlib.Path(os.path.normpath(address(path).parent / urllib.parse.unquote(link.path)))
        if target / "README.md" in tracked:
            target /= "README.md"
        if target not in tracked:
            problems.append(f"{path}: {link.path} leads to no tracked file; correct the link")
        elif target not in queue:
            queue.append(target)
        link = link._replace(path=url(target))
        return f'{attribute[1]}="{html.escape(link.geturl())}"'

    # The queue grows while the loop runs.
    for path in queue:
        (site / address(path)).parent.mkdir(parents=True, exist_ok=True)
        if path.suffix in COPIED:
            shutil.copyfile(path, site / address(path))
            continue
        body = re.sub(r'\b(href|src)="(.*?)"', functools.partial(relinked, path), render(path, tracked))
        pages.append(Page(path, body))
    return pages, problems
