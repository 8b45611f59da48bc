package mqtt

import (
	"cmp"
	"container/heap"

	"weir/model/fields"
	"weir/model/rules"
)

// In an eviction, the absent session that holds most loses its oldest messages, until another holds more. The table knows nothing of
// storage, so a server plans this on its own replica. The control names a position in each queue, which makes it harmless to repeat.
// The oldest messages are those in flight: a device that vanishes is sent a whole window before its connection times out.
//
// Memory depends on the number of messages and not on their size. To free memory, the same planner shortens the longest queues instead.

// DropReason says why a session has lost messages.
type DropReason string

// The reasons, as the log and advisories give them.
const (
	QueueFull    DropReason = "max_queued"
	StorageShort DropReason = "storage"
	MemoryShort  DropReason = "memory"
	NotPermitted DropReason = "permissions"
	SlowConsumer DropReason = "slow_consumer"
)

func (t *Table) noteDrop(s *Session, reason DropReason) {
	s.dropped++
	s.dropReason = reason
}

// absent reports whether nobody is there to take the messages of a session or backlog.
func (t *Table) absent(s *Session) bool {
	if r := t.routes.byShared[s.backlogFor]; r != nil {
		return !r.attended()
	}
	return s.gateway == nil && !s.ended
}

// Eviction is a plan to free storage or memory.
type Eviction struct {
	// Control carries it out. It is nil if there is nothing to gain.
	Control []byte
	// Bytes is the storage or memory that it frees, and Steps the number of sessions and messages that planning has visited.
	Bytes int64
	Steps int
}

const (
	// dropsPerEviction and evictionBytes bound the messages that one control drops, and about its size.
	dropsPerEviction = 8 * stepsPerCommand
	evictionBytes    = 2 << 20
	// weighedPerEviction bounds the messages that a plan visits to find out how much of the queues has expired.
	weighedPerEviction = 1 << 20
)

// candidate is a session as it would be after the drops that are planned so far.
type candidate struct {
	session *Session
	flight  []Delivery
	cursor  queueCursor
	// flightBytes and queuedBytes are the sizes of their messages. The second includes the expired ones unless weighed is set.
	flightBytes, queuedBytes int64
	weighed                  bool
	// planned is how far the drops go, and confirmed how far they are worth making.
	planned, confirmed cut
}

// cut is how much a session loses: its deliveries up to a number, and so many messages of its queue.
type cut struct{ delivery, queued uint64 }

func (c *candidate) bytes() int64 { return c.flightBytes + c.queuedBytes }

// candidates is a heap with the largest on top.
type candidates []*candidate

func (h candidates) Len() int      { return len(h) }
func (h candidates) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *candidates) Push(c any)   { *h = append(*h, c.(*candidate)) }

func (h candidates) Less(i, j int) bool {
	return cmp.Or(cmp.Compare(h[j].bytes(), h[i].bytes()), cmp.Compare(h[i].session.serial, h[j].session.serial)) < 0
}

func (h *candidates) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

// planner finds the queue that holds most.
type planner struct {
	table *Table
	// control is controlEvict or controlShorten. For the second, the bytes of a message are BytesPerMessage.
	control byte
	queues  candidates
	// total adds up their bytes.
	total int64
	steps int
}

func (p *planner) add(c *candidate) {
	p.queues = append(p.queues, c)
	p.total += c.bytes()
}

// size returns what is freed when the last holder of a message lets go.
func (p *planner) size(seq uint64) int64 {
	if p.control == controlShorten {
		return BytesPerMessage
	}
	return int64(p.table.stream.Footprint(seq))
}

// largest returns the queue that holds most, or nil if all are empty.
func (p *planner) largest() *candidate {
	for len(p.queues) > 0 {
		c := p.queues[0]
		switch {
		case c.cursor.length == 0 && c.flightBytes == 0:
			heap.Pop(&p.queues)
		case c.weighed || c.session.expiring == 0 || p.steps >= weighedPerEviction:
			return c
		default:
			c.weighed = true
			p.steps += c.cursor.length
			p.reduce(&c.queuedBytes, c.queuedBytes-p.table.weigh(c.cursor))
		}
	}
	return nil
}

// drop plans the loss of the oldest message of the largest candidate, and returns its sequence.
func (p *planner) drop(c *candidate) uint64 {
	t := p.table
	p.steps++

	for c.flightBytes > 0 {
		d := &c.flight[0]
		c.flight = c.flight[1:]
		if !d.Received {
			c.planned.delivery = d.Number
			p.reduce(&c.flightBytes, int64(t.held[d.Seq].size))
			return d.Seq
		}
	}

	seq := c.cursor.next().Seq
	c.planned.queued++
	size := int64(t.held[seq].size)
	if c.weighed {
		size = p.size(seq)
	}
	p.reduce(&c.queuedBytes, size)
	return seq
}

// reduce takes bytes from one of the sizes of the largest candidate.
func (p *planner) reduce(size *int64, bytes int64) {
	*size -= bytes
	p.total -= bytes
	heap.Fix(&p.queues, 0)
}

// weigh returns the bytes of those messages of a queue that are still stored.
func (t *Table) weigh(queue queueCursor) (bytes int64) {
	for m := range queue.all {
		bytes += int64(t.stream.Footprint(m.Seq))
	}
	return bytes
}

