// Package clock derives the cluster time that streams use. Time drives expiry (max_age), redelivery (ack_wait) and deduplication, so one
// wrong clock must not decide alone.
//
// Servers sample each other's clocks. A server that is more than Tolerance from the median uses the median until its clock is corrected.
// Only the clocks in reach count, so two wrong clocks of five can prevail while other servers are down or cut off.
//
// With only two clocks, or while isolated, a server ignores a jump that no other server confirms. A server that has just started prefers
// the earlier of two clocks, which expires nothing early, unless its log is newer. A standalone server uses its own clock.
//
// A machine that resumes from a suspend sees its wall clock leap ahead, just as if that clock had gone wrong. Only new samples of the
// other clocks tell the two apart. The time is in doubt until enough of them arrive, so a silent minority delays nothing (InDoubt).
//
// The caller supplies all clock readings, in nanoseconds; wall times are unix times.
package clock

import (
	"slices"

	"weir/spec/ident"
)

const (
	// Tolerance is the largest accepted distance from the median. Smaller differences are network delay, or harmless.
	Tolerance = int64(1e9)
	// roundMax is the longest usable round trip: the remote clock may have been read at any point in it.
	roundMax = int64(1e9)
	// samplesMax is the number of samples kept per server.
	samplesMax = 8
	// doubtNanos is how long samples may take to come after a leap before they are overdue. It suffices to connect the routes again.
	doubtNanos = int64(2e9)
)

// Clock is the time of one server.
type Clock struct {
	// own is the local wall clock minus the monotonic clock; trusted is the same offset for cluster time.
	own, trusted int64
	// last is the newest time that was read, at the monotone time lastMono.
	last, lastMono int64
	peers          []peer
	// wrong is set while the local clock is ignored.
	wrong bool
	// compared is set once another server's clock has been sampled, which makes trusted meaningful.
	compared bool
	// logged is the newest time in the server's logs.
	logged int64
	// doubtEnd is doubtNanos after the monotonic time at which the local clock has leapt ahead of the cluster time. It is 0 unless that
	// leap is in doubt.
	doubtEnd int64
	// giveUpAt is the monotonic time at which that doubt ends without samples.
	giveUpAt int64
	// beforeLeap is what trusted was before that leap.
	beforeLeap int64
}

type peer struct {
	server  ident.Server
	samples [samplesMax]sample
	count   int
	// lastSent is the monotonic time at which the newest sample was requested.
	lastSent int64
}

// sample is one exchange: the wall clock of the other server less the monotone clock of this one, and how long it took.
type sample struct{ offset, round int64 }

// offset returns the offset of the recent sample with the shortest round trip.
func (p *peer) offset() int64 {
	best := p.samples[0]
	for _, s := range p.samples[:min(p.count, samplesMax)] {
		if s.round < best.round {
			best = s
		}
	}
	return best.offset
}

// New returns the clock of a server that has just started.
func New(mono, wall int64) Clock {
	return Clock{own: wall - mono, trusted: wall - mono, last: wall, lastMono: mono}
}

// Read returns the cluster time. It moves backwards only by more than Tolerance, when the clocks that it follows do.
func (c *Clock) Read(mono, wall int64) int64 {
	jumped, before := wall-mono-c.own, c.trusted
	c.own = wall - mono
	if jumped > Tolerance || jumped < -Tolerance {
		c.decide()
	} else if !c.wrong {
		c.trusted = c.own
	}
	if jumped > Tolerance && c.Ahead() > 0 {
		c.doubtEnd, c.beforeLeap = mono+doubtNanos, before
		c.giveUpAt = mono + max(doubtNanos, c.Ahead())
	} else if wentBack := !c.wrong; wentBack || mono >= c.giveUpAt {
		c.doubtEnd = 0
	}
	c.last = max(mono+c.trusted, c.last+max(mono-c.lastMono, 0))
	if c.last-(mono+c.trusted) > Tolerance {
		c.last = mono + c.trusted
	}
	c.lastMono = mono
	return c.last
}

// InDoubt reports whether the cluster time may be behind, so that a message with such a timestamp would expire too early. The doubt begins
// when the local clock leaps ahead. It ends when the leap is confirmed, when at least half of the other clocks have been sampled since and
// have not leapt, or when all of them have been sampled since.
//
// Without samples, the doubt lasts as long as the leap, which is the most by which a message could expire early. A correction of a few
// seconds thus does not stop a server for as long as the others are down.
func (c *Clock) InDoubt() bool { return c.doubtEnd != 0 }

// GiveUpAt returns the monotonic time at which the doubt ends without samples. The time must be InDoubt.
func (c *Clock) GiveUpAt() int64 { return c.giveUpAt }

// DoubtUntil returns the monotonic time by which samples should end the doubt. It is 0 if there is no doubt, or if they are Overdue.
func (c *Clock) DoubtUntil() int64 {
	if c.Overdue() {
		return 0
	}
	return c.doubtEnd
}

