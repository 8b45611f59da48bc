package network

import (
	"slices"

	"weir/sim/internal/sched"
	"weir/spec/assert"
)

// Cut blocks one direction. Frames sent meanwhile are held; datagrams may be lost. Unless hold is set, the session times out if the
// direction stays blocked.
func (m *Mesh) Cut(from, to int, hold bool) {
	l := m.link(from, to)
	l.cuts++
	m.impair(from, to)
	if hold {
		l.holds++
		return
	}
	if id := m.current[m.at(from, to)]; id != 0 {
		m.doubt(m.sessions[id])
	}
	if id := m.current[m.at(to, from)]; id != 0 && id != m.current[m.at(from, to)] {
		m.doubt(m.sessions[id])
	}
}

// doubt schedules a session timeout at both ends.
func (m *Mesh) doubt(s *session) {
	for i := range s.ends {
		e := &s.ends[i]
		if e.state == broken {
			continue
		}
		wait := suspectMin + m.key.Exp(suspectMean, "suspect", s.id, uint64(e.node), uint64(m.host.Now())>>20)
		if m.production {
			wait = int64(RouteTimeout)
		}
		m.host.Push(sched.Event{
			At: m.host.Now() + wait, Kind: Suspect, Node: uint32(e.node), Conn: s.id, N: uint64(m.host.Now()),
		})
	}
}

// suspect breaks a session for one end if one of its directions has been blocked since the given time.
func (m *Mesh) suspect(s *session, side *end, since int64) {
	other := s.other(side.node)
	if side.state != open || !m.blockedSince(side.node, other.node, since) && !m.blockedSince(other.node, side.node, since) {
		return
	}
	s.dead = true
	m.broken(s, side)
	if other.state != broken {
		// This end's close cannot get through. The other end times out by itself, or learns of it when the links heal.
		m.host.Push(sched.Event{
			At: m.host.Now() + suspectMin + m.key.Exp(2*suspectMean, "other end", s.id), Kind: Broken, Node: uint32(other.node), Conn: s.id,
		})
	}
}

func (m *Mesh) blockedSince(from, to int, since int64) bool {
	l := m.link(from, to)
	return l.cuts > l.holds && l.whole <= since
}

// Mend reverts one Cut of the same kind and releases the held frames.
func (m *Mesh) Mend(from, to int, hold bool) {
	l := m.link(from, to)
	assert.True(l.cuts > 0, "a direction that is mended was cut", uint64(from), uint64(to))
	l.cuts--
	if hold {
		l.holds--
	}
	if l.cuts > 0 {
		return
	}
	l.whole = m.host.Now()
	held := l.held
	l.held = nil
	for i := range held {
		h := &held[i]
		s := m.sessions[h.session]
		switch {
		case h.datagram:
			m.push(from, to, m.host.Now()+m.latency(from, to), h.parcel)
		case s != nil && !s.dead:
			m.pushOrdered(s, from, to, h.frames)
		}
	}
}

// Slow multiplies the latency of a direction; Unslow takes it back.
func (m *Mesh) Slow(from, to int, factor int64) {
	l := m.link(from, to)
	l.factors = append(l.factors, max(factor, 1))
}

// Unslow takes back one Slow with the same factor.
func (m *Mesh) Unslow(from, to int, factor int64) {
	l := m.link(from, to)
	i := slices.Index(l.factors, max(factor, 1))
	assert.True(i >= 0, "a direction that is unslowed was slowed", uint64(from), uint64(to))
	l.factors = slices.Delete(l.factors, i, i+1)
}

// Lossy adds to how often a datagram of a direction is lost; Unlossy takes it back.
func (m *Mesh) Lossy(from, to int, perMille uint64) {
	l := m.link(from, to)
	l.loss = append(l.loss, perMille)
}

// Unlossy takes back one Lossy with the same number.
func (m *Mesh) Unlossy(from, to int, perMille uint64) {
	l := m.link(from, to)
	i := slices.Index(l.loss, perMille)
	assert.True(i >= 0, "a direction that loses less lost more", uint64(from), uint64(to))
	l.loss = slices.Delete(l.loss, i, i+1)
}

