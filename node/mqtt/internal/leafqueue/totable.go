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
//
// Messages at QoS 0 need no commit, so most of them bypass the table's log. Neither kind of message may overtake the
// other. So a batch waits for the earlier messages at QoS 0, and receiver.qos0 makes later ones wait for the batch
// (qos0receive.go). A message at QoS 0 may also be part of a batch. It has no position, and is offered only once.

// offerToTable submits the next batch of messages to the session table. The receiver is the incoming half of one leaf
// connection.
func (r *receiver) offerToTable() {
	a := r.link.account
	now := a.server.Step.Mono
	if !r.toTable.Due(now) {
		return
	}
	if !a.maySubmitMessages() {
		a.wakeWhenUnblocked(r.link) // offerToTable is called again when that may have changed
		return
	}

	// Messages at QoS 0 that have been waiting for the previous batch go ahead of this one (qos0receive.go).
	r.qos0.commitDelayed(a)
	r.toTable.Offer(now, a.server.batches.newID(), func(it *crossing.Item, batchID uint64) {
		op := mqtt.Op{
			Kind:            mqtt.PublishFromLink,
			Message:         it.Message,
			Envelope:        it.LinkEnvelope,
			SkipsSharedSubs: it.SkipsSharedSubs,
		}
		r.handle.submitOffer(&op, batchID)
		r.qos0.noteSubmitted(it, a.gateway.Ops.LastSubmitted(), now)
	})
}

// maySubmitMessages reports whether messages from links may be submitted to the account's session table now.
func (a *Account) maySubmitMessages() bool {
	// The gateway is this server's client of the table. It calls all messages from outside the account imports, whether
	// they come from a link or from another account.
	if !a.gateway.HasRoomForImports() {
		return false // too many operations are unconfirmed
	}
	if a.isCreatingQueue() {
		return false // the new queue must not miss the messages
	}
	// Earlier messages at QoS 0 go to the other servers directly. They must have arrived, or the log could overtake
	// them.
	qos0HasArrived := a.imports.Flushed()
	return qos0HasArrived
}

// isCreatingQueue reports whether the queue of one of the account's links is being created, for which publishers are
// paused.
func (a *Account) isCreatingQueue() bool { return a.gateway.Pauses.Active() }

// publishConfirmed handles the table's outcome for one message, which may be a refusal.
func (r *receiver) publishConfirmed(op *mqtt.Op, result gateway.Result) {
	l := r.link
	l.schedule()
	batchID := result.CorrelationID // crossing.NoBatch, except for the last message with a position in its batch
	if result.Outcome == mqtt.Refused {
		r.publishRefused(op, batchID)
		r.releaseQoS0IfDue()
		return
	}

	// The table has taken the message, now or earlier.
	if batchID != crossing.NoBatch {
		r.toTable.Succeeded(batchID, l.server.Step.Mono)
	}
	r.releaseQoS0IfDue()
	r.exportToImporters(op, result)
}

// publishRefused handles a PublishFromLink for which the table has had no room. Step.Reached tells the operator which
// limit is the cause.
func (r *receiver) publishRefused(op *mqtt.Op, batchID uint64) {
	step, account := r.link.server.Step, r.link.account.name
	switch {
	case r.toTable.Awaits(batchID):
		// The messages of the batch stay unacknowledged, and are offered again after a pause.
		step.Reached(limits.MQTTState, account)
		retryAt := step.Mono + int64(gateway.WatchInterval)
		r.toTable.Rewind(retryAt)
	case !op.Envelope.HasPosition():
		step.Reached(limits.MQTTImports, account) // a message at QoS 0 never has a batch id, and is dropped
	default:
		// The table also refuses the rest of this batch, so the first case handles it. Or the batch is already given
		// up.
	}
}
