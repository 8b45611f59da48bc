// Puts each kind of page together.

/** @import {Child} from './dom.js' */
/** @import {Route} from './route.js' */
/** @import {State} from './state.js' */
import {details} from './detail.js';
import {html} from './dom.js';
import {card, commands, consumerTone, link, note, serverStatus, tiles} from './draw.js';
import {flow} from './flow.js';
import {absentServers, consoleLink, unknownRows, whyUnhealthy} from './outage.js';
import {plots} from './plots.js';
import {concerning, problemList, routeOf} from './problems.js';
import {accountRoute, streamRoute} from './route.js';
import {ACCOUNTS, CONNECTIONS, CONSUMERS, LEAFS, LEAF_QUEUES, SERVERS, SESSIONS, STREAMS, replicas, table} from './tables.js';
import {bytes, count, timeFromNow, whole} from './text.js';

/** @typedef {(state: State, route: Route) => Child[]} Page */

// A list that is a part of another page shows this many rows.
const EXCERPT = 8;

/** @type {(above: Child[], name: Child, ...beside: Child[]) => Element} */
const title = (above, name, ...beside) => html('div', 'title', html('div', 'above', ...above), html('h1', '', name), ...beside);

/**
 * Returns the length and the content of a list. If rows may be missing, neither claims to be complete.
 * @type {(state: State, route: Route, total: number, content: Child) => {complete: boolean, length: string, content: Child[]}}
 */
function known(state, route, total, content) {
  const why = unknownRows(state, route);
  if (!why) return {complete: true, length: whole(total), content: [content]};
  return {complete: false, length: total > 0 ? `at least ${whole(total)}` : 'unknown', content: [note(why), total > 0 && content]};
}

/** @type {(name: string, state: State, listRoute: Route, total: number, rows: Child) => Element} */
function excerpt(name, state, listRoute, total, rows) {
  const {complete, length, content} = known(state, listRoute, total, rows);
  return card(name, link(listRoute, complete ? `All ${length}` : length), ...content);
}

/** @type {(state: State, route: Route) => Element} */
const someStreams = (state, route) => excerpt('Streams', state, {...route, view: 'streams'}, state.streams_total,
  table(STREAMS, state.streams?.slice(0, EXCERPT), route));

/** @type {(state: State, route: Route) => Element} */
const someConsumers = (state, route) => excerpt('Consumers', state, {...route, view: 'consumers'}, state.consumers_total,
  table(CONSUMERS, state.consumers?.slice(0, EXCERPT), route));

/** @type {(state: State, kind: string, name: string | undefined) => Child[]} */
const missing = (state, kind, name) => [
  title([kind], name),
  problemList(concerning(state)),
  note(kind === 'consumer' && state.availability.unreported > 0
    ? 'The state of this consumer is unknown, because no leader answers for its stream.'
    : `No server describes this ${kind}. It does not exist, or the server that has it does not answer.`),
];

/** @type {Page} */
const overview = (state, route) => [
  problemList(state.problems ?? []),
  html('div', 'problems',
    ...state.servers.map(whyUnhealthy),
    !!state.more_problems && html('p', 'notice', `At least ${count(state.more_problems, 'further problem')}: see /problemz of each server.`),
    ...(state.activities ?? []).map(text => html('p', 'notice', text))),
  plots(state, route, ['published', 'sent', 'sync']),
  card('Servers', '', table(SERVERS, state.servers, route)),
  someStreams(state, route),
  someConsumers(state, route),
];

/** @type {Page} */
function server(state, route) {
  const s = state.servers.find(s => s.name === route.server);
  if (!s) return missing(state, 'server', route.server);

  return [
    title(['server'], s.name, serverStatus(s.status), consoleLink(s, 'open its console')),
    whyUnhealthy(s),
    problemList(concerning(state)),
    s.started && tiles(
      ['Release', s.release], ['Up for', timeFromNow(s.started)], ['Clients', link({view: 'connections', server: s.name}, whole(s.clients))],
      ['Leaders', whole(s.leaders)], ['Replicas', whole(s.replicas)], ['Disk free', s.free_bytes < 0 ? 'unknown' : bytes(s.free_bytes)]),
    (state.detail || state.plots) && plots(state, route, ['published', 'sent', 'sync', 'clients', 'memory', 'bytes']),
    someStreams(state, route),
    state.detail && details(state.detail, 'the system account'),
  ];
}

/** @type {Page} */
function account(state, route) {
  const a = state.accounts?.[0];
  if (!a || !state.detail) return missing(state, 'account', route.account);

  /** @type {(view: string, text: string) => Element} */
  const part = (view, text) => link({view, account: a.account_id}, text, 'badge leader');
  const atLeast = absentServers(state).length > 0 ? 'at least ' : '';
  return [
    title(['account'], a.account, html('span', 'badges',
      part('connections', atLeast + count(a.clients, 'client')), part('leafs', atLeast + count(a.leafs, 'leaf link')),
      part('consumers', 'Consumers'), part('sessions', 'MQTT sessions'), part('flow', 'Flow'))),
    problemList(concerning(state)),
    plots(state, route, ['published', 'sent', 'clients']),
    someStreams(state, route),
    details(state.detail, a.account),
  ];
}

