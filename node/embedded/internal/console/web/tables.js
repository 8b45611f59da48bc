// The columns of each list, and the table that shows them.

/** @import {Child} from './dom.js' */
/** @import {Route} from './route.js' */
/** @import {Account, Connection, Consumer, Follower, Server, Session, Stream} from './state.js' */
import {html} from './dom.js';
import {badge, consumerTone, copyButton, gauge, link, note, serverStatus, unknown} from './draw.js';
import {consoleLink} from './outage.js';
import {accountRoute, consumerRoute, serverRoute, streamRoute} from './route.js';
import {bytes, duration, rate, secondsFromNow, timeFromNow, whole} from './text.js';

/**
 * The servers sort by a column that has an order.
 * @template Row
 * @typedef {{title: string, cell: (row: Row) => Child, kind?: 'name' | 'number', order?: string}} Column
 */

/** @type {<Row>(columns: Column<Row>[], rows: Row[] | undefined, route: Route) => Element} */
export function table(columns, rows, route) {
  if (!rows?.length) return note(route.filter ? 'Nothing matches the filter.' : route.after ? 'There are no more.' : 'There are none.');

  const head = columns.map(({title, kind = '', order}) => {
    if (!order) return html('th', kind, title);
    const sorted = route.order === order;
    const direction = order === 'name' ? 'ascending' : 'descending';
    return html('th', {class: kind, 'aria-sort': sorted ? direction : ''}, link({...route, order: sorted ? '' : order, after: ''}, title));
  });
  const body = rows.map(row => html('tr', '', ...columns.map(({cell, kind = ''}) => {
    const element = html('td', kind, cell(row));
    if (kind === 'name') element.setAttribute('title', element.textContent ?? ''); // it may be cut off
    return element;
  })));
  return html('div', 'scroll', html('table', '', html('thead', '', html('tr', '', ...head)), html('tbody', '', ...body)));
}

/** @type {Column<{account: string, account_id: string}>} */
const ACCOUNT = {title: 'Account', kind: 'name', cell: row => link(accountRoute(row.account_id), row.account, 'plain')};

/** @type {Column<Server>[]} */
export const SERVERS = [
  {title: 'Server', kind: 'name', cell: s => link(serverRoute(s.name), s.name)},
  {title: 'Status', cell: s => html('span', 'badges', serverStatus(s.status), s.leads_catalog && badge('', 'leads the catalog'),
    consoleLink(s, s.status === 'down' ? 'try its console' : 'open its console'))},
  {title: 'Release', cell: s => s.release},
  {title: 'Up for', kind: 'number', cell: s => s.started && timeFromNow(s.started)},
  {title: 'Clients', kind: 'number', cell: s => s.at_ms > 0 ? whole(s.clients) + (s.mqtt_clients ? ` (${whole(s.mqtt_clients)} MQTT)` : '') : unknown()},
  {title: 'Leaders', kind: 'number', cell: s => s.at_ms > 0 ? whole(s.leaders) : unknown()},
  {title: 'Replicas', kind: 'number', cell: s => s.at_ms > 0 ? whole(s.replicas) : unknown()},
  {title: 'Storage used', kind: 'number', cell: s => s.at_ms > 0 ? bytes(s.stored_bytes) : unknown()},
  {title: 'Disk free', kind: 'number', cell: s => s.free_bytes >= 0 ? bytes(s.free_bytes) : unknown()},
  {title: 'Memory', kind: 'number', cell: s => s.at_ms > 0 ? bytes(s.memory_bytes) : unknown()},
];

/** @param {Stream} stream */
export function replicas({leader, followers = []}) {
  /** @param {Follower} follower */
  const follower = ({name, offline, cut_off, current, lag}) => {
    if (offline) return link(serverRoute(name), `${name} down`, 'badge wrong');
    if (cut_off) return link(serverRoute(name), `${name} cut off`, 'badge wrong');
    if (current || !leader) return link(serverRoute(name), name, 'badge');
    return link(serverRoute(name), lag ? `${name} ${whole(lag)} behind` : `${name} catching up`, 'badge warn');
  };
  const first = leader ? link(serverRoute(leader), `${leader} leads`, 'badge leader') : badge('wrong', 'no leader answers');
  return html('span', 'badges', first, ...followers.map(follower));
}

/** @type {Column<Stream>[]} */
export const STREAMS = [
  {title: 'Stream', kind: 'name', order: 'name', cell: s => link(streamRoute(s.account_id, s.name), s.name, s.trouble ? 'troubled' : '')},
  {title: 'Replicas', cell: replicas},
  ACCOUNT,
  {title: 'Messages', kind: 'number', order: 'messages', cell: s => s.leader ? whole(s.messages) : unknown()},
  {title: 'Size', kind: 'number', order: 'bytes', cell: s => s.leader ? bytes(s.bytes) : unknown()},
  {title: 'Stored', kind: 'number', order: 'rate', cell: s => s.leader ? rate(s.rate) : unknown()},
  {title: 'Consumers', kind: 'number', order: 'consumers', cell: s => s.leader ? s.consumers > 0 && whole(s.consumers) : unknown()},
  {title: 'Dead letters', kind: 'number', order: 'dead_letters', cell: s => s.dead_letters ? whole(s.dead_letters) : ''},
  {title: 'Behind origin', kind: 'number', order: 'copy_lag', cell: s => s.copy_lag ? whole(s.copy_lag) : ''},
];

