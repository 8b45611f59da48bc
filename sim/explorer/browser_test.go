//go:build unix

package explorer

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"weir/sim"
	"weir/sim/explorer/recording"
	"weir/sim/internal/plan"
	"weir/sim/internal/table"
	"weir/sim/schema"
	"weir/sim/trace"
	"weir/sim/world"
	"weir/spec/browser"
	"weir/spec/gate"
)

// losingPlan has a publish at 1 s, a power cut at 1.5 s and a restart at 1.6 s. The checker notices the loss at 10 s.
const losingPlan = `{"v": 1, "plant": "skips-fsync", "tie": "fifo",
"node": {"checkpoint_bytes": 1048576, "block_bytes": 262144, "segment_bytes": 262144, "cache_bytes": 1},
"net": {"lat_min_us": 50, "lat_mean_us": 144},
"disk": {"sync_min_us": 100, "sync_mean_us": 764, "work_mean_us": 200, "sector": 4096},
"streams": [{"name": "ORDERS", "prefix": "orders", "keys": 1}],
"clients": 1, "ops": [{"at_ms": 1000, "c": 0, "k": "pub"}],
"faults": [{"at_ms": 1500, "dur_ms": 100, "kind": "crash", "disk": "lose-all"}], "heal_ms": 10000}`

// whatWentWrong presses that button, and returns the time that it goes to and the labels that are wholly visible.
const whatWentWrong = `async () => {
	while (!document.documentElement.dataset.ready) await new Promise(wake => setTimeout(wake, 10));
	const { view, diagram } = current.page;
	current.page.seek(0);
	document.getElementById("jump").click();
	diagram.draw();
	if (document.documentElement.scrollWidth > innerWidth) throw new Error("the page is wider than the window");
	const visible = diagram.callouts.filter(c => c.left + c.width <= view.width && c.top + c.height <= view.height);
	return [(view.time / SECOND).toFixed(1), ...visible.map(c => c.text)].join("; ");
}`

var pictures = flag.String("pictures", "", "directory in which the tests save pictures of pages")

// fileURL writes the page of a recording, and returns its address.
func fileURL(t *testing.T, r *recording.Recording) string {
	file := filepath.Join(t.TempDir(), "run.html")
	if err := os.WriteFile(file, HTML(r), 0o644); err != nil {
		t.Fatal(err)
	}
	return "file://" + file
}

func TestChromiumLabelsAMessageWhereItWasLost(t *testing.T) {
	gate.Only(t, "starts a browser")

	p, err := table.Decode([]byte(losingPlan))
	if err != nil {
		t.Fatal(err)
	}
	r, _ := recording.Run(p, sim.Options{})
	url := fileURL(t, r)

	const want = "1.6; 1. the publish of message 1 is acknowledged; 2. message 1 is lost: server 1 restarts after a power cut and leads without it"
	b := browser.Start(t)
	for _, width := range []int{browser.Phone, browser.Desktop} {
		b.Emulate(width, "light")
		b.Open(url)
		if got := b.Run(whatWentWrong); got != want {
			t.Errorf("at %d pixels, the page shows\n%s\nwant\n%s", width, got, want)
		}
	}
}

// linkedRun returns the first seed that passes with faults and a change of leader at sites that are linked, and nothing like it elsewhere.
func linkedRun(t *testing.T) *recording.Recording {
	for seed := uint64(1); seed < 500; seed++ {
		p := table.Generate(seed, plan.Options{Nodes: 3, Swarm: true})
		if !p.TakenOver() {
			continue
		}
		r, _ := recording.Run(p, sim.Options{})
		if len(r.Findings)+len(r.Faults) > 0 || len(r.Inner) != 1 {
			continue
		}
		if s := r.Inner[0]; len(s.Sites) > 1 && len(s.Faults) > 0 && slices.ContainsFunc(s.Groups, func(g recording.Group) bool { return changesLeader(s, g) }) {
			t.Logf("seed %d", seed)
			return r
		}
	}
	t.Fatal("no seed is suitable")
	return nil
}

func changesLeader(r *recording.Recording, g recording.Group) bool {
	leaders := map[int]bool{}
	for _, e := range r.Elections {
		if r.Groups[e.Group] == g {
			leaders[r.Events.Lane[e.Event]] = true
		}
	}
	return len(leaders) > 1
}

