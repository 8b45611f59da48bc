// Plots of the last hour, with a line for each server. A negative value is unknown, and leaves a gap.

/** @import {Route} from './route.js' */
/** @import {Plot, State} from './state.js' */
/** @import {Format} from './text.js' */
import {html, svg} from './dom.js';
import {card, link, note} from './draw.js';
import {absentServers} from './outage.js';
import {brief, bytes, duration, rate, whole} from './text.js';

// The servers record a value every ten seconds.
const VALUES_PER_MINUTE = 6;
const SPANS_IN_MINUTES = [3, 15, 60];
const COLOURS = 6;
const READINGS = 60;

// idle replaces a value of 0 where that means that there was nothing to measure.
/** @type {Record<string, {title: string, format: Format, axis: Format, worst?: boolean, idle?: string}>} */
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
  sync: {title: 'Mean time of a sync', format: duration, axis: duration, worst: true, idle: 'no syncs'},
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

/**
 * Draws each stretch of known values. A dot marks where a server has stopped answering.
 * @type {(values: number[], width: number, top: number) => Element[]}
 */
function curve(values, width, top) {
  const heights = values.map(value => (100 - 100 * value / top).toFixed(1));
  const start = width - values.length;
  return values.flatMap((value, from) => {
    if (value < 0 || values[from - 1] >= 0) return [];
    let to = from;
    while (values[to] >= 0) to++;

    const points = [heights[from], ...heights.slice(from, to)].map((y, i) => `${start + from + i},${y}`).join(' ');
    const [x, y] = [start + to, heights[to - 1]];
    const end = to < values.length ? [svg('line', {class: 'end', x1: x, x2: x + 0.001, y1: y, y2: y})] : [];
    return [svg('polygon', {points: `${start + from},100 ${points} ${x},100`}), svg('polyline', {points}), ...end];
  });
}

/**
 * partial says that some servers have not reported their present values.
 * @type {(measure: string, lines: Plot[], minutes: number, colourOf: (server: string) => string, partial: boolean) => Element}
 */
function plot(measure, lines, minutes, colourOf, partial) {
  const {title, format, axis, worst, idle} = MEASURES[measure];
  /** @type {Format} */
  const reading = value => value < 0 ? 'unknown' : value === 0 && idle ? idle : format(value);
  const width = minutes * VALUES_PER_MINUTE;
  const top = axisEnd(Math.max(...lines.flatMap(line => line.values.slice(-width))), format === bytes);

  const paths = lines.map(({server, values}) => svg('g', colourOf(server), ...curve(values.slice(-width), width, top)));

  // Strips that show their values under the pointer.
  const step = Math.ceil(width / READINGS);
  const readings = Array.from({length: width / step}, (_, i) => {
    const back = i * step;
    const values = lines.filter(line => back < line.values.length).map(line => `${line.server}: ${reading(line.values.at(-1 - back) ?? 0)}`);
    const text = [`${duration(back / VALUES_PER_MINUTE * 60e9)} ago`, ...values].join('\n');
    return values.length > 0 && svg('rect', {x: width - back - step, width: step, height: 100}, svg('title', '', text));
  });

  const newest = lines.map(line => line.values.at(-1) ?? 0).filter(value => value >= 0);
  const now = worst ? Math.max(...newest) : newest.reduce((sum, value) => sum + value, 0);
  const qualifier = (partial || lines.length > 1) && `${worst ? 'slowest' : 'total'} ${partial ? 'known ' : ''}`;
  const figure = now === 0 && idle ? [partial ? `${idle} reported` : idle] : [html('small', '', qualifier), format(now)];
  const headline = newest.length > 0 ? figure : ['unknown'];
  const grid = [0, 50, 100].map(y => svg('line', {x2: width, y1: y, y2: y}));
  return html('figure', 'plot',
    html('figcaption', '', title, html('b', '', ...headline)),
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

  // The plots of a stream or consumer have one line. Other plots colour a server by its place among all, whether or not it answers.
  const servers = route.stream ? [] : [...new Set([...state.servers.map(s => s.name), ...all.map(line => line.server)])].sort();
  /** @param {string} server */
  const colourOf = server => `colour${Math.max(servers.indexOf(server), 0) % COLOURS}`;
  const ofAllServers = servers.length > 1 && !route.server;
  const absent = absentServers(state);
  const legend = (ofAllServers ? servers : []).map(server => {
    const status = absent.find(s => s.name === server)?.status;
    const drawn = all.some(line => line.server === server);
    return html('span', `legend ${colourOf(server)}`, server, status && ` (${status}${drawn ? '' : ', history unknown'})`);
  });

  const figures = measures.map(measure => {
    const lines = all.filter(line => line.measure === measure);
    if (measure in present) lines.forEach(line => line.values.splice(-1, 1, present[measure]));
    return lines.length > 0 && plot(measure, lines, minutes, colourOf, ofAllServers && absent.length > 0);
  });
  return card('History', html('span', 'badges', ...legend, ...spans), html('div', 'plots', ...figures));
}
