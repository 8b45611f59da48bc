// What stands beside the diagram: the replicas at the chosen time, and the chosen event with what led to it.

// make builds an element; children are elements or texts.
function make(tag, attributes = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (name.startsWith("on")) element.addEventListener(name.slice(2), value);
    else if (value !== false && value != null) element.setAttribute(name, value === true ? "" : value);
  }
  element.append(...children.flat(Infinity).filter(child => child != null && child !== false));
  return element;
}

// entriesShown is how many entries of a log fit into a width in pixels, if the last one has the given index.
const entriesShown = (width, index) => Math.min(Math.max(Math.floor(width / (String(index).length * 8 + 10)), 1), 12);

// showReplicas lists each server with the end of its log; the same index stands in the same column everywhere.
function showReplicas(box, view) {
  const shown = { view, time: view.time, group: view.group, width: box.clientWidth };
  if (Object.keys(shown).every(key => box.shown?.[key] === shown[key])) return; // only the window has moved
  box.shown = shown;
  const { run } = view, event = run.eventAt(view.time), rows = [];
  let end = 0;
  for (let lane = 0; lane < run.servers; lane++) {
    const list = run.logs.get(run.key(lane, view.group)), newest = run.last(list, event);
    if (newest >= 0) end = Math.max(end, list[newest].from + list[newest].terms.length - 1, list[newest].base);
  }
  const from = Math.max(end - entriesShown(shown.width, end) + 1, 1);
  for (let lane = 0; lane < run.servers; lane++) rows.push(replica(view, lane, event, [from, Math.max(end, from)]));
  const name = run.groups[view.group]?.name ?? "";
  box.replaceChildren(run.findings.length ? wrong(run) : "", make("h2", {}, name, " ", make("small", {}, `at ${run.clock(view.time, 6)}`)), ...rows,
    termNote(view, event), setbackNote(view, event));
}

// termNote explains the asterisk, while a replica is in a renumbered term.
function termNote({ run, group }, event) {
  const term = Math.max(...run.lives.map((_, lane) => run.state(lane, group, event)?.term ?? 0));
  const real = run.renumbered?.real[term - run.renumbered.first];
  if (!real) return "";
  return make("p", { class: "hint note" }, `* Term ${term} is a short name for term ${real}. Raft only needs terms to grow. A server that cannot be sure `,
    "which terms were used before, for example after all servers have restarted, skips them by taking the Unix time as its next term.");
}

// setbackNote says why the terms of a group are lower than they have been, from the election on in which they went back.
function setbackNote({ run, group }, event) {
  const election = run.setbacks.findLast(e => e.group === group && e.event <= event);
  return election ? make("p", { class: "hint note" }, `At ${run.clock(run.at[election.event])}, ${run.texts[election.setback]}.`) : "";
}

// forgottenTerm says that a replica is in a lower term than it has been.
function forgottenTerm({ run, group }, lane, state) {
  const highest = run.states.get(run.key(lane, group)).reduce((term, s) => s.event < state.event ? Math.max(term, s.term) : term, 0);
  return highest > state.term && make("div", { class: "hint" }, `It had reached term ${run.termText(highest)}, but that was lost with its disk, its replica or an unsynced write.`);
}

// wrong says in full what was wrong, and what that means.
function wrong(run) {
  const { class: name, text, meaning: sentence } = run.findings[0];
  const report = make("p", { class: "hint" }, text), meaning = sentence && make("p", {}, sentence);
  // The diagram labels one lost message, and the checker may know of more.
  if (!run.harm || run.harm.stream) return make("div", { class: "finding" }, make("strong", {}, name.replaceAll("-", " ")), meaning, report);
  return make("details", { class: "finding" }, make("summary", {}, "What the simulator's checker reports"), meaning, report);
}

function replica(view, lane, event, [from, to]) {
  const { run } = view, up = run.runs(lane, view.time), state = run.state(lane, view.group, event), role = run.role(lane, view.group, view.time);
  const head = make("div", { class: "who" }, make("strong", {}, run.lanes[lane].name),
    make("span", { class: role.startsWith("leader") ? "role leads" : "role", style: state && `--term: var(--term-${state.term % 8})` }, role));
  if (!state) return make("div", { class: "replica" }, head);
  const log = run.log(lane, view.group, event, from, to);
  const cells = [];
  for (let index = from; index <= to; index++) cells.push(make("i", cell(run, log, index, index - from, state), String(index)));
  const facts = [`committed ${state.commit}`, `applied ${state.applied}`];
  if (state.last) facts.push(state.count ? `messages ${state.first}–${state.last}${state.last - state.first + 1 > state.count ? ` (${state.count})` : ""}` : `no messages up to ${state.last}`);
  facts.push(make("span", { title: "A hash of the whole state. It is equal on replicas that have applied the same entries." }, `digest ${state.digest}`));
  const behind = log && from > 1 && log.base < from && !log.entries[0];
  const entries = behind ? make("div", { class: "hint" }, `Its log ends before entry ${from}.`) : make("div", { class: "log", role: "img", "aria-label": `log up to ${to}` }, cells);
  return make("div", { class: up ? "replica" : "replica gone" }, head, forgottenTerm(view, lane, state), log && entries,
    make("div", { class: "facts" }, facts.map(f => make("span", {}, f))), consumers(state));
}

// cell is one entry of a log: its colour is its term, it is full when committed, and has a line below when it is on the disk.
function cell(run, log, index, place, state) {
  const e = log?.entries[place];
  if (log && index <= log.base) return { class: "entry saved", title: `entry ${index}: part of a checkpoint` };
  if (!e) return { class: "entry none", title: `no entry ${index}` };
  const classes = ["entry", index <= state.commit ? "committed" : "open", index <= log.synced ? "synced" : "unsynced"];
  return { class: classes.join(" "), style: `--term: var(--term-${e.term % 8})`,
    title: `entry ${index}, term ${run.termText(e.term)}: ${e.text}\n${index <= state.commit ? "committed" : "not committed here"}, ${index <= log.synced ? "on disk" : "not on disk yet"}` };
}

function consumers(state) {
  return state.consumers.split("\n").filter(Boolean).map(line => {
    const [name, delivered, acked, open, coming] = line.split("\t");
    return make("div", { class: "facts" }, make("b", {}, name), [`delivered ${delivered}`, `acked ${acked}`, Number(open) ? `${open} unacknowledged` : "", Number(coming) ? `${coming} pending` : ""]
      .filter(Boolean).map(text => make("span", {}, text)));
  });
}

// showDetail tells of the chosen event and of what led to it, as a story.
function showDetail(box, view, go) {
  const { run } = view, e = view.event;
  if (e < 0) {
    box.replaceChildren(make("p", { class: "hint" }, "Choose a message or an event in the diagram to see what led to it."));
    return;
  }
  const only = make("input", { type: "checkbox", onchange: ev => { view.only = ev.target.checked; go(view.event, false); } });
  only.checked = view.only;
  const told = view.chain.filter(i => i === e || ![CODE.toPeer, CODE.toClient, CODE.diskStart].includes(run.code[i]));
  const steps = told.map(i => make("li", { class: i === e ? "chosen" : null },
    make("button", { type: "button", onclick: () => go(i, true) }, make("time", {}, run.clock(run.at[i], 6)), make("b", {}, run.laneName(run.lane[i])),
      make("span", {}, run.eventText(i)))));
  box.replaceChildren(make("h2", {}, "What led to this"), make("label", { class: "only" }, only, " Show nothing else in the diagram"),
    make("ol", { class: "story" }, steps));
}
