// The page as a whole: it takes the recording, puts the parts together, and lets mouse and keys move through time.

const $ = id => document.getElementById(id);

const capital = text => text[0].toUpperCase() + text.slice(1);

// titleOf names the run of a plan.
function titleOf({ seed, nodes, plant }) {
  return `Seed ${seed.rawJSON ?? seed}${nodes > 1 ? ` on ${nodes} servers` : ""}${plant ? `, planted bug ${plant}` : ""}`;
}

const TELLING = 6; // causes that explain what went wrong without what happened before them

class Page {
  // simulation is an index in simulationsOf(raw). before is the view of the run of which this one is a variant, if there is one.
  constructor(raw, simulation, before) {
    Object.assign(this, { raw, simulation, address: runAddress() });
    this.run = new Run(raw, simulationsOf(raw)[simulation]);
    this.view = new View(this.run);
    this.diagram = new Diagram($("lanes"), this.view);
    this.overview = new Overview($("overview"), this.view, this.diagram.colours);
    this.list = new EventList($("events"), this.view, event => this.visit(event));
    this.view.group = this.firstGroup();
    this.view.hidden = before?.hidden ?? this.view.hidden;
    this.list.search($("search").value);
    this.tell();
    this.fillMenus();
    this.detail();
    this.resize();
    if (this.run.findings.some(f => f.at)) this.jump();
    else if (before) this.compare(before);
    else if (this.run.zero && this.run.calls.length) this.showClients();
    else this.go(firstEvent(this.run, this.view.group), false);
  }

  // resume shows a moment of readMoment.
  resume({ at, from, span, group = this.view.group, event = -1 }) {
    const { zero } = this.run;
    this.view.group = $("group").value = group;
    this.go(event, false);
    this.seek(zero + at);
    if (from !== undefined && span !== undefined) this.view.look(zero + from, zero + from + span);
  }

  // showClients shows the time in which the clients of a user's plan work, without the set-up and the final checks.
  showClients() {
    const { zero, calls } = this.run, ended = calls.reduce((latest, call) => Math.max(latest, call.end), zero), edge = (ended - zero) * 0.12;
    this.view.look(zero - edge, ended + edge);
    this.seek(ended);
  }

  // compare shows the same moment as another run of nearly the same plan.
  compare(before) {
    this.view.look(before.from, before.to);
    this.seek(before.time);
  }

  // firstGroup is the liveliest group of a seed that passes. In other runs it is the first stream, unless another has lost a message, or no
  // client was harmed and a finding names another group.
  firstGroup() {
    const { run } = this, text = run.findings.map(f => f.detail).join(" "), words = text.split(/[^\w$-]+/);
    if (run.sites || !run.findings.length && !run.plan.runs_on && !run.zero) return liveliestGroup(run);
    if (run.harm?.group) return run.groups.findIndex(g => g.name === run.harm.group);
    const named = run.groups.findIndex(g => new RegExp(`\\bgroup ${g.id}\\b`).test(text) || words.includes(g.stream));
    const stream = run.groups.findIndex(g => run.plan.streams?.length ? g.stream === run.plan.streams[0].name : g.id > 1);
    return Math.max(named >= 0 && !run.harm ? named : stream, 0);
  }

  // tell says in one sentence how the run went.
  tell() {
    const { run, raw } = this, f = raw.findings[0], took = simulationsOf(raw).reduce((sum, s) => sum + s.end, 0);
    let name = "All promises kept", text = `${raw.count.toLocaleString("en")} events in ${clockText(took, 1)}, hash ${raw.hash}`;
    if (raw.harm) [name, text] = [capital(raw.harm.class), `${capital(raw.harm.sentence)}.`];
    else if (f) [name, text] = [capital(f.class.replaceAll("-", " ")), f.meaning ?? f.text];
    $("verdict").className = f ? "verdict wrong" : "verdict";
    $("verdict").replaceChildren(make("b", {}, name), ` ${text}`);
    $("verdict").title = $("verdict").textContent;
    $("jump").hidden = !run.findings.some(f => f.at);
  }

  fillMenus() {
    $("simulation").replaceChildren(...simulationsOf(this.raw).map((s, i) => make("option", { value: i }, simulationName(s))));
    $("simulation").value = this.simulation;
    $("simulation").parentElement.hidden = !this.raw.inner;
    $("group").replaceChildren(...this.run.groups.map((g, i) => make("option", { value: i }, g.name)));
    $("group").value = this.view.group;
  }

  resize() {
    this.diagram.resize();
    this.overview.resize();
    this.draw();
  }

  recolour() {
    this.diagram.colours = this.overview.colours = ink();
    this.draw();
  }

  // stop ends what moves before another run takes the page.
  stop() {
    if (this.playing) this.play();
    cancelAnimationFrame(this.wanted);
    clearTimeout(this.linking);
  }

  // draw draws once before the next picture, however often it is called.
  draw() {
    this.wanted ??= requestAnimationFrame(() => {
      this.wanted = null;
      this.diagram.draw();
      this.overview.draw();
      $("clock").textContent = this.run.clock(this.view.time, 6);
      for (const box of document.querySelectorAll(".pane:not([hidden]) .replicas")) showReplicas(box, this.view);
      this.list.draw();
      clearTimeout(this.linking);
      this.linking = setTimeout(writeMoment, MOMENT_DELAY_MS, this);
    });
  }

