// The space-time diagram: a lane for each server and client, a line for each message. Only what is in the window is drawn.

// ink returns the colours of the style sheet for a canvas.
function ink() {
  const style = getComputedStyle(document.documentElement), get = name => style.getPropertyValue(name).trim();
  return { text: get("--text"), soft: get("--soft"), faint: get("--faint"), line: get("--line"), page: get("--page"), panel: get("--panel"), wrong: get("--wrong"),
    accent: get("--accent"), client: get("--client"), fault: get("--fault"), ok: get("--ok"), refused: get("--refused"),
    terms: Array.from({ length: 8 }, (_, i) => get(`--term-${i}`)) };
}

const termColour = (colours, term) => colours.terms[term % colours.terms.length];

class Diagram {
  constructor(canvas, view) {
    Object.assign(this, { canvas, view, context: canvas.getContext("2d") });
    this.colours = ink();
  }

  // clear is how well messages can be told apart in the window: 1 when each can be seen, 0 when none can.
  get clear() { return Math.min(Math.max((2.5 * MS - this.view.span / this.view.width) / (2 * MS), 0), 1); }

  resize() {
    const width = this.canvas.parentElement.clientWidth, ratio = devicePixelRatio || 1;
    this.view.resize(width);
    this.view.place(this.canvas.parentElement.clientHeight);
    this.canvas.style.height = `${this.view.height}px`;
    this.canvas.width = Math.round(width * ratio);
    this.canvas.height = Math.round(this.view.height * ratio);
    this.context.setTransform(ratio, 0, 0, ratio, 0, 0);
  }

  draw() {
    const c = this.context, { view } = this;
    c.clearRect(0, 0, view.width, view.height);
    c.font = "12px system-ui, sans-serif";
    c.textBaseline = "middle";
    this.axis();
    c.save();
    c.beginPath();
    c.rect(LANE.label, 0, view.width - LANE.label, view.height);
    c.clip();
    this.faults();
    if (this.clear > 0) this.messages(); else this.progress();
    view.lanes.forEach((lane, i) => lane && (lane.server ? this.server(lane, i) : this.client(lane)));
    this.calls();
    this.chain();
    this.findings();
    this.cursor();
    this.harm();
    c.restore();
    this.labels();
  }

  // axis draws round times, as many as fit.
  axis() {
    const c = this.context, { view, colours } = this, step = niceStep(view.span / Math.max((view.width - LANE.label) / 130, 1));
    const digits = Math.max(0, Math.min(6, Math.ceil(-Math.log10(step / SECOND) - 1e-9)));
    const { zero } = view.run;
    c.textAlign = "center";
    for (let t = zero + Math.ceil((Math.max(view.from, 0) - zero) / step) * step; t <= view.to; t += step) {
      const x = Math.round(view.x(t)) + 0.5;
      if (x < LANE.label) continue;
      c.strokeStyle = colours.line;
      c.lineWidth = 1;
      c.beginPath();
      c.moveTo(x, LANE.axis - 6);
      c.lineTo(x, view.height);
      c.stroke();
      c.fillStyle = colours.soft;
      if (x > LANE.label + 20 && x < view.width - 24) c.fillText(view.run.clock(t, digits), x, 12);
    }
  }

  // faults draws every fault into one thin strip. Below it, a fault gets a bar with its name if one of the rows has room for both.
  faults() {
    const c = this.context, { view, colours } = this, top = LANE.axis + 2;
    const freeFrom = new Array(view.faultRows).fill(-Infinity);
    this.unnamedFaults = 0;
    c.textAlign = "left";
    for (const f of view.run.faults) {
      const from = view.x(f.at), to = Math.max(view.x(f.end), from + 3);
      if (from > view.width || to < LANE.label) continue;
      c.fillStyle = colours.fault;
      c.fillRect(from, top, to - from, LANE.faultStrip - 3);

      // A name that would cross the right edge begins before its bar.
      const left = Math.max(Math.min(from, view.width - c.measureText(f.text).width - 10), LANE.label);
      const row = freeFrom.findIndex(x => x <= left);
      if (row < 0) {
        this.unnamedFaults++;
        continue;
      }
      const y = top + LANE.faultStrip + row * LANE.fault, height = LANE.fault - 2;
      c.fillRect(from, y, 2, height);
      c.globalAlpha = 0.18;
      c.fillRect(from, y, to - from, height);
      c.globalAlpha = 1;
      c.fillStyle = colours.text;
      c.fillText(f.text, left + 6, y + height / 2 + 0.5);
      freeFrom[row] = Math.max(to + 2, left + c.measureText(f.text).width + 14);
    }
  }

