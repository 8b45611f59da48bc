package groupcommit

// With several voters, an entry of any size costs each of them a message, a sync and a response. So messages that arrive while an
// entry is being replicated wait for its commit, and then briefly for the publishers that the commit has acknowledged.

const (
	// commitWaitNanos bounds the wait for the commit of the previous entry.
	commitWaitNanos = int64(2e6)
	// publisherWaitNanos bounds the wait for other publishers.
	publisherWaitNanos = int64(1e6)
	// recentNanos is how long after a proposal its publishers are still expected to return.
	recentNanos = int64(20e6)
)

// MayReplicate reports whether the leader of several voters should propose its backlog now.
func (p *Pacer) MayReplicate(b Backlog, now int64) bool {
	switch {
	case b.Large:
		return true
	case !b.Messages:
		return !b.Uncommitted || b.Appending == 0
	case b.Uncommitted:
		p.deadline = p.proposedAt + commitWaitNanos
	case b.Commands >= p.expected():
		return true
	case p.deadline == 0 || p.deadline == p.proposedAt+commitWaitNanos:
		// The time since the last proposal estimates a publisher's round trip. Wait for half of one.
		p.deadline = now
		if since := now - p.proposedAt; since < recentNanos {
			p.deadline += min(since/2, publisherWaitNanos)
		}
	}
	return now >= p.deadline
}

// expected returns the number of commands at which a batch stops waiting for more.
func (p *Pacer) expected() int {
	n := max(p.counts[0], p.counts[1])
	return n - n/8
}
