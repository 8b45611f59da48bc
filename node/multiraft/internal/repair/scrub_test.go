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

func TestSkippedScrubDoesNotCountAsClean(t *testing.T) {
	const skipped, other = catalog + 1, catalog + 2
	w := newWorld()
	s := w.servers[0]
	s.replicas[skipped] = &fakeReplica{id: 1, leader: 1, blocks: 2}
	s.replicas[other] = &fakeReplica{id: 1, leader: 1, blocks: 2, blockBytes: 64 << 20} // enough for a rest of two hours
	health := s.repairer.Watch(skipped)
	s.repairer.Watch(other)
	scrubFor := func(d time.Duration) {
		for end := w.now + int64(d); w.now < end; w.setNow(w.now + ScrubNanos) {
			s.repairer.Scrub()
			w.deliver()
		}
	}

	health.note(damageFound, nil)
	s.replicas[skipped].replaying = true
	if scrubFor(time.Minute); health.State() != Damaged {
		t.Errorf("the replica is %v, although none of its blocks was read", health.State())
	}

	s.replicas[skipped].replaying = false
	if scrubFor(time.Minute); health.State() != Healthy {
		t.Errorf("the replica is still %v: the scrub rests after a pass that has skipped it", health.State())
	}
}

func TestScrubReadsTheSameBytesInATurnWhateverTheSizeOfTheBlocks(t *testing.T) {
	const group = catalog + 1
	for blockBytes, readsPerTurn := range map[int]int{8 << 20: 1, 1 << 20: 8, 256 << 10: 32, 100: 128} {
		w := newWorld()
		s := w.servers[0]
		s.replicas[group] = &fakeReplica{id: 1, leader: 1, blocks: 1000, blockBytes: blockBytes}
		s.repairer.Watch(group)
		for turn := 1; turn <= 3; turn++ {
			s.repairer.Scrub()
			w.deliver()
			if int(s.tickets) != turn*readsPerTurn {
				t.Errorf("%d turns have read %d blocks of %d bytes, want %d", turn, s.tickets, blockBytes, turn*readsPerTurn)
			}
		}
	}
}
