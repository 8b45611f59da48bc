package replica

import "weir/node/internal/budget"

// The backlogs from which publishers are slowed down, far below WaitingBytesMax. All requests to a stream wait behind its backlog, so it is
// only as large as throughput needs, and a disk takes more than a route.
const (
	congestedBytes     = 8 << 20
	soleCongestedBytes = 32 << 20
)

// Congestion implements backpressure.Queue for the commands that are accepted and not yet applied.
func (p *Proposals) Congestion() (excess int, drained uint64) {
	switch {
	case p.config.Load.bytes >= p.config.Load.Budget.Fit(budget.Publishes, LoadBytesMax/2): // many groups fill the server together
		return p.bytes, p.resolvedBytes
	case p.members.soleVoter:
		return p.bytes - soleCongestedBytes, p.resolvedBytes
	}
	return p.bytes - p.pace.threshold(), p.resolvedBytes
}

// The leader's own clients fill a backlog at once, and those of other servers only at the pace of their routes. On thin routes the others
// would get nothing stored for seconds after an election, and less than their share later. So a backlog that they share, or may be about to,
// holds only what is committed during one commit and queuedTicks.
const (
	sharedBytesMin = 1 << 20
	queuedTicks    = 1
	// sharedTicks is how long a backlog counts as shared after an election or a forwarded message.
	sharedTicks = 10
)

// pace measures how fast the backlog of a leader drains. The zero value is that of a new leader. Times are in ticks.
type pace struct {
	now, sharedAt int
	// bytes were committed in this tick, and average in earlier ticks that had a commit.
	bytes, average int
	// commitTicks is the least number of ticks that a commit has touched, or 0 before the first.
	commitTicks int
}

func (p *pace) tick() {
	p.now++
	if p.bytes > 0 {
		p.bytes, p.average = 0, (p.average+p.bytes)/2
	}
}

func (p *pace) committed(bytes, proposedAt int) {
	p.bytes += bytes
	if took := p.now - proposedAt + 1; p.commitTicks == 0 || took < p.commitTicks {
		p.commitTicks = took
	}
}

// threshold returns the backlog from which publishers are slowed down.
func (p *pace) threshold() int {
	if p.now-p.sharedAt > sharedTicks {
		return congestedBytes
	}
	needed := max(p.bytes, p.average) * (p.commitTicks + queuedTicks)
	return min(max(needed, sharedBytesMin), congestedBytes)
}