// Overdue reports whether the time has been InDoubt for longer than it takes to compare clocks with servers in reach.
func (c *Clock) Overdue() bool { return c.InDoubt() && c.lastMono >= c.doubtEnd }

// leapDecided reports whether the samples that were taken since the leap suffice to end the doubt.
func (c *Clock) leapDecided() bool {
	leapAt := c.doubtEnd - doubtNanos
	sampled, refuting := 0, 0
	for i := range c.peers {
		if p := &c.peers[i]; p.lastSent >= leapAt {
			sampled++
			// Not c.trusted: while some samples are from before a suspend, one wrong clock can be the median.
			if agree(p.offset(), c.beforeLeap) {
				refuting++
			}
		}
	}
	return sampled > 0 && (2*refuting >= len(c.peers) || sampled == len(c.peers))
}

// StandAlone makes the local clock the cluster time, because the cluster has no other server that could end a doubt.
func (c *Clock) StandAlone() {
	c.trusted, c.wrong, c.compared, c.doubtEnd = c.own, false, false, 0
}

// Heard records a reading of another server's wall clock, taken between the local monotonic times sent and mono. It ignores a reading
// that a later one has overtaken.
func (c *Clock) Heard(server ident.Server, sent, mono, wall int64) {
	if sent > mono || mono-sent > roundMax || wall == 0 {
		return
	}
	at := slices.IndexFunc(c.peers, func(p peer) bool { return p.server == server })
	if at < 0 {
		at = len(c.peers)
		c.peers = append(c.peers, peer{server: server})
	}
	p := &c.peers[at]
	if sent < p.lastSent {
		// The reading may be from before a step of that clock. Or it answers an earlier run of this server, whose monotonic clock had
		// another origin. Either would look like a step.
		return
	}
	p.lastSent = sent

	s := sample{offset: wall - sent - (mono-sent)/2, round: mono - sent}
	if !agree(s.offset, p.offset()) {
		p.count = 0 // no round trip explains that, so the clock has stepped
	}
	p.samples[p.count%samplesMax] = s
	p.count++
	c.decide()
	if c.InDoubt() && (!c.wrong || c.leapDecided()) {
		c.doubtEnd = 0
	}
}

// Logged records the timestamp of a log entry, which is a lower bound for the current time.
func (c *Clock) Logged(wall int64) { c.logged = max(c.logged, wall) }

// LoggedSetback records that a log has been set back to a time, and so that later timestamps were wrong.
func (c *Clock) LoggedSetback(wall int64) { c.logged = min(c.logged, wall) }

// Witnesses counts the clocks that show the cluster time now, including the local one.
func (c *Clock) Witnesses() (count int) {
	if !c.wrong {
		count++
	}
	for i := range c.peers {
		if agree(c.peers[i].offset(), c.trusted) {
			count++
		}
	}
	return count
}

func agree(a, b int64) bool { return max(a-b, b-a) <= Tolerance }

// Others is the number of other servers whose clocks are known now.
func (c *Clock) Others() int { return len(c.peers) }

// Forget removes a server that can not be reached any more.
func (c *Clock) Forget(server ident.Server) {
	c.peers = slices.DeleteFunc(c.peers, func(p peer) bool { return p.server == server })
}

// decide compares the clocks.
func (c *Clock) decide() {
	if len(c.peers) == 0 && !c.compared {
		c.trusted = c.own
		return
	}
	offsets := make([]int64, 0, 16) // a constant capacity stays on the stack
	offsets = append(offsets, c.own)
	for i := range c.peers {
		offsets = append(offsets, c.peers[i].offset())
	}
	switch {
	case len(offsets) == 1:
		offsets = append(offsets, c.trusted, c.trusted) // an unconfirmed jump is outvoted
	case len(offsets) == 2 && c.compared:
		offsets = append(offsets, c.trusted) // the previous cluster time breaks the tie
	case len(offsets) == 2:
		offsets = append(offsets, c.likelier(offsets[0], offsets[1]))
	}
	c.compared = true
	slices.Sort(offsets)
	median := offsets[(len(offsets)-1)/2]
	c.wrong = c.own-median > Tolerance || median-c.own > Tolerance
	if !c.wrong {
		c.trusted = c.own
		return
	}
	if c.trusted-median > Tolerance || median-c.trusted > Tolerance {
		c.trusted = median
		c.last = min(c.last, c.lastMono+median) // discard the readings of the wrong clock
	}
}

// likelier chooses between two clocks using only the log's timestamps.
func (c *Clock) likelier(a, b int64) int64 {
	if earlier := min(a, b); c.lastMono+earlier+Tolerance >= c.logged {
		return earlier
	}
	return max(a, b)
}

// Ahead returns how far the local clock is ahead of cluster time (negative if behind), or 0 while it is trusted.
func (c *Clock) Ahead() int64 {
	if !c.wrong {
		return 0
	}
	return c.own - c.trusted
}
