package mirror

import (
	"testing"
	"time"

	"weir/model/rules"
	"weir/spec/gate"
)

// The route is idle for one round trip in each round, so only long rounds keep up with a publisher that nearly fills it.
func TestCopySkipsNothingOverADistantRoute(t *testing.T) {
	gate.Only(t, "copies 32 MiB")
	const (
		size = 16 << 10
		// The route needs transferTime for a message, so the publisher uses four fifths of it.
		transferTime    = 8 * time.Millisecond
		publishInterval = 10 * time.Millisecond
	)
	for _, roundTrip := range []time.Duration{100 * time.Millisecond, 200 * time.Millisecond} {
		w := newWorld()
		w.createAt(rules.Latest, 1, `{"name":"O","subjects":["o"],"max_msgs":250}`)
		m := w.createAt(rules.Latest, 2, plainMirror)
		w.server(2).unreadable = true // it has no replica of the origin

		published := 0
		for elapsed := time.Duration(0); elapsed < 10*time.Second; {
			w.exchange()
			took := roundTrip + time.Duration(len(m.done))*transferTime
			elapsed += took

			due := int(elapsed / publishInterval)
			w.store(due-published, size)
			published = due
			w.step.Mono += int64(took)
			w.apply(m)
		}

		w.settle()
		if len(m.stored) != published {
			t.Errorf("with a round trip of %v, the mirror holds %d of %d messages", roundTrip, len(m.stored), published)
		}
	}
}

// Publishers wait for the disk behind the rounds of all mirrors, so a fast sync alone must not enlarge a round.
func TestBacklogMakesNoLongQueueAtAFastDisk(t *testing.T) {
	const size = 64 << 10
	w := newWorld()
	w.createAt(rules.Latest, 1, plainOrigin)
	m := w.createAt(rules.Latest, 0, plainMirror)
	w.store(catchUpBytes*3/2/size, size)

	// The first sync records the origin, and the second shows how fast the disk is.
	w.lead("M", 1)
	w.sync(time.Millisecond)
	w.sync(time.Millisecond)
	w.exchange()

	// The first response of a round is outside its window, and the last may end beyond it.
	const bound = catchUpBytes + 2*BytesMax
	if got := len(m.done) * size; got < catchUpBytes || got > bound {
		t.Errorf("%d bytes wait for the disk, want %d to %d", got, catchUpBytes, bound)
	}
}
