// Polls the state, and turns its counters into rates.

import {SAMPLES, drawActivities, drawConsumers, drawPicture, drawPlot, drawProblems, drawServers, drawStreams, drawVerdict} from './draw.js';
import {fill, millis, whole} from './text.js';

// The page asks every two seconds, but keeps a slow server busy for a fifth of the time at most.
const PAUSE_MS = 2000;
const PAUSE_FACTOR = 4;
const TIMEOUT_MS = 15000;

const filter = document.getElementById('filter');
const order = document.getElementById('order');
const history = {rate: [], sync: []};
let previous = new Map();
let timer;
let polls = 0;

// change returns by how much the counters of an object have grown, and in how many seconds; undefined if that is unknown.
function change(seen, key, now, counters) {
  const before = previous.get(key);
  if (before?.now.at_ms === now.at_ms) { // servers answer from one snapshot for a second
    seen.set(key, before);
    return before.grown;
  }
  let grown;
  if (before && now.at_ms > before.now.at_ms && before.now.at_ms && counters.every(c => now[c] >= before.now[c])) {
    grown = Object.fromEntries(counters.map(c => [c, now[c] - before.now[c]]));
    grown.seconds = (now.at_ms - before.now.at_ms) / 1000;
  }
  seen.set(key, {now, grown});
  return grown;
}

function sample(id, value, format) {
  history[id] = [...history[id], value].slice(-SAMPLES);
  drawPlot(id, history[id], format);
}

function draw(state) {
  const seen = new Map();
  const title = state.cluster ? `${state.cluster}, seen from ${state.self}` : state.self;
  document.title = `Weir: ${title}`;
  fill('name', [title]);
  drawProblems(state.problems ?? []);
  drawActivities(state.activities ?? []);
  drawServers(state.servers);
  drawPicture(state.servers);
  const grown = state.servers.map(s => change(seen, s.name, s, ['published', 'syncs', 'sync_ns'])).filter(Boolean);
  if (grown.length > 0) {
    sample('rate', grown.reduce((sum, g) => sum + g.published / g.seconds, 0), n => `${whole(n)} a second`);
    sample('sync', Math.max(...grown.map(g => g.syncs ? g.sync_ns / g.syncs / 1e6 : 0)), millis);
  }
  drawStreams(state.streams ?? [], state.streams_total, s => {
    const g = change(seen, JSON.stringify([s.account, s.name, s.leader]), s, ['last_seq']);
    return g && g.last_seq / g.seconds;
  });
  drawConsumers(state.consumers ?? [], state.consumers_total);
  previous = seen;
}

async function poll() {
  clearTimeout(timer);
  const mine = ++polls;
  const began = performance.now();
  const url = new URL('state', import.meta.url);
  url.search = new URLSearchParams({filter: filter.value, order: order.value});
  let state, failure;
  try {
    const response = await fetch(url, {signal: AbortSignal.timeout(TIMEOUT_MS)});
    if (!response.ok) throw new Error(`status ${response.status}`);
    state = await response.json();
  } catch (error) {
    failure = error;
  }
  if (mine !== polls) return; // the selection has changed meanwhile
  document.getElementById('main').classList.toggle('stale', !state);
  if (state) draw(state);
  else drawVerdict('wrong', `This server does not answer (${failure.message}); what is shown is old`);
  if (!document.hidden) timer = setTimeout(poll, Math.max(PAUSE_MS, PAUSE_FACTOR * (performance.now() - began)));
}

filter.addEventListener('input', () => {
  clearTimeout(timer);
  timer = setTimeout(poll, 200);
});
order.addEventListener('change', poll);
document.addEventListener('visibilitychange', () => document.hidden || poll());
poll();
