// Mouse, keys and buttons.

const KINDS = [["Entries", [KIND.entries, KIND.snapshot]], ["Acks", [KIND.ack]], ["Votes", [KIND.vote]], ["Heartbeats", [KIND.heartbeat]],
  ["Clients", [KIND.request, KIND.answer]], ["Leaf links", [KIND.leaf]], ["Reads", [KIND.read]], ["Other", [KIND.routed, KIND.other]]];

function kindButtons(page) {
  const linked = page.run.messages.kind.includes(KIND.leaf);
  return KINDS.filter(([, kinds]) => linked || kinds[0] !== KIND.leaf).map(([name, kinds]) => make("button", { type: "button", "aria-pressed": String(!page.view.hidden.has(kinds[0])), onclick: event => {
    const hide = !page.view.hidden.has(kinds[0]);
    kinds.forEach(kind => hide ? page.view.hidden.add(kind) : page.view.hidden.delete(kind));
    event.currentTarget.setAttribute("aria-pressed", String(!hide));
    page.draw();
  } }, name));
}

function showTab(page, name) {
  for (const tab of document.querySelectorAll("[role=tab]")) {
    const pane = $(tab.getAttribute("aria-controls")), shown = pane.id === name;
    tab.setAttribute("aria-selected", String(shown));
    pane.hidden = !shown;
  }
  if (name === "events" && page?.view.event >= 0) page.list.show();
  page?.draw();
}

// follow calls move while a button of the mouse, a pen or a finger is down on an element.
function follow(element, start, move, end = () => {}) {
  element.addEventListener("pointerdown", event => {
    if (event.button) return;
    element.setPointerCapture(event.pointerId);
    start(event);
    const moved = e => move(e);
    element.addEventListener("pointermove", moved);
    element.addEventListener("pointerup", e => { element.removeEventListener("pointermove", moved); end(e); }, { once: true });
  });
}

function diagramMouse(current) {
  const canvas = $("lanes"), tip = $("tip");
  let began = null;
  follow(canvas, event => {
    const { view } = current.page;
    began = { x: event.offsetX, from: view.from, to: view.to, moved: false, seeks: event.offsetY < LANE.axis };
    if (began.seeks) current.page.seek(view.timeAt(event.offsetX));
  }, event => {
    const { page } = current, { view } = page, d = event.offsetX - began.x;
    if (began.seeks) return page.seek(view.timeAt(event.offsetX));
    if (Math.abs(d) > 3) began.moved = true;
    if (!began.moved) return;
    const time = d / (view.width - LANE.label - LANE.edge) * view.span;
    view.look(began.from - time, began.to - time);
    page.draw();
  }, event => {
    if (!began.moved && !began.seeks) pick(current.page, event);
  });
  canvas.addEventListener("wheel", event => {
    const { page } = current, { view } = page;
    if (!event.ctrlKey && !event.metaKey && Math.abs(event.deltaX) <= Math.abs(event.deltaY) && !event.altKey && event.offsetX < LANE.label) return;
    event.preventDefault();
    if (Math.abs(event.deltaX) > Math.abs(event.deltaY)) {
      const time = event.deltaX / view.width * view.span;
      view.look(view.from + time, view.to + time);
    } else {
      view.zoom(Math.exp(event.deltaY * 0.002), view.timeAt(event.offsetX));
    }
    page.draw();
  }, { passive: false });
  canvas.addEventListener("pointermove", event => hover(current.page, tip, event));
  canvas.addEventListener("pointerleave", () => { tip.hidden = true; });
}

// pick chooses what was clicked: an event, the arrival of a message, or the answer to an operation.
function pick(page, event) {
  const { run, view } = page, found = page.diagram.near(event.offsetX, event.offsetY);
  if (!found) {
    view.time = view.timeAt(event.offsetX);
    return page.go(-1, false);
  }
  if (found.message !== undefined) return page.go(run.messages.effect[found.message] >= 0 ? run.messages.effect[found.message] : run.messages.cause[found.message], false);
  if (found.event !== undefined) return page.go(found.event, false);
  const { call } = found, codes = [CODE.return, CODE.unknown], at = call.end;
  for (let i = run.eventAt(at); i >= 0 && run.at[i] > at - 1; i--) {
    if (run.lane[i] === call.lane && codes.includes(run.code[i])) return page.go(i, false);
  }
  // The calls of a user's plan end without an event, so the sending of the answer stands for it.
  const { to, arrives, cause } = run.messages, answer = arrives.findIndex((time, i) => time === at && to[i] === call.lane);
  if (answer >= 0) page.go(cause[answer], false);
}

