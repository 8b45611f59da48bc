package mqtt

import (
	"slices"

	"weir/model/cost"
	"weir/model/marks"
	"weir/model/mqtt/internal/retained"
)

// This file brings the retained messages of another system up to date after an outage of the leaf connection to it.
//
// The retained message of a topic is called its value, and linked systems should have the same values. A hub could
// queue every change for every site that is offline, but only the last value of each topic matters. So a disconnected
// queue just remembers one number: the sequence, in this system's store of MQTT messages, from which on the far end
// may lack values. When the link returns, the queue resends the present values that were stored since then.
//
//	sequence 100   the link fails, and the queue remembers 101
//	101 to 600     a thermostat retains 500 readings, none of which is queued
//	               the link returns, and the queue sends one message, the value at 600
//
// (A retained message that a stream or a persistent session at the far end has asked for is queued in any case.)
//
// The far end may also lose values that it has acknowledged, by going back to a backup. To detect that, the queue uses
// positions, the numbers under which messages cross the link. The numbers come in several series, because a restart may
// begin a new one. On each new link, the far end reports its marks: the highest position that it has taken in each
// series. If the marks are behind what it has acknowledged, all values are resent. Resending too much is harmless,
// because the far end keeps whichever value is newer.

// firstSeq is the lowest sequence of a stream, so resending from it resends all values.
const firstSeq = 1

// noResend is the resendState.fromSeq of a queue whose far end lacks no value.
const noResend = 0

// resendState says which retained values the far end of a leaf queue may lack.
type resendState struct {
	// fromSeq is the sequence from which on values have to be resent, or noResend. leafQueue.linkDown sets it.
	fromSeq uint64
	// lastAcked is the position of the last retained message that the far end has acknowledged, or zero.
	// leafQueue.acknowledgeThrough sets it.
	lastAcked marks.Position
	// awaitsMarks is set from the start of a link until the far end has reported its marks.
	awaitsMarks bool
}

func (s *resendState) isPlanned() bool { return s.fromSeq != noResend }

// planResendFrom notes that the far end may lack the values from a sequence on. It never raises a fromSeq that is
// set.
func (s *resendState) planResendFrom(seq uint64) {
	if !s.isPlanned() || seq < s.fromSeq {
		s.fromSeq = seq
	}
}

// distrustAcks notes that the far end may have lost values which it has acknowledged, so that all values are resent.
func (s *resendState) distrustAcks() {
	s.lastAcked = marks.Position{}
	s.planResendFrom(firstSeq)
}

// expectMarks is called when the queue gets a new connection, which has yet to report the far end's marks to
// checkMarks.
func (s *resendState) expectMarks() {
	// The previous link may have ended after it had carried messages, but before the marks were checked. That can hide
	// a loss for good. Suppose that the far end is restored to the mark 5, and so loses the value at 8. It then takes
	// 9, and the link fails. From now on it reports the mark 9, as if it had everything.
	missedCheck, anyValueAcked := s.awaitsMarks, s.lastAcked.Number != 0
	if missedCheck && anyValueAcked {
		s.distrustAcks()
	}
	s.awaitsMarks = true
}

// checkMarks resends all values if the far end's marks show that it has lost one that it had acknowledged. It is called
// for each list of filters from the far end. The first list on a link comes with marks. Later lists need not, and
// farMarks is then nil.
func (q *leafQueue) checkMarks(farMarks *marks.List) {
	q.resend.awaitsMarks = false
	if farMarks == nil {
		return
	}
	if hasLastAcked := farMarks.Passed(q.resend.lastAcked); !hasLastAcked {
		q.resend.distrustAcks()
		q.resendRetained()
	}
}

// valuesPerResend (65,536) bounds the values that one log entry queues for a far end. The next portion follows when an
// acknowledgement finds no message waiting.
const valuesPerResend = 8 * stepsPerCommand

// resendRetained queues the next portion of the values that the far end may lack. The queue must be connected.
//
// A far end that has neither MQTT clients nor further links has no use for values, and does not ask for
// LeafLogin.WantsEverything. It gets none, and fromSeq is kept in case it asks later.
func (q *leafQueue) resendRetained() {
	if !q.resend.isPlanned() || !q.farEnd.WantsEverything {
		return
	}

	due := q.retainedToResend()
	q.resend.fromSeq = noResend
	if len(due) > valuesPerResend {
		q.resend.fromSeq, due = due[valuesPerResend].Seq, due[:valuesPerResend]
	}
	for _, v := range due {
		// The queue orders messages by hashes of their topics and publishers, which old releases did not store.
		q.session.table.ensureKeys(v.Seq, []byte(v.Subject))
		q.enqueueResent(v.Seq, Origin(v.Origin))
	}
}

// retainedToResend returns the values from resendState.fromSeq on that may go to the far end and are not queued for
// it, the oldest first.
func (q *leafQueue) retainedToResend() (due []*retained.Value) {
	t, from := q.session.table, q.resend.fromSeq
	if from > t.stream.LastSeq() {
		return nil
	}

	queued := map[uint64]bool{}
	for m := range q.allMessages {
		if m.Retain && m.Seq >= from {
			queued[m.Seq] = true
		}
	}

	t.meter.Work += cost.Of(len(t.retained.Slots())+q.session.queue.Len(), cost.Examine)
	for _, v := range t.retained.Slots() {
		mayBeMissing := v != nil && v.Seq >= from && !queued[v.Seq]
		if mayBeMissing && q.mayResend(v) {
			due = append(due, v)
		}
	}
	slices.SortFunc(due, retained.BySequence) // the order of Slots differs between replicas
	return due
}

// mayResend reports whether a value may go to the far end at all.
func (q *leafQueue) mayResend(v *retained.Value) bool {
	if !q.acceptsOrigin(Origin(v.Origin)) {
		return false
	}
	// A value without a version was stored by a release whose removals left no record. The far end may have removed the
	// value then, and resending it would bring it back.
	if v.Version == (Version{}) {
		return false
	}
	t := q.session.table
	t.scratchTopic = append(t.scratchTopic[:0], v.Subject...)
	_, mayRetain := q.farEnd.Permissions.Permit(t.scratchTopic, &t.leafQueues.scratchSubject)
	return mayRetain
}

// enqueueResent queues a value only because the far end may lack it. That is best-effort: if the queue drops the value,
// it is resent later.
func (q *leafQueue) enqueueResent(seq uint64, origin Origin) {
	q.bestEffortCount++
	flags := ResentRetained | q.flagsForOrigin(origin)
	q.enqueue(Queued{Seq: seq, Retain: true, Initial: true, EnvelopeFlags: uint8(flags)})
}

// isResent reports whether enqueueResent has queued a message. Queued.Initial marks a retained message that nobody has
// just published. It has its name from the initial messages of a new subscription.
func isResent(m *Queued) bool { return m.Initial }
