"""Turns the Markdown documents into the guides of the site that Scripts/docs builds.

| module    | has                                                          |
|-----------|--------------------------------------------------------------|
| guides    | `write_guides`, which puts the parts below together          |
| pages     | `Page`, and the rendering of Markdown with checked links     |
| sidebar   | the groups of links, read from the documents that list pages |
| search    | the index that search.js loads                               |
| programs  | the function that runs another program                       |

The CSS and JavaScript files in this folder are copied to the root of the site.
"""
