package faultgen_test

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"weir/sim/weirtest"
	"weir/sim/weirtest/faultgen"
)

// secret is an input that always prints alike.
type secret struct{ n *int }

func (secret) GoString() string { return "secret" }

const child = "FAULTGEN_CHILD"

// runAsChild runs the test again in a process of its own, in which the variable child is set, and returns the output.
func runAsChild(t *testing.T, flags ...string) (string, error) {
	command := exec.CommandContext(t.Context(), os.Args[0], append(flags, "-test.run=^"+t.Name()+"$", "-rapid.seed=1")...)
	command.Env = append(os.Environ(), child+"=1", "TMPDIR="+t.TempDir()) // for the timelines of failed tests
	out, err := command.CombinedOutput()
	return string(out), err
}

// failingCheck runs a property that fails in a process of its own, and returns the output. Each case that runs prints a line.
func failingCheck(t *testing.T, fails func(n int) bool) string {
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

	out, err := runAsChild(t, "-rapid.checks=100", "-rapid.shrinktime=5m")
	if err == nil {
		t.Fatalf("the property passed:\n%s", out)
	}
	return out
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

func TestCheckFailsIfNoFaultBegins(t *testing.T) {
	if testing.Short() {
		t.Skip("starts a process")
	}
	atOnce := weirtest.Schedule{{Kind: weirtest.Pause}}
	for name, property := range map[string]func(*weirtest.Cluster){ // order-free: subtests
		"no_play":    func(*weirtest.Cluster) { time.Sleep(during) },
		"play_last":  func(c *weirtest.Cluster) { time.Sleep(during); c.Play(atOnce) },
		"heal_first": func(c *weirtest.Cluster) { c.Play(atOnce); c.Heal(); time.Sleep(during) },
	} {
		t.Run(name, func(t *testing.T) {
			if os.Getenv(child) != "" {
				faultgen.Check(t, 1, during, rapid.Just(0), func(_ faultgen.T, c *weirtest.Cluster, _ weirtest.Schedule, _ int) { property(c) })
			} else if out, err := runAsChild(t); err == nil || !strings.Contains(out, "no fault began in any of the") {
				t.Errorf("got %v:\n%s", err, out)
			}
		})
	}
}

func TestCheckSaysWhetherFaultsMetMessages(t *testing.T) {
	if testing.Short() {
		t.Skip("starts a process")
	}
	if os.Getenv(child) != "" {
		for _, messages := range []int{0, 10} {
			faultgen.Check(t, 1, during, rapid.Just(messages), func(_ faultgen.T, c *weirtest.Cluster, faults weirtest.Schedule, n int) {
				nc := c.Connect()
				c.Play(faults)
				defer time.Sleep(during)
				for range n {
					_, _ = nc.Request("$JS.API.INFO", nil, during/10) // faults are in force
				}
			})
		}
		return
	}

	out, err := runAsChild(t, "-test.v", "-rapid.checks=10")
	want := regexp.MustCompile(`(?s)faultgen: no fault met a message.*faultgen: [1-9]\d* of \d+ faults met a message`)
	if err != nil || !want.MatchString(out) {
		t.Errorf("got %v:\n%s", err, out)
	}
}
