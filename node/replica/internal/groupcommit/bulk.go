package groupcommit

// A large append gets a draft, which saves bandwidth and costs several syncs (see package journal). A publisher with a window of messages
// would spread that window over several appends, and pay for each. So while bandwidth is the limit, a group that has got a draft has one
// proposal at a time, and after each it waits for the messages that the PubAcks release.

const (
	// bulkQuietShare is the part of the usual duration of an append for which those messages may pause before the wait ends. Even the first
	// takes that long, because the server and the client have a whole window of PubAcks to handle.
	bulkQuietShare = 2
	// bulkAppends is the longest time from one proposal to the next, in usual durations of an append.
	bulkAppends = 4
)

// SetBulkBytes sets the size at which a backlog waits no longer. It is 0 while the disk has ample bandwidth.
func (d *Disk) SetBulkBytes(bytes int) { d.bulkBytes = bytes }

// bulkWait is the wait of one leader for the rest of a window.
//
// For example, 1,200 kB are being appended, and 800 kB arrive meanwhile. When the append ends, the leader waits until it has 2,000 kB. Nothing
// arrives during that append, and after it the leader waits for 2,000 kB again.
type bulkWait struct {
	draftedBytes int // of the newest proposal, or 0 if it has no draft
	heldBytes    int // that have arrived before its commit
	// seenBytes is the backlog at the monotonic time seenAt, since which it has not grown.
	seenBytes int
	seenAt    int64
}

// Drafted records that the newest proposal, which has the given size, has got a draft.
func (p *Delay) Drafted(bytes int) { p.bulk.draftedBytes = bytes }

// InBulk reports whether DecideBulk replaces DecideLocal or DecideReplicated for a backlog.
func (p *Delay) InBulk(b Backlog) bool {
	return p.disk.bulkBytes > 0 && p.bulk.draftedBytes > 0 && b.Messages && !b.Volatile
}

// DecideBulk decides about a backlog of the given size, and sets the Deadline.
func (p *Delay) DecideBulk(b Backlog, bytes int, now int64) Decision {
	d, w := p.disk, &p.bulk
	p.state, p.deadline = notHeld, 0

	deadline := p.proposedAt + bulkAppends*d.usualSync()
	switch {
	case bytes >= d.bulkBytes:
		return Propose
	case b.Uncommitted:
		w.heldBytes = bytes
	case p.counts[0] == 1 && w.heldBytes == 0:
		return Propose // a lone publisher has returned, and its next message may well be smaller
	case bytes >= (w.draftedBytes+w.heldBytes)/16*15: // a few messages may be late
		return Propose
	default:
		quiet := d.usualSync() / bulkQuietShare
		if w.seenAt == 0 || bytes > w.seenBytes && now < w.seenAt+quiet {
			w.seenBytes, w.seenAt = bytes, now
		}
		deadline = min(deadline, w.seenAt+quiet)
	}

	if now >= deadline {
		return Propose
	}
	p.deadline = deadline
	return Hold
}
