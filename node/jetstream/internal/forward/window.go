package forward

import (
	"cmp"
	"math"
	"time"

	"weir/node/jetstream/internal/pacing"
	"weir/spec/assert"
)

// A window is kept small, because the requests of other clients wait behind it, and a change of leader waits for it to come back. So it
// follows a shorter delay than that of a mirror, and leaves out the distance: only what a probe takes longer than the fastest counts.
var windowSize = pacing.Controller{Smallest: windowBytesMin, Largest: windowBytesMax, Size: 1 << 20, Delay: 200 * time.Millisecond}

const (
	windowBytesMin = 256 << 10
	windowBytesMax = 8 << 20
	// ceilingBytesMin keeps the probes few, however many windows share the memory.
	ceilingBytesMin = 16 << 10
	// A window yields to another server only if its own probes are delayed by contendedNanos, or one thin route would slow down all.
	contendedNanos = int64(10e6)
)

// probesPerWindow is the number of probes in a full window, so that sending goes on while the first is answered.
const probesPerWindow = 4

// window is the flow control for the publishes that a server passes to the leader of one stream. Probes travel between them, and the leader
// answers each when its log has room for what came before. The zero value is a window of the smallest size.
type window struct {
	// Positions in the bytes passed so far. Invariant: confirmed <= probed <= sent.
	sent, probed, confirmed uint64
	growth                  uint64 // the size beyond windowBytesMin
	ceiling                 uint64 // its part of the memory budget; 0: no bound
	fastestNanos            int64  // the shortest time that a probe took; 0 before the first
}

func (w *window) size() uint64 {
	return min(windowBytesMin+w.growth, cmp.Or(w.ceiling, windowBytesMax))
}

// probing reports whether the answer to a probe is due.
func (w *window) probing() bool { return w.confirmed < w.probed }

// full reports whether publishes must wait for that answer.
func (w *window) full() bool { return w.probing() && w.sent-w.confirmed >= w.size() }

// add counts a publish, and reports whether a probe must follow it.
func (w *window) add(bytes int) (probe bool) {
	w.sent += uint64(bytes)
	if w.sent-w.probed < w.size()/probesPerWindow {
		return false
	}
	w.probed = w.sent
	return true
}

// confirm handles the answer to the probe at a position.
func (w *window) confirm(position uint64, tookNanos int64, yield bool) {
	assert.True(position <= w.probed, "answered <= probed", position, w.probed)
	if position <= w.confirmed {
		return
	}

	if w.fastestNanos == 0 || tookNanos < w.fastestNanos {
		w.fastestNanos = tookNanos
	}
	delay := tookNanos - w.fastestNanos
	if yield && delay > contendedNanos {
		delay = math.MaxInt64
	}

	// A probe stands for its part of a round. Those behind it will not show the growth yet, so a round at most doubles the window.
	size := int64(windowBytesMin + w.growth)
	next := min(int64(windowSize.Next(int(size), time.Duration(delay), w.full())), 2*size)
	part := min(int64(position-w.confirmed), size)
	w.growth = uint64(next + (size-next)*(size-part)/size - windowBytesMin)
	w.confirmed = position
}

// restart begins anew for another leader. Answers to earlier probes are ignored. It keeps some of its size, or the clients of that leader
// would have its log to themselves while the window grows again.
func (w *window) restart() {
	*w = window{sent: w.sent, probed: w.sent, confirmed: w.sent, growth: min(w.growth, 3*windowBytesMin)}
}
