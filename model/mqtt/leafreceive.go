package mqtt

import (
	"slices"

	"weir/model/marks"
	"weir/model/rules"
)

// This file is the receiving half of a link; leafqueue.go explains the whole. The system at the far end sends each message until it is
// acknowledged, so a message can arrive many times, and at different servers. It always has the same position, which consists of a run and
// a number that ascends within the run. The table takes the message once, because it keeps a mark for each run: the highest number that it
// has taken (package marks). One command both publishes a message and advances the mark, so a crash cannot separate the two.
//
// The marks are kept in the leaf queue for the same far end. It has those of the marks.RunsMax runs that have advanced most recently.
//
// Suppose that the mark of a run is 7, and that the far end sends 7, 8 and 9. The table skips 7. If it has no storage for 8, it refuses 8,
// and then refuses 9 too, because 9 names 8 as the message before it. The mark stays at 7, and both messages stay in the far end's queue.

// receive applies a Cross, which brings a message from the far end of this queue, or a CrossBy, which brings only the position of a message
// that nobody wants. The outcome is one of these:
//
//	Done      The message is published, or nobody wanted it.
//	Outdated  The message is published, but the retained value here is newer, and stays.
//	Repeated  The message had arrived before, or is a retained value that changes nothing for subscribers; see tokenOfRepetition.
//	Refused   Nothing has changed, and the message has to be offered again.
func (q *leafQueue) receive(op *Op) (_ Outcome, token uint64) {
	c := &op.Crossing
	hasPosition := c.At.Number != 0 // a message at QoS 0 that was in no queue has none, and is never sent again
	switch {
	case !q.received.Passed(c.After):
		// The message before this one was refused. Taking this one would move the mark past that message, which would then be lost.
		return Refused, noToken
	case hasPosition && q.received.Passed(c.At):
		return Repeated, q.tokenOfRepetition(op)
	}

	outcome := Done
	if op.Kind == Cross { // a CrossBy has no message, and only advances the mark
		outcome = q.publishReceived(op)
	}
	if outcome != Refused && hasPosition {
		q.touch()
		q.received.Advance(c.At)
	}
	return outcome, noToken
}

// The tokens of a Cross that is Repeated, and whose message the importing accounts may still lack. They need rules.MQTTImportsCrossOn.
const (
	// RepeatedValue says that the message is the retained value of its topic.
	RepeatedValue = 1 + iota
	// RepeatedMessage says that it is not.
	RepeatedMessage
)

// tokenOfRepetition returns the token for a Cross whose message has arrived before.
func (q *leafQueue) tokenOfRepetition(op *Op) uint64 {
	t, m, c := q.table, &op.Message, &op.Crossing
	if !t.has(rules.MQTTImportsCrossOn) {
		return noToken
	}
	if m.Retain && c.Passage&Replaced == 0 {
		if value := t.retained.Latest(m.Subject); value != nil && value.Version == c.Version {
			return RepeatedValue
		}
	}
	if c.Passage&Resync != 0 {
		return noToken // a value that is only sent again is of no use once it is outdated
	}
	return RepeatedMessage
}

// publishReceived publishes the message of a Cross that has not arrived before.
func (q *leafQueue) publishReceived(op *Op) Outcome {
	t, m := q.table, &op.Message
	src := q.sourceOf(&op.Crossing)
	restatementsBefore := len(t.versions.restatements) // compareReceived may add one, which a refusal has to undo
	if m.Retain {
		src.verdict = t.versions.compareReceived(m, &op.Crossing)
	}
	if src.verdict == needlessResend {
		return Repeated
	}

	matches := t.routes.match(m.Subject)
	if op.Unshared {
		isShared := func(r *route) bool { return r.filter.Group != "" }
		matches = slices.DeleteFunc(matches, isShared)
	}
	if src.verdict == onlyNewVersion {
		matches = nil // the subscribers have had this payload
	}

	// Only a lack of storage is a reason to refuse. A refusal stops all topics of the link, so one session with a full queue must not cause
	// it. The leader makes such a session drop messages instead (evict.go).
	noStorageForLeafQueues := t.leafs.refuses(m, &src)
	if !t.has(rules.MQTTStoresOrRefuses) { // the earlier rule also refused a message that frees storage by clearing a value
		noStorageForLeafQueues = t.leafs.lacksStorage(m, &src) && t.leafs.hasRecipients(m, &src)
	}
	admitted := t.admission.takes(m, matches, t.leafs.storageFull)
	if !admitted || noStorageForLeafQueues {
		t.versions.restatements = t.versions.restatements[:restatementsBefore]
		return Refused
	}

	t.distribute(m, matches, &src)
	switch {
	case src.verdict == onlyNewVersion:
		return Repeated
	case src.verdict == localValueStays && t.has(rules.MQTTImportsCrossOn):
		return Outdated
	}
	return Done
}

// sourceOf returns the source of a message that the far end has sent.
func (q *leafQueue) sourceOf(c *Crossing) source {
	src := source{from: &q.Session, origin: q.login.Sends, crossing: c, onward: c.Passage & Onward}
	if c.Passage&Sideways != 0 {
		src.origin |= FromSibling
	}
	return src
}

// Ignores reports whether nobody wants a message from the far end of the leaf queue s. The leader then proposes a CrossBy in the place of the
// Cross, which keeps the message out of the log. The replicated state does not change.
func (t *Table) Ignores(s *Session, m *Message, c *Crossing) bool {
	if m.Retain || t.routes.subscriptions > 0 && len(t.routes.match(m.Subject)) > 0 {
		return false
	}
	src := s.leaf.sourceOf(c)
	return !t.leafs.hasRecipients(m, &src)
}

// Received returns the marks of the messages that the table has taken from the far end of a leaf queue. The table keeps owning them.
func (s *Session) Received() *marks.List { return &s.leaf.received }
