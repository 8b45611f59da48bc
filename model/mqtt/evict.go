package mqtt

import (
	"cmp"
	"container/heap"

	"weir/model/fields"
	"weir/model/mqtt/internal/codec"
	"weir/model/mqtt/internal/queue"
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
	box    *mailbox
	flight []Delivery
	cursor queue.Cursor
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
	return cmp.Or(cmp.Compare(h[j].bytes(), h[i].bytes()), cmp.Compare(h[i].box.serial, h[j].box.serial)) < 0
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

// add makes a queue a candidate, unless it is exempt from evictions.
func (p *planner) add(c *candidate) {
	if c.box.isBoundedBySenders() {
		return
	}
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
		case c.cursor.Len() == 0 && c.flightBytes == 0:
			heap.Pop(&p.queues)
		case c.weighed || !c.box.queue.MayExpire() || p.steps >= weighedPerEviction:
			return c
		default:
			c.weighed = true
			p.steps += c.cursor.Len()
			p.reduce(&c.queuedBytes, c.queuedBytes-p.weigh(c.cursor))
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
			p.reduce(&c.flightBytes, int64(t.held.Get(d.Seq).Size))
			return d.Seq
		}
	}

	seq := c.cursor.Next().Seq
	c.planned.queued++
	size := int64(t.held.Get(seq).Size)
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
func (p *planner) weigh(c queue.Cursor) (bytes int64) {
	for m := range c.All {
		bytes += int64(p.table.stream.Footprint(m.Seq))
	}
	return bytes
}

// PlanEviction plans to free so many bytes, or as many as one command can. The absent sessions together keep spared bytes: if they hold no
// more, they are not why storage is short. The table does not change.
func (t *Table) PlanEviction(bytes, spared int64) Eviction {
	return t.planEviction(bytes, spared, func(box *mailbox) bool { return box.owner.absent() })
}

// PlanClientEviction is PlanEviction without the leaf queues.
func (t *Table) PlanClientEviction(bytes, spared int64) Eviction {
	return t.planEviction(bytes, spared, func(box *mailbox) bool { return !box.queueKind().Leaf && box.owner.absent() })
}

func (t *Table) planEviction(bytes, spared int64, pays func(*mailbox) bool) Eviction {
	p := &planner{table: t, control: controlEvict}
	for _, box := range t.mailboxes.Items() {
		if box == nil || box.queue.Len() == 0 && box.window.Usage().Bytes == 0 || !pays(box) {
			continue
		}

		c := &candidate{box: box, cursor: box.queue.Cursor(), queuedBytes: box.queue.Bytes()}
		if box.session == nil || box.session.handOverAt == 0 { // otherwise a connected member is about to get them
			c.flight, c.flightBytes = box.window.Deliveries(), box.window.Usage().Bytes
		}
		p.add(c)
	}
	return p.plan(bytes, spared)
}

// PlanShortening is PlanEviction for bytes of QueueMemory. Only queues of more than spared messages pay. They do so even if their client is
// connected, because one that acknowledges nothing holds as much memory as one that is absent.
func (t *Table) PlanShortening(bytes int64, spared int) Eviction {
	p := &planner{table: t, control: controlShorten}
	for _, box := range t.mailboxes.Items() {
		if box != nil && !box.ended && box.queue.Len() > spared && t.has(rules.MQTTKeepsAcknowledged) {
			p.add(&candidate{box: box, cursor: box.queue.Cursor(), queuedBytes: int64(box.queue.Len()) * BytesPerMessage, weighed: true})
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
		if released[seq] == t.held.Get(seq).Holders && size > 0 {
			e.Bytes += size
			confirm()
		}
	}

	e.Steps = p.steps + len(t.mailboxes.Items())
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
		box := c.box
		e.Control = codec.AppendUvarints(box.appendQueueName(e.Control), box.serial, c.confirmed.delivery, box.queue.Counters().Dequeued+c.confirmed.queued)
	}
}

// IsEviction reports whether a control is that of PlanEviction.
func IsEviction(control []byte) bool { return len(control) > 0 && control[0] == controlEvict }

// evict applies the control of an Eviction.
func (t *Table) evict(r *fields.Reader, reason DropReason) {
	for r.Len() > 0 {
		box, serial, delivery, position := t.findQueue(r), r.Uvarint(), r.Uvarint(), r.Uvarint()
		if box == nil || box.serial != serial || box.owner.escapesEviction(reason) {
			continue
		}

		box.dropFlight(delivery)
		for box.queue.Counters().Dequeued < position && box.queue.Len() > 0 {
			box.dropOldest(reason)
		}
		box.owner.advance() // the next one may have another QoS
	}
}

// dropFlight gives up the messages of the deliveries up to a number.
func (box *mailbox) dropFlight(through uint64) {
	for at := 0; at < len(box.window.Deliveries()) && box.window.Deliveries()[at].Number <= through; {
		d := &box.window.Deliveries()[at]
		if d.Received {
			at++
			continue
		}

		box.noteDrop(StorageShort)
		box.owner.noteGivenUp(d.Queued)
		if d.QoS == 2 {
			box.window.Receive(at) // the client may hold the packet id, and would take its next use for a duplicate unless it gets PUBREL
		} else {
			box.window.End(at)
		}
	}
}
