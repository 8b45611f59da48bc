package broker

import (
	"fmt"
	"strings"
	"testing"

	"weir/node/broker/subs"
	"weir/node/event"
	"weir/spec/gate"
)

// TestLargeInterestIsAnnouncedInBatches begins a session with a server whose client has subscribed to very much. Queued all at once, that
// would exceed what may wait for a peer, and end every new session.
func TestLargeInterestIsAnnouncedInBatches(t *testing.T) {
	gate.Only(t, "builds a large state")

	const patternBytes = 4000
	const count = 3 * initialInterestBytesMax / patternBytes
	pattern := func(i int) string { return fmt.Sprintf("%07d", i) + strings.Repeat("q", patternBytes-7) }
	w := newInterestNetwork()
	w.open("a", true)
	w.open("b", true)
	a, b := w.servers["a"], w.servers["b"]
	for i := range count {
		a.routes.Subscribe(&subs.Sub{Receiver: a, Pattern: pattern(i)})
	}
	w.link(a, b)

	var out event.Outputs
	a.table.Flush(&out)
	queued := 0
	for _, o := range out.Peers {
		queued += len(o.Frames)
		b.table.Receive(b.table.Get(a.id), o.Frames, 1)
	}
	if queued > initialInterestBytesMax+2*patternBytes {
		t.Errorf("%d bytes are queued before the other server has taken any, want about %d", queued, initialInterestBytesMax)
	}

	w.drain()
	for i := range count {
		if b.routes.Match([]byte(pattern(i))).Empty() {
			t.Fatalf("subscription %d of %d was never announced", i, count)
		}
	}
}
