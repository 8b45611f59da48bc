package leafqueue

import (
	"fmt"

	"weir/model/mqtt"
	"weir/node/event"
	"weir/node/mqtt/internal/crossing"
)

// This file handles a queued MQTT message that the permissions or limits of its leaf connection (a link) do not admit.
//
// A queue fills while its link is down, and an operator may narrow the link's permissions meanwhile. Suppose that the
// messages 7 to 9 are queued, and that the subject of 8 is now denied. Acknowledgements are cumulative, so if 8 were
// just left out, it might stay in the queue for ever. Instead, its position crosses without its content, and is
// acknowledged like any other. The ack says how many such messages it covers, so that the sender's queue can count them
// as dropped.

// discard removes the message from an item that the link's permissions or limits do not admit, in either direction. The
// item keeps its position, so that it is still acknowledged and leaves the sender's queue.
func (l *link) discard(it *crossing.Item) {
	if isUnnoticedLoss(it) {
		it.Forbidden = true // the sender's queue counts a drop
		if !l.logged.discard {
			l.logged.discard = true
			l.server.Step.Log(event.Warn, fmt.Sprintf("MQTT session %.256q of account %q discards queued messages that its leaf connection "+
				"does not admit, beginning with %.256q; check the permissions of that connection", l.conn.Session(), l.account.name, it.Subject))
		}
	}
	it.Message = mqtt.Message{}
}

// isUnnoticedLoss reports whether discarding an item has to be reported. While a link is up, each message also crosses
// as an ordinary NATS message, whose refusal has been noticed already. So only a message that may have waited out an
// outage counts.
func isUnnoticedLoss(it *crossing.Item) bool {
	if it.HasNoMessage() || !it.HasPosition() {
		return false // nothing is lost, or the message was in no queue
	}
	if it.Flags.Has(mqtt.ResentRetained) {
		return false // it was sent only in case the far end lacks it
	}
	// The present retained message of a topic never has DelayedByOutage, however long it has waited.
	return it.Flags.Has(mqtt.DelayedByOutage) || it.Retain
}
