package groupcommit

// A large append of a group with a single voter gets a draft, which saves bandwidth and costs several syncs (see package journal). A
// publisher with a window of messages would spread that window over two or three appends, and pay for each. So while bandwidth is the limit,
// such a group has one append at a time, and after each it waits for the messages that the PubAcks release.

// bulkQuietNanos is for how long those messages may pause before the wait ends.
const bulkQuietNanos = int64(3e6)

// SetBulkBytes sets the size at which a backlog waits no longer. It is 0 while the disk has ample bandwidth.
func (d *Disk) SetBulkBytes(bytes int) { d.bulkBytes = bytes }

// bulkWait is the wait of one leader for the rest of a window.
//
// For example, 1,200 kB are being appended, and 800 kB arrive meanwhile. When the append ends, the leader waits until it has 2,000 kB. Nothing
// arrives during that append, and after it the leader waits for 2,000 kB again.
type bulkWait struct {
	draftedBytes int // of the newest proposal, or 0 if it has no draft
	heldBytes    int // that have arrived during its append
	// seenBytes is the backlog at the monotonic time seenAt, since which it has not grown.
	seenBytes int
	seenAt    int64
}

// Drafted records that the newest proposal, which has the given size, has got a draft.
func (p *Delay) Drafted(bytes int) { p.bulk.draftedBytes = bytes }

// InBulk reports whether DecideBulk replaces DecideLocal for a backlog.
func (p *Delay) InBulk(b Backlog) bool {
	return p.disk.bulkBytes > 0 && p.bulk.draftedBytes > 0 && b.Messages && !b.Volatile
}

// DecideBulk decides about a backlog of the given size, and sets the Deadline.
func (p *Delay) DecideBulk(b Backlog, bytes int, now int64) Decision {
	d, w := p.disk, &p.bulk
	p.state, p.deadline = notHeld, 0

	switch {
	case bytes >= d.bulkBytes:
		return Propose
	case b.Appending != 0:
		w.heldBytes = bytes
		return Hold
	}

	if w.seenAt == 0 {
		w.seenAt = d.syncedAt // a message that comes after a pause does not wait
	}
	if bytes > w.seenBytes && now < w.seenAt+bulkQuietNanos {
		w.seenBytes, w.seenAt = bytes, now
	}

	// No wait is longer than an append.
	deadline := min(w.seenAt+bulkQuietNanos, p.proposedAt+2*d.usualSync())
	if window := w.draftedBytes + w.heldBytes; now >= deadline || bytes >= window-window/16 {
		return Propose
	}
	p.deadline = deadline
	return Hold
}
