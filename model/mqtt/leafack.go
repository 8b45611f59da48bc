package mqtt

import "slices"

// This file deletes the messages of a leaf queue once they are acknowledged. A leaf queue keeps MQTT messages for the
// system at the far end of a leaf connection (a link).
//
// The messages that have been sent are called deliveries. They are numbered, and stay in the queue's window until the
// far end has committed them. An acknowledgement is cumulative: with the deliveries 7, 8 and 9 in the window, an
// acknowledgement of 8 deletes 7 and 8, and makes room for the next waiting messages.

// acknowledgeThrough applies the operation AckLeaf. The deliveries up to ack.AckedThrough are never sent again.
func (q *leafQueue) acknowledgeThrough(ack *LeafArgs) {
	q.session.markChanged()
	settled := q.session.window.EndThrough(ack.AckedThrough)
	q.rememberLastRetained(settled)

	// A message that the permissions of the link forbid is acknowledged too, or it would stop the link for ever. Each
	// such message is reported as lost.
	for range min(ack.ForbiddenCount, uint64(len(settled))) {
		q.session.noteDrop(NotPermitted)
	}

	// The server with the link measures the link's speed, and proposes a size for the window.
	windowBytes := min(max(ack.WindowBytes, LeafWindowBytesMin), LeafWindowBytesMax)
	q.session.window.Resize(leafWindowDeliveries, windowBytes)
	q.advance() // refills the window
	q.overtakeSlowStreamsIfDue()
	if q.session.queue.Len() == 0 {
		q.handleNothingWaiting()
	}
}

// rememberLastRetained records the position of the last retained message among the acknowledged deliveries. If the far
// end later reports a lower position, it has lost data, and is sent all retained messages again.
func (q *leafQueue) rememberLastRetained(settled []Delivery) {
	for i := range settled {
		if d := &settled[i]; d.Retain {
			q.resend.lastAcked = q.position(d)
		}
	}
}

// handleNothingWaiting is called when an acknowledgement leaves no message waiting for the window.
func (q *leafQueue) handleNothingWaiting() {
	q.session.queue.Shrink()
	// bestEffortCount estimates how many messages an outage would drop. Only the deliveries are left to count.
	q.bestEffortCount = min(q.bestEffortCount, uint64(len(q.session.window.Deliveries())))
	q.resendRetained() // the retained messages that the far end lacks are queued one portion at a time
}

// HasUnackedThrough reports whether a leaf queue still has a message that was stored at or before seq, and that the far
// end has not acknowledged. Of the messages that wait, it looks only at the first.
func (s *Session) HasUnackedThrough(seq uint64) bool {
	firstWaits := s.queue.Len() > 0 && s.queue.Front().Seq <= seq
	return firstWaits || slices.ContainsFunc(s.window.Deliveries(), func(d Delivery) bool { return d.Seq <= seq })
}
