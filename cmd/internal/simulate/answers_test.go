package simulate

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"weir/sim/question"
)

func TestStallThatTheEndCutsOffIsALowerBound(t *testing.T) {
	const plan = `
servers: 1
duration: %s
clients: [{publish: A, every: 1s, timeout: 1s}]
faults: [{at: 1500ms, power_cut: 1, for: 7s}]`

	for duration, want := range map[string]string{
		"9s":  `dead connection to server 1.*ping_interval: 2m.*longest stall +at least \d.*raise duration\.\n.*shorter ping_interval`,
		"20s": `dead connection to server 1.*goes on after a stall.*longest stall +\d`,
	} {
		file := filepath.Join(t.TempDir(), "plan.yaml")
		if err := os.WriteFile(file, fmt.Appendf(nil, plan, duration), 0o644); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		if code := Main(Options{Plan: file, Replay: "0"}, &out); code != 0 || !regexp.MustCompile("(?s)"+want).MatchString(out.String()) {
			t.Errorf("with a duration of %s, the exit code is %d, and the output should match %s:\n%s", duration, code, want, &out)
		}
	}
}

func TestMedianIsALowerBoundOnlyIfALongerRunCouldRaiseIt(t *testing.T) {
	for cutOff, want := range []string{atLeast, atLeast, ""} {
		var a answers
		for value := range 3 {
			a.add(0, &question.Answer{Figures: [][]question.Figure{{{Value: int64(value), AtLeast: value == cutOff}}}})
		}
		if ofMedian, ofWorst := a.qualifiers(0, 0, 1); ofMedian != want || ofWorst != atLeast {
			t.Errorf("with the value %d cut off, the median has %q and the worst value %q", cutOff, ofMedian, ofWorst)
		}
	}
}
