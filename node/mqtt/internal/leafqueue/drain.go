package leafqueue

// A server that stops without another to take over publishes the wills of its clients (node/mqtt/stop.go), and those wills may enter the
// queues of links. They would wait there until the restart, so the server stays up for a moment until the far ends have acknowledged them.
// It cannot wait for empty queues, because other publishers may keep them filled. It waits for the messages that were in the queues at one
// moment. Giving up early only delays the wills, since the queues keep them.

// Drain is the wait for one link to have its queue acknowledged up to a sequence of the session stream.
type Drain struct {
	end     *end
	lastSeq uint64
}

// Drains returns a Drain for each link that may have a queue. They cover all messages that this server has seen committed so far.
func (es *Ends) Drains() (drains []Drain) {
	for _, e := range es.all {
		g := e.account.sessionStream()
		hasReplica := g != nil && g.Stream != nil
		if e.hasUsedTable() && hasReplica {
			drains = append(drains, Drain{end: e, lastSeq: g.Stream.LastSeq()})
		}
	}
	return drains
}

// Pending reports whether waiting may still get one of the Drain's messages across the link.
func (d Drain) Pending() bool {
	if d.end.isClosed() {
		return false
	}
	h := &d.end.transfer.hold
	if h.state == taking {
		return true // what the queue has is not known yet
	}
	_, queue := h.queueIfLeader()
	if queue == nil {
		return false // either this link does not hold the queue, or this server is not the leader and cannot see what is acknowledged
	}
	return queue.HasThrough(d.lastSeq)
}
