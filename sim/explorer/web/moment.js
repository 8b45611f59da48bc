// The moment in the address of a page, behind the name of its run. A copied link or a reload then shows what the reader has chosen.
//
//   at=SECONDS                 the chosen time, as the clock shows it. The other settings are optional.
//   from=SECONDS&span=SECONDS  the window of the diagram
//   simulation=N&group=N       the choices in the two menus, counted from 0
//   event=N                    the chosen event
//   hash=HASH                  the run that those numbers refer to. Another build of Weir may make another run of the same seed.

const MOMENT_SETTINGS = ["at", "from", "span", "simulation", "group", "event", "hash"];

// Browsers refuse to change the address many times a second, so it follows when the page has stood still for a moment.
const MOMENT_DELAY_MS = 200;

// runAddress returns the address of the page without the "#" and without its moment.
const runAddress = () => location.hash.slice(1).split("&").filter(setting => !MOMENT_SETTINGS.includes(setting.split("=")[0])).join("&");

function momentText({ raw, simulation, run, view }) {
  const seconds = ns => (ns / SECOND).toFixed(9).replace(/\.?0+$/, "");
  const moment = { at: seconds(view.time - run.zero), from: seconds(view.from - run.zero), span: seconds(view.span), simulation, group: view.group };
  return new URLSearchParams({ ...moment, ...view.event >= 0 && { event: view.event }, hash: raw.hash }).toString();
}

// writeMoment puts the moment of a page into the address, unless the reader has gone on to another run.
function writeMoment(page) {
  if (runAddress() === page.address) history.replaceState(null, "", `#${[page.address, momentText(page)].filter(Boolean).join("&")}`);
}

// readMoment returns the moment that the address names in a recording, or null. A setting that is missing or makes no sense is undefined.
function readMoment(raw) {
  const settings = new URLSearchParams(location.hash.slice(1));
  const nanos = name => /^-?\d{1,9}(\.\d+)?$/.test(settings.get(name)) ? Math.round(settings.get(name) * SECOND) : undefined;
  const index = (name, list) => /^\d+$/.test(settings.get(name)) && settings.get(name) < list?.length ? Number(settings.get(name)) : undefined;
  if (nanos("at") === undefined || (settings.get("hash") ?? raw.hash) !== raw.hash) return null;

  const simulation = index("simulation", simulationsOf(raw)) ?? firstSimulation(raw), { groups, events } = simulationsOf(raw)[simulation];
  return { simulation, at: nanos("at"), from: nanos("from"), span: nanos("span"), group: index("group", groups), event: index("event", events.at) };
}
