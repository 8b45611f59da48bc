//go:build unix

package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"weir/cmd/internal/simulate"
	"weir/sim"
	"weir/sim/explorer"
	"weir/sim/plan"
	"weir/sim/schema"
	"weir/sim/trace"
	"weir/spec/browser"
	"weir/spec/soak"
)

// reader is a browser in front of a site.
type reader struct {
	*browser.Tab
	url, functions string
	visits         int
	// download holds the simulator back while it is locked.
	download sync.RWMutex
}

// open loads the page anew, as a reload or a copied link does.
func (r *reader) open(address string) {
	r.visits++
	r.Open(fmt.Sprintf("%s/?%d%s", r.url, r.visits, address))
}

// do runs statements that use testdata/reader.js, when the page has settled.
func (r *reader) do(statements string, args ...string) string {
	return r.Run("async (...args) => {"+r.functions+"await settled();"+statements+"}", args...)
}

func (r *reader) checkReload(t *testing.T) {
	t.Helper()
	const moment = `return shown() + " at " + $("clock").textContent`
	before := r.do(`press("ArrowLeft"); await settled();` + moment)
	r.open(r.do(`return link()`))
	if after := r.do(moment); after != before {
		t.Errorf("the page showed %q, and shows %q after a reload", before, after)
	}
}

// replayed runs a seed as the command line does, and returns the hash that it prints.
func replayed(t *testing.T, o simulate.Options) string {
	t.Helper()
	var out strings.Builder
	o.Swarm = true
	code := simulate.Main(o, &out)
	found := regexp.MustCompile(`(?s)with (\d+) faults?\..* (\d+) faults, .* hash (\w+)`).FindStringSubmatch(out.String())
	if code != 0 || found == nil || found[1] != found[2] {
		t.Fatalf("exit code %d, or not one count of faults:\n%s", code, &out)
	}
	return found[3]
}

// findSeed returns the first seed, from a given one on, whose plan and run are suitable.
func findSeed(t *testing.T, from uint64, nodes int, suits func(*plan.Plan) bool, shows func(*trace.Trace) bool) simulate.Options {
	for seed := from; seed-from < 500; seed++ {
		p := plan.Generate(seed, plan.Options{Nodes: nodes, Swarm: true})
		if suits(p) && shows(sim.Run(p, sim.Options{Keep: true}).Trace) {
			return simulate.Options{Replay: strconv.FormatUint(seed, 10), Nodes: nodes}
		}
	}
	t.Fatalf("no seed from %d on is suitable", from)
	return simulate.Options{}
}

func listsNoFault(p *plan.Plan) bool { return len(p.Faults) == 0 }

func hasFewScenarios(p *plan.Plan) bool { return len(schema.ScenariosOf(p)) < 8 }

func cutsPower(tr *trace.Trace) bool {
	return tr.Tally.Faults[schema.FaultCrash] > 0 && !slices.ContainsFunc(tr.Records, func(r trace.Record) bool { return r.Code == trace.Site })
}

// mentions returns a condition for runs in which each text occurs.
func mentions(texts ...string) func(*trace.Trace) bool {
	return func(tr *trace.Trace) bool {
		return !slices.ContainsFunc(texts, func(text string) bool {
			return !slices.ContainsFunc(tr.Records, func(r trace.Record) bool { return strings.Contains(r.Text, text) })
		})
	}
}

// The site takes long to build and to load, so all checks share one site and one browser, and each begins where the last has ended.
func TestChromiumShowsTheRunThatItNames(t *testing.T) {
	soak.Only(t, soak.Builds)
	r := &reader{Tab: browser.Start(t)}
	functions, err := os.ReadFile("testdata/reader.js")
	if err != nil {
		t.Fatal(err)
	}
	r.functions = string(functions)

	dir, scripted := t.TempDir(), findSeed(t, 0, 1, listsNoFault, cutsPower)
	scripted.Site = dir
	recorded := "Seed " + scripted.Replay + ": " + replayed(t, scripted)
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		if strings.HasSuffix(request.URL.Path, explorer.SimulatorFile) {
			r.download.RLock()
			defer r.download.RUnlock()
		}
		http.FileServer(http.Dir(dir)).ServeHTTP(w, request)
	}))
	t.Cleanup(web.Close)
	r.url = web.URL
	r.Emulate(browser.Desktop, "light")

	checkLoading(r)
	checkRecordedSeed(r, recorded)
	checkControls(r)
	checkTypedSeeds(t, r)
	checkCrashOfCheckpoint(r)
	checkEdits(t, r)
	checkMenusOfFaults(r)
	checkBadAddresses(r)
	for _, lesson := range explorer.Lessons() {
		r.do(`await travel(() => { location.hash = args[0] }); expect("without the rule", $("verdict").className, "verdict wrong")`, lesson.Name)
		r.checkReload(t)
		r.do(`await click("With the rule"); expect("with the rule", $("verdict").textContent, /^All promises kept/)`)
		r.checkReload(t)
	}
}

