// "Change it": the plan of the run as a form. The changed plan runs in the page, and the diagram shows what would have been.

const FAULTS = {
  "power cut": { kind: "crash", disk: "lose-all", dur_ms: 300 }, kill: { kind: "crash", disk: "keep-all", dur_ms: 300 },
  partition: { kind: "partition", dur_ms: 1000 }, pause: { kind: "pause", dur_ms: 1000 }, "slow disk": { kind: "slow", n: 20, dur_ms: 1000 },
};
const OPERATIONS = { pub: "publish", get: "read last", msgget: "read by API", info: "stream info", purge: "purge", delete: "delete last", fetch: "fetch" };
const ROWS_MAX = 60; // that the form shows of a list

class Lab {
  constructor(box, show) {
    Object.assign(this, { box, show });
    this.simulator = new Simulator();
  }

  // take makes a run the one that is changed.
  take(run) {
    this.plan = structuredClone(run.plan);
    this.original ??= structuredClone(run.plan);
    this.draw();
  }

  // open runs a plan to which "As it was" leads back from now on.
  open(plan) {
    this.original = plan;
    return this.run(plan);
  }

  async run(plan = this.plan) {
    this.say("Running …");
    try {
      const before = current.page?.run, raw = await this.simulator.run(plan);
      this.show(raw);
      this.say(`${outcome(raw)}${before ? `. Before: ${outcome(before)}` : ""}.`);
    } catch (error) {
      this.say(`This plan cannot be run: ${error.message}`);
    }
  }

  say(text) { this.box.querySelector("output")?.replaceChildren(text); }

  draw() {
    const { plan } = this, text = make("textarea", { rows: 14, spellcheck: "false", "aria-label": "The whole plan" });
    text.value = JSON.stringify(plan, null, 1);
    const run = make("button", { type: "button", class: "main", onclick: () => this.run() }, "Run it");
    this.box.replaceChildren(make("h2", {}, "What if …"), make("p", { class: "hint" }, "Change a fault or an operation, and run the same servers again, here in the page."),
      make("h3", {}, "Faults"), this.faults(), make("h3", {}, "Operations"), this.operations(),
      make("div", { class: "run" }, run, make("button", { type: "button", onclick: () => this.run(this.original) }, "As it was"), make("output", {})),
      make("details", {}, make("summary", {}, "The whole plan"), text, make("button", { type: "button", onclick: () => this.read(text.value) }, "Run this text")));
  }

  read(text) {
    try {
      this.plan = JSON.parse(text);
    } catch (error) {
      return this.say(`This is not valid JSON: ${error.message}`);
    }
    this.run();
  }

  faults() {
    const list = this.plan.faults ??= [], servers = Math.max(this.plan.nodes || 1, 1) + (this.plan.spares || 0);
    const rows = list.slice(0, ROWS_MAX).map(f => {
      const name = Object.keys(FAULTS).find(n => FAULTS[n].kind === f.kind && (!FAULTS[n].disk || FAULTS[n].disk === f.disk)) ?? f.kind;
      const where = f.leads ? "leader" : String(Math.max(31 - Math.clz32(f.nodes || 1), 0));
      return make("li", {}, this.choice({ ...Object.fromEntries(Object.keys(FAULTS).map(n => [n, n])), [name]: name }, name, "Kind of fault", n => FAULTS[n] && Object.assign(f, { disk: undefined, n: undefined }, FAULTS[n], { dur_ms: f.dur_ms })),
        this.choice({ ...Object.fromEntries(Array.from({ length: servers }, (_, i) => [String(i), `server ${i + 1}`])), leader: "the leader" }, where, "Server",
          n => Object.assign(f, n === "leader" ? { nodes: undefined, leads: 16 } : { nodes: 1 << Number(n), leads: undefined })),
        " at ", this.number(f, "at_ms", "Time in milliseconds"), " + ", this.number(f, "dur_ms", "Milliseconds"), this.without(list, f));
    });
    const more = make("button", { type: "button", onclick: () => {
      list.push({ at_ms: Math.round(current.page.view.time / MS), ...FAULTS["power cut"], nodes: 1 });
      list.sort((a, b) => a.at_ms - b.at_ms);
      this.draw();
    } }, "Add a fault at the chosen time");
    return make("ul", { class: "plan" }, rows, make("li", {}, more));
  }

  operations() {
    const list = this.plan.ops ??= [];
    const rows = list.slice(0, ROWS_MAX).map(op => make("li", {},
      this.choice(Object.fromEntries(Array.from({ length: this.plan.clients }, (_, i) => [String(i), `client ${i + 1}`])), String(op.c || 0), "Client", c => { op.c = Number(c); }),
      this.choice({ ...OPERATIONS, [op.k]: OPERATIONS[op.k] ?? op.k }, op.k, "Operation", k => { op.k = k; }), " at ", this.number(op, "at_ms", "Time in milliseconds"), this.without(list, op)));
    const more = make("button", { type: "button", onclick: () => {
      list.push({ at_ms: Math.round(current.page.view.time / MS), c: 0, k: "pub" });
      list.sort((a, b) => a.at_ms - b.at_ms);
      this.draw();
    } }, "Add an operation at the chosen time");
    return make("ul", { class: "plan" }, rows, list.length > ROWS_MAX && make("li", { class: "hint" }, `and ${list.length - ROWS_MAX} more; see the whole plan`), make("li", {}, more));
  }

  choice(options, value, label, change) {
    const select = make("select", { "aria-label": label, onchange: event => change(event.target.value) }, Object.entries(options).map(([v, text]) => make("option", { value: v }, text)));
    select.value = value;
    return select;
  }

  number(of, field, label) {
    return make("input", { type: "number", min: "0", step: "1", value: of[field] || 0, "aria-label": label, onchange: event => { of[field] = Math.max(Math.round(Number(event.target.value)), 0); } });
  }

  without(list, item) {
    return make("button", { type: "button", class: "without", "aria-label": "Leave it out", title: "Leave it out", onclick: () => {
      list.splice(list.indexOf(item), 1);
      this.draw();
    } }, "×");
  }
}

// outcome says how a run went.
const outcome = run => run.harm?.class ?? run.findings[0]?.class.replaceAll("-", " ") ?? "all promises kept";