// PlanEviction plans to free so many bytes, or as many as one command can. The absent sessions together keep spared bytes: if they hold no
// more, they are not why storage is short. The table does not change.
func (t *Table) PlanEviction(bytes, spared int64) Eviction {
	return t.planEviction(bytes, spared, t.absent)
}

// PlanClientEviction is PlanEviction without the leaf queues.
func (t *Table) PlanClientEviction(bytes, spared int64) Eviction {
	return t.planEviction(bytes, spared, func(s *Session) bool { return s.leaf == nil && t.absent(s) })
}

func (t *Table) planEviction(bytes, spared int64, pays func(*Session) bool) Eviction {
	p := &planner{table: t, control: controlEvict}
	for _, s := range t.sessions.items {
		if s == nil || s.queue.length == 0 && s.flightBytes == 0 || !pays(s) {
			continue
		}

		c := &candidate{session: s, cursor: s.queue.queueCursor, queuedBytes: s.queuedBytes}
		if s.handOverAt == 0 { // otherwise a connected member is about to get them
			c.flight, c.flightBytes = s.flight, s.flightBytes
		}
		p.add(c)
	}
	return p.plan(bytes, spared)
}

// PlanShortening is PlanEviction for bytes of QueueMemory. Only queues of more than spared messages pay. They do so even if their client is
// connected, because one that acknowledges nothing holds as much memory as one that is absent.
func (t *Table) PlanShortening(bytes int64, spared int) Eviction {
	p := &planner{table: t, control: controlShorten}
	for _, s := range t.sessions.items {
		if s != nil && !s.ended && s.queue.length > spared && t.has(rules.MQTTKeepsAcknowledged) {
			p.add(&candidate{session: s, cursor: s.queue.queueCursor, queuedBytes: int64(s.queue.length) * BytesPerMessage, weighed: true})
		}
	}
	return p.plan(bytes, int64(len(p.queues))*int64(spared)*BytesPerMessage)
}

func (p *planner) plan(bytes, spared int64) (e Eviction) {
	t := p.table
	heap.Init(&p.queues)
	released := map[uint64]uint32{}
	// A drop frees nothing while others hold the message. It is tentative until a later one does.
	var victims, tentative []*candidate
	confirm := func() {
		for _, c := range tentative {
			if c.confirmed == (cut{}) {
				victims = append(victims, c)
			}
			c.confirmed = c.planned
		}
		tentative = tentative[:0]
	}

	for drops := 0; e.Bytes < bytes; drops++ {
		c := p.largest()
		if c == nil || p.total <= spared {
			break
		}
		if drops == dropsPerEviction {
			if e.Bytes == 0 {
				confirm() // or a message that more sessions hold could never be freed
			}
			break
		}

		seq := p.drop(c)
		size := p.size(seq)

		tentative = append(tentative, c)
		released[seq]++
		if released[seq] == t.held[seq].holders && size > 0 {
			e.Bytes += size
			confirm()
		}
	}

	e.Steps = p.steps + len(t.sessions.items)
	e.encode(p.control, victims)
	return e
}

func (e *Eviction) encode(control byte, victims []*candidate) {
	if len(victims) == 0 {
		return
	}

	e.Control = []byte{control}
	for _, c := range victims {
		if len(e.Control) >= evictionBytes {
			e.Bytes = 0 // what is freed may depend on those that are left to the next plan
			return
		}
		s := c.session
		e.Control = appendUvarints(s.appendQueueName(e.Control), s.serial, c.confirmed.delivery, s.dequeued+c.confirmed.queued)
	}
}

// IsEviction reports whether a control is that of PlanEviction.
func IsEviction(control []byte) bool { return len(control) > 0 && control[0] == controlEvict }

// evict applies the control of an Eviction. A session that has come back meanwhile does not pay for storage.
func (t *Table) evict(r *fields.Reader, reason DropReason) {
	for r.Len() > 0 {
		s, serial, delivery, position := t.findQueue(r), r.Uvarint(), r.Uvarint(), r.Uvarint()
		if s == nil || s.serial != serial || reason == StorageShort && !t.absent(s) && s.leaf == nil {
			continue
		}
		if s.leaf != nil && t.leafs.shed(s) {
			t.advance(s)
			continue // the next plan shows whether that was enough
		}

		t.dropFlight(s, delivery)
		for s.dequeued < position && s.queue.length > 0 {
			t.dropOldest(s, reason)
		}
		t.advance(s) // the next one may have another QoS
	}
}

// dropFlight gives up the messages of the deliveries up to a number.
func (t *Table) dropFlight(s *Session, through uint64) {
	for at := 0; at < len(s.flight) && s.flight[at].Number <= through; {
		d := &s.flight[at]
		if d.Received {
			at++
			continue
		}

		t.touch(s)
		t.noteDrop(s, StorageShort)
		if s.leaf != nil {
			s.leaf.noteLost(&d.Queued)
		}
		if d.QoS == 2 {
			t.receive(s, at) // the client may hold the packet id, and would take its next use for a duplicate unless it gets PUBREL
		} else {
			t.endDelivery(s, at)
		}
	}
}
