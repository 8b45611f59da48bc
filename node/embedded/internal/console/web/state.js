// Fetches the document of a page. The Go types of the same names explain the fields.

/**
 * @typedef {{
 *   self: string, cluster?: string, problems?: Problem[], more_problems?: number, concerning?: number[], activities?: string[],
 *   servers: Server[], streams?: Stream[], streams_total: number, consumers?: Consumer[], consumers_total: number,
 *   accounts?: Account[], accounts_total: number, connections?: Connection[], connections_total: number, sessions?: Session[],
 *   sessions_total: number, next?: object, detail?: Detail, plots?: Plot[], availability: ClusterAvailability
 * }} State
 */

/**
 * @typedef {{
 *   streams: number, unreported: number, outages?: Outage[], unaffected?: string[], broken_routes?: string[][]
 * }} ClusterAvailability
 */

/** @typedef {{servers: string[], unavailable: number, at_least?: boolean, named?: StreamName[]}} Outage */

/** @typedef {{account_id: string, name: string, about: string}} StreamName */

/**
 * @typedef {{
 *   kind?: string, urgent?: boolean, server?: string, account?: string, stream?: string, consumer?: string, session?: string, item?: string,
 *   about: string, streams?: number, since?: string, what: string, remedy: string, command?: string
 * }} Problem
 */

/**
 * @typedef {{
 *   name: string, release?: string, status: string, leads_catalog?: boolean, clients: number, mqtt_clients?: number, replicas: number,
 *   leaders: number, stored_bytes: number, free_bytes: number, memory_bytes: number, at_ms: number, started?: string, console?: string,
 *   why_unhealthy?: string
 * }} Server
 */

/**
 * @typedef {{
 *   account: string, account_id: string, clients: number, leafs: number, rate: number, streams: number, limits?: Limit[],
 *   trouble?: boolean
 * }} Account
 */

/**
 * @typedef {{
 *   account: string, account_id: string, name: string, messages: number, bytes: number, rate: number, consumers: number,
 *   leader?: string, followers?: Follower[], copy_lag?: number, dead_letters?: number, trouble?: boolean, subjects?: string[], flow?: Flow
 * }} Stream
 */

/** @typedef {{name: string, current?: boolean, offline?: boolean, cut_off?: boolean, lag?: number}} Follower */

/** @typedef {{origins?: Origin[], origins_total?: number, consumers?: Consumer[], republish?: string}} Flow */

/** @typedef {{name: string, api?: string, mirror?: boolean, filters?: string[], lag: number, error?: string}} Origin */

/**
 * @typedef {{
 *   account: string, account_id: string, stream: string, name: string, backlog: number, ack_pending: number, redelivered: number,
 *   rate: number, reason?: string, trouble?: boolean, filters?: string[], dead_letter?: string,
 *   dead_letters?: number, unknown?: boolean
 * }} Consumer
 */

/**
 * @typedef {{
 *   server: string, id: string, account: string, account_id: string, name: string, kind: string, address: string, tls?: boolean,
 *   started: string, rtt: number, rtt_measured?: string, subscriptions: number, in_msgs: number, out_msgs: number, pending: number,
 *   mqtt_queue?: string, keeps_nothing?: string
 * }} Connection
 */

/**
 * @typedef {{
 *   account: string, account_id: string, name: string, shared?: boolean, connected?: boolean, left?: string, expires?: string,
 *   filter?: string, subscriptions: number, queued: number, queued_bytes: number, in_flight: number, dropped: number, end?: string,
 *   trouble?: boolean, leaf?: {name?: string, stream?: string}
 * }} Session
 */

/** @typedef {{config?: object, state?: object, limits?: Limit[], why?: Explanation, commands?: Command[]}} Detail */

/** @typedef {{text: string, commands?: Command[]}} Explanation */

/** @typedef {{name: string, option: string, used: number, max: number, unit?: string}} Limit */

/** @typedef {{purpose: string, line: string}} Command */

/** @typedef {{measure: string, server: string, values: number[]}} Plot */

const TIMEOUT_MS = 15000;

/** @type {(route: import('./route.js').Route) => Promise<State>} */
export async function fetchState(route) {
  const url = new URL('state', import.meta.url);
  url.search = new URLSearchParams(route).toString();

  const response = await fetch(url, {signal: AbortSignal.timeout(TIMEOUT_MS)});
  if (!response.ok) throw new Error(`status ${response.status}`);
  return response.json();
}
