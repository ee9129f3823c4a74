"""Turns the pointer pages, which stand at addresses that earlier releases name, into redirects."""
import html
import pathlib
import re

from .pages import Page

#: For a pointer page whose content was split: a prefix of anchors, and the page that has those anchors.
#: The alert rules of earlier releases link to anchors such as Operations.md#stratanodedown.
MOVED_ANCHORS = {"/Docs/Operations.html": ("strata", "/Docs/Alerts.html")}
# A refresh drops the anchor, so it is only for browsers without JavaScript.
REDIRECT = """<!doctype html>
<html lang="en">
<meta charset="utf-8">
<title>This page has moved</title>
<link rel="icon" href="data:,">
<link rel="canonical" href="{target}">
<script src="/redirect.js" data-target="{target}" data-prefix="{prefix}" data-prefix-target="{prefix_target}"></script>
<noscript><meta http-equiv="refresh" content="0; url={target}"></noscript>
{body}</html>
"""


def render(page: Page) -> str | None:
    """The redirect for a pointer page: a document directly in Docs that has a link and no heading. Otherwise None."""
    link = re.search(r'<a href="(/[^"#]*)', page.body)
    if page.source.parent != pathlib.Path("Docs") or page.source.suffix != ".md" or page.sections or not link:
        return None
    prefix, prefix_target = MOVED_ANCHORS.get(page.url, ("", ""))
    return REDIRECT.format(target=link[1], prefix=html.escape(prefix), prefix_target=prefix_target, body=page.body)
