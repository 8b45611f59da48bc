// Where a page opens if its address names no moment: where something happens.

// simulationsOf returns the main world of a recording, and then the inner simulations of its scenarios.
const simulationsOf = raw => [raw, ...raw.inner ?? []];

function simulationName({ sites, faults = [], elections = [] }) {
  const counted = (n, noun) => `${n} ${noun}${n === 1 ? "" : "s"}`, struck = faults.reduce((sum, f) => sum + f.count, 0);
  const name = sites ? `${sites.length > 1 ? "sites" : "site"} ${sites.join(", ")}` : "main servers";
  return `${name}: ${counted(struck, "fault")}, ${counted(elections.length, "election")}`;
}

// best returns the index of the item with the highest marks. A later mark counts only if the earlier ones are equal.
function best(items, marksOf) {
  const marks = items.map(marksOf), ahead = (a, b) => a.map((mark, i) => mark - b[i]).find(Boolean) > 0;
  return marks.reduce((winner, mark, i) => ahead(mark, marks[winner]) ? i : winner, 0);
}

// firstSimulation returns the index of the simulation in which the run has failed, or else of the one in which most happens.
function firstSimulation(raw) {
  if (raw.findings.length) return Math.max(simulationsOf(raw).findLastIndex(s => s.findings.length), 0);
  return best(simulationsOf(raw), s => [s.faults?.length ?? 0, s.elections?.length ?? 0, s.events.at?.length ?? 0]);
}

// liveliestGroup prefers a group whose leader changes, and among equals a stream to the catalog.
function liveliestGroup(run) {
  return best(run.groups, ({ stream }, group) => {
    const changes = run.changesOfLeader(group).length, states = run.lives.reduce((sum, _, lane) => sum + (run.states.get(run.key(lane, group))?.length ?? 0), 0);
    return [changes > 0, Boolean(stream), changes, states];
  });
}

// firstEvent returns the first change of a group's leader, or else the first fault during its life, or else the beginning of that life.
// A single server holds no elections, so there the life begins with the first state of its replica.
function firstEvent(run, group) {
  const changes = run.lives.flatMap((_, lane) => run.states.get(run.key(lane, group)) ?? []).map(state => state.event).sort((a, b) => a - b);
  const founded = run.electionsOf(group)[0] ?? changes[0] ?? -1;
  return run.changesOfLeader(group)[0] ?? run.faults.find(f => f.event > founded && f.event < changes.at(-1))?.event ?? founded;
}
