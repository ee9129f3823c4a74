// Finds and ranks the sections that match a query, and chooses their snippets. It never touches the page.
const SNIPPET_LENGTH = 170, SNIPPET_LEAD = 50;
// A hit in the heading outweighs any number of hits in the text, even with the factor for pages that are not for users.
const HEADING_SCORE = 16, TITLE_SCORE = 2, TEXT_SCORE_MAX = 3, PREFIX_FACTOR = .75, NOT_FOR_USERS_FACTOR = .5;
const isAlphanumeric = (character = '') => /[\p{L}\p{N}]/u.test(character);

// Punctuation inside a word and dashes before it count, so `--memory` finds only the flag.
export function parseQuery(query) {
  const words = query.toLowerCase().split(/\s+/).map(word => word.replace(/^["'`(]+|["'`().,;:?!]+$/g, ''));
  return [...new Set(words.filter(Boolean))];
}

// The places where a word of the text begins with `word`. `full` begins a word in `disk_full` and in `DiskFull` too.
function findHits(text, word) {
  const hits = [];
  for (const match of text.matchAll(new RegExp(word.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&'), 'gi'))) {
    const start = match.index, end = start + match[0].length;
    const isInsideWord = isAlphanumeric(text[start - 1]) && isAlphanumeric(text[start]);
    if (isInsideWord && !/\p{Ll}\p{Lu}/u.test(text.slice(start - 1, start + 1))) continue;
    hits.push({word, start, end, isWhole: !/^[-_]?[\p{L}\p{N}]/u.test(text.slice(end, end + 2))});
  }
  return hits;
}

const quality = hits => hits.some(hit => hit.isWhole) ? 1 : hits.length ? PREFIX_FACTOR : 0;
const allHits = (text, words) => words.flatMap(word => findHits(text, word)).sort((a, b) => a.start - b.start);

// Returns 0 unless every word is in the page's title, the heading or the text.
function score(page, section, words) {
  let total = 0, hasOwnHit = false;
  for (const word of words) {
    const inText = findHits(section.text, word);
    const own = HEADING_SCORE * quality(findHits(section.heading, word))
      + TEXT_SCORE_MAX * quality(inText) * inText.length / (inText.length + 1);
    const fromTitle = TITLE_SCORE * quality(findHits(page.title, word));
    if (!own && !fromTitle) return 0;
    hasOwnHit ||= own > 0;
    total += own + fromTitle;
  }
  // Otherwise a page's title would list every section of the page.
  if (!hasOwnHit) return 0;
  if (words.length > 1 && findHits(section.text, words.join(' ')).length) total += TEXT_SCORE_MAX;
  return page.isForUsers ? total : total * NOT_FOR_USERS_FACTOR;
}

// Returns the matching sections as {page, section}, the best first.
export function search(pages, words) {
  return pages.flatMap(page => page.sections.map(section => ({page, section, score: score(page, section, words)})))
    .filter(result => result.score > 0).sort((a, b) => b.score - a.score);
}

// The part of the text that shows the most words of the query, with whole words before prefixes.
export function snippet(text, words) {
  const hits = allHits(text, words);
  let best = {start: 0, value: 0};
  hits.forEach((first, place) => {
    const near = hits.slice(place, place + SNIPPET_LENGTH)
      .filter(hit => hit.end <= first.end + SNIPPET_LENGTH - 2 * SNIPPET_LEAD);
    const value = words.reduce((sum, word) => sum + quality(near.filter(hit => hit.word === word)), 0);
    if (value > best.value) best = {start: first.start, value};
  });
  const start = best.start > SNIPPET_LEAD ? text.lastIndexOf(' ', best.start - SNIPPET_LEAD) + 1 : 0;
  const end = text.indexOf(' ', Math.max(start + SNIPPET_LENGTH, best.start));
  return (start ? '… ' : '') + (end < 0 ? text.slice(start) : `${text.slice(start, end)} …`);
}

// Splits the text into parts {text, isHit}.
export function splitAtHits(text, words) {
  const parts = [];
  let position = 0;
  for (const {start, end} of allHits(text, words)) {
    if (end <= position) continue;
    if (start > position) parts.push({text: text.slice(position, start), isHit: false});
    parts.push({text: text.slice(Math.max(start, position), end), isHit: true});
    position = end;
  }
  return [...parts, {text: text.slice(position), isHit: false}];
}
