// Turns streams into the boxes and arrows of the picture of the flow.

/** @import {Route} from './route.js' */
/** @import {Consumer, Origin, Stream} from './state.js' */
import {consumerTone} from './draw.js';
import {consumerRoute, streamRoute} from './route.js';
import {brief, rate, whole} from './text.js';

/** @typedef {{kind: string, name: string, facts: string, className: string, route?: Route}} Box */
/** @typedef {{from: string, to: string, labels: string[], className?: string, title?: string}} Arrow */

/** @param {...(string | undefined)} parts */
const idOf = (...parts) => JSON.stringify(parts);

/** @type {(subject: string, filter: string) => boolean} */
function matches(subject, filter) {
  const tokens = subject.split('.');
  const wanted = filter.split('.');
  const fits = wanted.at(-1) === '>' ? tokens.length >= wanted.length : tokens.length === wanted.length;
  return fits && wanted.every((token, i) => ['*', '>', tokens[i]].includes(token));
}

export class Graph {
  /** @type {Map<string, Box>} */
  boxes = new Map();
  /** @type {Arrow[]} */
  arrows = [];
  /** @type {Map<string, string[]>} the dead-letter subjects, by the id of their stream */
  #deadLetters = new Map();

  /**
   * @param {Stream[]} streams
   * @param {string} [focus] the name of the stream whose page this is
   */
  constructor(streams, focus) {
    // A fixed order keeps boxes from moving at each refresh.
    const sorted = [...streams].sort((a, b) => a.account.localeCompare(b.account) || a.name.localeCompare(b.name));
    for (const stream of sorted) this.#addStream(stream, stream.name === focus);
    for (const stream of sorted) this.#connect(stream);
  }

  /** @type {(stream: Stream, focused: boolean) => void} */
  #addStream({account, account_id, name, leader, messages, trouble, flow, rate: stored}, focused) {
    const id = idOf(account_id, name);
    this.boxes.set(id, {
      kind: `stream in ${account}`, name, facts: leader ? `${rate(stored)} · holds ${brief(messages)}` : 'no leader answers',
      className: `stream ${trouble ? 'wrong' : ''} ${focused ? 'focus' : ''}`, route: streamRoute(account_id, name),
    });
    this.#deadLetters.set(id, [...new Set(flow?.consumers?.flatMap(c => c.dead_letter ?? []))]);
  }

  /** @param {Stream} stream */
  #connect({account_id: account, name, consumers: total, flow = {}}) {
    const {origins = [], origins_total = 0, consumers = [], republish} = flow;
    const id = idOf(account, name);
    /** @type {(a: {name: string, api?: string}, b: {name: string, api?: string}) => number} */
    const byName = (a, b) => idOf(a.name, a.api).localeCompare(idOf(b.name, b.api));
    for (const origin of [...origins].sort(byName)) this.#addOrigin(account, origin, id);
    for (const consumer of [...consumers].sort(byName)) this.#addConsumer(consumer, id);

    /** @type {(kind: string, name: string, route?: Route) => string} */
    const outline = (kind, name, route) => {
      this.boxes.set(idOf(id, kind), {kind, name, facts: '', className: 'outline', route});
      return idOf(id, kind);
    };
    if (origins_total > origins.length) {
      this.arrows.push({from: outline('sources', `${whole(origins_total - origins.length)} more`, streamRoute(account, name)), to: id, labels: []});
    }
    if (total > consumers.length) {
      const to = outline('consumers', `${whole(total - consumers.length)} more`, {view: 'consumers', account, stream: name});
      this.arrows.push({from: id, to, labels: []});
    }
    if (republish) this.arrows.push({from: id, to: outline('subject', republish), labels: ['republish']});
  }

  /** @type {(account: string, origin: Origin, to: string) => void} */
  #addOrigin(account, {name, api, mirror, filters, lag, error}, to) {
    const id = api ? idOf(account, name, api) : idOf(account, name);
    if (!this.boxes.has(id)) {
      const route = api ? undefined : streamRoute(account, name);
      this.boxes.set(id, {kind: api ? 'external stream' : 'stream', name, facts: api ?? '', className: 'outline', route});
    }

    const labels = [mirror ? 'mirror' : 'source', error ? 'fails' : `lag ${brief(lag)}`];
    for (const from of this.#feeders(id, filters)) {
      this.arrows.push({from, to, labels, className: error ? 'wrong' : '', title: error ?? filters?.join(', ')});
    }
  }

  /** @type {(consumer: Consumer, streamId: string) => void} */
  #addConsumer(c, streamId) {
    const id = idOf(streamId, 'consumer', c.name);
    this.boxes.set(id, {
      kind: c.reason ?? 'consumer', name: c.name, facts: `${rate(c.rate)} · backlog ${brief(c.backlog)}`,
      className: `consumer ${consumerTone(c)}`, route: consumerRoute(c.account_id, c.stream, c.name),
    });
    for (const from of this.#feeders(streamId, c.filters)) this.arrows.push({from, to: id, labels: [], title: c.filters?.join(', ')});

    if (c.dead_letter) {
      const to = idOf(streamId, 'dead', c.dead_letter);
      this.boxes.set(to, {kind: 'dead letters', name: c.dead_letter, facts: `${brief(c.dead_letters ?? 0)} in ${c.stream}`, className: 'outline'});
      this.arrows.push({from: id, to, labels: ['gives up'], className: 'dead'});
    }
  }

  /**
   * Returns what a reader of a stream is attached to: dead letters if each of its filters asks for some, and otherwise the stream.
   * @type {(streamId: string, filters?: string[]) => string[]}
   */
  #feeders(streamId, filters = []) {
    const subjects = this.#deadLetters.get(streamId) ?? [];
    const selected = filters.map(filter => subjects.filter(subject => filter !== '>' && matches(subject, filter)));
    if (selected.length === 0 || selected.some(list => list.length === 0)) return [streamId];
    return [...new Set(selected.flat())].map(subject => idOf(streamId, 'dead', subject));
  }
}
