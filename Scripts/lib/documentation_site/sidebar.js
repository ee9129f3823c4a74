// Opens and closes the menu that the sidebar becomes on a narrow screen, and scrolls the current page's link into view.
const button = document.getElementById('menuButton');
const menu = document.getElementById('siteMenu');
const navigation = menu.querySelector('nav');
const isMenuOpen = () => button.getAttribute('aria-expanded') === 'true';

// On a wide screen the style sheet shows the sidebar, whatever this sets.
export function setMenuOpen(isOpen) {
  button.setAttribute('aria-expanded', isOpen);
  if (isOpen) revealCurrentPage();
}

// scrollIntoView would also move the point where the Tab key starts, past the skip link and the search.
function revealCurrentPage() {
  const item = navigation.querySelector('[aria-current]')?.parentElement;
  if (!item) return;
  const place = item.getBoundingClientRect(), frame = navigation.getBoundingClientRect();
  if (place.bottom > frame.bottom) navigation.scrollTop += place.top - frame.top - frame.height / 4;
}

button.addEventListener('click', () => setMenuOpen(!isMenuOpen()));
// A link to a heading of this page loads no new page, so the menu would stay in front of that heading.
menu.addEventListener('click', event => {
  if (event.target.closest('a')) setMenuOpen(false);
});
document.querySelector('main').addEventListener('focusin', () => setMenuOpen(false));
document.addEventListener('keydown', event => {
  if (event.key !== 'Escape' || event.defaultPrevented || !isMenuOpen()) return;
  setMenuOpen(false);
  button.focus();
});
revealCurrentPage();
