package mqtt

import (
	"slices"

	"weir/model/mqtt/internal/retained"
	"weir/model/rules"
)

// This file answers questions about the leaf queues of a table, for monitoring and for the servers that have the links.
// Nothing here changes the table.
//
// A leaf queue keeps MQTT messages for the system at the far end of a leaf connection (a link), and is stored as a
// session. A parked queue is a leaf queue whose messages have arrived over a link, and wait for room in a local stream.

// LeafInfo describes a leaf queue for operators.
type LeafInfo struct {
	// Name is that of the far end's cluster or server when the link was last up.
	Name string
	// Dialed is set if this system dials the far end. Lasting is set if the far end wants messages while the link is
	// down.
	Dialed, Lasting bool
	// Stream is set instead of those three for a parked queue. Its messages have crossed, and wait for room in that
	// stream.
	Stream string
	// Bound is the number of waiting messages beyond which the oldest are dropped at present, whatever storage and
	// memory allow.
	Bound int
	// Awaited is a subject of a stream that the far end had before it was rebuilt, if messages wait for such a stream.
	Awaited string
	// SlowStreams lists the streams of the far end that are so far behind that their messages wait here.
	SlowStreams string
}

func (q *leafQueue) leafInfo() *LeafInfo {
	isDurable := func(filter *Subscription) bool { return filter.want.Has(wantedDurably) }
	info := &LeafInfo{
		Name:        q.farEnd.Name,
		Dialed:      q.farEnd.weDial(),
		Lasting:     slices.ContainsFunc(q.session.subscriptions, isDurable),
		Stream:      q.farEnd.ParkedStream,
		Bound:       q.kind.currentLengthLimit(),
		SlowStreams: q.slowStreams.names,
	}
	if q.missingStreams.any() {
		info.Awaited = q.missingStreams.patterns[0]
	}
	return info
}

// Leafs describes the leaf queues: those for hubs, then those for leaf nodes, and then those for streams.
func (t *Table) Leafs() (infos []SessionInfo) {
	for _, q := range t.leafQueues.all() {
		infos = append(infos, q.session.describe())
	}
	return infos
}

// HasLeafQueues reports whether the table has any leaf queue.
func (t *Table) HasLeafQueues() bool { return t.leafQueues.len() > 0 }

// HasLeafQueue reports whether the table has a queue for a far end, and whether that queue goes on taking messages
// while it is disconnected.
func (t *Table) HasLeafQueue(login *LeafLogin) (exists, fillsDisconnected bool) {
	q := t.leafQueues.find(login)
	if q == nil {
		return false, false
	}
	return true, !q.session.Connected() && q.takesMessages()
}

// RelaysBetweenLinks reports whether a message that has come over one link may enter the queue of another.
func (t *Table) RelaysBetweenLinks() bool {
	set := &t.leafQueues
	if len(set.hubs)+len(set.leafNodes) < 2 {
		return false
	}
	takesFromLeafNodes := func(q *leafQueue) bool { return !q.farEnd.Isolated }
	return len(set.hubs) > 0 || slices.ContainsFunc(set.leafNodes, takesFromLeafNodes)
}

// HasClients reports whether the table has a session that is not a leaf queue.
func (t *Table) HasClients() bool { return len(t.byClientID) > t.leafQueues.len() }

// ServesOnlyLinks reports whether the table has no session of a client, and no retained message but those that have
// come over links.
func (t *Table) ServesOnlyLinks() bool {
	isRetainedLocally := func(v *retained.Value) bool { return isOwnValue(v) && !v.Removal }
	return !t.HasClients() && !slices.ContainsFunc(t.retained.Slots(), isRetainedLocally)
}

// IsReplaceableByRestore reports whether a restore may replace the table without losing anything. A site that has lost
// its disk may link to its hub before it is restored, and then has a new table. That table has only what the links
// would bring again.
func (t *Table) IsReplaceableByRestore() bool {
	hasOnlyLeafQueues := t.has(rules.MQTTLeafQueues) && t.leafQueues.hasLinkQueues() && !t.HasClients()
	if !hasOnlyLeafQueues {
		return false
	}
	// Retained values that are only sent again are no backlog, and are not charged to the queue.
	hasBacklog := func(q *leafQueue) bool { return q.session.charged() > 0 }
	return !slices.ContainsFunc(t.leafQueues.all(), hasBacklog) && !slices.ContainsFunc(t.retained.Slots(), isOwnValue)
}