  // server draws when a server ran, the role of its replica and what its disk did.
  server(lane, index) {
    const c = this.context, { view, colours } = this, { run } = view;
    c.strokeStyle = colours.faint;
    c.lineWidth = 1;
    c.setLineDash([2, 5]);
    c.beginPath();
    c.moveTo(LANE.label, lane.y + 0.5);
    c.lineTo(view.width, lane.y + 0.5);
    c.stroke();
    c.setLineDash([]);
    const states = run.states.get(run.key(index, view.group)) || [];
    for (const life of run.lives[index]) {
      if (life.to < view.from || life.from > view.to) continue;
      this.band(life.from, life.to, lane.y, 2, colours.faint);
      let i = Math.max(firstState(states, life), 0);
      while (i < states.length && states[i].at < life.to) {
        const s = states[i], from = Math.max(s.at, life.from);
        while (i < states.length && states[i].at < life.to && states[i].role === s.role && states[i].term === s.term) i++;
        const to = i < states.length && states[i].at < life.to ? states[i].at : life.to;
        if (to >= view.from && from <= view.to) this.role(lane, s, from, to);
      }
      this.ends(lane, life);
    }
    this.disk(lane, index);
  }

  band(from, to, y, height, colour) {
    const left = Math.max(this.view.x(from), LANE.label - 4), right = Math.min(this.view.x(to), this.view.width + 4);
    this.context.fillStyle = colour;
    this.context.fillRect(left, y - height / 2, Math.max(right - left, 1), height);
    return [left, right];
  }

  role(lane, s, from, to) {
    const c = this.context, colour = termColour(this.colours, s.term);
    if (s.role === ROLE.candidate) {
      c.globalAlpha = 0.45;
      const [left, right] = this.band(from, to, lane.y, 4, colour);
      c.globalAlpha = 1;
      c.fillStyle = this.colours.page;
      for (let x = left + 4; x < right; x += 8) c.fillRect(x, lane.y - 2, 3, 4);
      return;
    }
    const [left, right] = this.band(from, to, lane.y, s.role === ROLE.leader ? 16 : 4, colour);
    if (s.role !== ROLE.leader) return;
    c.fillStyle = "#fff";
    c.textAlign = "left";
    c.font = "600 11px system-ui, sans-serif";
    const term = this.view.run.termText(s.term), start = Math.max(left, LANE.label) + 6;
    const text = [`leads in term ${term}`, `term ${term}`, term].find(words => start + c.measureText(words).width + 2 <= right);
    if (text) c.fillText(text, start, lane.y + 0.5);
    c.font = "12px system-ui, sans-serif";
  }

  // ends marks the end of a process, and its next beginning.
  ends(lane, life) {
    if (life.end === undefined) return;
    const c = this.context, x = this.view.x(life.to);
    c.strokeStyle = this.colours.wrong;
    c.lineWidth = 2;
    c.beginPath();
    for (const d of [-1, 1]) {
      c.moveTo(x - 5, lane.y - 5 * d);
      c.lineTo(x + 5, lane.y + 5 * d);
    }
    c.stroke();
  }

  // disk draws when the disk worked: each piece of work ends with a sync, or with the server.
  disk(lane, index) {
    const { view, colours } = this, c = this.context;
    if (view.span / view.width > 2 * MS) return;
    c.globalAlpha = 0.5;
    for (const work of view.run.disks[index]) {
      if (work.to < view.from) continue;
      if (work.from > view.to) break;
      const from = view.x(work.from);
      c.fillStyle = work.cut ? colours.wrong : colours.soft;
      c.fillRect(from, lane.y + 14, Math.max(view.x(work.to) - from, 1), 3);
    }
    c.globalAlpha = 1;
  }

  client(lane) {
    const c = this.context;
    c.strokeStyle = this.colours.faint;
    c.lineWidth = 1;
    c.beginPath();
    c.moveTo(LANE.label, lane.y + 0.5);
    c.lineTo(this.view.width, lane.y + 0.5);
    c.stroke();
  }

