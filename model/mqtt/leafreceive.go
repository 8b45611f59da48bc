package mqtt

import (
	"slices"

	"weir/model/marks"
	"weir/model/rules"
)

// This file takes the MQTT messages that arrive over a leaf connection, each exactly once.
//
// The system at the far end sends a message until it is acknowledged, so the message can arrive many times, and at
// different servers of this cluster. But it always has the same position, which is a number and a run. The run
// identifies one series of numbers, and the sender begins a new run whenever it might reuse numbers, as after a
// restore. For each run, this system keeps a mark: the highest number that it has taken. One log entry both publishes a
// message and advances the mark, so a crash cannot separate the two.
//
// A mark works only if messages are taken in order, so each message also names the one before it. For example, with the
// mark at 7:
//
//	arrives       what happens                           mark
//	7             skips it as a repetition               7
//	8 (after 7)   refuses it, for lack of storage        7
//	9 (after 8)   refuses it, because 8 is missing       7
//	8 (after 7)   publishes it, now that there is room   8
//
// A message names no predecessor if all earlier ones are settled. A message at QoS 0 may have no position at all, and
// is then never repeated.
//
// The marks are replicated as a part of the leaf queue, in which this system keeps its outgoing messages for the same
// far end. The queue remembers the marks.RunsMax runs that have advanced most recently. A repetition from a forgotten run
// is not recognized.

// receive applies an operation that brings a message from the far end of this queue (PublishFromLink), or only the
// position of a message that nobody wants (SkipFromLink). The outcome is one of these:
//
//	Done      The message is published, or nobody wanted it.
//	Outdated  The message is published, but its topic has a newer retained message here, which stays.
//	Repeated  Subscribers have had the message before, and do not get it again.
//	Refused   Nothing has changed, and the message has to be offered again.
//
// With Repeated, the token is a Repetition, which tells the server whether importing accounts may still need the
// message.
func (q *leafQueue) receive(op *Op) (_ Outcome, token uint64) {
	envelope := &op.Envelope
	if predecessorTaken := q.receivedPositions.Passed(envelope.After); !predecessorTaken {
		// The message before this one was refused. Taking this one would move the mark past that message, which would
		// then be lost.
		return Refused, noToken
	}
	if envelope.HasPosition() && q.receivedPositions.Passed(envelope.At) {
		return Repeated, uint64(q.classifyRepetition(op))
	}

	outcome := Done
	if op.Kind == PublishFromLink {
		outcome = q.publishReceived(op)
	}
	if outcome != Refused && envelope.HasPosition() {
		q.session.markChanged()
		q.receivedPositions.Advance(envelope.At)
	}
	return outcome, noToken
}

// publishReceived publishes a message that has not arrived before.
func (q *leafQueue) publishReceived(op *Op) Outcome {
	src := q.sourceOf(&op.Envelope)
	if op.Message.Retain {
		return q.publishReceivedRetained(op, &src)
	}
	return q.publishOrRefuse(&op.Message, q.localRoutesFor(op), &src)
}

// localRoutesFor returns the subscriptions of this system's clients that get a message from the far end, grouped by
// their filters.
func (q *leafQueue) localRoutesFor(op *Op) []*route {
	t := q.session.table
	matches := t.routes.match(op.Message.Subject)
	if op.SkipsSharedSubs { // the far end has already given the message to a member of each shared subscription
		matches = slices.DeleteFunc(matches, (*route).isShared)
	}
	return matches
}

// publishOrRefuse gives a message to the matching subscriptions and to the queues of further links. The outcome is
// Done, or Refused if there is no storage for the message.
func (q *leafQueue) publishOrRefuse(m *Message, matches []*route, src *source) Outcome {
	t := q.session.table
	if !t.leafQueues.hasStorageForReceived(m, matches, src) {
		return Refused
	}
	t.distribute(m, matches, src)
	return Done
}

// hasStorageForReceived reports whether a message from a link can be stored for the subscriptions that match it, and
// for the queues of further links.
//
// A lack of storage is the only reason to refuse such a message. A refusal stops all topics of the link, so one session
// with a full queue must not cause it. The leader makes that session drop messages instead (evict.go).
func (set *leafQueues) hasStorageForReceived(m *Message, matches []*route, src *source) bool {
	forLinks := set.hasStorageToRelay(m, src)
	forClients := set.table.admission.takes(m, matches, set.storageFull)
	return forLinks && forClients
}

// hasStorageToRelay reports whether a message can be stored for the queues of further links, or none of them wants it.
func (set *leafQueues) hasStorageToRelay(m *Message, src *source) bool {
	if set.table.has(rules.MQTTStoresOrRefuses) {
		return !set.isWantedButUnstorable(m, src)
	}
	// The log entries of older releases also refuse a message that frees storage by clearing a retained message.
	return !set.lacksStorage(m, src) || !set.hasRecipients(m, src)
}

// sourceOf describes where a message from the far end comes from, which decides who may get it. For example, a
// message never goes back over the link that has brought it, or from one hub to another.
func (q *leafQueue) sourceOf(envelope *LinkEnvelope) source {
	src := source{
		from:         &q.session,
		origin:       q.farEnd.MessageOrigin,
		envelope:     envelope,
		relayedFlags: envelope.Flags & FlagsKeptOnRelay, // these stay with the message on further links
	}
	if envelope.Flags.Has(BetweenLeafNodes) {
		src.origin |= FromSibling // our hub has got the message from another of its leaf nodes
	}
	return src
}

// NobodyWants reports whether no subscription and no further link matches a message that has arrived for the leaf queue
// s. It only reads the replicated state. If it reports true, the leader proposes a SkipFromLink in the place of the
// PublishFromLink, which keeps the message out of the log.
func (t *Table) NobodyWants(s *Session, m *Message, envelope *LinkEnvelope) bool {
	if m.Retain {
		return false // a later subscriber may want it
	}
	if t.routes.subscriptions > 0 && len(t.routes.match(m.Subject)) > 0 {
		return false
	}
	src := s.leaf.sourceOf(envelope)
	return !t.leafQueues.hasRecipients(m, &src)
}

// ReceivedPositions returns the marks of the messages that the table has taken from the far end of a leaf queue. The
// table keeps owning them.
func (s *Session) ReceivedPositions() *marks.List { return &s.leaf.receivedPositions }
