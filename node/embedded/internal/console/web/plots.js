// Plots of the last hour, with a line for each server that has sent one.

/** @import {Route} from './route.js' */
/** @import {Plot, State} from './state.js' */
/** @import {Format} from './text.js' */
import {html, svg} from './dom.js';
import {card, link, note} from './draw.js';
import {brief, bytes, duration, rate, whole} from './text.js';

// The servers record a value every ten seconds.
const VALUES_PER_MINUTE = 6;
const SPANS_IN_MINUTES = [3, 15, 60];
const COLOURS = 6;
const READINGS = 60;

/** @type {Record<string, {title: string, format: Format, axis: Format, worst?: boolean}>} */
const MEASURES = {
  published: {title: 'Published by clients', format: rate, axis: brief},
  sent: {title: 'Sent to clients, with replies', format: rate, axis: brief},
  stored: {title: 'Stored', format: rate, axis: brief},
  delivered: {title: 'Delivered', format: rate, axis: brief},
  clients: {title: 'Clients', format: whole, axis: brief},
  messages: {title: 'Messages', format: whole, axis: brief},
  backlog: {title: 'Backlog', format: whole, axis: brief},
  ack_pending: {title: 'Unacknowledged', format: whole, axis: brief},
  bytes: {title: 'Size of messages', format: bytes, axis: bytes},
  memory: {title: 'Memory', format: bytes, axis: bytes},
  sync: {title: 'Mean time of a sync', format: duration, axis: duration, worst: true},
};

/**
 * Returns a round end for an axis, whose half is round too.
 * @type {(peak: number, inBytes: boolean) => number}
 */
function axisEnd(peak, inBytes) {
  if (peak <= 2) return 2;
  if (inBytes) return 2 ** Math.ceil(Math.log2(peak));
  const power = 10 ** Math.floor(Math.log10(peak));
  return power * 2 * Math.ceil(peak / power / 2);
}

/** @type {(measure: string, lines: Plot[], minutes: number, colourOf: (server: string) => string) => Element} */
function plot(measure, lines, minutes, colourOf) {
  const {title, format, axis, worst} = MEASURES[measure];
  const width = minutes * VALUES_PER_MINUTE;
  const top = axisEnd(Math.max(...lines.flatMap(line => line.values.slice(-width))), format === bytes);

  const paths = lines.map(({server, values}) => {
    const shown = values.slice(-width);
    const start = width - shown.length;
    const points = [shown[0], ...shown].map((value, i) => `${start + i},${(100 - 100 * value / top).toFixed(1)}`).join(' ');
    return svg('g', colourOf(server), svg('polygon', {points: `${start},100 ${points} ${width},100`}), svg('polyline', {points}));
  });

  // Strips that show their values under the pointer.
  const step = Math.ceil(width / READINGS);
  const readings = Array.from({length: width / step}, (_, i) => {
    const back = i * step;
    const values = lines.filter(line => back < line.values.length).map(line => `${line.server}: ${format(line.values.at(-1 - back) ?? 0)}`);
    const text = [`${duration(back / VALUES_PER_MINUTE * 60e9)} ago`, ...values].join('\n');
    return values.length > 0 && svg('rect', {x: width - back - step, width: step, height: 100}, svg('title', '', text));
  });

  const newest = lines.map(line => line.values.at(-1) ?? 0);
  const now = worst ? Math.max(...newest) : newest.reduce((sum, value) => sum + value);
  const grid = [0, 50, 100].map(y => svg('line', {x2: width, y1: y, y2: y}));
  return html('figure', 'plot',
    html('figcaption', '', title, html('b', '', lines.length > 1 && html('small', '', worst ? 'slowest ' : 'total '), format(now))),
    html('div', 'y', ...[axis(top), axis(top / 2), '0'].map(label => html('span', '', label))),
    svg('svg', {viewBox: `0 0 ${width} 100`, preserveAspectRatio: 'none', role: 'img', 'aria-label': title}, ...grid, ...paths, ...readings),
    html('div', 'x', ...[3, 2, 1, 0].map(thirds => html('span', '', thirds ? `−${minutes * thirds / 3} min` : 'now'))));
}

/**
 * present has values that are newer than the last record, so that a plot agrees with the rest of its page.
 * @type {(state: State, route: Route, measures: string[], present?: Record<string, number>) => Element}
 */
export function plots(state, route, measures, present = {}) {
  const all = (state.plots ?? []).filter(line => line.values.length > 0);
  if (all.length === 0) return card('History', '', note('The first values take up to 20 seconds.'));

  const recorded = Math.max(...all.map(line => line.values.length)) / VALUES_PER_MINUTE;
  const minutes = SPANS_IN_MINUTES.find(span => route.minutes ? span === Number(route.minutes) : span >= recorded) ?? 60;
  const spans = SPANS_IN_MINUTES.map(span => link({...route, minutes: String(span)}, `${span} min`, span === minutes ? 'badge leader' : 'badge'));

  const servers = [...new Set(all.map(line => line.server))].sort();
  /** @param {string} server */
  const colourOf = server => `colour${servers.indexOf(server) % COLOURS}`;
  const legend = servers.length > 1 ? servers.map(server => html('span', `legend ${colourOf(server)}`, server)) : [];

  const figures = measures.map(measure => {
    const lines = all.filter(line => line.measure === measure);
    if (measure in present) lines.forEach(line => line.values.splice(-1, 1, present[measure]));
    return lines.length > 0 && plot(measure, lines, minutes, colourOf);
  });
  return card('History', html('span', 'badges', ...legend, ...spans), html('div', 'plots', ...figures));
}
