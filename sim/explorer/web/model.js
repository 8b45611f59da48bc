// The recording as the page uses it: columns in typed arrays, and answers to "what was so at this time?".

const CODE = { boot: 8, crash: 9, fault: 10, faultEnd: 11, call: 12, return: 13, unknown: 14, deliver: 15, log: 16, digest: 17, phase: 18,
  toNode: 1, toClient: 2, opened: 3, closed: 4, woke: 5, diskStart: 6, diskEnd: 7, toPeer: 19, fromPeer: 20, peerUp: 21, peerDown: 22, role: 23 };
const ROLE = { follower: 0, leader: 1, candidate: 2 };
const KIND = { entries: 0, ack: 1, vote: 2, heartbeat: 3, read: 4, snapshot: 5, routed: 6, other: 7, request: 8, answer: 9, leaf: 10 };
const MS = 1e6, SECOND = 1e9;

// unpacked returns the bytes of a text that is gzip in base64, as a stream.
function unpacked(text) {
  return new Blob([Uint8Array.from(atob(text), c => c.charCodeAt(0))]).stream().pipeThrough(new DecompressionStream("gzip"));
}

// readPlan parses a plan. Numbers that JavaScript would round stay as they were written, or the plan would give another run.
function readPlan(json) {
  return JSON.parse(json, (_, value, context) => Number.isInteger(value) && !Number.isSafeInteger(value) ? JSON.rawJSON(context.source) : value);
}

function sums(deltas) {
  const out = new Float64Array(deltas.length);
  let at = 0;
  for (let i = 0; i < deltas.length; i++) out[i] = at += deltas[i];
  return out;
}

// firstFrom returns the first index in an ascending list whose value is at least x.
function firstFrom(list, x) {
  let lo = 0, hi = list.length;
  while (lo < hi) {
    const mid = (lo + hi) >> 1;
    if (list[mid] < x) lo = mid + 1; else hi = mid;
  }
  return lo;
}

// A Run is one simulation of a recording: its main world, or an inner simulation, which has sites.
class Run {
  constructor(whole, raw) {
    Object.assign(this, { plan: readPlan(whole.plan), hash: whole.hash, sites: raw.sites, end: Math.max(raw.end, 1), findings: raw.findings, harm: raw.harm,
      lanes: raw.lanes, servers: raw.servers, groups: raw.groups || [], texts: raw.texts, renumbered: raw.renumbered,
      faults: raw.faults ?? [], opensAtFaults: raw.opensAtFaults, zero: raw.zero ?? 0 });
    // Findings without a time concern the final state. One of them is marked there if there is nothing else to jump to.
    if (this.findings.length && !this.findings.some(f => f.at)) this.findings[0].at = this.end;
    const e = raw.events, m = raw.messages;
    this.at = sums(e.at || []);
    this.code = Uint8Array.from(e.code || []);
    this.lane = Int16Array.from(e.lane || []);
    this.text = Int32Array.from(e.text || []);
    this.cause = Int32Array.from(e.cause || []);
    this.elections = new Map(raw.elections?.map(({ event, group }) => [event, group])); // groups, by event
    this.setbacks = raw.elections?.filter(election => election.setback) ?? [];
    this.faultsAt = Map.groupBy(this.faults, f => f.event);
    const sent = sums(m.sent || []);
    this.messages = { sent, from: Int16Array.from(m.from || []), to: Int16Array.from(m.to || []),
      arrives: Float64Array.from(m.took || [], (took, i) => took < 0 ? -1 : sent[i] + took),
      cause: Int32Array.from(m.cause || []), effect: Int32Array.from(m.effect || []), kind: Uint8Array.from(m.kind || []),
      group: Int16Array.from(m.group || []), term: Int32Array.from(m.term || []), text: Int32Array.from(m.text || []) };
    this.latest = new Float64Array(sent.length); // the newest arrival of all messages up to one, to find those of a window
    this.broughtBy = new Map(); // by event: the message whose arrival it is
    let latest = 0;
    for (let i = 0; i < sent.length; i++) {
      this.latest[i] = latest = Math.max(latest, this.messages.arrives[i], sent[i] + 4 * MS);
      if (this.messages.effect[i] >= 0) this.broughtBy.set(this.messages.effect[i], i);
    }
    const c = raw.calls;
    this.calls = (c.call || []).map((call, i) => ({ lane: c.lane[i], call, end: c.return[i] < 0 ? this.end : c.return[i], outcome: c.outcome[i], text: this.texts[c.text[i]] }));
    this.readStates(raw.states);
    this.readLogs(raw.logs);
    this.readLives();
    this.readDisks();
  }

