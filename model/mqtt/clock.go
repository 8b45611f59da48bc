package mqtt

import (
	"time"

	"weir/model/cost"
	"weir/model/deadline"
	"weir/model/rules"
)

// latestLeftAt is the latest time to which any expiry interval can be added.
const latestLeftAt = deadline.Never - NeverExpires*int64(time.Second)

// StepClock corrects the timers after a step of the stream's clock. No lifetime of a session or message gets shorter, and those that began
// while the clock was behind move forward with it. storedAt returns when a message was stored by the old clock. It returns the work done.
func (t *Table) StepClock(step deadline.Step, storedAt func(seq uint64) int64) cost.Work {
	stays := func(start int64) bool {
		return t.has(rules.ExpiryByTimestamp) && (step.By < 0 || start > step.Latest-step.By)
	}
	stepTimers := func(box *mailbox) { box.owner.stepTimers(step, box.session != nil && stays(box.session.leftAt)) }

	return t.changeTimes(stepTimers, func(seq uint64, expires int64) int64 {
		if start := storedAt(seq); !stays(start) {
			return step.Deadline(start, expires)
		}
		return expires
	})
}

// Prolong lets absent sessions have left later, and messages with a lifetime expire later. It returns the work done.
func (t *Table) Prolong(leftAt func(int64) int64, expiry func(seq uint64, expires int64) int64) cost.Work {
	return t.changeTimes(func(box *mailbox) {
		if s := box.session; s != nil && s.leftAt != 0 && s.endAt != 0 && !s.ended {
			s.leftAt = min(leftAt(s.leftAt), latestLeftAt)
			s.planEnd()
		}
	}, expiry)
}

// changeTimes calls changeTimers for each mailbox, and replaces the end of each message's lifetime by what message returns.
func (t *Table) changeTimes(changeTimers func(*mailbox), message func(seq uint64, expires int64) int64) cost.Work {
	expiry := func(seq uint64, expires int64) int64 {
		if expires == 0 {
			return 0
		}
		return message(seq, expires)
	}

	for _, box := range t.mailboxes.Items() {
		if box == nil {
			continue
		}
		box.markChanged()
		changeTimers(box)
		box.schedule()
		box.queue.ChangeExpiries(expiry)
		box.window.ChangeExpiries(expiry)
	}
	t.held.ChangeExpiries(expiry)
	t.retained.ChangeExpiries(expiry)
	return t.endCommand()
}

// moveDeadline returns the end of an interval of some length after a step of the clock. An end of 0 stays 0.
func moveDeadline(step deadline.Step, end int64, length time.Duration) int64 {
	return step.Deadline(end-int64(length), end)
}

func (box *mailbox) stepTimers(step deadline.Step, _ bool) {
	box.advanceAt = moveDeadline(step, box.advanceAt, 0)
	if box.ended {
		box.endAt = moveDeadline(step, box.endAt, 0) // the rest of its removal is due at once
	}
}

func (s *Session) stepTimers(step deadline.Step, lifetimeStays bool) {
	s.mailbox.stepTimers(step, lifetimeStays)
	s.willAt = moveDeadline(step, s.willAt, time.Duration(s.willDelay)*time.Second)
	s.handOverAt = moveDeadline(step, s.handOverAt, HandOverDelay)
	if s.ended || !lifetimeStays {
		s.leftAt = moveDeadline(step, s.leftAt, 0)
	}
	if !s.ended && !lifetimeStays {
		s.endAt = moveDeadline(step, s.endAt, time.Duration(s.expiry)*time.Second)
	}
}

func (q *leafQueue) stepTimers(step deadline.Step, lifetimeStays bool) {
	q.session.stepTimers(step, lifetimeStays)
	q.missingStreams.until = moveDeadline(step, q.missingStreams.until, MissingStreamTimeout)
}

func (w *unroutedWill) stepTimers(step deadline.Step, _ bool) {
	w.publishedAt = moveDeadline(step, w.publishedAt, 0)
}
