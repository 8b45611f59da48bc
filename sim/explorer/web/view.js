// The window on time, and the place of each lane: what every part of the diagram shares.

const LANE = { axis: 30, faultStrip: 8, fault: 19, server: 74, client: 26, harmed: 72, label: 144, edge: 14 };
const FAULT_ROWS_MAX = 3;

class View {
  constructor(run) {
    this.run = run;
    this.from = 0;
    this.to = run.end;
    this.time = 0;       // the time that the state is shown of
    this.event = -1;     // the chosen event
    this.chain = [];     // what led to it
    this.group = 0;
    this.hidden = new Set([KIND.heartbeat, KIND.routed, KIND.other]);
    this.only = false;   // only what led to the chosen event
    this.place(0);
  }

  // place gives servers and those clients a lane that do something. They share the height, if there is more than they need.
  place(available) {
    // The clients of sites have no calls, only messages.
    const { run } = this, used = new Set(run.sites ? run.lanes.keys() : run.calls.map(c => c.lane)), clients = run.lanes.filter((_, i) => i >= run.servers && used.has(i)).length;
    this.faultRows = Math.min(run.faults.length, FAULT_ROWS_MAX);
    this.lanesTop = LANE.axis + (this.faultRows ? LANE.faultStrip + this.faultRows * LANE.fault : 0) + 4;
    let y = this.lanesTop;
    const harmed = new Set(run.harm?.steps.map(s => s.lane).filter(lane => lane >= run.servers)); // these need room for what they were told
    const wanted = run.servers * LANE.server + (clients - harmed.size) * LANE.client + harmed.size * LANE.harmed, wide = Math.min(Math.max((available - y - 10 - LANE.edge) / wanted, run.harm ? 0.8 : 1), 3);
    this.lanes = run.lanes.map((lane, i) => {
      const server = i < run.servers, height = Math.floor((server ? LANE.server : harmed.has(i) ? LANE.harmed : LANE.client) * wide);
      if (!server && !used.has(i)) return null;
      const placed = { y: y + (server ? 34 : height / 2), top: y, height, server, name: lane.name };
      y += height + (i === run.servers - 1 ? 10 : 0);
      this.height = y + LANE.edge;
      return placed;
    });
  }

  resize(width) {
    this.width = width;
    LANE.label = width < 500 ? 100 : 144; // a phone needs the room for the lanes
  }

  get span() { return this.to - this.from; }
  x(time) { return LANE.label + (time - this.from) / this.span * (this.width - LANE.label - LANE.edge); }
  timeAt(x) { return this.from + (x - LANE.label) / (this.width - LANE.label - LANE.edge) * this.span; }

  // look moves the window; it stays inside of the run and shows at least 20 microseconds.
  look(from, to) {
    const span = Math.min(Math.max(to - from, 20e3), this.run.end * 1.06);
    const middle = (from + to) / 2;
    this.from = Math.min(Math.max(middle - span / 2, -this.run.end * 0.01), this.run.end * 1.05 - span);
    this.to = this.from + span;
  }

  zoom(factor, around = this.time >= this.from && this.time <= this.to ? this.time : (this.from + this.to) / 2) {
    this.look(around - (around - this.from) * factor, around + (this.to - around) * factor);
  }

  // reveal moves the window no more than it takes to see a time.
  reveal(time) {
    if (this.from <= 0 && this.to >= this.run.end) return;
    const edge = this.span * 0.08;
    if (time < this.from + edge || time > this.to - edge) this.look(time - this.span / 2, time + this.span / 2);
  }

  choose(event) {
    this.event = event;
    this.chain = event < 0 ? [] : this.run.causes(event);
    if (event >= 0) this.time = this.run.at[event];
  }
}
