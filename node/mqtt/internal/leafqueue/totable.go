package leafqueue

import (
	"weir/model/mqtt"
	"weir/node/internal/limits"
	"weir/node/mqtt/internal/crossing"
	"weir/node/mqtt/internal/gateway"
)

// This file gives the MQTT messages that have arrived over a leaf connection to the session table, the replicated state
// machine that holds the account's MQTT sessions.
//
// Each message becomes one operation, called PublishFromLink, which carries the message's position in the sender's
// queue. The table publishes the message to its subscribers, unless it has taken that position before. The receiver
// submits a whole batch at once, and the outcome of the last message stands for all:
//
//	submitted   outcome of 9       what follows
//	7, 8, 9     Done or Repeated   all three are committed, and may be acknowledged to the sender
//	7, 8, 9     Refused            the table lacks storage; after a pause, 7 is offered again
//
// A crossing.Pipeline (receiver.toTable) keeps the messages until then, and names each batch by an id. Once the table
// has a message, export.go gives it to the accounts that import its subject.

// offerToTable submits the next batch of messages to the session table. The receiver is the incoming half of one leaf
// connection.
func (r *receiver) offerToTable() {
	a := r.link.account
	now := a.server.Step.Mono
	if !r.toTable.Due(now) {
		return
	}
	if !a.maySubmitMessages() {
		a.block(r.link) // the link is flushed again when that may have changed
		return
	}

	// Messages at QoS 0 that have been waiting for the previous batch go ahead of this one (qos0receive.go).
	r.qos0.releaseThroughLog(a)
	r.toTable.Offer(now, a.server.batches.newID(), func(it *crossing.Item, batchID uint64) {
		if it.HasPosition() {
			r.qos0.lastQueuedAt = now
		}
		op := mqtt.Op{
			Kind:            mqtt.PublishFromLink,
			Message:         it.Message,
			Envelope:        it.LinkEnvelope,
			SkipsSharedSubs: it.SkipsSharedSubs,
		}
		r.queue.submitOffer(&op, batchID)
	})
	r.qos0.lastOp = a.gateway.Ops.LastSubmitted()
}

// maySubmitMessages reports whether messages from links may be submitted to the account's session table now.
func (a *Account) maySubmitMessages() bool {
	if !a.gateway.HasRoomForImports() {
		return false // too many operations are unconfirmed
	}
	if a.gateway.Pauses.Active() {
		return false // the queue of a link is being created, and must not miss the messages
	}
	// Earlier messages at QoS 0 go to the other servers directly. They must have arrived, or the log could overtake
	// them.
	return a.imports.Flushed()
}

// publishConfirmed handles the table's outcome for one message.
func (r *receiver) publishConfirmed(op *mqtt.Op, result gateway.Result) {
	l := r.link
	l.schedule()
	batchID := result.CorrelationID // crossing.NoBatch, unless the message was the last of its batch
	if result.Outcome == mqtt.Refused {
		r.publishRefused(op, batchID)
	} else {
		r.toTable.Succeeded(batchID, l.server.Step.Mono) // the table has taken the message, now or earlier
	}
	r.releaseQoS0IfDue()
	r.exportToImporters(op, result)
}

// publishRefused handles a PublishFromLink for which the table has had no room. Once the table has refused a message
// with a position, it refuses the rest of the batch too. So it is enough to rewind for the last message, which has the
// batch id.
func (r *receiver) publishRefused(op *mqtt.Op, batchID uint64) {
	step, account := r.link.server.Step, r.link.account.name
	if r.toTable.Awaits(batchID) {
		// The messages stay unacknowledged, and are offered again.
		step.Reached(limits.MQTTState, account)
		r.toTable.Rewind(step.Mono + int64(gateway.WatchInterval))
	} else if !op.Envelope.HasPosition() {
		step.Reached(limits.MQTTImports, account) // a message at QoS 0 is offered only once, and so it is dropped
	}
}
