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
	// Queued counts the messages that wait, and QueuedBytes their size. Expired ones count until they reach the front.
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

func (t *Table) describe(s *Session) SessionInfo {
	info := SessionInfo{
		Number: s.serial, ClientID: s.clientID, Shared: t.SharedFilter(&Queued{shared: s.backlogFor}), Connected: !t.absent(s),
		LeftAt: s.leftAt, EndAt: s.endAt, Subscriptions: s.subscriptions,
		Queued: s.queue.length, QueuedBytes: s.queuedBytes, InFlight: len(s.flight), Dropped: s.droppedEver,
		Backlog: s.backlog(), BacklogBytes: s.charged(), Leaf: t.leafs.describe(s),
	}
	if s.refusal != nil {
		info.Refusal = *s.refusal
	}
	return info
}

// Describe describes the session of a client id, and reports whether there is one.
func (t *Table) Describe(clientID string) (SessionInfo, bool) {
	if s := t.byClientID[clientID]; s != nil {
		return t.describe(s), true
	}
	return SessionInfo{}, false
}

// Slots returns the number of places for sessions and backlogs. Each keeps its place, so a walk over them can be interrupted.
func (t *Table) Slots() int { return len(t.sessions.items) }

// DescribeSlot describes the session or backlog in a place below Slots, and reports whether there is one.
func (t *Table) DescribeSlot(slot int) (SessionInfo, bool) {
	if s := t.sessions.items[slot]; s != nil && !s.ended {
		return t.describe(s), true
	}
	return SessionInfo{}, false
}

// List describes up to limit sessions and backlogs whose numbers follow a given one.
func (t *Table) List(after uint64, limit int) []SessionInfo {
	return t.firstOf(limit, byAge, func(s *Session) bool { return s.serial > after })
}

// MostDropped describes up to limit sessions and backlogs that have lost messages, beginning with the one that has lost most.
func (t *Table) MostDropped(limit int) []SessionInfo {
	if !t.anyDropped {
		return nil
	}
	byDrops := func(a, b *Session) int { return cmp.Or(cmp.Compare(b.droppedEver, a.droppedEver), byAge(a, b)) }
	return t.firstOf(limit, byDrops, func(s *Session) bool { return s.droppedEver > 0 })
}

// LargestAbsent describes up to limit of the wanted sessions and backlogs that have queued messages and no connection, the largest queue
// first. The LeftAt of a backlog is that of the member who has left last. Leaf queues are left out.
func (t *Table) LargestAbsent(limit int, wanted func(leftAt int64, queued int, bytes int64) bool) []SessionInfo {
	bySize := func(a, b *Session) int { return cmp.Or(cmp.Compare(b.queuedBytes, a.queuedBytes), byAge(a, b)) }
	largest := t.firstOf(limit, bySize, func(s *Session) bool {
		return s.leaf == nil && s.queue.length > 0 && t.absent(s) && t.leftAt(s) != 0 && wanted(t.leftAt(s), s.queue.length, s.queuedBytes)
	})
	for i := range largest {
		if r := t.routes.byFilter[largest[i].Shared]; r != nil {
			largest[i].LeftAt = t.leftAt(r.backlog)
		}
	}
	return largest
}

// LargestConnected is LargestAbsent for the sessions and backlogs that have a connection. wanted gets their Backlog and BacklogBytes.
func (t *Table) LargestConnected(limit int, wanted func(backlog int, bytes int64) bool) []SessionInfo {
	return t.firstOf(limit, byCharge, func(s *Session) bool { return s.leaf == nil && wanted(s.backlog(), s.charged()) && !t.absent(s) })
}

// leftAt returns when the last connection of a session, or of the members of a backlog, has ended, or 0.
func (t *Table) leftAt(s *Session) int64 {
	last := s.leftAt
	if r := t.routes.byShared[s.backlogFor]; r != nil {
		for _, member := range r.members {
			last = max(last, member.session.leftAt)
		}
	}
	return last
}

// firstOf describes the first of the wanted sessions in an order, without sorting them all.
func (t *Table) firstOf(limit int, order func(a, b *Session) int, wanted func(*Session) bool) []SessionInfo {
	var first []*Session
	for _, s := range t.sessions.items {
		if s == nil || s.ended || !wanted(s) {
			continue
		}
		if len(first) == limit && order(s, first[limit-1]) > 0 {
			continue
		}
		at, _ := slices.BinarySearchFunc(first, s, order)
		first = slices.Insert(first[:min(len(first), limit-1)], at, s)
	}

	infos := make([]SessionInfo, len(first))
	for i, s := range first {
		infos[i] = t.describe(s)
	}
	return infos
}

func byAge(a, b *Session) int { return cmp.Compare(a.serial, b.serial) }

func byCharge(a, b *Session) int { return cmp.Or(cmp.Compare(b.charged(), a.charged()), byAge(a, b)) }

// sessionsByAge returns all sessions in an order that is the same on each replica.
func (t *Table) sessionsByAge() []*Session {
	sessions := slices.DeleteFunc(slices.Clone(t.sessions.items), func(s *Session) bool { return s == nil })
	slices.SortFunc(sessions, byAge)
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
			if !yield(RetainedInfo{Subject: r.subject, Seq: r.seq, QoS: r.qos, Expires: r.expiry.at}) {
				return
			}
		}
	}
}

func (t *Table) matchRetained(f Filter) iter.Seq[*retained] {
	return func(yield func(*retained) bool) {
		more := true
		visit := func(to []byte, slot *uint32) bool {
			if f.Pattern == "" || !Hidden(to, f.Pattern) {
				more = yield(t.retained.items[*slot])
			}
			return more
		}

		if parent, ok := f.Parent(); ok {
			t.byTopic.Query([]byte(parent), visit)
		}
		if more {
			t.byTopic.Query([]byte(cmp.Or(f.Pattern, ">")), visit)
		}
	}
}
