package oracle_test

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"weir/model/command"
	"weir/model/rules"
	"weir/model/stream"
)

// TestSkipsAgreeWithOracle is TestMachineAgreesWithOracle for streams that skip sequences. A server lets only a restore do that, but a skip
// at any moment meets more states.
func TestSkipsAgreeWithOracle(t *testing.T) {
	starts := []func(*rapid.T) *machineRun{startMachine, startSchedules, startExtensions, startCounters, startKeys, startCopies, startCredit, startFull}
	rapid.Check(sampled(t), short(func(t *rapid.T) *machineRun {
		r := starts[rapid.IntRange(0, len(starts)-1).Draw(t, "start")](t)
		r.raiseTo(oneOf(t, "version", rules.Latest, rules.Latest, rules.Latest, rules.Version(rules.RestoresSkipSequences-1)))
		r.often = append(r.often, slices.Repeat([]string{"skip"}, 6)...)
		return r
	}))
}

func (r *machineRun) skip() {
	if r.config.Mirror != nil {
		return
	}
	floor := r.oracle.Last + oneOf[uint64](r.t, "floor", 0, 1, 2, 3, 9, 1100, stream.SeqMax+1)
	want := ""
	switch {
	case r.oracle.SkipSequences(floor):
	case r.oracle.Version.Has(rules.RestoresSkipSequences):
		want = `error 10062 "restore failed: the archive skips more sequences than a stream has"`
	default:
		want = `error 10062 "restore failed: the stream has not adopted the cluster's new version yet; restore it again"`
	}
	r.do(command.SkipSequencesArgs{Floor: floor}.Command(), fmt.Sprint("skip to ", floor), want)
}