// reading begins a function that uses the page as a reader does.
const reading = `async () => {
	while (!document.documentElement.dataset.ready) await new Promise(wake => setTimeout(wake, 10));
	const { run, view, list } = current.page;
	const drawn = () => new Promise(requestAnimationFrame);
	const press = (key, shiftKey) => document.activeElement.dispatchEvent(new KeyboardEvent("keydown", { key, shiftKey, bubbles: true }));
	const enter = (id, value, kind) => Object.assign($(id), { value }).dispatchEvent(new Event(kind));
	const moment = async () => (await drawn(), [$("simulation").value, $("group").value, $("clock").textContent, current.page.view.span.toFixed(), $("detail").textContent].join());
	const must = (what, holds) => { if (!holds) throw new Error("not true: " + what) };
	await drawn();`

var readings = []struct{ name, script string }{
	{"sites and links", `
		must("the sites are shown, with their faults", /^sites .*: [1-9]\d* faults?/.test($("simulation").selectedOptions[0].text));
		const lanes = view.lanes.filter(Boolean).map(lane => lane.name);
		must("each site has servers", run.sites.every(site => lanes.includes(site + "-1")));
		must("a link has a lane", run.calls.some(call => view.lanes[call.lane].name.startsWith("link ") && call.end > call.call));
		must("messages cross it", run.messages.kind.some((kind, i) => kind === KIND.leaf && run.messages.effect[i] >= 0 && current.page.diagram.shown(i)));
		must("the page fits", document.documentElement.scrollWidth <= innerWidth);`},
	{"opening", `
		const lane = run.lane[view.event], leads = time => run.role(lane, view.group, time).startsWith("leader");
		must("a server takes over", leads(view.time) && !leads(view.time - 1) && run.electionsOf(view.group)[0] < view.event);`},
	{"arrow keys after a click on a tab", `
		$("tab-events").focus();
		$("tab-events").click();
		const before = view.event;
		press("ArrowRight");
		must("the key steps", view.event > before);`},
	{"faults and elections", `
		press("Home");
		const visited = new Set();
		for ($("leap").click(); !visited.has(view.event); $("leap").click()) visited.add(view.event);
		const elections = [...visited].filter(event => !run.faults.some(f => f.event === event));
		must("every fault is visited", run.faults.every(f => visited.has(f.event)));
		must("the others are elections", elections.length > 1 && elections.every(event => run.eventText(event).includes("leads " + run.groups[view.group].name)));
		press("ArrowLeft", true);
		must("Shift and the key go back", view.event === [...visited].at(-2));`},
	{"search", `
		for (const word of ["elected", "election"]) {
			enter("search", word, "input");
			must(word + " finds every election", [...run.elections.keys()].every(event => list.found.includes(event)));
		}
		enter("search", "", "input");`},
	{"search for an election of another group", `
		enter("search", "is elected and", "input");
		const groups = new Set();
		for (const _ of list.found) {
			$("search").dispatchEvent(new KeyboardEvent("keydown", { key: "Enter" }));
			must("the winner leads what is drawn", $("group").value == view.group && view.group === run.elections.get(view.event));
			groups.add(view.group);
		}
		must("several groups have elections", groups.size > 1);
		enter("search", "", "input");`},
	{"search for the names of the summary", `
		must("a fault has such a name", run.faults.some(f => f.tallied));
		for (const { tallied, event } of run.faults.filter(f => f.tallied)) {
			enter("search", tallied, "input");
			must(tallied + " is found", list.found.includes(event));
		}
		enter("search", "", "input");`},
	{"arrow keys in a menu", `
		for (const menu of [$("simulation"), $("group")]) {
			menu.focus();
			current.page.go(0);
			const reachesMenu = key => menu.dispatchEvent(new KeyboardEvent("keydown", { key, bubbles: true, cancelable: true }));
			must("the right arrow steps, and leaves the menu alone", !reachesMenu("ArrowRight") && view.event > 0);
			must("the down arrow is left to the menu", reachesMenu("ArrowDown"));
			menu.blur();
		}`},
	{"main servers", `
		enter("simulation", 0, "change");
		must("they are shown", current.page.view.lanes[0].name === "server 1");
		enter("simulation", 1, "change");`},
}

