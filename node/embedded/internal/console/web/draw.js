// Draws the parts of the page from the state.

import {bytes, count, fill, html, svg, whole} from './text.js';

// A plot has this many samples.
export const SAMPLES = 60;

const number = text => html('td', 'n', text);
const name = text => Object.assign(html('td', 'name', text), {title: text});

export function drawVerdict(className, text) {
  document.getElementById('verdict').className = `verdict ${className}`;
  fill('verdict', [text]);
}

export function drawProblems(problems) {
  if (problems.length === 0) drawVerdict('ok', 'Nothing is wrong');
  else drawVerdict(problems[0].urgent ? 'wrong' : 'behind', count(problems.length, 'problem'));
  fill('problems', problems.map(p => html('li', p.urgent ? 'urgent' : '', html('strong', '', p.about), `: ${p.what}`, html('p', '', p.remedy))));
}

export function drawActivities(activities) {
  fill('activities', activities.map(text => html('li', '', text)));
}

export function drawServers(servers) {
  fill('servers', servers.map(s => {
    const free = s.free_bytes < 0 ? '' : bytes(s.free_bytes);
    const clients = s.mqtt_clients ? `${whole(s.clients)} (${whole(s.mqtt_clients)} MQTT)` : whole(s.clients);
    const figures = [clients, whole(s.leaders), whole(s.replicas), bytes(s.stored_bytes), free, bytes(s.memory_bytes)];
    return html('tr', '', name(s.name), html('td', s.status, s.status), name(s.release ?? ''), ...figures.map(f => number(s.at_ms ? f : '')));
  }));
}

// drawPicture puts the servers on a circle, each with the number of streams that it leads.
export function drawPicture(servers) {
  const radius = servers.length > 7 ? 12 : 20;
  const placed = servers.map((server, i) => {
    const angle = 2 * Math.PI * i / servers.length + (servers.length === 2 ? -Math.PI / 2 : 0);
    const reach = servers.length === 1 ? 0 : 1;
    return {server, x: 160 + reach * 105 * Math.sin(angle), y: 116 - reach * 62 * Math.cos(angle)};
  });
  const routes = placed.flatMap((a, i) => placed.slice(i + 1).map(b => {
    const cut = a.server.status === 'down' || b.server.status === 'down';
    return svg('line', {x1: a.x, y1: a.y, x2: b.x, y2: b.y, class: cut ? 'cut' : ''});
  }));
  const nodes = placed.map(({server, x, y}) => {
    const top = y < 100 ? y - radius - 19 : y + radius + 15;
    const label = server.name.length > 16 ? `${server.name.slice(0, 7)}…${server.name.slice(-8)}` : server.name;
    const role = [server.status === 'ok' ? '' : server.status, server.leads_catalog ? 'leads the catalog' : ''].filter(Boolean).join(', ');
    return svg('g', {class: server.status},
      svg('title', {}, `${server.name} leads ${count(server.leaders, 'stream')}`),
      svg('circle', {cx: x, cy: y, r: radius}),
      svg('text', {x, y: y + 4}, server.at_ms ? whole(server.leaders) : ''),
      svg('text', {x, y: top}, label),
      svg('text', {x, y: top + 13, class: 'role'}, role));
  });
  fill('picture', [...routes, ...nodes]);
}

// drawPlot draws the samples from zero to their maximum, the newest at the right.
export function drawPlot(id, samples, format) {
  if (samples.length === 0) return;
  const top = Math.max(...samples);
  const points = samples.map((value, i) => `${300 * (SAMPLES - samples.length + i) / (SAMPLES - 1)},${58 - 54 * value / (top || 1)}`);
  fill(id, [svg('polyline', {points: points.join(' ')})]);
  fill(`${id}-now`, [format(samples.at(-1))]);
  fill(`${id}-top`, [`peak ${format(top)}`]);
}

function follower(f) {
  if (f.offline) return html('span', 'replica down', `${f.name} down`);
  if (f.current) return html('span', 'replica', f.name);
  return html('span', 'replica behind', f.lag ? `${f.name} ${whole(f.lag)} behind` : `${f.name} catching up`);
}

const shown = (rows, total) => rows.length < total ? `${whole(rows.length)} of ${whole(total)}; filter to see others` : whole(total);

export function drawStreams(streams, total, rateOf) {
  fill('streams-count', [shown(streams, total)]);
  fill('streams', streams.map(s => {
    const rate = rateOf(s);
    const leader = s.leader ? html('span', 'replica leads', s.leader) : html('span', 'replica wrong', 'no leader');
    return html('tr', '', name(s.account), name(s.name), number(whole(s.messages)), number(bytes(s.bytes)),
      number(rate === undefined ? '' : whole(rate)), number(s.copy_lag ? whole(s.copy_lag) : ''),
      html('td', '', leader, ...(s.followers ?? []).map(follower)));
  }));
}

export function drawConsumers(consumers, total) {
  fill('consumers-count', [shown(consumers, total)]);
  fill('consumers', consumers.map(c => html('tr', '', name(c.account), name(c.stream), name(c.name), number(whole(c.backlog)),
    number(whole(c.ack_pending)), number(whole(c.redelivered)), html('td', c.status ?? '', c.status ?? ''))));
}
