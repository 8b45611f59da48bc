package consumer

// With the option order_per_subject a message is delivered only while it is the oldest pending message of its subject. A message
// whose subject is busy does not block other subjects: it becomes pending in phase held, without a delivery, and is queued when
// its predecessor ends. Held messages count against max_ack_pending, which so bounds how far a consumer looks ahead.

// subjectChains links the pending messages of each subject in ascending order. It is derived from the pending set and the log,
// and is not persisted. All operations cost O(1).
type subjectChains struct {
	log    Log
	links  map[uint64]link
	newest map[string]uint64
	// failedBlock is Options.FailedBlock: failed messages stay in their chains.
	failedBlock bool
}

// link is the place of a message in its chain; 0 means that there is no neighbour. It keeps the subject because the log has
// forgotten it when a removal is reported.
type link struct {
	subject    string
	prev, next uint64
}

func newSubjectChains(log Log) *subjectChains {
	return &subjectChains{log: log, links: make(map[uint64]link), newest: make(map[string]uint64)}
}

// busy reports whether a new message has to be held.
func (c *subjectChains) busy(seq uint64) bool {
	meta, _ := c.log.Meta(seq)
	return c.newest[meta.Subject] != 0
}

func (c *subjectChains) add(seq uint64) {
	meta, _ := c.log.Meta(seq)
	subject := meta.Subject
	prev := c.newest[subject]
	if before, ok := c.links[prev]; ok {
		before.next = seq
		c.links[prev] = before
	}
	c.links[seq], c.newest[subject] = link{subject: subject, prev: prev}, seq
}

// remove unlinks a message. It returns the message that becomes the oldest of the subject by that, or 0.
func (c *subjectChains) remove(seq uint64) (oldest uint64) {
	l, linked := c.links[seq]
	if !linked { // it was unlinked when it failed
		return 0
	}
	delete(c.links, seq)
	if before, ok := c.links[l.prev]; ok {
		before.next = l.next
		c.links[l.prev] = before
	} else {
		oldest = l.next
	}
	switch after, ok := c.links[l.next]; {
	case ok:
		after.prev = l.prev
		c.links[l.next] = after
	case l.prev != 0:
		c.newest[l.subject] = l.prev
	default:
		delete(c.newest, l.subject)
	}
	return oldest
}

// HoldsBack reports whether a later message of its subject waits for a pending message.
func (s *State) HoldsBack(seq uint64) bool {
	return s.pending.chains != nil && s.pending.chains.links[seq].next != 0
}

// Blocker is a message whose deliveries fail, while later messages of its subject wait for it.
type Blocker struct {
	Subject string
	// Seq is its sequence, and Attempts counts its deliveries as max_deliver does.
	Seq, Attempts uint64
	// WaitingSince is the timestamp of the next message of the subject, in Unix nanoseconds.
	WaitingSince int64
}

// OldestBlocker returns the oldest Blocker with at least the given attempts, which must be more than one, and the number of such messages.
// It costs O(pending) if the consumer orders per subject and has redelivered a message.
func (s *State) OldestBlocker(attempts uint64) (oldest Blocker, count int) {
	p := &s.pending
	if p.chains == nil || p.redelivered == 0 {
		return Blocker{}, 0
	}
	for i := p.head; i < len(p.entries); i++ {
		e := &p.entries[i]
		if e.phase > queued || e.attempts() < attempts || !s.HoldsBack(e.seq) {
			continue
		}
		if count++; count == 1 {
			l := p.chains.links[e.seq]
			next, _ := s.log.Meta(l.next)
			oldest = Blocker{Subject: l.subject, Seq: e.seq, Attempts: e.attempts(), WaitingSince: next.Time}
		}
	}
	return oldest, count
}

// blocked reports whether a pending message has to wait for an older one of its subject.
func (p *pendingSet) blocked(seq uint64) bool {
	return p.chains != nil && p.chains.links[seq].prev != 0
}

// unchain takes a message out of its chain and queues its successor, if that was held for it.
func (p *pendingSet) unchain(seq uint64) {
	l := p.chains.links[seq]
	if next := p.find(p.chains.remove(seq)); next != nil && next.phase == held {
		p.enqueue(next, atFront)
	}
	// A failed message of earlier rules is chained only while another is held for it, as on a replica that rebuilds its chains.
	if l.next == 0 && !p.chains.failedBlock && p.failed.Contains(l.prev) {
		p.chains.remove(l.prev)
	}
}

// rebuildChains derives the chains from the pending set, or drops them if the option is off. It costs O(pending).
func (s *State) rebuildChains() {
	p := &s.pending
	if p.chains = nil; !s.policy.ordered {
		return
	}
	p.chains = newSubjectChains(s.log)
	p.chains.failedBlock = s.options.FailedBlock
	lastFailed := make(map[string]uint64)
	for _, e := range p.entries[p.head:] {
		switch meta, _ := s.log.Meta(e.seq); {
		case e.phase == gone:
		case e.phase.failed() && !s.options.FailedBlock:
			lastFailed[meta.Subject] = e.seq
		default:
			// In checkpoints of earlier versions a message can be held for a failed one, whose end must still release it.
			if failed := lastFailed[meta.Subject]; failed != 0 && e.phase == held && !p.chains.busy(e.seq) {
				p.chains.add(failed)
			}
			p.chains.add(e.seq)
		}
	}
}
