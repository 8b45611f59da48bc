// "Change it": the plan of the run as a form. The changed plan runs in the page, and the diagram shows what would have been.

const FAULTS = {
  "power cut": { kind: "crash", disk: "lose-all", dur_ms: 300 }, kill: { kind: "crash", disk: "keep-all", dur_ms: 300 },
  partition: { kind: "partition", dur_ms: 1000 }, pause: { kind: "pause", dur_ms: 1000 }, "slow disk": { kind: "slow", n: 20, dur_ms: 1000 },
};
const OPERATIONS = { pub: "publish", get: "read last", msgget: "read by API", info: "stream info", purge: "purge", delete: "delete last", fetch: "fetch" };
const CATALOG = 1, FIRST_STREAM = 16; // the numbers of their groups
const ROWS_MAX = 60; // that the form shows of a list

class Lab {
  constructor(box, site) { Object.assign(this, { box, site }); }

  // take makes a plan the one that is changed.
  take(plan) {
    this.plan = { ...plan, faults: plan.faults ?? [], ops: plan.ops ?? [] };
    // The form writes the text, so it has to rest once the reader has typed there.
    this.text = make("textarea", { rows: 14, spellcheck: "false", "aria-label": "The whole plan", oninput: () => { this.form.inert = true; } });
    this.form = make("div", { onchange: () => this.write() });
    this.output = make("output", {});
    this.draw();
    this.taken = this.text.value;

    const run = (label, kind) => make("button", { type: "button", class: kind, onclick: () => this.site.change(() => this.draft()) }, label);
    const open = this.box.querySelector("details")?.open;
    this.box.replaceChildren(make("h2", {}, "What if …"), make("p", { class: "hint" }, "Change a fault or an operation, and run the same servers again, here in the page."),
      this.form, make("div", { class: "run" }, run("Run it", "main"), make("button", { type: "button", onclick: () => this.site.restore() }, "As it was"), this.output),
      make("details", { open }, make("summary", {}, "The whole plan"), this.text,
        make("p", { class: "hint" }, "The seed in this text decides only what the plan leaves open, such as the delays of messages."), run("Run this text")),
      make("h3", {}, "Another seed, with its own faults and operations"), this.site.seedForm());
  }

  // edited says whether there are changes that have not been run. The text has those of the form too.
  get edited() { return this.text.value !== this.taken; }

  // draft returns the plan with these changes.
  draft() {
    try {
      return readPlan(this.text.value);
    } catch (error) {
      throw new Error(`its text is not valid JSON: ${error.message}`);
    }
  }

  say(text) { this.output?.replaceChildren(text); }

  write() { this.text.value = JSON.stringify(this.plan, null, 1); }

  draw() {
    const scripted = this.plan.scenarios?.length ? make("p", { class: "hint" }, "The scenarios of this plan may add faults and operations that are not listed here.") : "";
    const sites = current.page?.raw.inner ? make("p", { class: "hint" }, "The faults and operations below apply to the main servers and their clock, not to the sites.") : "";
    this.form.replaceChildren(scripted, sites, make("h3", {}, "Faults"), this.faults(), make("h3", {}, "Operations"), this.operations());
    this.write();
  }

  faults() {
    const list = this.plan.faults;
    const rows = list.slice(0, ROWS_MAX).map(f => {
      const trigger = make("span", { class: "hint", hidden: !f.on }, `on: ${f.on}`);
      return make("li", { onchange: () => { trigger.hidden = !f.on; } }, this.kind(f), this.target(f),
        this.millis("at", f, "at_ms", "Time in milliseconds"), this.millis("for", f, "dur_ms", "Duration in milliseconds"), trigger, this.without(list, f));
    });
    const more = make("button", { type: "button", onclick: () => {
      list.push({ at_ms: Math.round(current.page.view.time / MS), ...FAULTS["power cut"], nodes: 1 });
      list.sort((a, b) => a.at_ms - b.at_ms);
      this.draw();
    } }, "Add a fault at the chosen time");
    return this.rows(rows, list, more);
  }