  // key names a replica.
  key(lane, group) { return lane * 1024 + group; }

  readStates(s) {
    this.states = new Map(); // by replica: the states in order
    (s.event || []).forEach((event, i) => {
      const key = this.key(s.lane[i], s.group[i]);
      if (!this.states.has(key)) this.states.set(key, []);
      this.states.get(key).push({ event, at: this.at[Math.max(event, 0)], term: s.term[i], role: s.role[i], commit: s.commit[i], applied: s.applied[i],
        first: s.first[i], last: s.last[i], count: s.count[i], digest: this.texts[s.digest[i]], consumers: this.texts[s.consumers[i]] });
    });
  }

  readLogs(l) {
    this.logs = new Map();
    (l.event || []).forEach((event, i) => {
      const key = this.key(l.lane[i], l.group[i]);
      if (!this.logs.has(key)) this.logs.set(key, []);
      this.logs.get(key).push({ event, base: l.base[i], from: l.from[i], synced: l.synced[i], terms: l.terms[i] || [], texts: l.texts[i] || [] });
    });
  }

  // readLives finds out when each server ran.
  readLives() {
    this.lives = this.lanes.slice(0, this.servers).map(() => []);
    for (let i = 0; i < this.at.length; i++) {
      const lives = this.lives[this.lane[i]];
      if (this.code[i] === CODE.boot) lives.push({ from: this.at[i], to: this.end, event: i });
      if (this.code[i] === CODE.crash && lives.length) Object.assign(lives[lives.length - 1], { to: this.at[i], end: i });
    }
  }

  // readDisks finds out when each disk worked; a crash ends what is under way.
  readDisks() {
    this.disks = this.lives.map(() => []);
    const begun = new Map();
    for (let i = 0; i < this.at.length; i++) {
      if (this.code[i] === CODE.diskStart) {
        const life = this.lives[this.lane[i]].findLast(l => l.from <= this.at[i]), work = { from: this.at[i], to: life?.to ?? this.end, cut: life?.end !== undefined };
        begun.set(i, work);
        this.disks[this.lane[i]].push(work);
      } else if (this.code[i] === CODE.diskEnd && begun.has(this.cause[i])) {
        Object.assign(begun.get(this.cause[i]), { to: this.at[i], cut: false });
      }
    }
  }

  // last returns the newest of a list of changes that is not behind an event; the list is in the order of events.
  last(list, event) {
    let lo = 0, hi = list ? list.length : 0;
    while (lo < hi) {
      const mid = (lo + hi) >> 1;
      if (list[mid].event <= event) lo = mid + 1; else hi = mid;
    }
    return lo - 1;
  }

  // eventAt is the newest event up to a time.
  eventAt(time) { return firstFrom(this.at, time + 0.5) - 1; }

  // groupOf returns the group of an election or of a message that arrives, and -1 for other events.
  groupOf(event) { return this.elections.get(event) ?? this.messages.group[this.broughtBy.get(event)] ?? -1; }

  // electionsOf returns the events in which a group got a leader.
  electionsOf(group) { return [...this.elections.keys()].filter(event => this.elections.get(event) === group); }

  // changesOfLeader returns those elections of a group in which one server took over from another.
  changesOfLeader(group) { return this.electionsOf(group).filter((event, i, all) => i > 0 && this.lane[event] !== this.lane[all[i - 1]]); }

  // turningPoints returns the events of all faults and of a group's elections, in order.
  turningPoints(group) { return [...this.faults.map(f => f.event), ...this.electionsOf(group)].sort((a, b) => a - b); }

