package mirror

// A consumer can start before the position of the copy. A message there that is newer than the last one copied means that the origin has
// used its sequences again, or that its clock was set back in between. Only the rest of the overlap tells which: after a setback it ends
// with messages that are not newer.

// overlap is what the deliveries up to the position of the copy have shown.
type overlap struct {
	// undecided is set while the latest delivery of the connection is such a newer message. Nothing is acknowledged meanwhile.
	undecided bool
	// reused is set once the origin is known to have used sequences again. A copy that starts by time then takes the newer messages.
	reused bool
	// sameStream is set once the last message that was copied has come again.
	sameStream bool
	// newerSeen is set while the latest delivery in the check of a succession is a newer message.
	newerSeen bool
	// idle counts the heartbeats that have come instead of a decision, and attempts the consumers that were given up for that.
	idle, attempts int
}

// undecided reports whether it is open if the copy has the messages that were delivered.
func (a *external) undecided() bool { return a.overlap.undecided || a.succession != notChecking }

// idleWhileUndecided handles a heartbeat that comes instead of the messages that the last delivery has announced, and reports whether that
// ends the connection. Silence decides nothing: the origin may wait for its disk. If the messages were removed, the next consumer says so.
func (c *Copier) idleWhileUndecided(a *external) (ended bool) {
	o := &a.overlap
	o.idle++

	// A copy is never further ahead of its consumer than max_ack_pending.
	exhausted := a.ackPendingMax > 0 && a.last.consumer >= a.ackPendingMax
	switch {
	case exhausted && a.succession != notChecking:
		c.endSuccessionCheck(a, a.continuesUnseen())
	case exhausted:
		c.overlapEndsNewer(a)
	case int64(o.idle)*heartbeatNanos >= silenceNanos<<o.attempts:
		o.attempts = min(o.attempts+1, patienceDoublings)
		c.reconnect(a)
	default:
		return false
	}
	return true
}

// checkOverlap looks at a delivery, and reports whether that is all there is to do with it.
func (c *Copier) checkOverlap(a *external, seq uint64, stamp int64) (handled bool) {
	o, q := &a.overlap, &a.connectedFor
	end, newer := q.position, q.incarnation != 0 && q.hasMissed(seq, stamp)
	if a.archivedThrough != 0 {
		end = a.archivedThrough
		newer = !o.reused && seq <= end && stamp > q.copiedAt
	}
	o.sameStream = o.sameStream || seq <= end && stamp == q.copiedAt

	switch {
	case newer && seq < end && a.lag > 0:
		o.undecided = true
	case newer, o.undecided && seq > end:
		c.overlapEndsNewer(a)
	default:
		o.undecided = false
		return false
	}
	return true
}

// overlapEndsNewer acts on an origin that has used sequences again.
func (c *Copier) overlapEndsNewer(a *external) {
	if a.archivedThrough == 0 {
		c.sequencesReused(a)
		return
	}
	a.overlap.reused = true
	c.reconnect(a) // for the messages that were passed over
}
