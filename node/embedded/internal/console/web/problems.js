// Shows what is wrong and what to do.

/** @import {Route} from './route.js' */
/** @import {Problem, State} from './state.js' */
import {html} from './dom.js';
import {commandLine, link} from './draw.js';
import {accountRoute, consumerRoute, serverRoute, streamRoute} from './route.js';
import {count, timeFromNow} from './text.js';

/** @type {(problem: Problem) => Route} */
export function routeOf({kind, server, account, stream, consumer, session}) {
  if (kind?.startsWith('leaf_')) return {view: 'leafs'};
  if (session) return {view: 'sessions', account, filter: session};
  if (account && stream) return consumer ? consumerRoute(account, stream, consumer) : streamRoute(account, stream);
  if (account) return accountRoute(account);
  return server ? serverRoute(server) : {view: ''};
}

/** @type {(problem: Problem) => string} */
const about = p => p.streams ? `${count(p.streams, 'stream')}, such as ${p.about}` : p.about;

/**
 * Names one of several problems of one kind. Where an object has more than one, their items tell them apart.
 * @type {(p: Problem, ofKind: Problem[]) => string}
 */
const label = (p, ofKind) => p.item && ofKind.some(other => other !== p && other.about === p.about) ? `${about(p)} (${p.item})` : about(p);

/** @param {Problem} p */
export const isCatalogLeaderless = p => p.kind === 'no_leader' && !p.stream;

/**
 * The servers report a missing leader in the words of nats-server, which probes match. The page says what those words mean.
 * @param {Problem} p
 */
function what(p) {
  if (isCatalogLeaderless(p)) return 'the catalog of streams (the meta group) has no leader, so streams cannot be created, changed or deleted';
  const stream = `${p.streams ? 'for example, ' : ''}stream ${p.stream}`;
  return p.what.replace(/^group leader unknown(,?)/, (_, comma) => `${stream} has no leader${comma && ', because'}`);
}

/** @type {(p: Problem, above?: Problem) => Element} */
const problem = (p, above) => html('article', `notice ${p.urgent ? 'wrong' : 'warn'}`,
  html('div', 'heading', link(routeOf(p), about(p)),
    html('small', {title: p.since ?? ''}, [p.urgent && 'urgent', p.since && `for ${timeFromNow(p.since)}`].filter(Boolean).join(' · '))),
  html('p', 'sentence', what(p)),
  html('p', 'sentence soft', p.remedy === above?.remedy ? 'The remedy is the same as above.' : p.remedy),
  p.command && commandLine(p.command));

/**
 * Shows the first problem of each kind and folds the others, so that many of one kind hide neither another kind nor the rest of the page.
 * Problems with different remedies are not folded, because the reader would apply the visible remedy to all of them.
 * @param {Problem[]} problems
 */
export function problemList(problems) {
  /** @param {Problem} p */
  const kindOf = p => `${isCatalogLeaderless(p) ? 'catalog' : p.kind ?? p.what} ${p.remedy}`;
  return html('div', 'problems', ...[...new Set(problems.map(kindOf))].flatMap((kind, i, kinds) => {
    const above = problems.find(p => kindOf(p) === kinds[i - 1]);
    const ofKind = problems.filter(p => kindOf(p) === kind);
    const [first, ...folded] = ofKind;
    const summary = html('summary', '', `${folded.length} more of this kind: ${folded.map(p => label(p, ofKind)).join(', ')}`);
    return [problem(first, above), folded.length > 0 && html('details', '', summary, html('div', 'problems', ...folded.map(p => problem(p))))];
  }));
}

/** @param {State} state */
export const concerning = ({problems = [], concerning = []}) => concerning.map(i => problems[i]);

/** @param {State} state */
export function verdict({problems = [], more_problems = 0}) {
  if (problems.length === 0) return link({view: ''}, 'No problems', 'badge ok');

  const text = count(problems.length + more_problems, 'problem');
  return link({view: ''}, more_problems ? `At least ${text}` : text, problems.some(p => p.urgent) ? 'badge wrong' : 'badge warn');
}
