package simulate

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"weir/sim/plan"
	"weir/sim/plants"
	"weir/sim/schema"
	"weir/spec/gate"
	"weir/spec/soak"
)

func run(t *testing.T, o Options) (string, int) {
	t.Helper()
	var out bytes.Buffer
	code := Main(o, &out)
	return out.String(), code
}

func TestSweepEndsWithTheLineThatScriptsReadAndAgreesOnAnyNumberOfProcessors(t *testing.T) {
	gate.Only(t, "simulates many runs")

	seeds := soak.Cases(3, 6)
	o := Options{Nodes: 1, Seeds: seeds, From: 3, Procs: 1, Swarm: true, Hash: true, Twice: true}
	one, code := run(t, o)
	if code != 0 || !strings.HasSuffix(one, fmt.Sprintf("\n%d passed, 0 failed\n", seeds)) {
		t.Fatalf("exit code %d: %s", code, one)
	}
	o.Procs = 3
	three, _ := run(t, o)
	hashes := regexp.MustCompile(`(?m)^\d+ [0-9a-f]{16}$`)
	a, b := hashes.FindAllString(one, -1), hashes.FindAllString(three, -1)
	if uint64(len(a)) != seeds || strings.Join(a, "|") != strings.Join(b, "|") {
		t.Fatalf("hashes on one and on three processors:\n%v\n%v", a, b)
	}
}

func TestPlantIsCaught(t *testing.T) {
	out, code := run(t, Options{Seeds: 100, Procs: 2, Plant: "compacts-early", Swarm: true})
	if code != 0 || !regexp.MustCompile(`\ncaught by seed \d+\n$`).MatchString(out) {
		t.Fatalf("exit code %d: %s", code, out)
	}
	if out, code := run(t, Options{Seeds: 0, Plant: "compacts-early"}); code != 1 || out != "not caught\n" {
		t.Fatalf("exit code %d: %s", code, out)
	}
}

// The manual shows this command, which needs no build with planted bugs.
func TestShrunkPlantIsPrintedAsACounterexample(t *testing.T) {
	dir := t.TempDir()
	out, code := run(t, Options{Seeds: 100, Plant: "skips-fsync", Shrink: true, Swarm: true, Dir: dir})
	timeline := regexp.MustCompile(`(?s)\nCounterexample with 1 server:\n.*s  client .*publish.*loses power.*s  VIOLATION  acknowledged-lost: .*\ncaught by seed \d+\n$`)
	if code != 0 || !timeline.MatchString(out) {
		t.Fatalf("exit code %d: %s", code, out)
	}

	file := regexp.MustCompile(`--replay (.*\.json)\n`).FindStringSubmatch(out)[1]
	if out, code := run(t, Options{Replay: file}); code != 1 || !strings.HasPrefix(out, "acknowledged-lost") {
		t.Errorf("the replay has exit code %d: %s", code, out)
	}
}

func TestPlantedBuildOutsideACheckoutSaysSo(t *testing.T) {
	if plants.Built {
		t.Skip("this build has the planted bugs already")
	}
	t.Chdir(t.TempDir())
	if out, code := run(t, Options{Plant: "lost-dedup"}); code != 2 || !strings.Contains(out, "inside a checkout of Weir") {
		t.Errorf("exit code %d: %s", code, out)
	}
}