  // go chooses an event; move says that the window follows.
  go(event, move = true) {
    this.view.choose(event);
    if (move && event >= 0) this.view.reveal(this.view.time);
    this.detail();
    if (event >= 0) this.list.show();
    this.draw();
  }

  // visit chooses an event that the reader has looked up, and shows the group that it is about. Plain steps keep the reader's group.
  visit(event) {
    const group = this.run.groupOf(event);
    if (group >= 0) this.view.group = $("group").value = group;
    this.go(event);
  }

  detail() { showDetail($("detail"), this.view, (event, move) => this.go(event, move)); }

  // seek shows another time without choosing an event.
  seek(time) {
    this.view.time = Math.min(Math.max(time, 0), this.run.end);
    this.view.reveal(this.view.time);
    this.draw();
  }

  // step goes from the time that is shown to the next or the last event of a server, or of the search. A search wraps around.
  step(direction) {
    const { run } = this, found = this.list.found;
    let i = this.neighbour(direction);
    if (found?.length) return this.visit(found.at((direction > 0 ? firstFrom(found, i) : firstFrom(found, i + 1) - 1) % found.length));
    while (i >= 0 && i < run.at.length && !tells(run.code[i])) i += direction;
    if (i >= 0 && i < run.at.length) this.go(i);
  }

  // leap goes to the next or the last fault, or election in the group that is shown.
  leap(direction) {
    const points = this.run.turningPoints(this.view.group), from = this.neighbour(direction);
    const point = direction > 0 ? points.find(event => event >= from) : points.findLast(event => event <= from);
    if (point !== undefined) this.go(point);
  }

  // neighbour is the event after or before what is shown. Several events can have the same time, so the chosen one decides, unless the time
  // has moved away from it.
  neighbour(direction) {
    const { run, view } = this;
    return run.at[view.event] === view.time ? view.event + direction : run.eventAt(view.time) + Number(direction > 0);
  }

  // jump shows what went wrong: the last thing that happened before it was noticed.
  jump() {
    const { run, view } = this, finding = run.findings.find(f => f.at);
    if (!finding) return;
    if (run.harm) return this.showHarm();
    if (run.opensAtFaults && run.faults.length) return this.showFaults();
    let i = run.eventAt(finding.at);
    while (i > 0 && run.lane[i] < 0) i--;
    const chain = run.causes(i), began = chain.length >= TELLING || run.code[i] === CODE.boot ? run.at[chain[0]] : this.background(i);
    const seen = finding.at, span = Math.min(Math.max((seen - began) * 1.3, 6 * MS), 700 * MS);
    // What a client saw is wrong because of what came later: the next crash, and the start behind it.
    const life = run.lane[i] < run.servers ? null : run.lives.flat().find(l => l.to > run.at[i] && l.to < run.at[i] + SECOND && l.end !== undefined);
    const next = life && run.lives.flat().find(l => l.from > life.to);
    if (next) view.look(began - (next.from - began) * 0.15, next.from + (next.from - began) * 0.2);
    else view.look(seen - span * 0.8, seen + span * 0.2);
    this.go(i, false);
  }

  // showHarm shows all operations that prove a harm, and the faults that led to it.
  showHarm() {
    const { run, view } = this, { steps } = run.harm, seen = steps.at(-1).return;
    // A message is lost by what happens after its publish, so the earlier faults of a long run stay out of the window.
    const faults = run.harm.group ? [] : run.faults;
    const began = Math.min(...steps.map(s => s.call), ...faults.map(f => f.at)), edge = (seen - began) * 0.12;
    view.look(began - edge, seen + edge);
    view.choose(-1);
    this.detail();
    view.time = seen;
    this.draw();
  }

  // showFaults shows all faults, and chooses the first.
  showFaults() {
    const { faults } = this.run, began = faults[0].at, ended = Math.max(...faults.map(f => f.end));
    const edge = Math.max((ended - began) * 0.2, 20 * MS);
    this.view.look(began - edge, ended + edge);
    this.go(faults[0].event, false);
  }

  // background is when the newest fault, crash or change of a leader began before an event, if that is not long ago.
  background(event) {
    const { run } = this, codes = [CODE.fault, CODE.crash, CODE.role];
    let i = event;
    while (i >= 0 && !(codes.includes(run.code[i]) && run.at[i] < run.at[event] - 5 * MS)) i--;
    return Math.max(i >= 0 ? run.at[i] : 0, run.at[event] - 400 * MS);
  }

  play() {
    this.playing = !this.playing;
    $("play").textContent = this.playing ? "Pause" : "Play";
    cancelAnimationFrame(this.frame);
    if (!this.playing) return;
    if (this.view.time >= this.run.end) this.seek(0);
    let before = performance.now();
    const frame = now => {
      this.seek(this.view.time + this.view.span * (now - before) / 12000);
      before = now;
      if (this.view.time >= this.run.end) this.play(); else this.frame = requestAnimationFrame(frame);
    };
    this.frame = requestAnimationFrame(frame);
  }
}

// tells says whether steps through time stop at events of a code.
const tells = code => ![CODE.toPeer, CODE.toClient, CODE.digest, CODE.diskStart, CODE.log].includes(code);
