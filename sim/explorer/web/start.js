// Start: a page from a file holds its run. A page of a site may have lessons instead, and a simulator that runs them.

// title replaces the seed in the heading while a lesson is open.
const current = { page: null, title: null };

function show(raw) {
  const tab = document.querySelector("[role=tab][aria-selected=true]")?.getAttribute("aria-controls") ?? "now";
  current.page?.stop();
  current.page = new Page(raw, current.page?.view);
  $("kinds").replaceChildren(...kindButtons(current.page));
  current.page.resize(); // the buttons may have taken a second line from the diagram
  showTab(current.page, tab);
}

async function startSite(site, recorded) {
  const lab = new Lab($("lab"), raw => {
    show(raw);
    lab.take(current.page.run);
  });
  $("tab-lab").hidden = false;
  if (recorded) lab.take(current.page.run);
  if (!site.lessons.length) return;
  const course = new Course($("lesson"), $("start"), site.lessons, lab);
  $("tab-lesson").hidden = false;
  addEventListener("hashchange", () => course.follow());
  if (recorded && !location.hash) return course.draw();
  await course.follow();
}

(async () => {
  showLegend($("legend"));
  const text = $("recording").textContent.trim(), site = JSON.parse($("site").textContent);
  if (text) show(JSON.parse(await readRecording(text)));
  diagramMouse(current);
  overviewMouse(current);
  keys(current);
  buttons(current);
  addEventListener("resize", () => current.page?.resize());
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => current.page?.recolour());
  if (site && location.protocol.startsWith("http")) await startSite(site, Boolean(text));
  document.documentElement.dataset.ready = "yes";
})();