func checkLoading(r *reader) {
	r.download.Lock()
	defer r.download.Unlock()
	r.open("#lessons")
	r.do(`
		for (const key of ["Escape", "ArrowRight", " "]) press(key);
		expect("controls beside the start page", visible("button, input, select, [tabindex]").filter(c => !c.closest("#start")).length, 0);

		visible("#start button")[0].click();
		await new Promise(requestAnimationFrame);
		expect("during the download", $("verdict").textContent, /^Loading/);
		press("ArrowRight");`)
}

func checkRecordedSeed(r *reader, recorded string) {
	r.do(`
		await travel(() => { location.hash = "" });
		expect("the run of the site", shown(), args[0]);
		expect("tabs", visible("[role=tab]").map(tab => tab.textContent).join(), "State,Events,Change it");
		expect("faults", current.page.run.faults.map(f => f.text).join(), /power cut: server 1/);

		await click("All lessons");
		await click("1. ");
		await click("Next lesson");
		for (let i = 0; i < 3; i++) await travel(() => history.back());
		expect("after going back", shown(), args[0]);`, recorded)
}

func checkControls(r *reader) {
	r.do(`
		const { page } = current, { view, run } = page;
		expect("a seed that passes opens before its end", view.time < run.end, true);
		press("End");
		await click("Play");
		expect("Play starts again", view.time < run.end && page.playing, true);
		await click("Pause");

		for (const [button, direction] of [["›", 1], ["‹", -1]]) {
			page.go(1);
			const time = run.at[run.at.length >> 1] + 1;
			page.seek(time);
			await click(button);
			const next = run.at.filter((at, i) => tells(run.code[i]) && Math.sign(at - time) === direction).at(direction > 0 ? 0 : -1);
			expect("the step " + button, view.time, next);
		}

		type("#search", "starts");
		const found = $("events").querySelector(".hint").textContent;
		await click("Change it");
		await click("Run it");
		await click("Events");
		expect("the search", found, /^\d+ of \d+ events/);
		expect("the search after a rerun", $("events").querySelector(".hint").textContent, found);`)
}

func checkTypedSeeds(t *testing.T, r *reader) {
	// Both seeds compress, which must give the same bytes in a browser. JavaScript would round the second seed.
	backsUp, compressesStream := mentions("S2sTwO"), mentions(`"compression":"s2"`)
	for _, o := range []simulate.Options{findSeed(t, 0, 3, hasFewScenarios, backsUp), findSeed(t, 1<<63+1, 1, hasFewScenarios, compressesStream)} {
		r.do(`
			await click("Change it");
			type("[name=seed]", args[0]);
			type("[name=servers]", args[1]);
			const said = [];
			new MutationObserver(changes => said.push(...changes.map(c => c.addedNodes[0]?.textContent))).observe($("verdict"), { childList: true });
			await click("Run the seed");
			expect("progress", said.includes("Running … 2,000 events"), current.page.raw.count >= 2000);
			expect("a typed seed", shown(), new RegExp("^Seed " + args[0] + "( on 3 servers)?: " + args[2]));`, o.Replay, strconv.Itoa(o.Nodes), replayed(t, o))
	}
	r.checkReload(t)
	r.do(`
		const { hash } = current.page.run;
		await editText(text => text);
		expect("the same text", current.page.run.hash, hash);
		await editText(text => text.replace(/"seed": \d+/, '"seed": 4242'));
		expect("another seed in the text", $("title").textContent, /^Seed \d{19}, changed$/);`)
}

