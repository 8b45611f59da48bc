package faultgen

import (
	"reflect"
	"strings"
	"sync"
	"testing"

	"pgregory.net/rapid"

	"weir/sim/weirtest"
)

// Case is one case of a property. When a property fails, Check prints a test that passes the counterexample to Replay.
type Case struct {
	// Subtest names the subtest that calls Check, without the name of the test. It is empty if the test itself does.
	Subtest string
	// Skip is the number of earlier calls of Check in that test.
	Skip int
	// Seed is the seed of the cluster.
	Seed uint64
	// Input is the input of the property. A map[string]any may stand for a struct, a []any for a slice or an array, a list of pairs for a map,
	// and a value for a pointer to it. So a case can also hold types that are private to a function or a package.
	Input any
	// Faults is the schedule that the property plays.
	Faults weirtest.Schedule
}

// Replay calls a test that uses Check, and makes Check run only the given case, in virtual time and with its seed. The property, its servers
// and its options are those of the test, so the case fails exactly as it did when Check found it. Other calls of Check in the test do nothing.
// Replay fails if the test never reaches the call that the case names.
func Replay(t *testing.T, test func(*testing.T), c Case) {
	t.Helper()
	r := &replay{Case: c, name: t.Name()}
	replays.Store(r.name, r)
	t.Cleanup(func() { // it waits for parallel subtests
		replays.Delete(r.name)
		if !r.ran && !t.Failed() && !t.Skipped() {
			t.Errorf("faultgen: the case did not run, because the test has no call of Check for Subtest %q and Skip %d", c.Subtest, c.Skip)
		}
	})
	test(t)
}

// replay is a call of Replay whose test runs.
type replay struct {
	Case
	name string // of the test
	ran  bool
}

// replays holds a *replay by the name of its test, and checks the number of calls of Check by *testing.T.
var replays, checks sync.Map

// replayOf returns the call of Replay within which a test runs, or nil.
func replayOf(t *testing.T) *replay {
	for name := t.Name(); name != ""; name = name[:max(strings.LastIndexByte(name, '/'), 0)] {
		if r, ok := replays.Load(name); ok {
			return r.(*replay)
		}
	}
	return nil
}

// countCheck counts a call of Check, and returns the number of earlier ones in the same test.
func countCheck(t *testing.T) int {
	earlier, known := checks.LoadOrStore(t, 0)
	if !known {
		t.Cleanup(func() { checks.Delete(t) })
	}
	checks.Store(t, earlier.(int)+1)
	return earlier.(int)
}

// replayCase runs the case of a replay, if it is meant for this call of Check.
func replayCase[V any](t *testing.T, r *replay, earlierChecks int, run func(*rapid.T, V) outcome) {
	t.Helper()
	if t.Name() != strings.TrimSuffix(r.name+"/"+r.Subtest, "/") || earlierChecks != r.Skip {
		return
	}
	r.ran = true
	var input V
	if err := assign(reflect.ValueOf(&input).Elem(), r.Input); err != nil {
		t.Fatalf("faultgen: the Input of the case does not fit the property: %v", err)
	}

	// This is the only way to get a rapid.T for a single run.
	rapid.MakeFuzz(func(rt *rapid.T) {
		rt.Helper()
		result := run(rt, input)
		if result.standstill != nil {
			rt.Fatalf("faultgen: %v", result.standstill)
		}
		if result.failure != nil {
			panic(result.failure)
		}
	})(t, nil)
}
