package mqtt

import (
	"cmp"
	"time"
)

// An operator has to learn which queues stop publishers. Their sizes do not tell, because the share of a queue depends on all others, and
// its bounds are known only while a batch is applied. So the table notes each refusal at the queues that have caused it.
//
// These notes serve only reports. No checkpoint has them, so replicas may differ in them, and no rule may depend on them.

// refusalGap is the time without a refusal that ends a series of them.
const refusalGap = time.Minute

// Refusal describes the last publish that was refused because a queue was full. The zero value says that none is known.
type Refusal struct {
	// Series numbers the series of refusals in a table, from 1 on.
	Series uint64
	// At is in Unix nanoseconds.
	At int64
	// messages and enqueued are those of the session at that time.
	messages int
	enqueued uint64
}

// noteBlockers notes that a publish is refused for some queues.
func (t *Table) noteBlockers(blockers []blocker) {
	now := t.stream.Now()
	for _, b := range blockers {
		if b.refusal == nil || time.Duration(now-b.refusal.At) >= refusalGap {
			t.refusalSeries++
			b.refusal = &Refusal{Series: t.refusalSeries}
		}
		b.refusal.At, b.refusal.messages, b.refusal.enqueued = now, b.messages(), b.enqueued()
	}
}

// messages counts those that are queued or in flight.
func (s *Session) messages() int { return s.queue.length + len(s.flight) }

// RefusalSeries returns the latest Refusal.Series, or 0.
func (t *Table) RefusalSeries() uint64 { return t.refusalSeries }

// RefusingSince describes up to limit sessions and backlogs whose Refusal.Series follows a given one, in that order.
func (t *Table) RefusingSince(series uint64, limit int) []SessionInfo {
	bySeries := func(a, b *Session) int { return cmp.Compare(a.refusal.Series, b.refusal.Series) }
	return t.firstOf(limit, bySeries, func(s *Session) bool { return s.refusal != nil && s.refusal.Series > series })
}

// LargestFull describes up to limit sessions and backlogs whose queues are full at a time, the largest first. A queue counts as full from a
// refusal until half of it is worked off. After refusalGap it does so only while it has neither taken nor given up a message.
func (t *Table) LargestFull(limit int, now int64) []SessionInfo {
	if t.refusalSeries == 0 {
		return nil
	}
	return t.firstOf(limit, byCharge, func(s *Session) bool {
		switch r := s.refusal; {
		case r == nil:
			return false
		case time.Duration(now-r.At) < refusalGap:
			return s.messages() >= (r.messages+1)/2
		case s.messages() != r.messages || s.enqueued() != r.enqueued:
			return false
		default: // an offline queue can be full while it is empty, if its share is less than one message
			return r.messages > 0 || t.absent(s) && t.leftAt(s) <= r.At
		}
	})
}
