package gate

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
)

type recorder struct{ logged, skipped string }

func (*recorder) Helper() {}

func (r *recorder) Logf(format string, args ...any) { r.logged = fmt.Sprintf(format, args...) }

func (r *recorder) Skipf(format string, args ...any) { r.skipped = fmt.Sprintf(format, args...) }

// setRunFlag gives -run a value until the test ends.
func setRunFlag(t *testing.T, pattern string) {
	run := flag.Lookup("test.run").Value
	before := run.String()
	t.Cleanup(func() { run.Set(before) })
	if err := run.Set(pattern); err != nil {
		t.Fatal(err)
	}
}

func TestSelectedTestsRun(t *testing.T) {
	setRunFlag(t, "TestLong")

	var r recorder
	Only(&r, "is long")
	if r.skipped != "" {
		t.Errorf("a selected test is skipped: %s", r.skipped)
	}
	if got := Sample(&r, 60); got != 60 {
		t.Errorf("a selected test tries %d of 60 cases", got)
	}
}

func TestASampleIsATenthRoundedUp(t *testing.T) {
	setRunFlag(t, "")

	for _, test := range []struct{ cases, want uint64 }{{1, 1}, {10, 1}, {11, 2}, {2000, 200}} {
		if got := Sample(&recorder{}, test.cases); got != test.want {
			t.Errorf("the sample of %d cases has %d, want %d", test.cases, got, test.want)
		}
	}
}

// If the script looked for another text, `make test` would not say how many tests it has left to the gate.
func TestTheGateFindsSkippedTests(t *testing.T) {
	script, err := os.ReadFile("../../.ci/gotest")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(script), "\ngate_notice='")
	wanted, _, _ := strings.Cut(rest, "'")

	setRunFlag(t, "")
	var r recorder
	Only(&r, "is long")
	Sample(&r, 60)
	for _, message := range []string{r.skipped, r.logged} {
		if wanted == "" || !strings.Contains(message, wanted) {
			t.Errorf(".ci/gotest looks for %q, and a long test says %q", wanted, message)
		}
	}
}
