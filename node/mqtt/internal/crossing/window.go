package crossing

import (
	"time"

	"weir/model/marks"
	"weir/model/mqtt"
)

// Whatever a sender has under way stands before all other traffic of the connection. So its window holds only what the connection has
// lately carried in one round trip and half a second. At 32 kB/s and a round trip of 100 ms that is 19 kB, and on a fast connection it is
// mqtt.LeafWindowBytesMax after a few round trips.

const (
	// delayTarget is how long the window may delay other traffic.
	delayTarget = 500 * time.Millisecond
	// growthMax is how many times the window may exceed what one round trip has carried. A modem may pass a short burst at once.
	growthMax = 4
)

// Window follows the messages that a sender has under way. The zero value is ready to use.
type Window struct {
	sent []sentMessage
	// settledBytes is the size of all that have been acknowledged. shortest is the shortest time that an ack has taken, or 0.
	settledBytes int64
	shortest     time.Duration
	bytes        int64
}

type sentMessage struct {
	at    marks.Position
	bytes int64
	// sentAt is a monotonic time, and settledBytes was Window.settledBytes then.
	sentAt, settledBytes int64
}

// Sent notes a message with so many bytes of header and payload.
func (w *Window) Sent(at marks.Position, bytes int, now int64) {
	w.sent = append(w.sent, sentMessage{at: at, bytes: int64(bytes) + mqtt.LeafDeliveryOverhead, sentAt: now, settledBytes: w.settledBytes})
}

// Settle handles an ack. It returns the number of the last message that the ack covers, or 0 if it covers none that is under way. An ack
// for a run that was not sent here covers nothing: it may belong to an earlier queue, whose numbers mean other messages.
func (w *Window) Settle(through marks.Position, now int64) (number uint64) {
	count := 0
	for i := 0; i < len(w.sent) && w.sent[i].at.Number <= through.Number; i++ {
		if w.sent[i].at.Run == through.Run {
			count = i + 1
		}
	}
	if count == 0 {
		return 0
	}

	for i := range count {
		w.settledBytes += w.sent[i].bytes
	}
	last := w.sent[count-1]
	if w.sent = w.sent[count:]; len(w.sent) == 0 {
		w.sent = nil
	}
	w.resize(w.settledBytes-last.settledBytes, max(time.Duration(now-last.sentAt), time.Microsecond))
	return last.at.Number
}

// resize follows a round trip in which so many bytes were acknowledged.
func (w *Window) resize(carried int64, took time.Duration) {
	if w.shortest == 0 || took < w.shortest {
		w.shortest = took
	}

	target := w.shortest + delayTarget
	fitting := min(carried*int64(target/time.Microsecond)/int64(took/time.Microsecond), growthMax*carried+mqtt.LeafWindowBytesMin)
	if took <= target {
		// The sender may just have had little to send, so the window falls slowly.
		fitting = max(fitting, w.bytes-w.bytes/8)
	}
	w.bytes = min(fitting, mqtt.LeafWindowBytesMax)
}

// Bytes returns the size that the window should have.
func (w *Window) Bytes() int { return int(max(w.bytes, mqtt.LeafWindowBytesMin)) }
