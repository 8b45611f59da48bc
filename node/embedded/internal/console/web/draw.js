// The small parts that pages are made of.

/** @import {Child} from './dom.js' */
/** @import {Route} from './route.js' */
/** @import {Command, Consumer, Limit} from './state.js' */
import {html} from './dom.js';
import {address} from './route.js';
import {bytes, whole} from './text.js';

/** @typedef {'ok' | 'warn' | 'wrong' | ''} Tone */

/** @type {(route: Route, text: string, className?: string) => Element} */
export const link = (route, text, className = '') => html('a', {href: address(route), class: className}, text);

/** @type {(tone: Tone, text: string) => Element} */
export const badge = (tone, text) => html('span', `badge ${tone}`, text);

/** Stands in for a figure that no server could report. */
export const unknown = () => html('span', 'soft', 'unknown');

/** @param {...Child} children */
export const note = (...children) => html('p', 'note', ...children);

/** @type {(title: string, aside: Child, ...children: Child[]) => Element} */
export const card = (title, aside, ...children) =>
  html('section', 'card', html('div', 'heading', html('h2', '', title), html('span', 'aside', aside)), ...children);

/** @type {(...figures: [label: string, value: Child][]) => Element} */
export const tiles = (...figures) =>
  html('dl', 'tiles', ...figures.map(([label, value]) => html('div', '', html('dt', '', label), html('dd', '', value))));

/** @type {(line: string, label: string) => Element} */
export const copyButton = (line, label) => html('button', {type: 'button', title: line, 'data-copy': line}, label);

/** @param {string} line */
export const commandLine = line => html('div', 'command', html('code', '', line), copyButton(line, 'Copy'));

/** @param {Command[]} list */
export const commands = list => list.map(c => html('div', 'purpose', html('small', '', c.purpose), commandLine(c.line)));

/** @param {Limit} limit */
export function gauge({name, used, max, unit}) {
  const format = unit === 'bytes' ? bytes : whole;
  if (max < 0) return html('span', 'gauge', html('span', '', format(used), html('small', '', ' · no limit')));

  const share = used / Math.max(max, 1);
  const tone = share >= 0.95 ? 'wrong' : share >= 0.8 ? 'warn' : '';
  return html('span', 'gauge',
    html('span', '', `${format(used)} of ${format(max)}`, html('small', '', ` · ${Math.floor(100 * share)}%`)),
    html('progress', {value: share, class: tone, 'aria-label': name}));
}

/** @type {(consumer: Consumer) => Tone} */
export function consumerTone({trouble, reason = ''}) {
  if (trouble) return 'wrong';
  if (['delivering', 'caught up', 'waits for acks'].includes(reason)) return 'ok';
  return ['paused', 'no match yet', ''].includes(reason) ? '' : 'warn';
}

/** @param {string} status */
export function serverStatus(status) {
  if (status === 'waiting') return badge('warn', 'running, waits for others');
  if (status === 'unavailable') return badge('wrong', 'running, not healthy');
  return badge(status === 'ok' ? 'ok' : status === 'silent' ? 'warn' : 'wrong', status);
}