func TestChromiumShowsSitesWhereSomethingHappens(t *testing.T) {
	gate.Only(t, "starts a browser")

	b := browser.Start(t)
	linked := linkedRun(t)
	url := fileURL(t, linked)
	b.Emulate(browser.Phone, "dark")
	b.Open(url)
	b.Run(reading + readings[0].script + "}")
	b.Emulate(browser.Desktop, "light")
	b.Resize(browser.Desktop, 900)
	for i, r := range readings {
		t.Log(r.name)
		b.Run(reading + r.script + "await drawn()}")
		if *pictures != "" {
			b.Photograph(filepath.Join(*pictures, fmt.Sprintf("sites-%d.png", i)))
		}
	}

	before := b.Run(reading + `enter("group", Number(view.group === 0), "change"); press("+"); press("ArrowLeft"); return moment()}`)
	link := b.Run(reading + `
		while (location.hash !== "#" + momentText(current.page)) await new Promise(wake => setTimeout(wake, 10));
		return location.hash}`)
	colleague := browser.Start(t)
	colleague.Emulate(browser.Desktop, "light")
	colleague.Open(url + link)
	if after := colleague.Run(reading + "return moment()}"); after != before {
		t.Errorf("the page showed %q, and its link %s shows %q", before, link, after)
	}
	colleague.Run(reading + `
		const travel = async hash => {
			await new Promise(wake => { addEventListener("hashchange", wake, { once: true }); location.hash = hash; });
			await drawn();
			return $("clock").textContent;
		};
		must("a time alone is a moment", await travel("at=1.5") === "1.500000 s");
		must("numbers that make no sense are left out", await travel("at=2&simulation=99&group=-1&event=1e9&from=x&span=1") === "2.000000 s");
		must("the moment of another run is not shown", await travel("at=3&hash=0") !== "3.000000 s");}`)

	b.Open(fileURL(t, brokenAtASite(linked.Plan)))
	b.Run(reading + `
		must("a failed run opens at the site that failed", run.sites && run.end - view.time < SECOND && !$("jump").hidden);
		must("it names the failure", $("verdict").textContent.startsWith("Two leaders"));}`)
}

// firstRun returns the first recording of a scenario on three servers in whose inner simulation something is so.
func firstRun(t *testing.T, scenario string, suits func(inner *recording.Recording) bool) *recording.Recording {
	for seed := uint64(1); seed < 5000; seed++ {
		p := table.Generate(seed, plan.Options{Nodes: 3, Swarm: true})
		if !slices.Contains(schema.ScenariosOf(p), scenario) {
			continue
		}
		if r, _ := recording.Run(p, sim.Options{}); len(r.Inner) == 1 && suits(r.Inner[0]) {
			t.Logf("seed %d", seed)
			return r
		}
	}
	t.Fatal("no seed is suitable")
	return nil
}

func TestChromiumExplainsWhatOnlySitesHave(t *testing.T) {
	gate.Only(t, "starts a browser")

	b := browser.Start(t)
	b.Emulate(browser.Desktop, "light")
	b.Resize(browser.Desktop, 900)
	read := func(name string, r *recording.Recording, script string) {
		b.Open(fileURL(t, r))
		b.Run(reading + script + "await drawn()}")
		if *pictures != "" {
			b.Photograph(filepath.Join(*pictures, name+".png"))
		}
	}

	read("silence", firstRun(t, "thin-mirrors", func(s *recording.Recording) bool {
		return len(s.Elections) == 0 && len(s.Faults) == 1 && strings.HasPrefix(s.Faults[0].Text, "silent leaf link")
	}), `
		must("the silence counts", $("simulation").selectedOptions[0].text.includes(": 1 fault,"));
		must("single servers open where a replica runs", view.event >= 0 && /leader, term/.test($("now").textContent));`)

	read("rescue", firstRun(t, "rescue", func(s *recording.Recording) bool {
		return slices.ContainsFunc(s.Elections, func(e recording.Election) bool { return e.Setback != 0 })
	}), `
		enter("search", "terms go back", "input");
		current.page.step(1);
		$("tab-now").click();
		await drawn();
		must("the state says why", /At [\d.]+ s, the terms go back, because a rescue .* term \d/.test($("now").querySelector(".replicas").textContent));`)
}

// brokenAtASite records a run in which the checker of a site reports a violation after a thousand events.
func brokenAtASite(p *plan.Plan) *recording.Recording {
	r := recording.New()
	return r.Recording(sim.Run(p, sim.Options{Watch: func(w *world.World, tr *trace.Trace) {
		r.Begin(w, tr)
		record := w.WatchSites
		w.WatchSites = func() world.SiteWatcher {
			watch := record()
			return func(name string, site *world.World, tr *trace.Trace) {
				tr.Observe = func(trace.Code, uint64, uint64) {
					if tr.Events == 1000 {
						site.Invariants.Violate("two-leaders", "made up by the test")
					}
				}
				watch(name, site, tr)
			}
		}
	}}))
}
