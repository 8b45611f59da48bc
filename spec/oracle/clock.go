package oracle

import (
	"math"
	"slices"
	"time"

	"weir/model/rules"
)

const oneSecond = int64(time.Second)

// age says since when a message counts as stored.
type age struct {
	since int64
	// ifBehind is what since returns to, at most, if the steps back of the present probation were wrong.
	ifBehind int64
}

// ageStart returns the time from which max_age and the TTL of a message count.
func (s *Stream) ageStart(m *Message) int64 {
	if s.Version.Has(rules.ExpiryByTimestamp) {
		return max(m.since, m.Time)
	}
	return m.since
}

// times is what a stream remembers of its clock.
type times struct {
	// entry and previous are the times of the present entry and of the one before.
	entry, previous int64
	// last is the age for the last sequence, and floor the earliest for the next.
	last  age
	floor int64
	// setBack says that the clock was set back after the sequence setBackAt.
	setBack   bool
	setBackAt uint64
	// On probation, the clock has been set back by behind and has not reached until again.
	behind, until int64
}

// BeginEntry moves the clock to the time of an entry. On probation, a gap of half of the step back or more takes that step away.
func (s *Stream) BeginEntry(now int64) {
	t := &s.times
	t.previous, t.entry = t.entry, max(t.entry, now)
	s.Clock = t.entry

	if gap := t.entry - t.previous; t.behind > 0 && gap >= t.behind/2 {
		leap := min(gap, t.behind)
		s.moveWaits(func(start int64) int64 { return start + leap })
		t.previous += leap
		t.behind -= leap
		if t.setBack {
			t.floor = t.previous
			s.eachAge(func(a *age) { a.since = max(a.since, min(a.ifBehind, t.previous)) })
		}
	}
	if t.entry >= t.until || t.behind <= oneSecond {
		t.behind, t.until = 0, 0
	}
}

// SetClockBack lowers the clock. Whatever seems to have begun after the previous entry has begun with it.
func (s *Stream) SetClockBack(by int64) {
	if !s.Version.Has(rules.ClockCorrections) {
		return
	}
	t := &s.times
	latest := max(t.previous-by, 1)
	s.limitAges(latest)
	t.behind, t.until = t.behind+by, max(t.until, t.entry)
	t.entry -= by
	s.Clock = t.entry
	s.moveWaits(func(start int64) int64 { return min(start, latest) })

	for i := range s.Messages {
		if m := &s.Messages[i]; by >= 10*oneSecond && m.Scheduled && m.Due > 0 && m.Due != math.MaxInt64 {
			m.Due += math.MinInt64 // due at once, for the leader to name its time anew
		}
	}
}

func (s *Stream) eachAge(change func(*age)) {
	change(&s.times.last)
	for i := range s.Messages {
		change(&s.Messages[i].age)
	}
}

// limitAges makes a time the latest of all messages so far, and the earliest of the next ones.
func (s *Stream) limitAges(latest int64) {
	t := &s.times
	s.eachAge(func(a *age) {
		if t.behind == 0 || !t.setBack {
			a.ifBehind = a.since
		}
		a.since = min(a.since, latest)
	})
	t.floor, t.setBack, t.setBackAt = latest, true, s.Last
}

// moveWaits gives every wait a new start, and keeps its length.
func (s *Stream) moveWaits(move func(start int64) int64) {
	s.Waited = 0
	s.seen = slices.DeleteFunc(s.seen, func(id seenID) bool { return s.forgets(s.times.previous, id) })
	for i := range s.seen {
		s.seen[i].time = move(s.seen[i].time)
	}
	for _, b := range s.Fast {
		b.Until = move(b.Until-b.idle) + b.idle
	}

	for _, c := range s.Consumers {
		for i := range c.Pending {
			p := &c.Pending[i]
			if p.Due != math.MaxInt64 {
				p.Due += move(p.Last) - p.Last
			}
			p.Last = move(p.Last)
			if p.Since != 0 {
				p.Since = move(p.Since)
			}
		}
		if until := c.Config.PauseUntil; until != nil && int64(*until) > s.Clock {
			c.paused = true
		}
	}
}

// stamp settles the timestamp and the age of the next message.
func (s *Stream) stamp(m *Message) {
	t := &s.times
	switch {
	case !s.Version.Has(rules.ClockCorrections) || m.Time <= 0 || m.Time >= s.LastTime:
		m.Time = max(m.Time, s.LastTime)
	case !t.setBack || t.setBackAt != s.Last:
		// The last sequence lies behind every setback, also if a purge has skipped to it. So no setback bounds its timestamp from above.
		last := max(t.last.since, s.LastTime, t.floor)
		s.limitAges(min(last, s.Clock))
		if last > s.Clock+oneSecond {
			t.behind, t.until = max(t.behind, last-s.Clock), max(t.until, last)
		}
	}
	m.age = age{since: max(m.Time, t.floor), ifBehind: math.MaxInt64}
	t.last = m.age
}
