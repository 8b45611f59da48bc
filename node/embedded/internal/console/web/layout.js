// Places the nodes of a directed graph on a grid, so that edges run from left to right. The graph may have cycles.

/** @typedef {{from: string, to: string}} Edge */
/** @typedef {{column: number, row: number}} Cell */

/**
 * Parts that are not connected lie below each other, in the order of their first ids.
 * @type {(ids: string[], edges: Edge[]) => Record<string, Cell>}
 */
export function layOut(ids, edges) {
  /** @type {Record<string, Cell & {before: string[], after: string[]}>} */
  const nodes = Object.fromEntries(ids.map(id => [id, {column: -1, row: -1, before: [], after: []}]));
  for (const {from, to} of edges) {
    nodes[from].after.push(to);
    nodes[to].before.push(from);
  }

  /** @type {(id: string) => number} */
  const columnOf = id => {
    const node = nodes[id];
    if (node.column < 0) {
      node.column = 0; // ends a cycle
      node.column = Math.max(-1, ...node.before.map(columnOf)) + 1;
    }
    return node.column;
  };
  ids.forEach(columnOf);

  // A node without an origin moves up to what it feeds, so that its edges cross no other column.
  for (const node of Object.values(nodes)) {
    if (node.before.length === 0 && node.after.length > 0) node.column = Math.min(...node.after.map(columnOf)) - 1;
  }

  /** @type {number[]} */
  const freeRows = [];
  let height = 0;
  /** @type {(id: string, least: number) => void} */
  const place = (id, least) => {
    const node = nodes[id];
    if (node.row >= 0) return;
    node.row = Math.max(least, freeRows[node.column] ?? 0);
    freeRows[node.column] = node.row + 1;
    height = Math.max(height, node.row + 1);
    for (const next of node.after) place(next, node.row);
  };

  for (const id of ids) {
    if (nodes[id].row >= 0) continue;
    const part = new Set([id]);
    for (const member of part) [...nodes[member].before, ...nodes[member].after].forEach(other => part.add(other));

    const top = height;
    for (const member of [...part].sort((a, b) => nodes[a].column - nodes[b].column)) place(member, top);
  }
  return nodes;
}