  calls() {
    const c = this.context, { view, colours } = this, outcome = [colours.soft, colours.ok, colours.refused];
    if (view.only) return;
    for (const call of view.run.calls) {
      const { end } = call, lane = view.lanes[call.lane], unknown = call.outcome === 0;
      if (end < view.from || call.call > view.to || !lane) continue;
      const left = view.x(call.call), width = Math.max(view.x(end) - left, 2);
      c.fillStyle = colours.page;
      c.fillRect(left, lane.y - 5, width, 10);
      c.fillStyle = outcome[call.outcome] || colours.soft;
      c.globalAlpha = unknown ? 0.25 : 0.75;
      c.fillRect(left, lane.y - 5, width, 10);
      c.globalAlpha = 1;
      const seen = Math.max(left, LANE.label);
      if (left + width - seen < 40) continue;
      c.font = "10px system-ui, sans-serif";
      if (left + width - seen > c.measureText(call.text).width + 10) {
        c.fillStyle = unknown ? colours.text : "#fff";
        c.textAlign = "left";
        c.fillText(call.text, seen + 5, lane.y + 0.5);
      }
      c.font = "12px system-ui, sans-serif";
    }
  }

  // shown says whether a message is to be drawn.
  shown(i) {
    const { view } = this, m = view.run.messages;
    if (view.hidden.has(m.kind[i]) || !view.lanes[m.from[i]] || !view.lanes[m.to[i]]) return false;
    return m.group[i] < 0 || m.group[i] === view.group;
  }

  // each calls f with every message that is in the window, at most one for each pixel and pair of lanes.
  each(f) {
    const { view } = this, { run } = view, m = run.messages, taken = new Map();
    const end = firstFrom(m.sent, view.to);
    for (let i = firstFrom(run.latest, view.from); i < end; i++) {
      if (!this.shown(i)) continue;
      const x = view.x(m.sent[i]), pair = (m.from[i] * 64 + m.to[i]) * 16 + m.kind[i];
      if (taken.get(pair) > x - 0.7) continue;
      taken.set(pair, x);
      f(i, x);
    }
  }

  // progress draws how far each replica has applied its log, where messages would be too close to each other to be seen.
  progress() {
    const c = this.context, { view, colours } = this, { run } = view;
    let most = 1;
    for (let lane = 0; lane < run.servers; lane++) {
      // After a loss, the last state is not the furthest.
      for (const s of run.states.get(run.key(lane, view.group)) ?? []) most = Math.max(most, s.applied);
    }
    c.strokeStyle = colours.soft;
    c.lineWidth = 1;
    view.lanes.forEach((lane, i) => {
      if (!lane?.server) return;
      const bottom = lane.top + lane.height - 2, states = run.states.get(run.key(i, view.group)) || [];
      const height = applied => bottom - applied / most * (lane.height - 52);
      c.beginPath();
      let y = bottom;
      states.forEach((s, n) => {
        // Of the states within one pixel, the last is drawn, because it holds until the next pixel that has a state.
        const x = view.x(s.at), next = states[n + 1];
        if (next && Math.round(view.x(next.at)) === Math.round(x)) return;
        c.lineTo(x, y);
        c.lineTo(x, y = height(s.applied));
      });
      c.lineTo(view.x(run.end), y);
      c.stroke();
    });
  }

  messages() {
    if (this.view.only) return;
    const c = this.context, { view } = this, dim = view.chain.length > 1 ? 0.28 : 1;
    this.each((i, x) => {
      c.globalAlpha = dim * this.clear;
      this.message(i, x);
    });
    c.globalAlpha = 1;
  }

  message(i, x, strong = false) {
    const c = this.context, { view, colours } = this, m = view.run.messages;
    const y = view.lanes[m.from[i]].y, to = view.lanes[m.to[i]].y, lost = m.arrives[i] < 0;
    const colour = m.kind[i] === KIND.leaf ? colours.ok : m.kind[i] >= KIND.request ? colours.client : m.term[i] > 0 ? termColour(colours, m.term[i]) : colours.soft;
    const end = lost ? x + 12 : view.x(m.arrives[i]);
    const reach = lost ? 0.45 : 1, x2 = x + (end - x) * reach, y2 = y + (to - y) * reach;
    c.strokeStyle = c.fillStyle = strong ? colours.accent : colour;
    c.lineWidth = strong ? 2.5 : m.kind[i] === KIND.entries || m.kind[i] === KIND.snapshot ? 1.6 : 1;
    if (m.kind[i] === KIND.vote && !strong) c.setLineDash([5, 3]);
    c.beginPath();
    c.moveTo(x, y);
    c.lineTo(x2, y2);
    c.stroke();
    c.setLineDash([]);
    if (lost) {
      c.fillText("×", x2 - 3, y2);
    } else if (view.span / view.width < 0.15 * MS || strong) {
      arrowHead(c, [x, y], [x2, y2]);
    }
  }

