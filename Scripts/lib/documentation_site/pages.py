"""Renders the documents and every file that their links reach. It never publishes a file that Git does not track."""
import collections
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
PAGE = """<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>{title}</title>
<link rel="icon" href="data:,">
<link rel="stylesheet" href="/site.css">
<nav><a href="/"><b>Strata</b></a> <a href="/Docs/">Documentation</a> <a href="/api/documentation/">API</a></nav>
<main>
{body}</main>
</html>
"""


def address(path: pathlib.Path) -> pathlib.Path:
    """The place of a file or folder of the repository in the site."""
    if path.is_dir():
        return path / "index.html"
    if path.suffix == ".md":
        return path.with_name("index.html") if path.name == "README.md" else path.with_suffix(".html")
    return path if path.suffix in COPIED else path.with_name(path.name + ".html")


def without_tags(text: str) -> str:
    return re.sub(r"<.*?>", "", text)


def render(path: pathlib.Path, tracked: set[pathlib.Path]) -> str:
    """-> the HTML of a document, a folder's listing or a source file. Headings get the anchors that GitHub gives."""
    seen: collections.Counter[str] = collections.Counter()

    def anchored(heading: re.Match[str]) -> str:
        name = re.sub(r"[^\w -]", "", html.unescape(without_tags(heading[2])).lower()).replace(" ", "-")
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


def write_pages(site: pathlib.Path) -> list[str]:
    """Writes the documents and every file that their links reach. -> the problems"""
    files = [pathlib.Path(name) for name in run("git", "ls-files").splitlines()]
    tracked = {*files, *(folder for file in files for folder in file.parents)}
    queue = [file for file in files if file.suffix == ".md" and file.parts[0] in ("Docs", file.name)]
    problems = []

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
        link = link._replace(path=urllib.parse.quote(f"/{address(target)}"))
        return f'{attribute[1]}="{html.escape(link.geturl())}"'

    # The queue grows while the loop runs.
    for path in queue:
        output = site / address(path)
        output.parent.mkdir(parents=True, exist_ok=True)
        if path.suffix in COPIED:
            shutil.copyfile(path, output)
            continue
        body = re.sub(r'\b(href|src)="(.*?)"', functools.partial(relinked, path), render(path, tracked))
        title = re.search(r"<h1.*</h1>", body)
        output.write_text(PAGE.format(title=without_tags(title[0]) if title else path, body=body), "utf-8")
    shutil.copy(pathlib.Path(__file__).with_name("site.css"), site)
    return problems