func TestFailingSeedIsNamedKeptAndReplayed(t *testing.T) {
	// A plan that fails comes from a planted fault; the sweep without --plant must report it like any failure.
	dir := t.TempDir()
	file := filepath.Join(dir, "plan.json")
	failing := uint64(0)
	for {
		p := plan.Generate(failing, plan.Options{Plant: "compacts-early", Swarm: true})
		if err := os.WriteFile(file, p.Encode(), 0o644); err != nil {
			t.Fatal(err)
		}
		if _, code := run(t, Options{Replay: file}); code == 1 {
			break
		}
		failing++
	}
	trace, page := filepath.Join(dir, "trace.json"), filepath.Join(dir, "page.html")
	out, code := run(t, Options{Replay: file, Trace: trace, HTML: page})
	if code != 1 || !strings.HasSuffix(out, "0 passed, 1 failed\n") {
		t.Fatalf("exit code %d: %s", code, out)
	}
	for _, name := range []string{trace, page} {
		if info, err := os.Stat(name); err != nil || info.Size() == 0 {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestWrongArgumentsAreRefused(t *testing.T) {
	for name, o := range map[string]Options{
		"cluster": {Nodes: 30, Seeds: 1}, "plant": {Plant: "no-such-fault"}, "file": {Replay: "no-such-file.json"},
	} {
		if out, code := run(t, o); code != 2 || out == "" {
			t.Errorf("%s: exit code %d: %s", name, code, out)
		}
	}
}

func TestPlantsAreListedByName(t *testing.T) {
	out, code := run(t, Options{ListPlants: true})
	if code != 0 || !regexp.MustCompile(`^([a-z-]+ +[a-z][^\n]+\n){50,}$`).MatchString(out) {
		t.Fatalf("exit code %d: %s", code, out)
	}
}

func TestEverySimulatedPlantNamesSeedsThatExist(t *testing.T) {
	for _, p := range plants.All() {
		if p.Checker == byTests || p.Checker == byCrashes || p.Missing != "" {
			continue
		}
		o := Options{Swarm: true}
		o.aimAt(&p)
		if o.Scenario == "" && o.Profile == "" && p.Ordinary {
			t.Errorf("%s names no scenario, profile or directed plans", p.Name)
		}
		if o.Profile != "" && !slices.Contains(schema.Profiles(o.Nodes), o.Profile) {
			t.Errorf("%s: there is no profile %q for %d servers", p.Name, o.Profile, o.Nodes)
		}
		if err := checkScenario(&o); err != nil {
			t.Errorf("%s: %v", p.Name, err)
		}
	}
}

func TestFlagsOverrideTheSeedsOfAPlant(t *testing.T) {
	p := plants.Plant{Name: "p", Nodes: 3, Scenario: "reload", Profile: "reads"}
	for want, o := range map[string]Options{
		"--nodes 3 --profile reads --scenario reload": {},
		"--nodes 3 --scenario ttl":                    {Scenario: "ttl"},
		"--nodes 3 --profile calm":                    {Profile: "calm"},
		"--nodes 5":                                   {Nodes: 5},
	} {
		o.Swarm = true
		o.aimAt(&p)
		if got := command(&o, 7); got != "weir sim --replay 7 --plant p "+want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

func TestSurveyEndsAtTheFirstCatchOrWithTheBudget(t *testing.T) {
	gate.Only(t, "simulates whole runs")

	o := Options{Plant: knownPlant, From: 1000, Seeds: 500, Swarm: true}
	p, _ := plants.Find("compacts-early")
	if r := surveyPlant(&o, &p); r.caught != 1 || r.first != o.From+r.seeds-1 {
		t.Errorf("from seed %d: %s", o.From, r.text(&p))
	}

	harmless := plants.Plant{Name: "harmless", Nodes: 1, Profile: "calm", Budget: 3}
	if r := surveyPlant(&o, &harmless); r.caught != 0 || r.seeds != harmless.Budget {
		t.Error(r.text(&harmless))
	}
}

func TestUnknownKeyOfAPlanIsNamed(t *testing.T) {
	right := string(smallPlan(schema.Fault{AtMillis: 3_000, DurMillis: 500, Kind: schema.FaultCrash}).Encode())
	for _, c := range []struct{ name, plan, want string }{
		{name: "no mistake", plan: right},
		{name: "in the plan", plan: strings.Replace(right, `"faults"`, `"fault"`, 1), want: `unknown key "fault"`},
		{name: "in a fault", plan: strings.Replace(right, `"dur_ms"`, `"duration"`, 1), want: `unknown key "duration"`},
	} {
		file := filepath.Join(t.TempDir(), "plan.json")
		if err := os.WriteFile(file, []byte(c.plan), 0o644); err != nil {
			t.Fatal(err)
		}

		_, document, err := load(&Options{Replay: file})
		if err != nil {
			t.Fatal(err)
		}
		// A pipe is empty once it has been read.
		if err := os.Truncate(file, 0); err != nil {
			t.Fatal(err)
		}

		var warning strings.Builder
		warnOfUnknownKey(file, document, &warning)
		if got := warning.String(); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: the warning is %q, want %q", c.name, got, c.want)
		}
	}
}
