package mqtt

import "slices"

// This file answers questions about the leaf queues in a Table, the replicated state of an account's MQTT sessions.
// Nothing here changes the table.
//
// A leaf queue keeps MQTT messages for the system at the far end of a leaf connection (a link), and is stored as a
// session. A parked queue is a leaf queue whose messages have arrived over a link, and wait for room in a local stream.

// LeafInfo describes a leaf queue for operators.
type LeafInfo struct {
	// Name is that of the far end's cluster or server when the link was last up.
	Name string
	// Dialed is set if this system dials the far end.
	Dialed bool
	// Lasting is set if the far end has asked for messages to be queued while the link is down.
	Lasting bool
	// Stream is set only for a parked queue, and names the stream. The three fields above are then zero.
	Stream string
	// Bound is how many messages may wait at present. A lack of storage or memory may drop messages sooner.
	Bound int
	// Awaited is set if the far end has lost its disk, and the queue holds back messages until a stream there has been
	// restored. It is one subject pattern of such a stream.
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
		Bound:       q.currentLengthLimit(),
		SlowStreams: q.slowStreams.names,
	}
	if q.missingStreams.isWaiting() {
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

// HasLeafQueue reports whether the table has a queue for the far end that a login describes. fillsDisconnected is set
// if that queue is disconnected now, and still takes messages.
func (t *Table) HasLeafQueue(login *LeafLogin) (exists, fillsDisconnected bool) {
	q := t.leafQueues.find(login)
	if q == nil {
		return false, false
	}
	return true, !q.session.Connected() && q.takesMessages()
}

// RelaysBetweenLinks reports whether a message that has come over one link may enter the queue of another. If so, this
// system needs messages from its links even if it has no clients.
func (t *Table) RelaysBetweenLinks() bool {
	set := &t.leafQueues
	if len(set.hubs)+len(set.leafNodes) < 2 {
		return false
	}
	if len(set.hubs) > 0 {
		return true // messages may pass between a hub and the leaf nodes of this system
	}
	// All links lead to leaf nodes. An isolated leaf node gets no messages from the others.
	takesFromLeafNodes := func(q *leafQueue) bool { return !q.farEnd.Isolated }
	return slices.ContainsFunc(set.leafNodes, takesFromLeafNodes)
}

// HasClients reports whether the table has the session of an MQTT client. byClientID has the leaf queues too.
func (t *Table) HasClients() bool { return len(t.byClientID) > t.leafQueues.len() }