  runs(lane, time) { return (this.lives[lane] || []).some(life => life.from <= time && (time < life.to || life.end === undefined)); }

  state(lane, group, event) {
    const list = this.states.get(this.key(lane, group)), i = this.last(list, event);
    return i < 0 ? null : list[i];
  }

  // role says what a replica does at a time; what it did before a restart does not count.
  role(lane, group, time) {
    const event = this.eventAt(time), state = this.state(lane, group, event), life = this.lives[lane].findLast(l => l.event <= event);
    if (!this.runs(lane, time)) return "down";
    if (!state) return "no replica";
    return life && state.event < life.event ? "starting" : `${["follower", "leader", "no leader"][state.role]}, term ${this.termText(state.term)}`;
  }

  // log returns the terms and texts of the entries [from, to] of a replica at an event; undefined where it has none.
  log(lane, group, event, from, to) {
    const list = this.logs.get(this.key(lane, group)), newest = this.last(list, event);
    if (newest < 0) return null;
    const entries = new Array(to - from + 1);
    let known = to; // entries behind this one have been found, or do not exist any more
    const { base, synced } = list[newest];
    for (let i = newest; i >= 0 && known >= from; i--) {
      const change = list[i], end = change.from + change.terms.length - 1;
      for (let index = Math.max(change.from, from); index <= Math.min(end, known); index++) {
        entries[index - from] = { term: change.terms[index - change.from], text: this.texts[change.texts[index - change.from]] };
      }
      known = Math.min(known, change.from - 1);
    }
    return { base, synced, entries };
  }

  // causes returns what led to an event, the oldest first: each thing that a server dealt with, and who sent it.
  causes(event) {
    const chain = [], seen = new Set();
    for (let e = event; e >= 0 && !seen.has(e) && chain.length < 400; e = this.cause[e]) {
      seen.add(e);
      chain.push(e);
    }
    return this.asked(event, chain).reverse();
  }

  // asked adds the request to the causes of its answer, if they do not reach back to it: a server gathers requests for a moment, and a timer ends that.
  asked(event, chain) {
    const oldest = chain[chain.length - 1];
    if (this.code[event] !== CODE.return || this.code[oldest] === CODE.call) return chain;
    let call = event;
    while (call >= 0 && !(this.code[call] === CODE.call && this.lane[call] === this.lane[event])) call--;
    const brought = this.messages.effect[this.messages.cause.indexOf(call)];
    return call < 0 ? chain : [...chain, ...(brought > call && brought < oldest ? [brought] : []), call];
  }

  eventText(i) {
    const m = this.broughtBy.get(i);
    const text = this.texts[this.text[i]];
    if (this.elections.has(i)) return `is elected and ${text}`;
    if (m === undefined || this.code[i] !== CODE.fromPeer) return text;
    return `${text}: ${this.texts[this.messages.text[m]]}${this.about(this.messages.group[m])}`;
  }

  // searchText is what the search sees of an event: its row in the list, the words for its kind, and the names of the faults that begin with it.
  searchText(i) {
    const kind = this.elections.has(i) ? "election leader" : { [CODE.fault]: "fault", [CODE.crash]: "crash" }[this.code[i]] ?? "";
    const faults = this.faultsAt.get(i)?.map(f => `fault ${f.tallied ?? ""} ${f.text}`).join(" ") ?? "";
    return `${this.laneName(this.lane[i])} ${this.eventText(i)} ${kind} ${faults}`.toLowerCase();
  }

  // termText marks a term that the recording has renumbered.
  termText(term) { return this.renumbered && term >= this.renumbered.first ? `${term}*` : String(term); }

  about(group) { return group < 0 ? "" : `, ${this.groups[group].name}`; }

  // clock writes a moment as the timeline of a user's plan does, so the set-up of such a plan has negative times.
  clock(time, digits) { return clockText(time - this.zero, digits); }

  laneName(lane) { return lane < 0 ? "the world" : this.lanes[lane].name; }
}

// clockText writes a time as a person reads it: seconds with as many digits as the window needs.
function clockText(ns, digits = 3) { return `${(ns / SECOND).toFixed(digits)} s`; }
