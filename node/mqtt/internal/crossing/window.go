package crossing

import (
	"cmp"
	"time"

	"weir/model/marks"
	"weir/model/mqtt"
)

// This file is the flow control for MQTT messages on a leaf connection (a link). The window is the number of bytes that
// the sender may have in flight, which means sent and not yet acknowledged.
//
// The messages that a sender has in flight delay all other traffic on the link, such as requests and PINGs. A window
// that is too large thus stalls a slow link, and one that is too small wastes a fast link. So the window is sized to
// what the link has lately carried in one round trip plus delayTarget. At 32 kB/s and a round trip of 100 ms, that is
// 32 kB/s * 0.6 s = 19 kB. The window begins at its minimum of 16 KiB. On a fast link, it reaches its maximum of 1 MiB
// after a few round trips.
//
// Messages and acks name a position in the sender's queue, which is a run and a number. The queue begins a new run
// after a restart, for example, and its numbers keep rising across runs. With A:7, A:8 and B:9 in flight, an ack for
// B:9 covers all three. An ack for C:9 covers nothing, because the run C may belong to an earlier queue, whose numbers
// mean other messages.

const (
	// delayTarget is how long the window may delay other traffic.
	delayTarget = 500 * time.Millisecond
	// growthMax is how many times the window may exceed what one round trip has carried. A modem may pass a short burst
	// at once, so one measurement can overstate the link's rate by far.
	growthMax = 4
	// decayDivisor limits how fast the window shrinks while acks arrive within the target delay: by an eighth for each.
	decayDivisor = 8
	// fastestByte and slowestByte bound the time that a byte is expected to take, at 256 and at 8 kbit/s.
	fastestByte = time.Second / (32 << 10)
	slowestByte = time.Millisecond
)

// Window tracks the messages that a sender has in flight, matches acks with them, and computes the size of the window.
// The session table enforces that size. The zero value is ready to use.
type Window struct {
	// inFlight are the messages that are sent and not acknowledged, in ascending order of their numbers.
	inFlight []sentMessage
	// ackedBytes is the total size of all messages that have been acknowledged.
	ackedBytes int64
	// shortestTrip is the shortest time that an ack has taken, or 0. It estimates the round trip of the idle link.
	shortestTrip time.Duration
	// bytes is the size that resize has last computed, or 0. The method Bytes raises it to the minimum.
	bytes int64
	// ackedAt is the monotonic time of the last ack that covered a message. perByte is the time that each byte took in
	// the round trip of that message, or 0 before the first ack.
	ackedAt int64
	perByte time.Duration
}

// sentMessage is a message in flight. Its bytes include mqtt.LeafDeliveryOverhead.
type sentMessage struct {
	at    marks.Position
	bytes int64
	// sentAt is the monotonic time at which the message was sent, and ackedBefore is what Window.ackedBytes was then.
	sentAt, ackedBefore int64
}

// Sent notes a message with so many bytes of header and payload.
func (w *Window) Sent(at marks.Position, bytes int, now int64) {
	size := int64(bytes) + mqtt.LeafDeliveryOverhead
	w.inFlight = append(w.inFlight, sentMessage{at: at, bytes: size, sentAt: now, ackedBefore: w.ackedBytes})
}

// Settle handles a cumulative ack, and resizes the window. It returns the number of the last message that the ack
// covers, or 0 if it covers none that is in flight.
func (w *Window) Settle(through marks.Position, now int64) (number uint64) {
	count := w.countCovered(through)
	if count == 0 {
		return 0
	}

	for i := range count {
		w.ackedBytes += w.inFlight[i].bytes
	}
	last := w.inFlight[count-1]
	w.inFlight = w.inFlight[count:]
	if len(w.inFlight) == 0 {
		w.inFlight = nil
	}
	roundTrip := max(time.Duration(now-last.sentAt), time.Microsecond) // resize divides by its microseconds
	carried := w.ackedBytes - last.ackedBefore
	w.ackedAt, w.perByte = now, max(roundTrip/time.Duration(carried), fastestByte)
	w.resize(carried, roundTrip)
	return last.at.Number
}

// countCovered returns how many of the messages in flight an ack covers. It finds the newest message of the ack's run
// whose number the ack has reached. All messages that were sent before that one are covered too, whatever their run.
func (w *Window) countCovered(through marks.Position) (count int) {
	for i, sent := range w.inFlight {
		if sent.at.Number > through.Number {
			break
		}
		if sent.at.Run == through.Run {
			count = i + 1
		}
	}
	return count
}

// resize computes the window from one measurement: carried bytes were acknowledged while one message took its round
// trip.
func (w *Window) resize(carried int64, took time.Duration) {
	if w.shortestTrip == 0 || took < w.shortestTrip {
		w.shortestTrip = took
	}

	// At the measured rate, the link carries carriedInTarget within the delay that we allow ourselves.
	target := w.shortestTrip + delayTarget
	carriedInTarget := carried * int64(target/time.Microsecond) / int64(took/time.Microsecond)

	// Adding the minimum lets the window grow beyond its minimum even if the measurement has only a few bytes.
	growthLimit := growthMax*carried + mqtt.LeafWindowBytesMin
	size := min(carriedInTarget, growthLimit)
	if took <= target {
		// The link is not congested. The sender may just have had little to send, so the window falls slowly.
		decayFloor := w.bytes - w.bytes/decayDivisor
		size = max(size, decayFloor)
	}
	w.bytes = min(size, mqtt.LeafWindowBytesMax)
}

// Bytes returns the size that the window should have.
func (w *Window) Bytes() int { return int(max(w.bytes, mqtt.LeafWindowBytesMin)) }

// Awaited returns the number of messages in flight and, if there are any, two monotonic times. since is when the link
// last made progress: the last ack, or else the sending of the oldest message. due is when that message should have
// crossed. Only a whole message is acknowledged, so a large one on a slow link makes progress that no ack shows.
func (w *Window) Awaited() (messages int, since, due int64) {
	if len(w.inFlight) == 0 {
		return 0, 0, 0
	}
	oldest := &w.inFlight[0]
	since = max(oldest.sentAt, w.ackedAt)
	perByte := min(cmp.Or(w.perByte, slowestByte), slowestByte)
	return len(w.inFlight), since, since + oldest.bytes*int64(perByte)
}
