package stream

import (
	"encoding/binary"
	"time"

	"weir/model/deadline"
	"weir/model/fields"
	"weir/model/rules"
	"weir/model/schedule"
	"weir/model/stream/internal/dedup"
	"weir/model/stream/internal/digest"
)

// The clock of a stream follows the timestamps of its entries forward, and goes back only by SetClockBack. After a step back, the stream
// has to estimate whether a later gap between two entries is time that has passed, or the correction of that step.
//
// Suppose that at 12:00 the servers' clocks fall back to 11:00. The stream is now on probation: it remembers that it is an hour behind,
// until its clock shows 12:00 again. At 11:10:00 it delivers a message with an ack wait of 30 seconds. Five seconds later the clocks are
// put right, and the next entry has the time 12:10:05. If the stream took that gap for time that has passed, all ack waits and duplicate
// windows would end at once. Instead, it takes a gap of at least half the step for the correction, which this file calls a leap. It moves
// its timers forward by the hour, and the ack wait ends at 12:10:30.
//
// A stream that is merely idle must not show such a gap. So during probation it writes an entry in every eighth of the step, here every
// seven and a half minutes. An outage of half an hour does look like the correction, but that wrong guess only makes timers late, and
// deletes nothing. docs/internals/storage.md has the reasons for the other rules.

const (
	// jitter is the largest difference of times that is not taken for a step of a clock.
	jitter = int64(time.Second)
	// reviewStep is the smallest step back after which schedules are computed anew. They wait out a smaller one, and so repeat no occurrence.
	reviewStep = int64(10 * time.Second)
	// probationTicks is how many entries a stream has at least while it makes up for a step back.
	probationTicks = 8
)

// probation lasts from a step back until the clock has made up for it. The step may have been the error, as on a machine that boots with an
// old date, and the leap that corrects it must not age anything. The zero value means that there is none.
type probation struct {
	// behind is how far the clock was set back, and until the time that it had shown.
	behind, until int64
	// setbacks counts those of the index since the probation began.
	setbacks uint64
}

// leap returns how much of the time between two entries takes a step back away, instead of having passed.
func (p probation) leap(gap int64) int64 {
	if gap < p.behind/2 {
		return 0
	}
	return min(gap, p.behind)
}

// deadline returns when the stream needs an entry, so that a quiet time does not look like a leap.
func (p probation) deadline(clock int64) int64 {
	if p.behind == 0 {
		return 0
	}
	return deadline.After(clock, p.behind/probationTicks)
}

func (p probation) digest(h uint64) uint64 {
	if p.behind == 0 {
		return h
	}
	return digest.Mix(digest.Mix(h, p.setbacks), digest.Mix(uint64(p.behind), uint64(p.until)))
}

func (p probation) append(dst []byte) []byte {
	return binary.AppendUvarint(binary.AppendVarint(binary.AppendVarint(dst, p.behind), p.until), p.setbacks)
}

func readProbation(r *fields.Reader) probation {
	return probation{behind: r.Varint(), until: r.Varint(), setbacks: r.Uvarint()}
}

// setClockBack applies a SetClockBack command.
func (m *Machine) setClockBack(by int64) {
	m.entry.Result()
	if !m.entry.Rules.Has(rules.ClockCorrections) { // a full disk has dropped the raise that was proposed before it
		return
	}

	p := &m.probation
	p.behind, p.until = deadline.After(p.behind, by), max(p.until, m.clock)
	p.setbacks++
	m.clock -= by
	m.entry.Time = m.clock

	step := deadline.Step{By: -by, Latest: max(m.previousClock-by, 1)}
	m.stepTimers(step)
	m.index.AddSetback(step.Latest)
	if by >= reviewStep {
		m.index.Schedules.ChangeAll(schedule.UnderReview)
	}
}

// correctRestoredTimes ends a restore. Timestamps in the future must hold up neither later messages nor the schedules that are derived from them.
func (m *Machine) correctRestoredTimes() {
	ahead := max(m.probation.behind, m.index.LastTime()-m.clock)
	if ahead < reviewStep || !m.entry.Rules.Has(rules.ClockCorrections) {
		return
	}

	m.index.Schedules.ChangeAll(schedule.UnderReview)
	if m.index.EffectiveLastTime() > m.clock {
		m.writer.addSetback()
	}
}

// checkProbation looks at the time of a new entry, ahead of its commands.
func (m *Machine) checkProbation() {
	p := &m.probation
	if leap := p.leap(m.clock - m.previousClock); leap > 0 {
		step := deadline.Step{By: leap, Latest: m.previousClock + leap}
		m.stepTimers(step)
		m.index.RaiseSetbacks(p.setbacks, step.Latest)
		m.previousClock = step.Latest
		p.behind -= leap
	}

	if m.clock >= p.until || p.behind <= jitter {
		*p = probation{}
	}
}

// stepTimers corrects all that waits for a span of time, except for the ages of messages.
func (m *Machine) stepTimers(step deadline.Step) {
	m.window.Waited = 0                               // it was measured by the clock that has stepped
	m.window.Evict(m.previousClock, dedup.EntriesMax) // whether an ID holds again must not depend on how lazily it is evicted
	m.window.StepClock(step)
	m.fast.StepClock(step)
	m.consumers.StepClock(step)
	if m.sessions != nil {
		m.chargeSessions(m.sessions.StepClock(step, func(seq uint64) int64 {
			message, _ := m.Get(seq) // the lifetime of one that is gone does not matter
			return m.index.AgeStart(seq, message.Time)
		}))
	}
	m.entry.Out.ClockStep = step.By
}

// returnLifetimes gives MQTT messages and sessions what setbacks took from them before rules.ExpiryByTimestamp.
func (m *Machine) returnLifetimes() {
	lastSetback := m.index.Effective(m.index.Last()+1, 0)
	if m.sessions == nil || lastSetback == 0 {
		return
	}

	// A session has lost its own timestamp. Only a probation still tells how much later that can have been.
	behind := m.probation.behind
	leftAt := func(at int64) int64 {
		if at > lastSetback {
			return at
		}
		return deadline.After(at, behind)
	}
	expiry := func(seq uint64, expires int64) int64 {
		message, _ := m.Get(seq)
		if taken := message.Time - m.EffectiveTime(seq, message.Time); taken > 0 {
			return deadline.After(expires, max(taken, behind))
		}
		return expires
	}
	m.chargeSessions(m.sessions.Prolong(leftAt, expiry))
}

// EffectiveTime returns the time by which a message with this sequence and timestamp is looked up. It differs from the
// timestamp only around a clock that was set back, and never decreases along the stream.
func (m *Machine) EffectiveTime(seq uint64, stamp int64) int64 { return m.index.Effective(seq, stamp) }

// stamp returns the timestamp for the next sequence, given the time of the entry or of a copied message.
func (w *writer) stamp(time int64) int64 {
	x := w.index
	stepsBack := time > 0 && time < x.LastTime() && w.entry.Rules.Has(rules.ClockCorrections)
	switch {
	case stepsBack && x.EndsWithSetback():
		return time
	case !stepsBack || !x.RoomForSetback():
		return max(time, x.LastTime())
	}

	w.addSetback()
	return time
}

// addSetback follows timestamps that were copied from a stream with another clock. Those that lie in the future cannot be right.
func (w *writer) addSetback() {
	p, last := w.probation, w.index.EffectiveLastTime()
	if ahead := last - w.entry.Time; ahead > jitter {
		p.behind, p.until = max(p.behind, ahead), max(p.until, last)
	}
	if p.behind > 0 {
		p.setbacks++
	}
	w.index.AddSetback(min(last, w.entry.Time))
}
