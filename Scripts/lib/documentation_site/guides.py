"""Writes the guides: each page with its sidebar, the search index, the style sheet and the scripts."""
import html
import pathlib
import shutil

from . import search, sidebar
from .pages import address, collect_pages

# The ids have a capital letter, so that they can't collide with the anchor of a heading.
PAGE = """<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>{title}</title>
<link rel="icon" href="data:,">
<link rel="stylesheet" href="/site.css">
<script type="module" src="/sidebar.js"></script>
<script type="module" src="/search.js"></script>
<a class="skip" href="#pageContent">Skip to the content</a>
<header>
<div class="bar">
<a href="/">Strata</a>
<button id="menuButton" type="button" aria-expanded="false" aria-controls="siteMenu">Menu and search</button>
</div>
<div id="siteMenu">
<div role="search">
<input id="searchBox" type="search" placeholder="Search the guides ( / )" aria-label="Search the guides"
 role="combobox" aria-expanded="false" aria-controls="searchResults" aria-autocomplete="list" aria-keyshortcuts="/"
 autocomplete="off" autocapitalize="off" spellcheck="false">
<div id="searchPanel">
<p id="searchStatus" role="status"></p>
<div id="searchResults" role="listbox" aria-label="Search results" tabindex="-1"></div>
</div>
</div>
<nav aria-label="Documentation">
{navigation}</nav>
</div>
</header>
<main id="pageContent" tabindex="-1">
{body}</main>
</html>
"""


def write_guides(site: pathlib.Path, has_reference: bool) -> list[str]:
    """Writes the guides of the repository in the working directory. Returns the problems.

    With `has_reference`, the sidebar links to the API reference, which the caller writes.
    """
    collected, problems = collect_pages(site)
    pages = {page.url: page for page in collected}
    groups = sidebar.read_groups(pages)
    for page in pages.values():
        navigation = sidebar.render(groups, page, has_reference)
        text = PAGE.format(title=html.escape(page.title), navigation=navigation, body=page.body)
        (site / address(page.source)).write_text(text, "utf-8")
    (site / "search.json").write_text(search.index(pages.values(), groups), "utf-8")
    for file in pathlib.Path(__file__).parent.iterdir():
        if file.suffix in (".css", ".js"):
            shutil.copy(file, site)
    return problems
