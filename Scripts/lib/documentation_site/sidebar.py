"""Derives the sidebar from the documents that list pages. It has no list of pages of its own."""
import dataclasses
import html
import re
import sys
from collections.abc import Mapping

from .pages import Page, plain_text

INDEX = "/Docs/index.html"
CONTRIBUTING = "/CONTRIBUTING.html"
DECISIONS = "/Docs/Decisions/index.html"
FORMATS_FOLDER = "/Docs/Formats/"
HOME = "/index.html"
REFERENCE = "/api/documentation/"
#: `leads` is set if the link begins a list item or the first cell of a table row.
LINK = re.compile(r'(?P<leads><li>\s*(?:<p>)?|<tr>\s*<td>)?<a href="(?P<url>/[^"#]*)[^>]*>(?P<label>.*?)</a>', re.S)


@dataclasses.dataclass(frozen=True)
class Link:
    url: str
    label: str


@dataclasses.dataclass(frozen=True)
class Group:
    """The group without a name stands at the top, and can't be folded."""
    name: str
    links: list[Link]
    is_for_users: bool
    is_folded: bool


def read_groups(pages: Mapping[str, Page]) -> list[Group]:
    """The groups of the index, the pages for contributors, and the decisions. `pages` is keyed by URL.

    Each page appears once. A link that begins a list item or a row decides the page's place and label. A page that
    is only mentioned inside a sentence appears at its first mention, under its title.
    """
    table = next((each.body for each in pages[CONTRIBUTING].sections if "contributors" in each.heading.lower()), None)
    if table is None:
        sys.exit('** docs: the sidebar needs a section with "contributors" in its heading in CONTRIBUTING.md')
    parts = parts_of_index(pages[INDEX])
    leading = {link["url"] for body in [table, *parts.values()] for link in LINK.finditer(body) if link["leads"]}
    listed = {HOME, INDEX, CONTRIBUTING, DECISIONS}

    def new_links(body: str) -> list[Link]:
        links = []
        for link in LINK.finditer(body):
            page = pages.get(link["url"])
            if not page or page.source.suffix != ".md" or page.url in listed:
                continue
            if link["leads"] or page.url not in leading:
                links.append(Link(page.url, plain_text(link["label"]) if link["leads"] else page.title))
                listed.add(page.url)
        return links

    # The index's introduction is read last, so that a page that it mentions stays in its group.
    introduction = parts.pop("")
    groups = []
    for name, body in parts.items():
        links = new_links(body)
        is_formats = all(link.url.startswith(FORMATS_FOLDER) for link in links)
        groups.append(Group(name, links, is_for_users=not is_formats, is_folded=is_formats))
    contributors = [Link(CONTRIBUTING, pages[CONTRIBUTING].title), *new_links(table)]
    decisions = [Link(DECISIONS, "All decisions"), *(
        Link(url, pages[url].title) for url in sorted(pages) if re.match(r"/Docs/Decisions/\d", url))]
    groups += [
        Group("", [Link(HOME, "Introduction"), Link(INDEX, "All guides"), *new_links(introduction)],
              is_for_users=True, is_folded=False),
        Group("Contribute", contributors, is_for_users=False, is_folded=False),
        Group("Decisions", decisions, is_for_users=False, is_folded=True)]
    return sorted((group for group in groups if group.links), key=lambda group: (bool(group.name), group.is_folded))


def parts_of_index(index: Page) -> dict[str, str]:
    """The HTML under each `##` heading, by that heading. The introduction has the empty name."""
    parts, name = {"": ""}, ""
    for section in index.sections:
        if section.level == 2:
            name = section.heading
        parts[name] = parts.get(name, "") + section.body
    return parts


def render(groups: list[Group], current: Page, has_reference: bool) -> str:
    """The HTML of the groups as the current page shows them."""
    markup = ""
    for group in groups:
        items = "".join(item(link, current) for link in group.links)
        if group.name:
            is_open = not group.is_folded or any(link.url == current.url for link in group.links)
            markup += (f"<details{' open' if is_open else ''}><summary>{html.escape(group.name)}</summary>\n"
                       f"<ul>\n{items}</ul></details>\n")
        else:
            reference = item(Link(REFERENCE, "API reference"), current) if has_reference else ""
            markup += f"<ul>\n{items}{reference}</ul>\n"
    return markup


def item(link: Link, current: Page) -> str:
    label = html.escape(link.label)
    if link.url != current.url:
        return f'<li><a href="{link.url}">{label}</a></li>\n'
    headings = "".join(f'<li><a href="#{section.anchor}">{html.escape(section.heading)}</a></li>\n'
                       for section in current.sections if section.level == 2)
    contents = f'\n<ul aria-label="On this page">\n{headings}</ul>' if headings else ""
    return f'<li><a href="{link.url}" aria-current="page">{label}</a>{contents}</li>\n'
