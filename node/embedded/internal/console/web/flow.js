// Draws how messages flow through sources, mirrors, consumers and dead letters.

/** @import {Arrow, Box} from './graph.js' */
/** @import {Stream} from './state.js' */
import {html, svg} from './dom.js';
import {note} from './draw.js';
import {Graph} from './graph.js';
import {layOut} from './layout.js';
import {address} from './route.js';
import {shorten} from './text.js';

const WIDTH = 176;
const HEIGHT = 60;
const COLUMN_GAP = 76;
const ROW_GAP = 16;
const MARGIN = 2;

/** @typedef {{x: number, y: number}} Corner */

/** @type {(box: Box, corner: Corner) => Element} */
function drawBox({kind, name, facts, className, route}, {x, y}) {
  return svg(route ? 'a' : 'g', {class: `box ${className}`, href: route ? address(route) : '', transform: `translate(${x} ${y})`},
    svg('title', '', name),
    svg('rect', {width: WIDTH, height: HEIGHT, rx: className.startsWith('consumer') ? 18 : 5}),
    svg('svg', {x: 12, width: WIDTH - 16, height: HEIGHT}, // cuts off wide letters
      svg('text', {y: 17, class: 'kind'}, shorten(kind, 24)),
      svg('text', {y: 34, class: 'name'}, shorten(name, 17)),
      svg('text', {y: 50}, shorten(facts, 27))));
}

/** @type {(arrow: Arrow, from: Corner, to: Corner) => Element} */
function drawArrow({labels, className = '', title}, from, to) {
  const [x1, y1] = [from.x + WIDTH, from.y + HEIGHT / 2];
  const [x2, y2] = [to.x - 6, to.y + HEIGHT / 2];
  const bend = COLUMN_GAP / 2;

  let path = `M${x1},${y1} C${x1 + bend},${y1} ${x2 - bend},${y2} ${x2},${y2}`;
  let label = {x: (x1 + x2) / 2, y: (y1 + y2) / 2};
  if (to.x - x1 !== COLUMN_GAP) {
    // It passes other columns, or runs backwards: the gap between two rows is free of boxes.
    const lane = Math.max(y1, y2) + (HEIGHT + ROW_GAP) / 2;
    path = `M${x1},${y1} h${bend / 2} V${lane} H${x2 - bend / 2} V${y2} H${x2}`;
    label = {x: to.x - bend, y: lane};
  }
  return svg('g', `arrow ${className}`, title && svg('title', '', title),
    svg('path', {d: path}),
    svg('polygon', {points: `${x2},${y2 - 4} ${to.x},${y2} ${x2},${y2 + 4}`}),
    ...labels.map((text, i) => svg('text', {x: label.x, y: label.y - 5 + 18 * i}, text)));
}

/** @type {(streams: Stream[] | undefined, focus?: string) => Element} */
export function flow(streams, focus) {
  const {boxes, arrows} = new Graph(streams ?? [], focus);
  if (boxes.size === 0) return note('No stream here has a source, a mirror or a consumer.');

  const ids = [...boxes.keys()];
  const cells = layOut(ids, arrows);
  /** @type {(id: string) => Corner} */
  const corner = id => ({x: MARGIN + cells[id].column * (WIDTH + COLUMN_GAP), y: MARGIN + cells[id].row * (HEIGHT + ROW_GAP)});
  const width = Math.max(...ids.map(id => corner(id).x)) + WIDTH + MARGIN;
  const height = Math.max(...ids.map(id => corner(id).y)) + HEIGHT + ROW_GAP / 2;

  return html('div', 'scroll flow', svg('svg', {width, height, 'aria-label': 'The flow of messages'},
    ...arrows.map(arrow => drawArrow(arrow, corner(arrow.from), corner(arrow.to))),
    ...[...boxes].map(([id, box]) => drawBox(box, corner(id)))));
}
