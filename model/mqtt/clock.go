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
	session := func(s *Session) { s.stepTimers(step, stays(s.leftAt)) }

	return t.changeTimes(session, func(seq uint64, expires int64) int64 {
		if start := storedAt(seq); !stays(start) {
			return step.Deadline(start, expires)
		}
		return expires
	})
}

// Prolong lets absent sessions have left later, and messages with a lifetime expire later. It returns the work done.
func (t *Table) Prolong(leftAt func(int64) int64, expiry func(seq uint64, expires int64) int64) cost.Work {
	return t.changeTimes(func(s *Session) {
		if s.leftAt != 0 && s.endAt != 0 && !s.ended {
			s.leftAt = min(leftAt(s.leftAt), latestLeftAt)
			s.planEnd()
		}
	}, expiry)
}

// changeTimes calls session for each session, and replaces the end of each message's lifetime by what message returns.
func (t *Table) changeTimes(session func(*Session), message func(seq uint64, expires int64) int64) cost.Work {
	expiry := func(seq uint64, expires int64) int64 {
		if expires == 0 {
			return 0
		}
		return message(seq, expires)
	}

	for _, s := range t.sessions.items {
		if s == nil {
			continue
		}
		t.touch(s)
		session(s)
		t.schedule(s)
		t.changeExpiries(s, expiry)
	}

	for _, l := range t.lifetimes.items {
		if l == nil {
			continue
		}
		l.expires = expiry(l.seq, l.expires)
		t.setRemoval(l, expiry(l.seq, l.removal.at))
	}

	for _, r := range t.retained.items {
		if r == nil || r.expiry.at == 0 {
			continue
		}
		t.sum -= r.hash()
		t.retainedTimers.set(r, expiry(r.seq, r.expiry.at), r.seq)
		t.sum += r.hash()
		t.stream.Changed(retainedSection(r.slot))
	}
	return t.endCommand()
}

func (s *Session) stepTimers(step deadline.Step, lifetimeStays bool) {
	move := func(end int64, seconds uint32) int64 {
		return step.Deadline(end-int64(seconds)*int64(time.Second), end)
	}

	s.willAt = move(s.willAt, s.willDelay)
	s.advanceAt = move(s.advanceAt, 0)
	s.handOverAt = move(s.handOverAt, uint32(HandOverDelay/time.Second))
	if s.leaf != nil {
		s.leaf.awaited.until = move(s.leaf.awaited.until, uint32(StreamPatience/time.Second))
	}
	if lifetimeStays && !s.ended {
		return
	}

	s.leftAt = move(s.leftAt, 0)
	if s.ended {
		s.endAt = move(s.endAt, 0) // the rest of its removal is due at once
	} else {
		s.endAt = move(s.endAt, s.expiry)
	}
}

// changeExpiries gives new lifetimes to the messages for a session.
func (t *Table) changeExpiries(s *Session, expiry func(seq uint64, expires int64) int64) {
	for i, queue := 0, s.queue.queueCursor; s.expiring > 0 && queue.length > 0; i++ {
		m := queue.next()
		m.Expires = t.held[m.Seq].expires()
		if m.Expires == 0 {
			continue
		}
		s.parts -= m.hash()
		m.Expires = expiry(m.Seq, m.Expires)
		s.parts += m.hash()
		t.noteRun(s, (s.dequeued+uint64(i))/t.run*t.run)
	}

	for i := range s.flight {
		d := &s.flight[i]
		s.parts -= d.hash()
		d.Expires = expiry(d.Seq, d.Expires)
		s.parts += d.hash()
	}
}
