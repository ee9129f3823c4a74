// The search box, a combobox in the sense of WAI-ARIA: the focus stays in the box while the arrow keys choose a result.
// The query and the text of pages enter the page as text nodes only, never as markup.
import {parseQuery, search, snippet, splitAtHits} from './ranking.js';
import {setMenuOpen} from './sidebar.js';

const RESULTS_MAX = 30, LOAD_MS_MAX = 30000;
const box = document.getElementById('searchBox');
const status = document.getElementById('searchStatus');
const list = document.getElementById('searchResults');
const selected = () => list.querySelector('[aria-selected=true]');
let pages = null, isLoading = false;

// Loads the index at the first use. After a failure, the next use tries again.
async function loadIndex() {
  if (pages || isLoading) return;
  isLoading = true;
  try {
    const response = await fetch('/search.json', {signal: AbortSignal.timeout(LOAD_MS_MAX)});
    if (response.ok) pages = await response.json();
  } catch (error) {
    console.error(error);
  }
  isLoading = false;
  // The reader may have closed the panel in the meantime.
  if (status.textContent) showResults();
}

function element(tag, ...children) {
  const node = document.createElement(tag);
  node.append(...children);
  return node;
}

function option({page, section}, place, words) {
  const marked = text => splitAtHits(text, words).map(part => part.isHit ? element('mark', part.text) : part.text);
  const name = section.anchor ? `${page.title} › ${section.heading}` : page.title;
  const excerpt = snippet(section.text, words);
  const link = element('a', element('b', ...marked(name)), ' ', element('span', ...marked(excerpt)));
  link.href = section.anchor ? `${page.url}#${section.anchor}` : page.url;
  link.id = `searchResult${place}`;
  link.tabIndex = -1;
  link.setAttribute('role', 'option');
  return link;
}

function select(link) {
  selected()?.removeAttribute('aria-selected');
  if (!link) return box.removeAttribute('aria-activedescendant');
  link.setAttribute('aria-selected', 'true');
  box.setAttribute('aria-activedescendant', link.id);
  link.scrollIntoView({block: 'nearest'});
}

// The style sheet shows the panel while the status has a message.
function show(message, options = []) {
  status.textContent = message;
  list.replaceChildren(...options);
  box.setAttribute('aria-expanded', options.length > 0);
  select(options[0]);
}
const close = () => show('');

function showResults() {
  const words = parseQuery(box.value);
  if (!words.length) return close();
  if (!pages) return show(isLoading ? 'Loading the search index…' : 'The search index did not load. Type to retry.');
  const results = search(pages, words);
  if (!results.length) return show(`Nothing matches “${box.value.trim()}”.`);
  const count = results.length === 1 ? '1 section matches.' : `${results.length} sections match.`;
  show(results.length > RESULTS_MAX ? `${count} These are the best ${RESULTS_MAX}.` : count,
    results.slice(0, RESULTS_MAX).map((result, place) => option(result, place, words)));
}

function update() {
  loadIndex();
  showResults();
}

box.addEventListener('focus', update);
box.addEventListener('input', update);
box.addEventListener('keydown', event => {
  if (event.isComposing) return;
  const current = selected();
  if (event.key === 'Escape' && status.textContent) close();
  else if (!['ArrowDown', 'ArrowUp', 'Enter'].includes(event.key)) return;
  else if (!current) update();
  else if (event.key === 'ArrowDown') select(current.nextElementSibling ?? list.firstElementChild);
  else if (event.key === 'ArrowUp') select(current.previousElementSibling ?? list.lastElementChild);
  else current.click();
  event.preventDefault();
});
// A result on the current page loads no new page, so the panel must close. A click that opens a new tab leaves it open.
list.addEventListener('click', event => {
  if (!event.ctrlKey && !event.metaKey && !event.shiftKey) setTimeout(close);
});
for (const type of ['click', 'focusin']) {
  document.addEventListener(type, event => {
    if (!event.target.closest('[role=search]')) close();
  });
}
document.addEventListener('keydown', event => {
  if (event.key !== '/' || event.target === box || event.ctrlKey || event.metaKey || event.altKey) return;
  event.preventDefault();
  setMenuOpen(true);
  box.focus();
  box.select();
});
