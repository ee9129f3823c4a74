"""Writes the text of the documents, by section, as the JSON that search.js loads."""
import json
from collections.abc import Iterable

from .pages import Page, Section, plain_text
from .sidebar import Group

#: The index lists the changelog for users, but it describes earlier releases too.
CHANGELOG = "/CHANGELOG.html"


def index(pages: Iterable[Page], groups: list[Group]) -> str:
    """Leaves out source files and the listings of folders."""
    for_users = {link.url for group in groups if group.is_for_users for link in group.links} - {CHANGELOG}
    return json.dumps([
        {"url": page.url, "title": page.title, "isForUsers": page.url in for_users,
         "sections": [entry(section) for section in page.sections]}
        for page in pages if page.source.suffix == ".md"], ensure_ascii=False, separators=(",", ":"))


def entry(section: Section) -> dict[str, str]:
    # Without a separator, the cells of a table would run together in a snippet.
    text = plain_text(section.body.replace("<td></td>", "").replace("</td>", " ·").replace("</th>", " ·"))
    return {"anchor": section.anchor if section.level > 1 else "", "heading": section.heading, "text": text}
