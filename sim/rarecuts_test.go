package sim

import (
	"strings"
	"testing"

	"weir/disk/memfs"
	"weir/sim/trace"
	"weir/sim/world"
)

// The next sync makes up for a single missing sync of the log, so only a cut between the two can tell.
func TestACutAfterARareConditionFindsASingleMissingSync(t *testing.T) {
	const rareSync = 150
	run := func(skipsSync, cuts bool) *Result {
		var syncs, firings uint64
		return Run(busyPlan(1), Options{Watch: func(w *world.World, _ *trace.Trace) {
			if cuts {
				world.CutAfterRareConditions(w, &firings)
			}
			w.Disk(0).OnOp(func(op memfs.Op) {
				if op.Kind != memfs.OpSync || !strings.Contains(op.Name, "/wal/") || strings.HasSuffix(op.Name, "/mark") {
					return
				}
				if syncs++; syncs != rareSync {
					return
				}
				firings++
				if skipsSync {
					w.Disk(0).Inject(memfs.Fault{On: memfs.OpSync, Times: 1, Lie: true})
				}
			})
		}})
	}

	plain, sound := run(false, false), run(false, true)
	if more := sound.Trace.Tally.TrialCuts - plain.Trace.Tally.TrialCuts; sound.Class() != "" || sound.Hash != plain.Hash || more != 1 {
		t.Errorf("%d more cuts have changed the hash from %x to %x, and found %+v", more, plain.Hash, sound.Hash, sound.Findings)
	}
	if r := run(true, true); r.Class() != "not-durable" || !strings.Contains(r.Findings[0].Detail, "rare condition") {
		t.Errorf("without the sync, the findings are %+v", r.Findings)
	}
}
