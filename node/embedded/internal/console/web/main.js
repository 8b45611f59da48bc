// Follows the address, polls the state of its page, and handles the viewer's input.

/** @import {Route} from './route.js' */
/** @import {State} from './state.js' */
import {byId, fill, html} from './dom.js';
import {badge, note} from './draw.js';
import {noAnswer, outage} from './outage.js';
import {PAGES} from './pages.js';
import {verdict} from './problems.js';
import {address, currentRoute} from './route.js';
import {fetchState} from './state.js';
import {setServerTime} from './text.js';

// The page asks every two seconds, and less often if the server answers slowly. The pause has a bound, because a frozen server is slow too,
// and its page would otherwise show the outage for a minute after the server has resumed.
const PAUSE_MS = 2000;
const PAUSE_FACTOR = 4;
const LONGEST_PAUSE_MS = 8000;
const TYPING_MS = 150;

const main = byId('main');
let timer = 0;
let polls = 0;
let shownPage = '';
/** @type {State | undefined} */
let lastState;

/** @param {string | undefined} current */
function drawTabs(current) {
  const tabs = new Map();
  for (const [view, {tab}] of PAGES) {
    if (!tabs.has(tab)) tabs.set(tab, html('a', {href: address({view}), 'aria-current': tab === current ? 'page' : ''}, tab));
  }
  fill(byId('tabs'), [...tabs.values()]);
}

/** @type {(state: State, route: Route) => void} */
function draw(state, route) {
  const page = PAGES.get(route.view);
  setServerTime(Math.max(...state.servers.map(s => s.at_ms)));
  document.title = `${route.consumer ?? route.stream ?? route.account ?? route.server ?? page?.tab ?? ''} · Weir ${state.cluster ?? state.self}`;
  fill(byId('name'), [state.cluster ? `${state.cluster}, seen from ${state.self}` : state.self]);
  fill(byId('verdict'), [verdict(state)]);
  fill(byId('outage'), [outage(state)]);
  drawTabs(page?.tab);

  const wantedPage = address({...route, filter: '', order: '', minutes: ''});
  const typing = document.activeElement?.id === 'filter';
  if (wantedPage !== shownPage && !typing) {
    main.replaceChildren();
    scrollTo(0, 0);
  }
  shownPage = wantedPage;
  fill(main, page?.draw(state, route) ?? [note('The console has no such page.')]);
}

async function poll() {
  clearTimeout(timer);
  const mine = ++polls;
  const began = performance.now();
  const {hash} = location;
  const route = currentRoute();
  const answer = await fetchState(route).catch(error => String(error.message));
  if (mine !== polls || hash !== location.hash) return; // the address has changed meanwhile

  const pause = Math.min(Math.max(PAUSE_MS, PAUSE_FACTOR * (performance.now() - began)), LONGEST_PAUSE_MS);
  if (!document.hidden) timer = setTimeout(poll, pause);
  main.classList.toggle('stale', typeof answer === 'string');
  if (typeof answer === 'string') {
    fill(byId('verdict'), [badge('wrong', 'No answer')]);
    fill(byId('outage'), [noAnswer(lastState, answer)]);
    return;
  }
  lastState = answer;
  draw(answer, route);
  main.dataset.address = hash;
}

/**
 * navigator.clipboard needs HTTPS, which most monitoring ports lack.
 * @param {string} text
 */
function copy(text) {
  const area = /** @type {HTMLTextAreaElement} */ (html('textarea', 'offscreen', text));
  document.body.append(area);
  area.select();
  const copied = document.execCommand('copy');
  area.remove();
  return copied;
}

main.addEventListener('click', ({target}) => {
  if (!(target instanceof HTMLElement) || !target.dataset.copy) return;
  target.textContent = copy(target.dataset.copy) ? 'Copied' : 'Not copied';
  target.focus();
});

main.addEventListener('input', ({target}) => {
  if (!(target instanceof HTMLInputElement)) return;
  history.replaceState(null, '', address({...currentRoute(), filter: target.value, after: ''}));
  polls++;
  clearTimeout(timer);
  timer = setTimeout(poll, TYPING_MS);
});

addEventListener('hashchange', () => {
  const filter = document.querySelector('input');
  if (filter) filter.value = currentRoute().filter ?? '';
  poll();
});
document.addEventListener('visibilitychange', () => document.hidden || poll());
poll();
