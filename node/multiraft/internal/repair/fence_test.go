package repair

import (
	"errors"
	"testing"
)

// The bound counts only the replicas that were outvoted, because only those are always quarantined.
func TestOnlyOutvotedReplicasUseUpTheRebuilds(t *testing.T) {
	const group = 16
	w := newWorld()
	w.group(group, []uint64{1, 2, 3})
	r := w.servers[2].repairer
	staysStopped := func(why error) bool {
		h := r.Watch(group)
		r.Fence(group, why)
		return errors.Is(h.Cause(), ErrNotRebuilt)
	}

	for i := range rebuildsMax {
		if staysStopped(errDisk) || staysStopped(errOutvoted) {
			t.Fatalf("the replica stays stopped after %d rebuilds", i)
		}
	}
	if staysStopped(errDisk) {
		t.Error("a replica with a disk error stays stopped")
	}
	if !staysStopped(errOutvoted) || !r.groups[group].Diverged() {
		t.Errorf("beyond the bound, the cause is %v", r.groups[group].Cause())
	}
}
