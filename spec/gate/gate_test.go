package gate

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
)

type recorder struct{ skipped string }

func (*recorder) Helper() {}

func (r *recorder) Skipf(format string, args ...any) { r.skipped = fmt.Sprintf(format, args...) }

// skipMessage returns the message of Only under a value of -run, or "" if it does not skip.
func skipMessage(t *testing.T, pattern string) string {
	run := flag.Lookup("test.run").Value
	defer run.Set(run.String())
	if err := run.Set(pattern); err != nil {
		t.Fatal(err)
	}

	var r recorder
	Only(&r, "is long")
	return r.skipped
}

func TestSelectedTestsRun(t *testing.T) {
	if message := skipMessage(t, "TestLong"); message != "" {
		t.Errorf("a selected test is skipped: %s", message)
	}
}

// If the script looked for another text, the gate would pass without the long tests.
func TestTheGateFindsSkippedTests(t *testing.T) {
	script, err := os.ReadFile("../../.ci/gate")
	if err != nil {
		t.Fatal(err)
	}

	_, rest, _ := strings.Cut(string(script), "\nnotice='")
	wanted, _, _ := strings.Cut(rest, "'")
	if message := skipMessage(t, ""); wanted == "" || !strings.Contains(message, wanted) {
		t.Errorf(".ci/gate looks for %q, and a skipped test says %q", wanted, message)
	}
}
