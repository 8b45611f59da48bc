package groupcommit

// With several voters, an entry of any size costs each of them a message, a sync and a response. So messages that arrive while an
// entry is being replicated wait for its commit, and then briefly for the publishers that the commit has acknowledged.

const (
	// commitWaitNanos bounds the wait for the commit of the previous entry, beyond the time of a sync.
	commitWaitNanos = int64(2e6)
	// slowSyncNanos is the most that is allowed for that sync. An average above it stems from a stall.
	slowSyncNanos = int64(50e6)
	// publisherWaitNanos bounds the wait for other publishers.
	publisherWaitNanos = int64(1e6)
	// recentNanos is how long after a proposal its publishers are still expected to return.
	recentNanos = int64(20e6)
	// mergedMin is the smallest number of publishers that wait for each other. Fewer often coincide by chance.
	mergedMin = 4
	// publishersMax is the largest number that do.
	publishersMax = 128
)

// MayReplicate reports whether the leader of several voters should propose its backlog now.
func (p *Delay) MayReplicate(b Backlog, now int64) bool {
	switch {
	case b.Large:
		return true
	case !b.Messages:
		return !b.Uncommitted || b.Appending == 0
	case b.Uncommitted:
		p.deadline, p.overlap = p.syncedBy+commitWaitNanos, b.Commands
	case p.awaitsAll(b, now):
		return false
	case p.mergingAt != 0 || b.Commands >= p.expected():
		return true
	case p.deadline == 0 || p.deadline == p.syncedBy+commitWaitNanos:
		// The time since the last proposal estimates a publisher's round trip. Wait for half of one.
		p.deadline = now
		if since := now - p.proposedAt; since < recentNanos {
			p.deadline += min(since/2, publisherWaitNanos)
		}
	}
	return now >= p.deadline
}

// awaitsAll reports whether to wait until the acknowledged publishers have joined those that published during the last commit.
// Otherwise synchronous publishers settle into two halves that take turns, at twice the cost. Publishers are counted by their
// commands, because those on other servers have no identity here.
func (p *Delay) awaitsAll(b Backlog, now int64) bool {
	all := p.counts[0] + p.overlap
	if b.Commands >= all || all < mergedMin || all > publishersMax || now-p.syncedBy >= recentNanos || !p.budget.allows(commitWaitNanos, now) {
		return false
	}
	if p.mergingAt == 0 {
		p.mergingAt, p.deadline = now, now+min(2*(now-p.proposedAt), commitWaitNanos)
	}
	if now >= p.deadline {
		p.budget.charge(now-p.mergingAt, commitWaitNanos, now)
	}
	return now < p.deadline
}

// expected returns the number of commands at which a batch stops waiting for more.
func (p *Delay) expected() int {
	n := max(p.counts[0], p.counts[1])
	return n - n/8
}
