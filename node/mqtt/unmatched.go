package mqtt

import (
	"errors"

	"weir/model/mqtt"
)

// A message that no stream captures is acknowledged without one. But this server's catalog can lag, or be cut off from the others, and so
// lack a stream that was created before the message was published. So in a cluster such a message is acknowledged only after a read barrier
// of the catalog that began after the message arrived. The barrier runs while the sessions sync the message, and usually ends first.

var errCatalogUnconfirmed = errors.New("this server cannot tell whether a stream captures a message of the client, because it has not " +
	"reached the leader of the catalog in time; see /healthz")

// unmatched holds a link's messages without a stream until the catalog is known to be recent enough for them.
type unmatched struct {
	// covered is the number of the last operation that was submitted before a barrier that has succeeded.
	covered uint64
	// wanted is set if a message needs a barrier that has not begun, and running while one is under way. No barrier begins before the
	// monotonic time retryAt.
	wanted, running bool
	retryAt         int64
	// waiting are in the order of their operations. They were last looked at with the values of covered and of the catalog's index in seen.
	waiting []unmatchedMessage
	seen    [2]uint64
}

// unmatchedMessage is a message that has been through the log as the operation op. token identifies it.
type unmatchedMessage struct {
	answer    *answer
	message   mqtt.Message
	op, token uint64
}

// expectUnmatched follows the submission of a message that has to be acknowledged, and asks for a barrier if no stream captures it now.
func (l *link) expectUnmatched(to []byte) {
	if u := &l.unmatched; l.service.config.Clustered && !u.wanted {
		u.wanted = l.capturer(to) == nil
	}
}

// catalogCovers reports whether the catalog has every stream that was created before an operation was submitted.
func (l *link) catalogCovers(op uint64) bool {
	return !l.service.config.Clustered || op <= l.unmatched.covered
}

// holdUnmatched makes the message of the operation that is being confirmed wait for a barrier.
func (l *link) holdUnmatched(a *answer, m mqtt.Message, token uint64) {
	own(&m.Subject, &m.Header, &m.Payload)
	a.client.pendingBytes += len(m.Header) + len(m.Payload)

	u := &l.unmatched
	u.waiting = append(u.waiting, unmatchedMessage{answer: a, message: m, op: l.confirmed, token: token})
	l.markDirty()
}

// barrierDue reports whether a barrier has to begin now.
func (l *link) barrierDue() bool {
	u := &l.unmatched
	overdue := len(u.waiting) > 0 && u.waiting[len(u.waiting)-1].op > u.covered
	return !u.running && u.retryAt <= l.service.Step.Mono && (u.wanted || overdue)
}

// beginBarrier begins a barrier if one is due.
func (l *link) beginBarrier() {
	if !l.barrierDue() {
		return
	}

	s, u := l.service, &l.unmatched
	epoch, last := l.epoch, l.last()
	u.wanted, u.running = false, true
	s.Groups.CatalogReadBarrier(func(ok bool) {
		u.running = false
		if !ok {
			u.retryAt = s.Step.Mono + int64(retryInterval)
			s.tickAfter(retryInterval)
		} else if epoch == l.epoch {
			u.covered = last
		}
		l.markDirty()
	})
}

// matchDue reports whether a barrier has ended, or the catalog has changed, since the waiting messages were last looked at.
func (l *link) matchDue() bool {
	u := &l.unmatched
	return len(u.waiting) > 0 && u.seen != [2]uint64{u.covered, l.service.Groups.Catalog().Applied()}
}

// matchAgain hands the waiting messages to the streams that have become known, and acknowledges those that certainly have none. It must
// precede any later message on its way to a stream.
func (l *link) matchAgain() {
	if !l.matchDue() {
		return
	}

	u := &l.unmatched
	u.seen = [2]uint64{u.covered, l.service.Groups.Catalog().Applied()}
	l.releaseUnmatched(func(w *unmatchedMessage) bool {
		if g := l.capturer(w.message.Subject); g != nil {
			w.answer.store(g, &w.message, w.token)
			return true
		}
		if !l.catalogCovers(w.op) {
			return false
		}
		l.captures.end(w.answer)
		return true
	})
}

// releaseUnmatched forgets the waiting messages of closed clients, and the others for which settle, if given, returns true.
func (l *link) releaseUnmatched(settle func(*unmatchedMessage) bool) {
	waiting := l.unmatched.waiting
	l.unmatched.waiting = nil
	for i := range waiting {
		w := &waiting[i]
		c := w.answer.client
		if c.phase == closed {
			l.captures.end(w.answer) // unacknowledged as it is, the message must not follow the client's will into a stream
		} else if settle == nil || !settle(w) {
			l.unmatched.waiting = append(l.unmatched.waiting, *w)
			continue
		}
		c.pendingBytes -= len(w.message.Header) + len(w.message.Payload)
	}
}