  // kind returns the menu of what a fault does. The kind that the fault has now keeps its settings, if the reader returns to it.
  kind(f) {
    const settings = ({ kind, disk, n, on }) => ({ kind, disk, n, on });
    const name = Object.keys(FAULTS).find(n => FAULTS[n].kind === f.kind && (!FAULTS[n].disk || FAULTS[n].disk === f.disk)) ?? f.kind;
    const kinds = { ...FAULTS, [name]: settings(f) };
    return this.choice(Object.fromEntries(Object.keys(kinds).map(n => [n, n])), name, "Kind of fault", n => Object.assign(f, settings(kinds[n])));
  }

  // target returns the menu of whom a fault hits. A fault of a seed can hit several servers, or the leader of any group.
  target(f) {
    const servers = Array.from({ length: Math.max(this.plan.nodes || 1, 1) + (this.plan.spares || 0) }, (_, i) => i + 1);
    const bit = server => 1 << (server - 1);
    const nameOf = ({ nodes, leads }) => {
      const hit = servers.filter(server => (nodes || (leads ? 0 : 1)) & bit(server));
      const leader = { [FIRST_STREAM]: "the leader", [CATALOG]: "leader of the catalog" }[leads] ?? `leader of group ${leads}`;
      return [hit.length && `${hit.length > 1 ? "servers" : "server"} ${hit.join(", ")}`, leads && leader].filter(Boolean).join(" and ");
    };
    const offered = [...servers.map(server => ({ nodes: bit(server) })), { leads: FIRST_STREAM }, f];
    const targets = Object.fromEntries(offered.map(t => [nameOf(t), { nodes: t.nodes, leads: t.leads }]));
    return this.choice(Object.fromEntries(Object.keys(targets).map(n => [n, n])), nameOf(f), "Server", n => Object.assign(f, targets[n]));
  }

  operations() {
    const list = this.plan.ops;
    const rows = list.slice(0, ROWS_MAX).map(op => make("li", {},
      this.choice(Object.fromEntries(Array.from({ length: this.plan.clients }, (_, i) => [String(i), `client ${i + 1}`])), String(op.c || 0), "Client", c => { op.c = Number(c); }),
      this.choice({ ...OPERATIONS, [op.k]: OPERATIONS[op.k] ?? op.k }, op.k, "Operation", k => { op.k = k; }), this.millis("at", op, "at_ms", "Time in milliseconds"), this.without(list, op)));
    const more = make("button", { type: "button", onclick: () => {
      list.push({ at_ms: Math.round(current.page.view.time / MS), c: 0, k: "pub" });
      list.sort((a, b) => a.at_ms - b.at_ms);
      this.draw();
    } }, "Add an operation at the chosen time");
    return this.rows(rows, list, more);
  }

  rows(rows, list, more) {
    return make("ul", { class: "plan" }, rows, list.length > ROWS_MAX && make("li", { class: "hint" }, `and ${list.length - ROWS_MAX} more; see the whole plan`), make("li", {}, more));
  }

  choice(options, value, label, change) {
    const select = make("select", { "aria-label": label, onchange: event => change(event.target.value) }, Object.entries(options).map(([v, text]) => make("option", { value: v }, text)));
    select.value = value;
    return select;
  }

  millis(word, of, field, label) {
    const onchange = event => { of[field] = Math.max(Math.round(Number(event.target.value)), 0); };
    return make("span", {}, `${word} `, make("input", { type: "number", min: "0", step: "1", value: JSON.stringify(of[field] || 0), "aria-label": label, onchange }), " ms");
  }

  without(list, item) {
    return make("button", { type: "button", class: "without", "aria-label": "Leave it out", title: "Leave it out", onclick: () => {
      list.splice(list.indexOf(item), 1);
      this.draw();
    } }, "×");
  }
}