func checkCrashOfCheckpoint(r *reader) {
	r.do(`
		await travel(() => { location.hash = "compacts-early" });
		const { faults, lives, harm } = current.page.run, red = harm.steps.at(-1);
		expect("the power cut", faults.map(f => [f.at, f.end]).join(), [lives[0][0].to, lives[0][1].from].join());
		await click("With the rule");
		expect("the red operation with the rule", current.page.run.calls.find(c => c.call === red.call).text, /: message \d+$/);`)
}

func checkEdits(t *testing.T, r *reader) {
	r.do(`
		await travel(() => { location.hash = "ack-before-commit" });
		await click("Change it");
		for (const field of visible(".plan input")) {
			expect("the unit", field.parentElement.textContent, / ms$/);
			expect("all digits of " + field.value, field.scrollWidth <= field.clientWidth, true);
		}
		type(".plan input", "1290");
		await click("Lesson");
		await click("With the rule");
		expect("an edit that had not been run", current.page.run.faults[0].at, 1290 * MS);
		expect("the planted bug", current.page.run.plan.plant, undefined);
		await click("Without the rule");
		expect("an edit that has been run", current.page.run.faults[0].at, 1290 * MS);
		expect("the planted bug", current.page.run.plan.plant, "ack-before-commit");`)
	r.checkReload(t)
	r.do(`
		const [before, address] = [shown(), runAddress()];
		await editText(text => text.replace('"v": 1', '"v": 99'));
		expect("a bad plan", $("lab").querySelector("output").textContent, /cannot be run: invalid plan: version 99/);
		expect("the run after a bad plan", shown() + runAddress(), before + address);
		await click("As it was");
		expect("as it was", runAddress(), "ack-before-commit");

		await editText(text => JSON.stringify({ ...JSON.parse(text), plant: undefined, rebirths: [{ name: "AGAIN", count: 2, at_ms: 1000 }] }));
		expect("streams of one name", [...$("group").options].map(o => o.text).filter(name => name.startsWith("AGAIN")).join(), "AGAIN (1 of 2),AGAIN (2 of 2)");
		type("#search", "leads again (2 of 2)");
		expect("their events", current.page.list.found.length > 0, true);`)
}

func checkMenusOfFaults(r *reader) {
	r.do(`
		await travel(() => { location.hash = "compacts-early" });
		await click("Change it");
		const plan = visible(".plan")[0], fault = () => JSON.stringify(JSON.parse($("lab").querySelector("textarea").value).faults[0]);
		const before = fault();
		type("[aria-label='Kind of fault']", "kill");
		expect("the trigger of a kill", plan.innerText.includes("on: save"), false);
		type("[aria-label='Kind of fault']", "power cut");
		expect("the fault with its first kind again", fault(), before);

		await travel(() => { location.hash = "ack-before-commit" });
		const faults = [{ nodes: 5 }, { leads: 1 }, { nodes: 2, leads: 16 }].map(target => ({ at_ms: 1300, dur_ms: 20, kind: "pause", ...target }));
		await editText(text => JSON.stringify({ ...JSON.parse(text), faults }));
		expect("targets", visible("[aria-label=Server]").map(menu => menu.value).join("; "), "servers 1, 3; leader of the catalog; server 2 and the leader");`)
}

func checkBadAddresses(r *reader) {
	r.do(`
		const good = runAddress(), packed = async text => {
			const stream = new Blob([text]).stream().pipeThrough(new CompressionStream("gzip"));
			return encodeURIComponent(btoa(String.fromCharCode(...new Uint8Array(await new Response(stream).arrayBuffer()))));
		};
		for (const [address, want] of [
			["<img src=x>", /no lesson “<img src”/],
			["seed=abc", /a seed is a whole number/],
			["seed=18446744073709551616", /a seed is a whole number from 0/],
			["seed=1&servers=10", /from 1 to 9 servers/],
			["own-clock&rule=maybe", /rule=on/],
			[good.slice(0, -8), /incomplete or damaged/],
			["plan=" + await packed("null"), /a plan is a JSON object/],
			["plan=" + await packed('{"v": 1, "plant": "<b>"}'), /invalid plan/],
			["plan=" + await packed(" ".repeat(5e6)), /too large/],
			["plan=" + "A".repeat(6e5), /too large/],
		]) {
			await travel(() => { location.hash = address });
			const [alert] = visible("[role=alert]");
			expect(address.slice(0, 30), alert?.textContent, want);
			expect("elements in the message", alert.childElementCount, 0);
		}`)
}