/** @type {Page} */
function stream(state, route) {
  const streams = state.streams ?? [];
  const s = streams.find(s => s.name === route.stream);
  if (!s || !state.detail) return missing(state, 'stream', route.stream);

  const connected = streams.length > 1 || Object.keys(s.flow ?? {}).length > 0;
  const present = s.leader ? {messages: s.messages, bytes: s.bytes} : undefined;
  const cut = state.streams_total > streams.length + 1;
  return [
    title(['stream in ', link(accountRoute(s.account_id), s.account)], s.name, replicas(s)),
    problemList(concerning(state)),
    (state.detail.state || state.plots) && plots(state, route, ['stored', 'messages', 'bytes'], present),
    connected && card('Flow', cut && link({...route, view: 'flow'}, 'More streams'), flow(streams, s.name)),
    someConsumers(state, route),
    details(state.detail, s.account),
  ];
}

/** @type {Record<string, string>} the kind of problem that a reason for not delivering becomes when it lasts */
const PROBLEM_OF_REASON = {
  'at max_ack_pending': 'consumer_stuck',
  'nobody pulls': 'consumer_unread',
  'nobody subscribes': 'consumer_unread',
  'no subject matches': 'consumer_filter',
};

// With these reasons, nothing keeps a consumer from delivering.
const UNHINDERED = ['delivering', 'caught up', 'waits for acks', 'no match yet', 'gave up on messages', 'has dead letters'];

/** @type {Page} */
function consumer(state, route) {
  const c = state.consumers?.[0];
  if (!c || !state.detail?.why) return missing(state, 'consumer', route.consumer);

  const {why} = state.detail;
  const tone = consumerTone({...c, trouble: false});

  // A problem that repeats the reason gets no notice of its own. It only adds its age and its remedy.
  const problems = concerning(state);
  const repeated = problems.find(p => p.consumer === c.name && p.kind === PROBLEM_OF_REASON[c.reason ?? '']);
  return [
    title(['consumer of ', link(streamRoute(c.account_id, c.stream), c.stream), ' in ', link(accountRoute(c.account_id), c.account)], c.name),
    html('section', `notice why ${tone}`,
      html('div', 'heading',
        html('h2', 'sentence', UNHINDERED.includes(c.reason ?? '') ? c.reason : `Not delivering: ${c.reason}`),
        repeated?.since && html('small', {title: repeated.since}, `a problem for ${timeFromNow(repeated.since)}`)),
      html('p', '', why.text),
      repeated && html('p', 'sentence soft', repeated.remedy),
      ...commands(why.commands ?? [])),
    problemList(problems.filter(p => p !== repeated)),
    plots(state, route, ['delivered', 'backlog', 'ack_pending'], {backlog: c.backlog, ack_pending: c.ack_pending}),
    details(state.detail, c.account),
  ];
}

/** @type {(name: string, total: (state: State) => number, rows: (state: State, route: Route) => Child, hint?: string) => Page} */
const list = (name, total, rows, hint) => (state, route) => {
  const {length, content} = known(state, route, total(state), rows(state, route));
  const scope = [route.server, route.account, route.stream].filter(Boolean).join(' > ');
  return [
    title(scope ? [`only ${scope} · `, link({view: route.view}, 'show all')] : [], name, html('span', 'soft', length),
      html('input', {id: 'filter', type: 'search', placeholder: 'Filter', 'aria-label': 'Filter', value: route.filter ?? ''})),
    problemList(concerning(state).filter(p => routeOf(p).view === route.view)),
    html('section', 'card', ...content),
    html('div', 'heading', html('small', '', hint), html('span', 'badges',
      route.after && link({...route, after: ''}, 'First page', 'badge leader'),
      state.next && link({...route, after: JSON.stringify(state.next)}, 'Next page', 'badge leader'))),
  ];
};

const connectedLeafs = list('Connected leaf links', s => s.connections_total, (s, route) => table(LEAFS, s.connections, route));

/**
 * The queues are on the first page only, because the position of a later page is one in the list of links.
 * @type {Page}
 */
const leafs = (state, route) => [
  ...connectedLeafs(state, route),
  !route.after && state.sessions_total > 0 && excerpt('MQTT queues, also of links that are down', state,
    {view: 'sessions', account: route.account, filter: '$leaf/'}, state.sessions_total, table(LEAF_QUEUES, state.sessions?.slice(0, EXCERPT), route)),
];

/** @type {Map<string, {tab: string, draw: Page}>} the pages by their views. A tab leads to the first that has it. */
export const PAGES = new Map([
  ['', {tab: 'Overview', draw: overview}],
  ['flow', {tab: 'Flow', draw: list('Flow of connected streams', s => s.streams_total, s => flow(s.streams),
    'Consumers have round corners. Lag and backlog count messages.')}],
  ['streams', {tab: 'Streams', draw: list('Streams', s => s.streams_total, (s, route) => table(STREAMS, s.streams, route))}],
  ['consumers', {tab: 'Consumers', draw: list('Consumers', s => s.consumers_total, (s, route) => table(CONSUMERS, s.consumers, route))}],
  ['accounts', {tab: 'Accounts', draw: list('Accounts', s => s.accounts_total, (s, route) => table(ACCOUNTS, s.accounts, route),
    'Storage counts each replica of a stream, unless the account has tiers.')}],
  ['connections', {tab: 'Connections', draw: list('Connections', s => s.connections_total,
    (s, route) => table(CONNECTIONS, s.connections, route))}],
  ['leafs', {tab: 'Leaf links', draw: leafs}],
  ['sessions', {tab: 'MQTT sessions', draw: list('MQTT sessions', s => s.sessions_total, (s, route) => table(SESSIONS, s.sessions, route),
    'weir mqtt end CLIENT_ID, run as a user of the account, ends a session and drops its queue.')}],
  ['server', {tab: 'Overview', draw: server}],
  ['account', {tab: 'Accounts', draw: account}],
  ['stream', {tab: 'Streams', draw: stream}],
  ['consumer', {tab: 'Consumers', draw: consumer}],
]);
