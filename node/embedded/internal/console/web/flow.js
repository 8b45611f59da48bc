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
const COLUMN_GAP = 78;
const ROW_GAP = 16;
const MARGIN = 2;
const BEND = 8;
const TIP = 6;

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

/**
 * Returns the path between two boxes, and the place for its label. labelled has the places that are taken, and gains this one.
 * @type {(from: Corner, to: Corner, labelled: Set<string>) => {path: string, label: Corner}}
 */
function course(from, to, labelled) {
  const [x1, y1] = [from.x + WIDTH, from.y + HEIGHT / 2];
  const [x2, y2] = [to.x - TIP, to.y + HEIGHT / 2];
  const label = {x: to.x - (COLUMN_GAP + TIP) / 2, y: Math.max(y1, y2)};

  if (to.x - x1 !== COLUMN_GAP) {
    // It passes other columns, or runs backwards: the gap between two rows is free of boxes.
    label.y += (HEIGHT + ROW_GAP) / 2;
    if (to.x <= from.x) label.x += WIDTH + COLUMN_GAP;
    return {path: `M${x1},${y1} h${BEND} V${label.y} H${x2 - BEND} V${y2} H${x2}`, label};
  }
  if (labelled.has(JSON.stringify(label))) {
    return {path: `M${x1},${y1} C${label.x},${y1} ${label.x},${y2} ${x2},${y2}`, label: {x: label.x, y: (y1 + y2) / 2}};
  }

  // Arrows that fan out or in share a trunk beside the upper box, which leaves each a straight part for its label.
  labelled.add(JSON.stringify(label));
  const trunk = y1 < y2 ? x1 + BEND : x2 - BEND;
  const turn = Math.sign(y2 - y1) * BEND;
  return {path: `M${x1},${y1} H${trunk - BEND} q${BEND},0 ${BEND},${turn} V${y2 - turn} q0,${turn} ${BEND},${turn} H${x2}`, label};
}

/** @type {(arrow: Arrow, from: Corner, to: Corner, labelled: Set<string>) => Element} */
function drawArrow({labels, className = '', title}, from, to, labelled) {
  const {path, label} = course(from, to, labelled);
  const [x2, y2] = [to.x - TIP, to.y + HEIGHT / 2];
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
  const height = Math.max(...ids.map(id => corner(id).y)) + HEIGHT + ROW_GAP;

  const labelled = new Set();
  return html('div', 'scroll flow', svg('svg', {width, height, 'aria-label': 'The flow of messages'},
    ...arrows.map(arrow => drawArrow(arrow, corner(arrow.from), corner(arrow.to), labelled)),
    ...[...boxes].map(([id, box]) => drawBox(box, corner(id)))));
}