function hover(page, tip, event) {
  const { run, view } = page, found = event.buttons ? null : page.diagram.near(event.offsetX, event.offsetY);
  tip.hidden = !found;
  $("lanes").style.cursor = found ? "pointer" : event.offsetY < LANE.axis ? "ew-resize" : "grab";
  if (!found) return;
  const m = run.messages, i = found.message;
  if (i !== undefined) {
    const lost = m.arrives[i] < 0, took = lost ? "lost" : `${((m.arrives[i] - m.sent[i]) / MS).toFixed(2)} ms`;
    tip.replaceChildren(make("b", {}, `${run.laneName(m.from[i])} → ${run.laneName(m.to[i])}`), ` ${took}`, make("br"), run.texts[m.text[i]]);
  } else if (found.faults) {
    tip.replaceChildren(...found.faults.map(f => make("div", {}, make("b", {}, run.clock(f.at)), ` ${f.text}`)));
  } else if (found.call) {
    tip.replaceChildren(make("b", {}, run.laneName(found.call.lane)), ` ${run.clock(found.call.call, 6)}`, make("br"), found.call.text);
  } else {
    tip.replaceChildren(make("b", {}, run.laneName(run.lane[found.event])), ` ${run.clock(run.at[found.event], 6)}`, make("br"), run.eventText(found.event));
  }
  tip.style.left = `${Math.min(event.offsetX + 14, view.width - 330)}px`;
  tip.style.top = `${event.offsetY + 16}px`;
}

function overviewMouse(current) {
  const to = event => {
    const { page } = current, time = page.overview.timeAt(event.offsetX), { view } = page, half = view.span / 2;
    view.look(time - half, time + half);
    page.seek(time);
  };
  follow($("overview"), to, to);
}

function keys(current) {
  document.addEventListener("keydown", event => {
    // A menu keeps the focus after a choice, so it leaves the keys that step to the page. The up and down arrows still choose.
    const { page } = current, steps = event.key === "ArrowLeft" || event.key === "ArrowRight", { tagName } = event.target;
    const typing = tagName === "INPUT" || tagName === "TEXTAREA" || tagName === "SELECT" && !steps;
    if (!page) return;
    if (event.key === "Escape" && !$("legend").open) {
      $("search").value = "";
      $("search").blur();
      page.list.search("");
      page.view.only = false;
      page.go(-1, false);
    }
    if (typing || event.ctrlKey || event.metaKey || event.altKey || event.target.closest("dialog")) return;
    const move = direction => event.shiftKey ? page.leap(direction) : page.step(direction);
    const act = { ArrowRight: () => move(1), ArrowLeft: () => move(-1), "+": () => zoom(page, 0.5), "=": () => zoom(page, 0.5), "-": () => zoom(page, 2),
      0: () => zoom(page, Infinity), v: () => page.jump(), "/": () => $("search").focus(), "?": () => $("legend").showModal(),
      " ": () => page.play(), Home: () => page.seek(0), End: () => page.seek(page.run.end) }[event.key];
    if (!act || event.key === " " && event.target.tagName === "BUTTON") return;
    event.preventDefault();
    act();
  });
}

function zoom(page, factor) {
  if (factor === Infinity) page.view.look(0, page.run.end); else page.view.zoom(factor);
  page.draw();
}

function buttons(current) {
  const on = (id, act) => $(id).addEventListener("click", () => act(current.page));
  on("jump", page => page.jump());
  on("back", page => page.step(-1));
  on("next", page => page.step(1));
  on("leap-back", page => page.leap(-1));
  on("leap", page => page.leap(1));
  on("play", page => page.play());
  on("in", page => zoom(page, 0.5));
  on("out", page => zoom(page, 2));
  on("all", page => zoom(page, Infinity));
  on("help", () => $("legend").showModal());
  $("simulation").addEventListener("change", event => showSimulation(current.page.raw, Number(event.target.value)));
  $("group").addEventListener("change", event => { current.page.view.group = Number(event.target.value); current.page.draw(); });
  $("search").addEventListener("input", event => { showTab(current.page, "events"); current.page.list.search(event.target.value); });
  $("search").addEventListener("keydown", event => { if (event.key === "Enter") current.page.step(event.shiftKey ? -1 : 1); });
  for (const tab of document.querySelectorAll("[role=tab]")) tab.addEventListener("click", () => showTab(current.page, tab.getAttribute("aria-controls")));
}
