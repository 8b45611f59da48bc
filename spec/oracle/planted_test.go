package oracle_test

import (
	"runtime"
	"testing"

	"pgregory.net/rapid"

	"weir/sim/plants"
)

// verdict stands in for the test of a check that is meant to fail.
type verdict struct {
	testing.TB
	failed bool
}

func (v *verdict) Helper()               {}
func (v *verdict) Name() string          { return "planted" }
func (v *verdict) Logf(string, ...any)   {}
func (v *verdict) Log(...any)            {}
func (v *verdict) Errorf(string, ...any) { v.failed = true }
func (v *verdict) Error(...any)          { v.failed = true }
func (v *verdict) Fail()                 { v.failed = true }
func (v *verdict) Failed() bool          { return v.failed }
func (v *verdict) Fatalf(string, ...any) { v.FailNow() }
func (v *verdict) Fatal(...any)          { v.FailNow() }

func (v *verdict) FailNow() {
	v.failed = true
	runtime.Goexit()
}

// TestPlantedFaultsAreFound proves that the comparison of machine and oracle is able to fail.
func TestPlantedFaultsAreFound(t *testing.T) {
	// Eight times the usual number of runs: a fault that this many do not find is as good as hidden.
	setFlag(t, "rapid.shrinktime", "0s")
	setFlag(t, "rapid.checks", 16000)
	// Some faults show only in certain kinds of sequences.
	special := map[string]func(*rapid.T) *machineRun{
		"counter-keeps-failed-batch": startCounters, "schedule-fires-again": startSchedules, "schedule-fires-missed-times": startSchedules,
		"dead-letter-dropped": startExtensions, "order-lost-at-restart": startExtensions, "nak-skips-backoff": startExtensions,
		"dedup-forgets-newer": startKeys, "last-per-subject-skips": startKeys,
	}
	for _, plant := range []string{
		"counter-keeps-failed-batch", "schedule-fires-again", "schedule-fires-missed-times",
		"lost-dedup", "loose-per-subject", "marks-twice", "ends-early", "half-batch", "apply-twice", "removed-on-delivery",
		"interest-race", "unwanted-kept", "ack-floor-ahead", "ack-all-leaves-last", "dedup-forgets-newer", "purge-keeps-one-more",
		"release-costs-a-delivery", "rollup-leaves-one", "pending-counts-twice", "last-per-subject-skips", "rollup-skips-others",
		"dead-letter-dropped", "order-lost-at-restart", "nak-skips-backoff",
	} {
		plants.Put(t, plant)
		run := special[plant]
		if run == nil {
			run = startMachine
		}
		v, sequences := &verdict{}, 0
		done := make(chan struct{})
		go func() {
			defer close(done)
			rapid.Check(v, func(t *rapid.T) {
				if !v.failed {
					sequences++
				}
				short(run)(t)
			})
		}()
		<-done
		if !v.failed {
			t.Errorf("not found: %s", plant)
		}
		t.Logf("%s: found after about %d sequences", plant, sequences)
	}
}
