package integration

import (
	"strings"
	"testing"

	"weir/model/stream"
	"weir/spec/gate"
	"weir/transport/peerwire"
)

// Until the upgrade is finalized, moving such a list writes all keys to the log, so a fleet that is moved at once would stall the leader.
func TestLongListsOfNatsJSTakeTurnsToBeMoved(t *testing.T) {
	gate.Only(t, "stores many messages")

	const keys = 2 * stream.LocalSelectedMax
	b := newListedBucket(&lockstep{cluster: newClusterOf(t, 3, holdAtOldest)}, "KV_B", `,"max_msgs_per_subject":2`)
	b.fill(keys)

	readers := make([]*caller, 4)
	for i := range readers {
		readers[i] = b.openStored("last_per_subject", natsJSKeysOptions)
	}
	b.drops = func(_, _ int, f *peerwire.Frame) bool { return f.Kind == peerwire.Response || f.Kind == peerwire.Msg }
	for _, reader := range readers {
		b.readFor(reader, 1)
	}
	b.kill(b.leader)
	b.drops = nil

	served := 0
	for tick := 0; served < len(readers); tick++ {
		before := served
		b.run(1)
		for _, reader := range readers {
			if strings.Contains(reader.rig.read(reader.id), "MSG $KV.B.1 ") {
				served++
			}
		}
		if served-before == len(readers) || tick == 100 {
			t.Fatalf("%d lists have begun before tick %d, and %d after it", before, tick, served)
		}
	}
}
