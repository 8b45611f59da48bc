// Says what is unavailable, what the page therefore cannot know, and where the other consoles are.

/** @import {Child} from './dom.js' */
/** @import {Route} from './route.js' */
/** @import {Outage, Server, State} from './state.js' */
import {html} from './dom.js';
import {link} from './draw.js';
import {isCatalogLeaderless} from './problems.js';
import {streamRoute} from './route.js';
import {count, whole} from './text.js';

/** @param {string[]} words */
const listed = words => new Intl.ListFormat('en').format(words);

/** @param {Server[]} servers */
const names = servers => listed(servers.map(s => s.name));

/** @type {(part: number, all: number, noun: string) => string} */
const share = (part, all, noun) => `${whole(part)} of ${count(all, noun)} ${part === 1 ? 'is' : 'are'}`;

/** @param {State} state */
export const absentServers = state => state.servers.filter(s => s.status === 'down' || s.status === 'silent');

/**
 * Links to the current page in the console of another server.
 * @type {(server: Server, text: string) => Child}
 */
export function consoleLink(server, text) {
  if (!server.console || !URL.canParse(server.console)) return false;
  const url = new URL(server.console);
  // That server shares a machine with this one, which the browser may know by another name.
  if (['127.0.0.1', '[::1]'].includes(url.hostname)) url.hostname = location.hostname;
  url.hash = location.hash;
  return html('a', {href: url.href, class: 'badge leader'}, text);
}

/**
 * Names the unavailable streams. The banner also heads the pages of healthy streams, where "this stream" would accuse the wrong one.
 * @type {(outage: Outage) => Child[]}
 */
function unavailableStreams({unavailable, named = []}) {
  const links = named.map(s => link(streamRoute(s.account_id, s.name), s.about));
  const others = unavailable - named.length;
  if (others > 0) links.push(link({view: 'streams'}, count(others, named.length > 0 ? 'other stream' : 'stream')));
  return links.flatMap((element, i) => [i > 0 && (i < links.length - 1 ? ', ' : ' or '), element]);
}

/**
 * Counts the unavailable streams if the affected servers lack the same ones, and names those servers unless all are affected.
 * @type {(state: State, outages: Outage[]) => string}
 */
function headline(state, outages) {
  if (outages.length > 1) return `Streams are unavailable to clients of ${listed(outages.flatMap(o => o.servers).sort())}`;

  const [{servers, unavailable, at_least}] = outages;
  const everywhere = servers.length === state.servers.length - absentServers(state).length;
  const whom = everywhere ? '' : ` to clients of ${listed(servers)}`;
  return `${at_least ? 'At least ' : ''}${share(unavailable, state.availability.streams, 'stream')} unavailable${whom}`;
}

/**
 * Heads every page while a stream is unavailable, a server is down or a route is broken.
 * @type {(state: State) => Child}
 */
export function outage(state) {
  const {availability: {streams, unreported, outages = [], unaffected = [], broken_routes = []}, servers, self, problems = []} = state;
  const down = servers.filter(s => s.status === 'down');
  const causes = [
    ...down.length > 0 ? [`${share(down.length, servers.length, 'server')} down or unreachable from ${self}: ${names(down)}.`] : [],
    ...broken_routes.map(ends => `The route between ${listed(ends)} is broken, but both servers are running.`),
  ].map(text => html('p', '', html('b', '', text)));

  if (outages.length > 0) {
    return html('section', 'notice outage wrong',
      html('h2', '', headline(state, outages)),
      ...causes,
      ...outages.map(o => html('p', '', `Clients of ${listed(o.servers)} cannot publish to or consume from `, ...unavailableStreams(o), '.')),
      unaffected.length > 0 && html('p', '', `Clients of ${listed(unaffected)} are not affected.`));
  }

  // A stream that has a leader can still refuse writes, for example on a full disk.
  const allServed = streams > 0 && unreported === 0 && !problems.some(p => p.urgent && p.kind !== 'server_down' && p.kind !== 'route_broken');
  return causes.length > 0 && html('section', 'notice outage warn', allServed && html('h2', '', 'No stream is unavailable'), ...causes);
}

/**
 * Says why a running server fails its health check, which an operator could otherwise take as a call to restart it. The page cannot rule a
 * restart out: a server whose own routes are wrong waits for others too.
 * @type {(server: Server) => Child}
 */
export function whyUnhealthy({name, status, why_unhealthy}) {
  const waiting = status === 'waiting';
  return why_unhealthy && html('article', `notice ${waiting ? 'warn' : 'wrong'}`,
    html('p', '', html('b', '', waiting ? `${name} is running, and waits for other servers.` : `${name} is running, but is not healthy.`),
      waiting && ` Check those servers and the routes to them before you restart ${name}, because other streams could lose their majority.`),
    html('p', 'soft', `Its /healthz fails with: ${why_unhealthy}`));
}

/**
 * Heads the page while its own server does not answer. last is the state that it sent before.
 * @type {(last: State | undefined, error: string) => Element}
 */
export function noAnswer(last, error) {
  const links = (last?.servers ?? []).filter(s => s.status !== 'down').map(s => consoleLink(s, s.name)).filter(Boolean);
  return html('section', 'notice outage wrong',
    html('h2', '', `${last?.self ?? 'This server'} does not answer`),
    html('p', '', `The present state is unknown, and everything below is old. The page keeps trying (${error}).`),
    links.length > 0 && html('p', 'badges', 'Open the console of another server: ', ...links));
}

/**
 * Says why the list of a view may lack rows, or returns '' if the list is complete.
 * @type {(state: State, route: Route) => string}
 */
export function unknownRows(state, route) {
  const {unreported} = state.availability;
  const absent = absentServers(state).filter(s => !route.server || s.name === route.server);
  const noCatalog = state.availability.streams === 0 && state.problems?.some(isCatalogLeaderless);
  switch (route.view) {
    case 'accounts':
      return absent.length > 0 ? `The clients and rates of ${names(absent)} are unknown, and are not counted here.` : '';
    case 'connections':
    case 'leafs':
      return absent.length > 0 ? `The connections of ${names(absent)} are unknown.` : '';
    case 'sessions':
      if (unreported > 0) return `The sessions of ${count(unreported, 'account')} are unknown, because no leader answers for their stream.`;
      break;
    case 'consumers':
    case 'flow':
      if (unreported > 0) return `No leader answers for ${count(unreported, 'stream')}, so the full list of consumers is unknown.`;
  }
  return noCatalog ? 'This list is unknown, because the catalog of streams has no leader.' : '';
}
