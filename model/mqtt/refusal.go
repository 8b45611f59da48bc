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
func (a *admission) noteBlockers(blockers []blocker) {
	now := a.table.stream.Now()
	for _, b := range blockers {
		if b.refusal == nil || time.Duration(now-b.refusal.At) >= refusalGap {
			a.refusalSeries++
			b.refusal = &Refusal{Series: a.refusalSeries}
		}
		b.refusal.At, b.refusal.messages, b.refusal.enqueued = now, b.messageCount(), b.queue.Enqueued()
	}
}

// RefusalSeries returns the latest Refusal.Series, or 0.
func (t *Table) RefusalSeries() uint64 { return t.admission.refusalSeries }

// RefusingSince describes up to limit sessions and backlogs whose Refusal.Series follows a given one, in that order.
func (t *Table) RefusingSince(series uint64, limit int) []SessionInfo {
	bySeries := func(a, b *mailbox) int { return cmp.Compare(a.refusal.Series, b.refusal.Series) }
	return t.firstOf(limit, bySeries, func(box *mailbox) bool { return box.refusal != nil && box.refusal.Series > series })
}

// LargestFull describes up to limit sessions and backlogs whose queues are full at a time, the largest first. A queue counts as full from a
// refusal until half of it is worked off. After refusalGap it does so only while it has neither taken nor given up a message.
func (t *Table) LargestFull(limit int, now int64) []SessionInfo {
	if t.admission.refusalSeries == 0 {
		return nil
	}
	return t.firstOf(limit, byCharge, func(box *mailbox) bool {
		switch r := box.refusal; {
		case r == nil:
			return false
		case time.Duration(now-r.At) < refusalGap:
			return box.messageCount() >= (r.messages+1)/2
		case box.messageCount() != r.messages || box.queue.Enqueued() != r.enqueued:
			return false
		default: // an offline queue can be full while it is empty, if its share is less than one message
			return r.messages > 0 || box.owner.absent() && box.owner.lastLeft() <= r.At
		}
	})
}

// refusing says since when publishes are refused for a mailbox. Unlike a Refusal it is replicated, because it decides when a slow consumer is
// closed. It is zero before rules.MQTTQueuesLeaveRoom, and once the mailbox has recovered.
type refusing struct {
	// since is the time of the first refusal, and charged is what the mailbox was charged then.
	since, charged int64
}

// noteRefusal notes that a session has a publish refused, and returns for how long it has been doing so.
func (a *admission) noteRefusal(box *mailbox) time.Duration {
	c, now := &box.refusing, a.table.stream.Now()
	if c.since == 0 || c.since > now { // the clock may have been set back
		box.markChanged()
		c.since, c.charged = now, box.charged()
	}
	return time.Duration(now - c.since)
}

// noteRecovery forgets the refusals of a session that has worked off half of its queue, or that has room and has had no publish refused for
// SlowConsumerPatience. Room alone is not enough, because a subscriber that stays too slow has some between any two refusals.
func (a *admission) noteRecovery(box *mailbox) {
	c := &box.refusing
	if c.since == 0 {
		return
	}

	// Any refusal in the second of these two periods would have closed the session.
	calm := time.Duration(a.table.stream.Now()-c.since) >= 2*SlowConsumerPatience
	if box.charged() <= c.charged/2 || calm && a.full(box, 0) == "" {
		box.markChanged()
		c.since, c.charged = 0, 0
	}
}
