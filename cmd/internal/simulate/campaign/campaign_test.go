package campaign

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"weir/sim"
	"weir/sim/fuzz"
	"weir/sim/plan"
	"weir/spec/gate"
	"weir/spec/soak"
)

func TestMain(m *testing.M) {
	switch os.Args[len(os.Args)-1] {
	case "worker":
		must(0, Serve(os.Stdin, os.Stdout))
	case "dying-worker":
		must(0, Serve(strings.NewReader(""), os.Stdout))
	default:
		m.Run()
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func options(t *testing.T, worker string, runs uint64) Options {
	return Options{Dir: t.TempDir(), Plans: plan.Options{Nodes: 1}, From: 1, Runs: runs, Worker: []string{os.Args[0], worker}, Out: io.Discard}
}

func TestResumedCampaignEqualsAnUninterruptedOne(t *testing.T) {
	gate.Only(t, "simulates many runs")

	whole, halves := options(t, "worker", 6), options(t, "worker", 3)
	for _, o := range []Options{whole, halves, halves} {
		if _, _, err := Run(t.Context(), o); err != nil {
			t.Fatal(err)
		}
	}
	a, b := must(load(&whole)), must(load(&halves))
	if a.Total() != b.Total() || a.Curve() != b.Curve() || a.Virtual != b.Virtual || b.Origins[fuzz.OfNovelty].Runs == 0 {
		t.Errorf("uninterrupted: %v %v; resumed: %v %v", a.Origins, a.Samples, b.Origins, b.Samples)
	}
	halves.Plans.Nodes = 3
	if _, _, err := Run(t.Context(), halves); err == nil {
		t.Error("a campaign was resumed with other flags")
	}
}

func TestFailureIsKeptAndMutatedNext(t *testing.T) {
	o := options(t, "worker", 2)
	o.Plans.Plant, o.ShrinkRuns = "compacts-early", 5 // This plant needs no build of its own.
	for o.From < 100 && sim.Run(plan.Generate(o.From, o.Plans), sim.Options{}).Class() == "" {
		o.From++
	}
	if _, failed, err := Run(t.Context(), o); failed == 0 || err != nil {
		t.Fatalf("%d runs failed, error %v", failed, err)
	}
	s := must(load(&o))
	f := s.Failures[0]
	kept := must(plan.Decode(must(os.ReadFile(filepath.Join(o.Dir, failuresDir, f.Name+".json")))))
	if got := sim.Run(kept, sim.Options{}).Class(); got != f.Class || s.Origins[fuzz.OfFailure].Runs != 1 {
		t.Errorf("the kept plan gives %q, want %q; runs: %v", got, f.Class, s.Origins)
	}
	if page := string(must(os.ReadFile(filepath.Join(o.Dir, ReportFile)))); !strings.Contains(page, f.Name+".json") {
		t.Errorf("the report does not name the plan:\n%s", page)
	}
}

func TestDeadWorkerIsAFindingAndIsReplaced(t *testing.T) {
	o := options(t, "dying-worker", examplesMax+1)
	if _, failed, err := Run(t.Context(), o); failed != examplesMax+1 || err != nil || len(must(load(&o)).Failures) != examplesMax {
		t.Errorf("%d runs failed, error %v", failed, err)
	}
}

// TestCountersOfThisGoVersion fails if Go changes the format of its counters. Each round resumes from the files of the earlier ones.
func TestCountersOfThisGoVersion(t *testing.T) {
	soak.Only(t, soak.Builds)
	dir := t.TempDir()
	program := filepath.Join(dir, "branches.exe")
	if out, err := exec.Command("go", "build", "-covermode=atomic", "-o", program, "./testdata/branches").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for i, branch := range []string{"left", "left", "right"} {
		got := must((&codeCoverage{dir: dir}).add(must(exec.Command(program, branch).Output())))
		if want := []int{3, 0, 1}[i]; got != want {
			t.Errorf("run %d reached %d new blocks, want %d", i, got, want)
		}
	}
}
