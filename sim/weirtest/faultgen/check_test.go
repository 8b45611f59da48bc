package faultgen_test

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"weir/sim/weirtest"
	"weir/sim/weirtest/faultgen"
)

// secret is an input that always prints alike.
type secret struct{ n *int }

func (secret) GoString() string { return "secret" }

// failingCheck runs a property that fails in a process of its own, and returns the output. Each case that runs prints a line.
func failingCheck(t *testing.T, fails func(n int) bool) string {
	const child = "FAULTGEN_CHILD"
	if testing.Short() {
		t.Skip("starts a process")
	}
	if os.Getenv(child) != "" {
		inputs := rapid.Map(rapid.IntRange(0, 20), func(n int) secret { return secret{&n} })
		faultgen.Check(t, 1, during, inputs, func(t faultgen.T, _ *weirtest.Cluster, faults weirtest.Schedule, input secret) {
			n := *input.n
			*input.n = 0
			fmt.Printf("ran %d with %d faults\n", n, len(faults))
			if fails(n) {
				t.Fatalf("%d is too large", n)
			}
		})
		t.SkipNow()
	}

	command := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-rapid.seed=1", "-rapid.checks=100", "-rapid.shrinktime=5m")
	command.Env = append(os.Environ(), child+"=1")
	out, err := command.CombinedOutput()
	if err == nil {
		t.Fatalf("the property passed:\n%s", out)
	}
	return string(out)
}

func TestCheckTellsInputsApartAndConfirmsTheCounterexample(t *testing.T) {
	out := failingCheck(t, func(n int) bool { return n >= 7 })
	for _, want := range []string{"tests: 7 is too large", "ran 7 with 0 faults\n--- FAIL", "weirtest: seed 0, seconds since the start"} {
		if !strings.Contains(out, want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
	if runs := strings.Count(out, "ran "); runs > 60 {
		t.Errorf("%d cases ran, so results were not remembered", runs)
	}
}

func TestCheckReportsACounterexampleThatDoesNotFailAgain(t *testing.T) {
	out := failingCheck(t, func(int) bool { return !t.Failed() })
	if !strings.Contains(out, "passed when it ran again") {
		t.Errorf("the output does not mention it:\n%s", out)
	}
}
