package repair

import (
	"testing"
	"time"
)

func TestScrubRestsUntilTheNextPassOrASignOfDamage(t *testing.T) {
	const group, reads = catalog + 1, 8 + 1 // the blocks and the checkpoint
	w := newWorld()
	s := w.servers[0]
	s.replicas[group] = &fakeReplica{id: 1, leader: 1, blocks: 8, blockBytes: 8 << 20}
	s.repairer.Watch(group)
	expectPasses := func(after time.Duration, want int) {
		t.Helper()
		for end := w.now + int64(after); w.now < end; w.setNow(w.now + ScrubNanos) {
			s.repairer.Scrub()
			w.deliver()
		}
		if int(s.tickets) != want*reads {
			t.Fatalf("%d reads after %v, want %d", s.tickets, time.Duration(w.now), want*reads)
		}
	}

	expectPasses(time.Hour, 1)
	expectPasses(10*time.Minute, 2)
	s.repairer.Suspect(group)
	expectPasses(10*time.Minute, 4)
}