  // chain draws what led to the chosen event, over everything else.
  chain() {
    const c = this.context, { view, colours } = this, { run } = view;
    for (const e of view.chain) {
      const message = run.broughtBy.get(e), cause = run.cause[e], lane = view.lanes[run.lane[e]];
      if (message !== undefined && view.lanes[run.messages.from[message]] && lane) {
        this.message(message, view.x(run.messages.sent[message]), true);
      } else if (cause >= 0 && lane && run.lane[cause] === run.lane[e]) {
        this.band(run.at[cause], run.at[e], lane.y, 3, colours.accent);
      }
      if (!lane) continue;
      c.fillStyle = colours.page;
      c.strokeStyle = colours.accent;
      c.lineWidth = 2;
      c.beginPath();
      c.arc(view.x(run.at[e]), lane.y, e === view.event ? 6 : 3, 0, 7);
      c.fill();
      c.stroke();
    }
  }

  // mark draws a line through all lanes. What is drawn next is filled with the same colour.
  mark(x, colour, width) {
    const c = this.context;
    c.strokeStyle = c.fillStyle = colour;
    c.lineWidth = width;
    c.beginPath();
    c.moveTo(x, LANE.axis - 8);
    c.lineTo(x, this.view.height);
    c.stroke();
  }

  findings() {
    const c = this.context, { view, colours } = this;
    for (const f of view.run.findings) {
      if (!f.at || view.run.harm) continue;
      const x = Math.round(view.x(f.at)) + 0.5;
      if (x < LANE.label || x > view.width) continue;
      this.mark(x, colours.wrong, 1.5);
      c.beginPath();
      c.moveTo(x - 6, LANE.axis - 10);
      c.lineTo(x + 6, LANE.axis - 10);
      c.lineTo(x, LANE.axis - 1);
      c.fill();
    }
  }

  // harm labels the steps of a proof, the wrong one in red. A run without a proof gets the name of its violation, where that was noticed.
  harm() {
    const { view, colours } = this, { run } = view, finding = run.findings.find(f => f.at);
    this.callouts = [];
    if (!run.harm && finding) {
      const lane = view.lanes[run.lane.subarray(0, run.eventAt(finding.at) + 1).findLast(index => index >= 0)];
      this.callout(`noticed here: ${finding.class.replaceAll("-", " ")}`, finding.at, lane?.y ?? view.lanesTop, colours.wrong, true);
    }
    run.harm?.steps.forEach((step, i, steps) => {
      // The wrong one stands below its lane and the others above, so that those of one client do not cover each other. Above a server
      // are the faults.
      const lane = view.lanes[step.lane], wrong = i === steps.length - 1;
      this.callout(`${i + 1}. ${step.text}`, step.return, lane.y, wrong ? colours.wrong : colours.ok, wrong || lane.server);
    });
  }

  // callout points at a time in the lane at y, with a label that stays inside the diagram and clear of the earlier labels.
  callout(text, time, y, colour, below) {
    const c = this.context, { view } = this, x = view.x(time), lineHeight = 16, stem = 13;
    if (x < LANE.label || x > view.width) return;
    c.font = "600 13px system-ui, sans-serif";
    c.textAlign = "left";
    const lines = wrap(c, text, view.width - LANE.label - 24);
    const width = Math.max(...lines.map(line => c.measureText(line).width)) + 16, height = lines.length * lineHeight + 6;
    const left = Math.max(Math.min(x - width / 2, view.width - width - 4), LANE.label + 4);
    let top = below ? Math.min(y + stem, view.height - height) : y - stem - height;
    for (const other of this.callouts) {
      const covers = left < other.left + other.width && other.left < left + width && top < other.top + other.height && other.top < top + height;
      if (covers) top = below ? other.top + other.height + 4 : other.top - height - 4;
    }
    this.callouts.push({ text, left, top, width, height });

    c.fillStyle = colour;
    c.fillRect(x - 1, Math.min(top, y), 2, Math.abs(top - y));
    c.beginPath();
    c.arc(x, y, 6, 0, 7);
    c.roundRect(left, top, width, height, 5);
    c.fill();
    c.fillStyle = "#fff";
    lines.forEach((line, i) => c.fillText(line, left + 8, top + 11.5 + i * lineHeight));
    c.font = "12px system-ui, sans-serif";
  }

