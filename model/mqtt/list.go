package mqtt

import (
	"cmp"
	"iter"
	"slices"
)

// SessionInfo describes a session, or the backlog of a shared subscription.
type SessionInfo struct {
	// Number orders the sessions by age.
	Number uint64
	// ClientID is empty for a backlog, and Shared is zero for a session.
	ClientID string
	Shared   Filter
	// Connected says of a backlog whether a member is.
	Connected bool
	// LeftAt is when its connection ended, and EndAt when it expires. Each is in Unix nanoseconds, or 0.
	LeftAt, EndAt int64
	// Subscriptions must not be modified.
	Subscriptions []*Subscription
	// Queued counts the messages that wait, and QueuedBytes their size. Expired ones count until they reach the front. For a
	// leaf queue, QueuedBytes includes the messages in flight, which are often its whole backlog.
	Queued      int
	QueuedBytes int64
	InFlight    int
	// Backlog and BacklogBytes leave out the retained messages of new subscriptions. BacklogBytes includes the messages in flight.
	Backlog      int
	BacklogBytes int64
	// Dropped counts the messages that it has lost to a limit.
	Dropped uint64
	Refusal Refusal
	// Leaf is nil unless it is a leaf queue.
	Leaf *LeafInfo
}

func (box *mailbox) describe() SessionInfo {
	state, shared := box.owner.layout()
	info := SessionInfo{
		Number: box.serial, ClientID: box.id, Shared: box.table.SharedFilter(&Queued{Shared: shared}), Connected: !box.owner.absent(),
		LeftAt: state.leftAt, EndAt: box.endAt, Subscriptions: state.subscriptions,
		Queued: box.queue.Len(), QueuedBytes: box.queue.Bytes(), InFlight: len(box.window.Deliveries()), Dropped: box.droppedEver,
		Backlog: box.queue.Backlog(), BacklogBytes: box.charged(),
	}
	if state.leaf != nil {
		info.Leaf = state.leaf.leafInfo()
		info.QueuedBytes += box.window.Usage().Bytes
	}
	if box.refusal != nil {
		info.Refusal = *box.refusal
	}
	return info
}

// Describe describes the session of a client id, and reports whether there is one.
func (t *Table) Describe(clientID string) (SessionInfo, bool) {
	if s := t.byClientID[clientID]; s != nil {
		return s.describe(), true
	}
	return SessionInfo{}, false
}

// Slots returns the number of places for sessions and backlogs. Each keeps its place, so a walk over them can be interrupted.
func (t *Table) Slots() int { return len(t.mailboxes.Items()) }

// DescribeSlot describes the session or backlog in a place below Slots, and reports whether there is one.
func (t *Table) DescribeSlot(slot int) (SessionInfo, bool) {
	if box := t.mailboxes.Items()[slot]; box != nil && !box.ended {
		return box.describe(), true
	}
	return SessionInfo{}, false
}

// List describes up to limit sessions and backlogs whose numbers follow a given one.
func (t *Table) List(after uint64, limit int) []SessionInfo {
	return t.firstOf(limit, byAge, func(box *mailbox) bool { return box.serial > after })
}

// MostDropped describes up to limit sessions and backlogs that have lost messages, beginning with the one that has lost most.
func (t *Table) MostDropped(limit int) []SessionInfo {
	if !t.anyDropped {
		return nil
	}
	byDrops := func(a, b *mailbox) int { return cmp.Or(cmp.Compare(b.droppedEver, a.droppedEver), byAge(a, b)) }
	return t.firstOf(limit, byDrops, func(box *mailbox) bool { return box.droppedEver > 0 })
}

// LargestAbsent describes up to limit of the wanted sessions and backlogs that have queued messages and no connection, the largest queue
// first. The LeftAt of a backlog is that of the member who has left last. Leaf queues are left out.
func (t *Table) LargestAbsent(limit int, wanted func(leftAt int64, queued int, bytes int64) bool) []SessionInfo {
	bySize := func(a, b *mailbox) int { return cmp.Or(cmp.Compare(b.queue.Bytes(), a.queue.Bytes()), byAge(a, b)) }
	largest := t.firstOf(limit, bySize, func(box *mailbox) bool {
		return !box.queueKind().Leaf && box.queue.Len() > 0 && box.owner.absent() && box.owner.lastLeft() != 0 && wanted(box.owner.lastLeft(), box.queue.Len(), box.queue.Bytes())
	})
	for i := range largest {
		if r := t.routes.byFilter[largest[i].Shared]; r != nil {
			largest[i].LeftAt = r.backlog.lastLeft()
		}
	}
	return largest
}

// LargestConnected is LargestAbsent for the sessions and backlogs that have a connection. wanted gets their Backlog and BacklogBytes.
func (t *Table) LargestConnected(limit int, wanted func(backlog int, bytes int64) bool) []SessionInfo {
	return t.firstOf(limit, byCharge, func(box *mailbox) bool {
		return !box.queueKind().Leaf && wanted(box.queue.Backlog(), box.charged()) && !box.owner.absent()
	})
}

// firstOf describes the first of the wanted sessions in an order, without sorting them all.
func (t *Table) firstOf(limit int, order func(a, b *mailbox) int, wanted func(*mailbox) bool) []SessionInfo {
	var first []*mailbox
	for _, box := range t.mailboxes.Items() {
		if box == nil || box.ended || !wanted(box) {
			continue
		}
		if len(first) == limit && order(box, first[limit-1]) > 0 {
			continue
		}
		at, _ := slices.BinarySearchFunc(first, box, order)
		first = slices.Insert(first[:min(len(first), limit-1)], at, box)
	}

	infos := make([]SessionInfo, len(first))
	for i, box := range first {
		infos[i] = box.describe()
	}
	return infos
}

func byAge(a, b *mailbox) int { return cmp.Compare(a.serial, b.serial) }

func byCharge(a, b *mailbox) int { return cmp.Or(cmp.Compare(b.charged(), a.charged()), byAge(a, b)) }

// mailboxesByAge returns all mailboxes in an order that is the same on each replica.
func (t *Table) mailboxesByAge() []*mailbox {
	boxes := slices.DeleteFunc(slices.Clone(t.mailboxes.Items()), func(box *mailbox) bool { return box == nil })
	slices.SortFunc(boxes, byAge)
	return boxes
}

// sessionsByAge is mailboxesByAge for the sessions alone.
func (t *Table) sessionsByAge() (sessions []*Session) {
	for _, box := range t.mailboxesByAge() {
		if box.session != nil {
			sessions = append(sessions, box.session)
		}
	}
	return sessions
}

// RetainedInfo describes a retained message.
type RetainedInfo struct {
	Subject string
	// Seq is its sequence in the stream, where an operator may have removed it.
	Seq uint64
	QoS uint8
	// Expires is in Unix nanoseconds, or 0.
	Expires int64
}

// Retained yields the retained messages that a subscription to a filter would get. The zero filter stands for all.
func (t *Table) Retained(f Filter) iter.Seq[RetainedInfo] {
	return func(yield func(RetainedInfo) bool) {
		for r := range t.matchRetained(f) {
			if !yield(RetainedInfo{Subject: r.Subject, Seq: r.Seq, QoS: r.QoS, Expires: r.Deadline()}) {
				return
			}
		}
	}
}
