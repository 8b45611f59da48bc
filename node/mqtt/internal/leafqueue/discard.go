package leafqueue

import (
	"fmt"

	"weir/model/mqtt"
	"weir/node/event"
	"weir/node/mqtt/internal/crossing"
)

// This file handles a queued MQTT message that its leaf connection (a link) does not admit, because the link's
// permissions deny the subject or the message exceeds max_payload.
//
// A queue fills while its link is down, and an operator may narrow the link's permissions meanwhile. Suppose that the
// messages 7 to 9 are queued, and that the subject of 8 is now denied. Acknowledgements are cumulative, so if 8 were
// just left out, it might stay in the queue for ever. Instead, its position crosses without its content, and is
// acknowledged like any other. If the message is a real loss, the ack says so, and the sender's queue counts it as
// dropped.

// discard removes the message from an item that the link does not admit. The sender and the receiver both call it. The
// item keeps its position, so that it is still acknowledged and leaves the sender's queue.
func (l *link) discard(it *crossing.Item) {
	if mustReportLoss(it) {
		it.Forbidden = true // asks the sender's queue to count the message as dropped
		if !l.logged.discard {
			l.logged.discard = true
			l.server.Step.Log(event.Warn, fmt.Sprintf("MQTT session %.256q of account %q discards queued messages that its leaf connection "+
				"does not admit, beginning with %.256q; check the permissions of that connection", l.conn.Session(), l.account.name, it.Subject))
		}
	}
	it.Message = mqtt.Message{}
}

// mustReportLoss reports whether discarding an item counts as a loss.
//
// While a link is up, each message is also published across it as an ordinary NATS message. The link refuses that one
// as it would any NATS message, and a second report would add nothing. So only a message that may have waited in the
// queue during an outage counts.
func mustReportLoss(it *crossing.Item) bool {
	if it.HasNoMessage() || !it.HasPosition() {
		return false // nothing is lost, or the message was in no queue
	}
	if it.Flags.Has(mqtt.ResentRetained) {
		return false // it was sent only in case the far end lacks it
	}
	// The flag DelayedByOutage is cleared on the current retained message of a topic. So we cannot tell whether a
	// retained message has waited, and report it to be safe.
	return it.Flags.Has(mqtt.DelayedByOutage) || it.Retain
}
