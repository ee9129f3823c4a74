// Sends the reader from a page's old address to its new one, and keeps the anchor. redirects.py writes the addresses.
const {target, prefix, prefixTarget} = document.currentScript.dataset;
const hasMovedAnchor = prefix && location.hash.startsWith(`#${prefix}`);
location.replace((hasMovedAnchor ? prefixTarget : target) + location.hash);
