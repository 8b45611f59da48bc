package leafqueue

import (
	"weir/model/mqtt"
	"weir/model/rules"
	"weir/node/internal/limits"
	"weir/node/mqtt/internal/crossing"
	"weir/node/mqtt/internal/gateway"
	"weir/node/mqtt/internal/imports"
)

// This file gives the MQTT messages that have arrived over a leaf connection to the session table, the replicated state
// machine that holds the account's MQTT sessions.
//
// Each message becomes one operation, called Cross, which carries the message's position in the sender's queue. The
// table publishes the message to its subscribers, unless it has taken that position before. The receiver submits a
// whole batch at once, and the outcome of the last message stands for all:
//
//	submitted            outcome of 9       what follows
//	Cross 7, 8, 9        Done or Repeated   all three are committed, and may be acknowledged to the sender
//	Cross 7, 8, 9        Refused            the table lacks storage; after a pause, 7 is offered again
//
// A crossing.Pipeline (receiver.toTable) keeps the messages until then, and names each batch by a token. Once the table
// has a message, the MQTT clients of accounts that import its subject get it too.

// offerToTable submits the next batch of messages to the session table.
func (r *receiver) offerToTable() {
	a, now := r.end.account, r.end.ends.Step.Mono
	if !r.toTable.Due(now) {
		return
	}
	if !a.maySubmitMessages() {
		a.block(r.end) // the link is flushed again when that may have changed
		return
	}

	// Messages at QoS 0 that have been waiting for the previous batch go ahead of this one (livereceive.go).
	r.live.releaseThroughLog(a)
	r.toTable.Offer(now, a.ends.batches.newToken(), func(it *crossing.Item, token uint64) {
		if it.HasPosition() {
			r.live.lastQueuedAt = now
		}
		r.hold.submitOffer(&mqtt.Op{Kind: mqtt.Cross, Message: it.Message, Crossing: it.Crossing, Unshared: it.Unshared}, token)
	})
	r.live.lastOp = a.gateway.Ops.LastSubmitted()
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

// crossConfirmed handles the outcome of a Cross. The result's Tag is the token of the batch if this was its last
// message, and otherwise crossing.NoToken.
func (r *receiver) crossConfirmed(op *mqtt.Op, result gateway.Result) {
	r.end.schedule()
	if result.Outcome == mqtt.Refused {
		r.crossRefused(op, result.Tag)
	} else {
		r.toTable.Succeeded(result.Tag, r.end.ends.Step.Mono) // the table has taken the message, now or earlier
	}
	r.releaseLiveIfDue()
	r.exportToImporters(op, result)
}

// crossRefused handles a Cross for which the table has had no room. Once the table has refused a message with a
// position, it refuses the rest of the batch too. So it is enough to rewind for the message that has the token.
func (r *receiver) crossRefused(op *mqtt.Op, token uint64) {
	step, account := r.end.ends.Step, r.end.account.name
	if r.toTable.Awaits(token) {
		// The messages stay unacknowledged, and are offered again.
		step.Reached(limits.MQTTState, account)
		r.toTable.Rewind(step.Mono + int64(gateway.WatchInterval))
	} else if hasPosition := op.Crossing.At.Number != 0; !hasPosition {
		step.Reached(limits.MQTTImports, account) // a message at QoS 0 is offered only once, and so it is dropped
	}
}

// releaseLiveIfDue lets the delayed messages at QoS 0 go, once the table has confirmed all messages before them.
func (r *receiver) releaseLiveIfDue() {
	if a := r.end.account; !r.live.awaitsTable(a) {
		r.live.release(a)
	}
}

// exportToImporters gives the message of a confirmed Cross to the MQTT clients of importing accounts, and to the queues
// of their links.
func (r *receiver) exportToImporters(op *mqtt.Op, result gateway.Result) {
	// A repeated message is exported again, because a server may have failed before the importers had it. They skip it
	// if they do.
	isRepeated := result.Outcome == mqtt.Repeated
	isCurrent := result.Outcome == mqtt.Done || isRepeated && result.Token == mqtt.RepeatedValue
	isOutdated := result.Outcome == mqtt.Outdated || isRepeated && result.Token == mqtt.RepeatedMessage
	if !isCurrent && !isOutdated {
		return
	}

	m := imports.Message{Message: op.Message, Chosen: op.Unshared}
	if isOutdated {
		m.Retain = false // the topic has a newer retained message, which this one must not replace at the importers
	}
	if r.end.ImportsCrossOn() {
		// The importers may have links of their own. Arrival lets them recognize a repetition, and keeps the message
		// from returning to the hub that has sent it.
		m.Crosses = true
		m.Arrival = mqtt.Arrival{Passage: op.Crossing.Passage & mqtt.Onward, Hub: r.hub, At: op.Crossing.At, Repeated: isRepeated}
	}

	// The sender gets its acknowledgement only once the importers have committed the message too (acks.go).
	es := r.end.ends
	for _, importer := range es.host.Export(r.end.account.gateway.Core, m) {
		if a := es.accounts[importer.Account.Name()]; a != nil && a.imports != nil {
			r.acks.awaitImporter(a)
		}
	}
}

// ImportsCrossOn implements session.QueueEnd. It reports whether the cluster's version lets a message from this link
// enter the queues of the accounts that import it.
func (e *end) ImportsCrossOn() bool { return e.ends.Groups.Version().Has(rules.MQTTImportsCrossOn) }
