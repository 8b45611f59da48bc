package snap

import (
	"strings"
	"testing"

	"weir/node/multiraft/internal/repair"
)

// A group that keeps applying entries never stands still, and the receiver would give up before the comparison ends.
func TestComparisonInABusyGroupEndsBeforeTheReceiverGivesUp(t *testing.T) {
	outcomes := []struct {
		standing repair.Standing
		want     string
	}{
		{repair.Unconfirmed, "1 tells Raft how 2 took it: true"},
		{repair.Contradicted, "1 reports that group 7 is undecided"},
	}
	for _, c := range outcomes {
		w, s := outrunningWorld()
		leader := w.servers[0]
		leader.standing = c.standing
		s.replicas[7].index = 5
		w.offerAfter(0)

		began := w.now
		for len(leader.transfers.sendings) > 0 && w.now-began < IdleNanos {
			leader.replicas[7].index++
			w.tick(1e9)
		}
		if story := w.show(); w.now-began != comparisonNanos || !strings.Contains(story, c.want) {
			t.Errorf("%v: want %q after %d ns, got after %d ns:\n%s", c.standing, c.want, comparisonNanos, w.now-began, story)
		}
	}
}
