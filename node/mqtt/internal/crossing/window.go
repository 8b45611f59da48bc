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
// 32 kB/s * 0.6 s = 19 kB. On a fast link, the window reaches mqtt.LeafWindowBytesMax after a few round trips.

const (
	// delayTarget is how long the window may delay other traffic.
	delayTarget = 500 * time.Millisecond
	// growthMax is how many times the window may exceed what one round trip has carried. A modem may pass a short burst
	// at once.
	growthMax = 4
	// decayDivisor lets an ack that comes in time shrink the window by an eighth at most.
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
	// bytes is the size that resize has last computed.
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
//
// A position is a number within a run, which names one sequence of numbers. An ack for a run that was not sent here
// covers nothing: it may belong to an earlier queue, whose numbers mean other messages.
func (w *Window) Settle(through marks.Position, now int64) (number uint64) {
	// The ack covers the messages up to the last that has its run and at most its number, including earlier ones of
	// other runs.
	count := 0
	for i := 0; i < len(w.inFlight) && w.inFlight[i].at.Number <= through.Number; i++ {
		if w.inFlight[i].at.Run == through.Run {
			count = i + 1
		}
	}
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

// resize computes the window from one measurement: carried bytes were acknowledged while one message took its round
// trip.
func (w *Window) resize(carried int64, took time.Duration) {
	if w.shortestTrip == 0 || took < w.shortestTrip {
		w.shortestTrip = took
	}

	// At the measured rate, the link carries carriedInTarget within the delay that we allow ourselves.
	target := w.shortestTrip + delayTarget
	carriedInTarget := carried * int64(target/time.Microsecond) / int64(took/time.Microsecond)
	fitting := min(carriedInTarget, growthMax*carried+mqtt.LeafWindowBytesMin)
	if took <= target {
		// The sender may just have had little to send, so the window falls slowly.
		fitting = max(fitting, w.bytes-w.bytes/decayDivisor)
	}
	w.bytes = min(fitting, mqtt.LeafWindowBytesMax)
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
