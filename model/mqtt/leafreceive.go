package mqtt

import (
	"slices"

	"weir/model/marks"
	"weir/model/rules"
)

// This file takes the MQTT messages that arrive over a leaf connection, each exactly once.
//
// The system at the far end sends a message until it is acknowledged, so the message can arrive many times, and at
// different servers of this cluster. But it always has the same position. A position consists of a run, which names one
// sequence of numbers of the sender, and a number within that run. For each run, the table keeps a mark: the highest
// number that it has taken. One log entry both publishes a message and advances the mark, so a crash cannot separate
// the two.
//
// A mark works only if messages are taken in order, so each message also names the one before it. For example, with the
// mark at 7:
//
//	arrives       what the table does                    mark
//	7             skips it as a repetition               7
//	8 (after 7)   refuses it, for lack of storage        7
//	9 (after 8)   refuses it, because 8 is missing       7
//	8 (after 7)   publishes it, now that there is room   8
//
// The marks are stored in the leaf queue that this system keeps for the same far end. It remembers the marks.RunsMax
// runs that have advanced most recently.

// receive applies a Cross, which brings a message from the far end of this queue, or a CrossBy, which brings only the
// position of a message that nobody wants. The outcome is one of these:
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
		// The message before this one was refused. Taking this one would move the mark past that message, which would
		// then be lost.
		return Refused, noToken
	case hasPosition && q.received.Passed(c.At):
		return Repeated, q.tokenOfRepetition(op)
	}

	outcome := Done
	if op.Kind == Cross { // a CrossBy has no message, and only advances the mark
		outcome = q.publishReceived(op)
	}
	if outcome != Refused && hasPosition {
		q.session.touch()
		q.received.Advance(c.At)
	}
	return outcome, noToken
}

// Other accounts may import a message from this one, and may have missed it when it first arrived. So the outcome
// Repeated comes with a token, which tells the receiving server how to offer the message to them again. Without a
// token, it does not. The tokens need rules.MQTTImportsCrossOn.
const (
	// RepeatedValue says that the message is the retained value of its topic.
	RepeatedValue = 1 + iota
	// RepeatedMessage says that it is not.
	RepeatedMessage
)

// tokenOfRepetition returns the token for a Cross whose message has arrived before.
func (q *leafQueue) tokenOfRepetition(op *Op) uint64 {
	t, m, c := q.session.table, &op.Message, &op.Crossing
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
	t, m := q.session.table, &op.Message
	src := q.sourceOf(&op.Crossing)

	// A retained message competes with the value that its topic has here (leafversions.go). The comparison may plan to
	// deliver the local value once more, and a refusal has to take that plan back.
	restatementsBefore := len(t.versions.restatements)
	if m.Retain {
		src.verdict = t.versions.compareReceived(m, &op.Crossing)
	}
	if src.verdict == needlessResend {
		return Repeated // the far end has sent the value only in case we lack it, and we do not
	}

	matches := t.routes.match(m.Subject)
	if op.Unshared { // the far end has already given the message to a member of each shared subscription
		isShared := func(r *route) bool { return r.filter.Group != "" }
		matches = slices.DeleteFunc(matches, isShared)
	}
	if src.verdict == onlyNewVersion {
		matches = nil // the subscribers have had this payload
	}

	if !t.leafs.hasStorageForReceived(m, matches, &src) {
		t.versions.restatements = t.versions.restatements[:restatementsBefore]
		return Refused
	}

	t.distribute(m, matches, &src)

	// The outcome tells the receiving server what to pass on to accounts that import the subject.
	switch {
	case src.verdict == onlyNewVersion:
		return Repeated
	case src.verdict == localValueStays && t.has(rules.MQTTImportsCrossOn):
		return Outdated
	}
	return Done
}

// hasStorageForReceived reports whether a message from a link can be stored for the subscriptions that match it, and
// for the queues of further links.
//
// A lack of storage is the only reason to refuse such a message. A refusal stops all topics of the link, so one session
// with a full queue must not cause it. The leader makes that session drop messages instead (evict.go).
func (set *leafQueues) hasStorageForReceived(m *Message, matches []*route, src *source) bool {
	t := set.table
	queuesLackStorage := set.refuses(m, src)
	if !t.has(rules.MQTTStoresOrRefuses) {
		// Older releases also refused a message that frees storage by clearing a retained value.
		queuesLackStorage = set.lacksStorage(m, src) && set.hasRecipients(m, src)
	}
	return t.admission.takes(m, matches, set.storageFull) && !queuesLackStorage
}

// sourceOf returns the source of a message that the far end has sent.
func (q *leafQueue) sourceOf(c *Crossing) source {
	src := source{from: &q.session, origin: q.login.Sends, crossing: c, onward: c.Passage & Onward}
	if c.Passage&Sideways != 0 {
		src.origin |= FromSibling
	}
	return src
}

// Ignores reports whether nobody wants a message from the far end of the leaf queue s. The leader then proposes a
// CrossBy in the place of the Cross, which keeps the message out of the log. The replicated state does not change.
func (t *Table) Ignores(s *Session, m *Message, c *Crossing) bool {
	if m.Retain || t.routes.subscriptions > 0 && len(t.routes.match(m.Subject)) > 0 {
		return false
	}
	src := s.leaf.sourceOf(c)
	return !t.leafs.hasRecipients(m, &src)
}

// Received returns the marks of the messages that the table has taken from the far end of a leaf queue. The table keeps
// owning them.
func (s *Session) Received() *marks.List { return &s.leaf.received }
