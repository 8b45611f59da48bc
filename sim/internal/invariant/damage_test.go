package invariant

import (
	"io/fs"
	"os"
	"strings"
	"testing"

	"weir/sim/internal/plan"
)

type stillWorld struct{}

func (stillWorld) Now() int64                  { return 0 }
func (stillWorld) RecordHealth(*HealthHistory) {}

func twoMonitors() (ch *Checker, first, second *Monitor) {
	ch = New(&plan.Plan{Nodes: 2}, nil, stillWorld{})
	return ch, ch.Add(&Machine{Gen: 1}), ch.Add(&Machine{Index: 1, Gen: 1})
}

func TestDamageNeedsACauseOnTheServerThatReportsIt(t *testing.T) {
	const local, received = "Data of stream S is damaged on the disk", "A snapshot of stream S cannot be installed: corrupt record"
	for _, c := range []struct {
		line                  string
		here, there, violates bool
	}{
		{line: local, violates: true},
		{line: local, there: true, violates: true},
		{line: local, here: true},
		{line: received, violates: true},
		{line: received, there: true},
		{line: "This server's copy of stream S may have messages that the cluster lacks", violates: true},
		{line: "A snapshot of stream S cannot be installed: no space left on device"},
	} {
		ch, here, there := twoMonitors()
		here.Rotten, there.Rotten = c.here, c.there
		here.Logged(c.line)
		if v := ch.Violated(); (v != nil) != c.violates {
			t.Errorf("%+v: the violation is %v", c, v)
		}
	}
}

// A message that is reworded would silently escape the judge.
func TestServerHasThePhrasesOfDamageReports(t *testing.T) {
	var source strings.Builder
	root := os.DirFS("../../..")
	for _, dir := range []string{"node/multiraft", "node/replica", "disk/record"} {
		err := fs.WalkDir(root, dir, func(name string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
				return err
			}
			text, err := fs.ReadFile(root, name)
			for line := range strings.Lines(string(text)) {
				code, _, _ := strings.Cut(line, "//")
				source.WriteString(code)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}

	for _, report := range damageReports {
		for _, phrase := range report.phrases {
			if !strings.Contains(source.String(), phrase) {
				t.Errorf("no message of the server has %q; update damageReports", phrase)
			}
		}
	}
}