// factor is how much slower than usual a direction is.
func (l *link) factor() int64 {
	f := int64(1)
	for _, n := range l.factors {
		f = max(f, n)
	}
	return f
}

func (l *link) lossPerMille() uint64 {
	n := uint64(0)
	for _, loss := range l.loss {
		n = max(n, loss)
	}
	return n
}

// Whole returns the session between two servers if both directions are free of faults other than background loss, and 0 otherwise. The
// value changes after any interruption.
func (m *Mesh) Whole(a, b int) (session uint64, since int64) {
	id, to, from := m.current[m.at(a, b)], m.link(a, b), m.link(b, a)
	if id == 0 || id != m.current[m.at(b, a)] || m.sessions[id].dead {
		return 0, 0
	}
	if to.cuts+from.cuts+len(to.factors)+len(from.factors)+len(to.loss)+len(from.loss) > 0 {
		return 0, 0
	}
	if s := m.sessions[id]; m.thin(s, a, b) || m.thin(s, b, a) {
		return 0, 0
	}
	if m.config.Ordered && m.host.Now() < max(to.drained, from.drained) {
		return 0, 0 // the fault has ended, but Raft messages still queue behind the frames that it delayed
	}
	return id, max(to.whole, from.whole)
}

// impair notes that a fault strikes a direction now.
func (m *Mesh) impair(from, to int) { m.link(from, to).impairedAt = m.host.Now() }

// FaultsUntil returns the latest times at which a fault has cut, slowed or ended the session of two servers, and at which one has lost
// datagrams between them. 0 means never.
func (m *Mesh) FaultsUntil(a, b int) (impaired, lossy int64) {
	now := m.host.Now()
	for _, l := range [...]*link{m.link(a, b), m.link(b, a)} {
		impaired, lossy = max(impaired, l.impairedAt, min(l.drained, now)), max(lossy, l.lossyUntil)
		if l.cuts > 0 || len(l.factors) > 0 || l.line.shape != (Shape{}) {
			impaired = now
		}
	}

	// A line that has lost its limits still has to deliver what it has queued.
	if s := m.sessions[m.current[m.at(a, b)]]; s != nil && (m.thin(s, a, b) || m.thin(s, b, a)) {
		impaired = now
	}
	return impaired, lossy
}

const (
	// longDelay is the mean delay from which a slowed route can make a request late.
	longDelay = 25 * millisecond
	// heavyLossPerMille is the loss from which a Raft group may fail to commit in time although it keeps its leader.
	heavyLossPerMille = 200
)

// BlockedUntil is like the first result of FaultsUntil, but leaves out the times in which the route was only a little slower.
func (m *Mesh) BlockedUntil(a, b int) (until int64) {
	now := m.host.Now()
	for _, l := range [...]*link{m.link(a, b), m.link(b, a)} {
		until = max(until, l.impairedAt, min(l.delayedUntil, now))
		if l.cuts > 0 || m.delaysLong(l) || !l.line.shape.onlyDelaysBriefly() {
			return now
		}
	}
	// On a line with a delay, unread bytes are merely on their way.
	delays := m.link(a, b).line.shape.Delay > 0 && m.link(b, a).line.shape.Delay > 0
	if s := m.sessions[m.current[m.at(a, b)]]; s != nil && !delays && (m.thin(s, a, b) || m.thin(s, b, a)) {
		return now
	}
	return until
}

func (s Shape) onlyDelaysBriefly() bool {
	return s == Shape{Delay: s.Delay} && int64(s.Delay) <= longDelay
}

func (m *Mesh) delaysLong(l *link) bool {
	return len(l.factors) > 0 && l.factor()*(m.config.LatencyMinNanos+m.config.LatencyMeanNanos) > longDelay
}

// LosesHeavily reports whether a fault loses a large share of the datagrams between two servers now.
func (m *Mesh) LosesHeavily(a, b int) bool {
	return max(m.link(a, b).lossPerMille(), m.link(b, a).lossPerMille()) > heavyLossPerMille
}