/** @type {Column<Consumer>[]} */
export const CONSUMERS = [
  {title: 'Consumer', kind: 'name', order: 'name', cell: c => link(consumerRoute(c.account_id, c.stream, c.name), c.name)},
  {title: 'Status', cell: c => badge(consumerTone(c), c.unknown ? 'stream unavailable' : c.reason ?? 'unknown')},
  {title: 'Stream', kind: 'name', cell: c => link(streamRoute(c.account_id, c.stream), c.stream, 'plain')},
  ACCOUNT,
  {title: 'Delivered', kind: 'number', order: 'rate', cell: c => c.unknown ? unknown() : rate(c.rate)},
  {title: 'Backlog', kind: 'number', order: 'backlog', cell: c => c.unknown ? unknown() : whole(c.backlog)},
  {title: 'Unacknowledged', kind: 'number', order: 'ack_pending', cell: c => c.unknown ? unknown() : whole(c.ack_pending)},
  {title: 'Redelivered', kind: 'number', order: 'redelivered', cell: c => c.unknown ? unknown() : whole(c.redelivered)},
];

/**
 * Shows the storage of one kind. An account with tiers has a gauge for each.
 * @type {(account: Account, option: string) => Child}
 */
const storage = ({limits = []}, option) => html('div', '', ...limits.filter(l => l.option === option && !l.name.includes('reserved')).map(gauge));

/** @type {Column<Account>[]} */
export const ACCOUNTS = [
  {title: 'Account', kind: 'name', cell: a => link(accountRoute(a.account_id), a.account, a.trouble ? 'troubled' : '')},
  {title: 'File storage', cell: a => a.limits ? storage(a, 'max_file') : html('small', '', 'no JetStream')},
  {title: 'Memory storage', cell: a => storage(a, 'max_mem')},
  {title: 'Streams', kind: 'number', cell: a => whole(a.streams)},
  {title: 'Clients', kind: 'number', cell: a => whole(a.clients)},
  {title: 'Leaf links', kind: 'number', cell: a => whole(a.leafs)},
  {title: 'Published', kind: 'number', cell: a => rate(a.rate)},
];

// The other figures of a page are at most this old.
const CURRENT_SECONDS = 10;

/**
 * A round trip is measured by a ping, at long intervals, so an older one is shown with its age.
 * @param {Connection} connection
 */
function roundTrip({rtt, rtt_measured}) {
  const old = rtt_measured && secondsFromNow(rtt_measured) > CURRENT_SECONDS;
  return rtt > 0 && (old ? html('span', 'soft', `was ${duration(rtt)}, ${timeFromNow(rtt_measured)} ago`) : duration(rtt));
}

/** @type {Column<Connection>[]} */
export const CONNECTIONS = [
  {title: 'Name', kind: 'name', order: 'name', cell: c => c.name || html('small', '', `connection ${c.id}`)},
  {title: 'Kind', kind: 'name', cell: c => c.kind},
  ACCOUNT,
  {title: 'Server', kind: 'name', cell: c => link(serverRoute(c.server), c.server, 'plain')},
  {title: 'Address', cell: c => c.tls ? `${c.address} TLS` : c.address},
  {title: 'Up for', kind: 'number', cell: c => timeFromNow(c.started)},
  {title: 'Round trip', kind: 'number', order: 'rtt', cell: roundTrip},
  {title: 'Subscriptions', kind: 'number', order: 'subscriptions', cell: c => whole(c.subscriptions)},
  {title: 'Messages from', kind: 'number', order: 'in_msgs', cell: c => whole(c.in_msgs)},
  {title: 'Messages to', kind: 'number', order: 'out_msgs', cell: c => whole(c.out_msgs)},
  {title: 'Unsent', kind: 'number', order: 'pending', cell: c => bytes(c.pending)},
];

/** @type {Column<Connection>[]} */
export const LEAFS = [
  ...CONNECTIONS,
  {title: 'MQTT queue', kind: 'name', cell: c => c.keeps_nothing ? `none: ${c.keeps_nothing}` : c.mqtt_queue},
];

/** @param {Session} session */
function presence({connected, trouble, left, queued}) {
  if (connected) return trouble ? badge('warn', 'connected, but has a problem') : badge('ok', 'connected');
  return badge(queued > 0 ? 'warn' : '', left ? `away for ${timeFromNow(left)}` : 'away');
}

/** @type {Column<Session>[]} */
export const LEAF_QUEUES = [
  {title: 'Queue', kind: 'name', cell: s => s.name},
  {title: 'Status', cell: s => s.leaf?.stream ? badge(s.queued > 0 ? 'warn' : '', `for the stream ${s.leaf.stream}`) : presence(s)},
  ACCOUNT,
  {title: 'Backlog', kind: 'number', cell: s => whole(s.queued + s.in_flight)},
  {title: 'Size', kind: 'number', cell: s => bytes(s.queued_bytes)},
  {title: 'Dropped', kind: 'number', cell: s => whole(s.dropped)},
  {title: 'To forget it', cell: s => s.end && copyButton(s.end, 'Copy command')},
];

/** @type {Column<Session>[]} */
export const SESSIONS = [
  {title: 'Client id', kind: 'name', order: 'name', cell: s => s.shared ? `queue of ${s.name}` : s.name},
  {title: 'Status', cell: presence},
  ACCOUNT,
  {title: 'Filters', kind: 'name', cell: s => s.subscriptions > 1 ? `${s.filter} and ${whole(s.subscriptions - 1)} more` : s.filter},
  {title: 'Queued', kind: 'number', order: 'queued', cell: s => whole(s.queued)},
  {title: 'Size', kind: 'number', order: 'queued_bytes', cell: s => bytes(s.queued_bytes)},
  {title: 'In flight', kind: 'number', cell: s => whole(s.in_flight)},
  {title: 'Dropped', kind: 'number', order: 'dropped', cell: s => whole(s.dropped)},
  {title: 'Expires', cell: s => s.end && (s.expires ? `in ${timeFromNow(s.expires)}` : 'never')},
  {title: 'To end it', cell: s => s.end && copyButton(s.end, 'Copy command')},
];
