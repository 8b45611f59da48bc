// Start: a page from a file holds its run. A page of a site has lessons too, and a simulator that runs them.

// page is null while there is no run to show.
const current = { page: null };

// showRun shows a recording. If the page has a run already, the new one is a variant of it.
function showRun(raw) {
  const { page } = current, moment = readMoment(raw);
  const comparable = page && simulationsOf(page.raw).length === simulationsOf(raw).length && !(raw.inner && raw.findings.length);
  const simulation = moment?.simulation ?? (comparable ? page.simulation : firstSimulation(raw));
  showSimulation(raw, simulation, simulation === page?.simulation ? page.view : undefined);
  if (moment) current.page.resume(moment);
}

// showSimulation takes the arguments of a Page.
function showSimulation(raw, simulation, before) {
  const tab = document.querySelector("[role=tab][aria-selected=true]")?.getAttribute("aria-controls") ?? "now";
  current.page?.stop();
  document.body.classList.remove("empty");
  current.page = new Page(raw, simulation, before);
  $("kinds").replaceChildren(...kindButtons(current.page));
  current.page.resize(); // the buttons may have taken a second line from the diagram
  showTab(current.page, tab);
}

function clearRun() {
  current.page?.stop();
  current.page = null;
  document.body.classList.add("empty");
  $("search").value = "";
}

// showProgress puts a text where the verdict will be.
function showProgress(text) { Object.assign($("verdict"), { className: "verdict", textContent: text, title: "" }); }

(async () => {
  showLegend($("legend"));
  diagramMouse(current);
  overviewMouse(current);
  keys(current);
  buttons(current);
  addEventListener("resize", () => current.page?.resize());
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => current.page?.recolour());

  const text = $("recording").textContent.trim(), site = JSON.parse($("site").textContent);
  const recorded = text ? await new Response(unpacked(text)).json() : null;
  if (site && location.protocol.startsWith("http")) return new Site(site, recorded).follow();
  if (recorded) {
    $("title").textContent = titleOf(readPlan(recorded.plan));
    showRun(recorded);
    addEventListener("hashchange", () => showRun(recorded));
  } else {
    showProgress("The lessons need a web server, such as weir sim --serve.");
  }
  document.documentElement.dataset.ready = "yes";
})();