  cursor() {
    const c = this.context, { view, colours } = this, x = Math.round(view.x(view.time)) + 0.5;
    this.mark(x, colours.text, 1);
    c.beginPath();
    c.arc(x, LANE.axis - 8, 3.5, 0, 7);
    c.fill();
  }

  labels() {
    const c = this.context, { view, colours } = this, { run } = view;
    c.textAlign = "left";
    if (run.faults.length) {
      c.fillStyle = colours.fault;
      c.fillText("faults", 14, LANE.axis + 18);
      c.fillStyle = colours.soft;
      if (this.unnamedFaults) c.fillText(`zoom in for ${this.unnamedFaults} more`, 14, LANE.axis + 18 + LANE.fault, LANE.label - 20);
    }
    view.lanes.forEach((lane, i) => {
      if (!lane) return;
      c.fillStyle = colours.text;
      if (!lane.server) {
        c.fillStyle = colours.soft;
        c.fillText(lane.name, 14, lane.y, LANE.label - 20);
        return;
      }
      c.font = "600 13px system-ui, sans-serif";
      c.fillText(lane.name, 14, lane.y - 8);
      c.font = "12px system-ui, sans-serif";
      c.fillStyle = colours.soft;
      c.fillText(run.role(i, view.group, view.time), 14, lane.y + 9, LANE.label - 20);
    });
  }

  // near returns what is at a point: {faults}, {message}, {call} or {event}, or null.
  near(x, y) {
    const { view } = this, { run } = view, m = run.messages;
    if (y >= LANE.axis && y < view.lanesTop && x >= LANE.label) {
      const faults = run.faults.filter(f => view.x(f.at) - 3 <= x && x <= view.x(f.end) + 5);
      return faults.length ? { faults, event: faults.at(-1).event } : null;
    }
    let best = 6, found = null;
    if (this.clear > 0) this.each((i, from) => {
      const a = view.lanes[m.from[i]].y, b = view.lanes[m.to[i]].y, to = m.arrives[i] < 0 ? from + 12 : view.x(m.arrives[i]);
      const d = distance([x, y], [from, a], [to, b]);
      if (d < best) [best, found] = [d, { message: i }];
    });
    if (found) return found;
    const call = run.calls.find(c => view.lanes[c.lane] && Math.abs(view.lanes[c.lane].y - y) < 8 && view.x(c.call) - 3 <= x && x <= Math.max(view.x(c.end), view.x(c.call) + 3) + 3);
    if (call) return { call };
    const lane = view.lanes.findIndex(l => l && Math.abs(l.y - y) < l.height / 2);
    if (lane < 0) return null;
    for (let i = run.eventAt(view.timeAt(x + 5)); i >= 0 && run.at[i] >= view.timeAt(x - 5); i--) {
      if (run.lane[i] === lane) return { event: i };
    }
    return null;
  }
}

// wrap breaks a text into lines that fit a width.
function wrap(c, text, width) {
  const lines = [];
  for (const word of text.split(" ")) {
    const longer = `${lines.at(-1)} ${word}`;
    if (lines.length && c.measureText(longer).width <= width) lines[lines.length - 1] = longer;
    else lines.push(word);
  }
  return lines;
}

// firstState is the index of the state that a process began with.
function firstState(states, life) {
  const i = states.findIndex(s => s.event >= life.event);
  return i < 0 ? states.length : i;
}

function arrowHead(c, [x1, y1], [x2, y2]) {
  const angle = Math.atan2(y2 - y1, x2 - x1);
  c.beginPath();
  c.moveTo(x2, y2);
  for (const turn of [-0.35, 0.35]) c.lineTo(x2 - 8 * Math.cos(angle + turn), y2 - 8 * Math.sin(angle + turn));
  c.fill();
}

// distance is that of a point from the line between two others.
function distance([x, y], [x1, y1], [x2, y2]) {
  const dx = x2 - x1, dy = y2 - y1, length = dx * dx + dy * dy;
  const t = length ? Math.min(Math.max(((x - x1) * dx + (y - y1) * dy) / length, 0), 1) : 0;
  return Math.hypot(x - x1 - t * dx, y - y1 - t * dy);
}

// niceStep is the next round number: 1, 2 or 5 times a power of ten.
function niceStep(x) {
  const power = 10 ** Math.floor(Math.log10(x));
  return [1, 2, 5, 10].find(n => n * power >= x) * power;
}
