package mqtt

import (
	"slices"
	"strconv"

	"weir/model/cost"
	"weir/model/mqtt/internal/codec"
	"weir/model/mqtt/internal/retained"
	"weir/model/rules"
	"weir/spec/assert"
)

// A table has one leaf queue for each system at the far end of a link, and one parked queue for each stream that has had no room for
// messages from links. This file keeps the set of those queues, hands each operation to its queue, and answers questions about the set.
// leafqueue.go explains the queues and defines the terms.

// noToken is the Notice.Token of an outcome that carries no number.
const noToken = 0

// leafQueues is the set of all leaf queues of a table. Its lists and its index are derived from Table.mailboxes, and the other fields
// matter only within one command, so no checkpoint has any of it.
type leafQueues struct {
	table *Table
	// Each queue that has not ended is in exactly one of these lists, which are ordered by age. hubs and leafNodes have the queues of links,
	// by what their far end is to this system. parked has the queues for streams.
	hubs, leafNodes, parked []*leafQueue
	// awaitingFilters has those leafNodes that have never sent a complete list of filters, in any order.
	awaitingFilters []*leafQueue
	// routes indexes the filters of all leaf queues. The subscriptions of clients are in Table.routes.
	routes routes

	// storageFull is Batch.Full of the batch that is being applied.
	storageFull bool
	// missedMessage is set by noteMissed, and cleared by each Table.distribute. It makes the outcome of a Publish or an Import Unqueued.
	missedMessage bool

	// These buffers are reused to avoid allocations. recipients is the result of findRecipients, and scratchSubject holds one subject.
	recipients     []recipient
	scratchSubject []byte
}

// apply applies an operation on a leaf queue, and returns the contents of the Notice for the gateway. op.go describes each kind.
func (set *leafQueues) apply(g *Gateway, op *Op) (_ Outcome, token uint64) {
	if op.Leaf != nil && op.Leaf.Login != nil {
		return set.applyByLogin(g, op)
	}

	// The other operations are for the queue that their connection has. If another connection has taken the queue since, they must have no
	// effect: the new connection sends and receives all unacknowledged messages again.
	s := g.sessions[op.Conn]
	if s == nil || s.leaf == nil {
		return Fenced, noToken
	}
	switch op.Kind {
	case SelectLeaf:
		s.leaf.applySelectLeaf(op.Leaf)
	case AckLeaf:
		s.leaf.acknowledgeThrough(op.Leaf)
	case Cross, CrossBy:
		return s.leaf.receive(op)
	case Park:
		return set.park(g, op), noToken
	}
	return Done, noToken
}

// applyByLogin applies an operation that describes the far end by a login, and so does not depend on a connection that has the queue.
func (set *leafQueues) applyByLogin(g *Gateway, op *Op) (_ Outcome, token uint64) {
	login := op.Leaf.Login
	set.table.meter.Work += cost.Of(set.len(), cost.Examine) // finding a queue visits all of them

	switch op.Kind {
	case OpenLeaf:
		if g.sessions[op.Conn] != nil { // a connection has at most one queue
			return Refused, noToken
		}
		q := set.findOrCreate(login, g)
		if q == nil {
			return Refused, noToken
		}
		return q.linkUp(g, op.Conn, login)
	case PrepareLeaf:
		q := set.find(login)
		if q == nil && login.Prepares() {
			q = set.findOrCreate(login, g)
		}
		if q == nil {
			return Refused, noToken
		}
	case IdleLeaf:
		if q := set.find(login); q != nil && !q.Connected() {
			q.applyIdleLeaf()
		}
	case ProbeLeaf:
		if q := set.find(login); q == nil || !q.takesMessages() {
			return Refused, noToken
		}
	}
	return Done, noToken
}

// findOrCreate returns the queue for a login, which it creates if necessary. It returns nil if a new queue would exceed StateBytesMax, or
// if the cluster's version has no leaf queues yet.
func (set *leafQueues) findOrCreate(login *LeafLogin, g *Gateway) *leafQueue {
	t := set.table
	if q := set.find(login); q != nil {
		return q
	}

	id := LeafPrefix + login.Name
	if login.isForStream() {
		id = parkedPrefix + login.Stream
	}
	for suffix := t.serial; t.byClientID[id] != nil; suffix++ { // two far ends may have one name
		id += "-" + strconv.FormatUint(suffix, 10)
	}
	if !t.has(rules.MQTTLeafQueues) || !t.fits(sessionBytes+len(id)) {
		return nil
	}

	q := set.create(id, &leafState{login: *login})
	q.salt = codec.Hash(g.Epoch, q.serial)
	q.sync.resendValuesFrom(firstSeq) // a new far end may lack any retained value
	q.expiry, q.leftAt, q.queueMax = NeverExpires, t.stream.Now(), LeafQueueMax
	q.window.Resize(leafWindowDeliveries, 0) // the bound on bytes is set by linkUp
	q.name()                                 // registers the id, and calls set.add
	return q
}

// create adds a disconnected queue to the table's mailboxes. The caller has to call Session.name, which adds the queue to the set.
func (set *leafQueues) create(id string, state *leafState) *leafQueue {
	q := newLeafQueue(state)
	set.table.addMailbox(&q.mailbox, q, id)
	return q
}

// add puts a queue into the list of its kind.
func (set *leafQueues) add(q *leafQueue) {
	list := q.kind.listIn(set)
	at, found := slices.BinarySearchFunc(*list, q, leafQueuesByAge)
	assert.True(!found, "a leaf queue is listed once", q.serial)
	*list = slices.Insert(*list, at, q)
	if list == &set.leafNodes && !q.hasFilters {
		set.awaitingFilters = append(set.awaitingFilters, q)
	}
}

// remove undoes add.
func (set *leafQueues) remove(q *leafQueue) {
	list := q.kind.listIn(set)
	at, found := slices.BinarySearchFunc(*list, q, leafQueuesByAge)
	assert.True(found, "a leaf queue is in the list of its kind", q.serial)
	*list = slices.Delete(*list, at, at+1)
	set.stopAwaitingFilters(q)
}

func leafQueuesByAge(a, b *leafQueue) int { return byAge(&a.mailbox, &b.mailbox) }

func (set *leafQueues) stopAwaitingFilters(q *leafQueue) {
	set.awaitingFilters = slices.DeleteFunc(set.awaitingFilters, func(other *leafQueue) bool { return other == q })
}

// anyAwaitsFilters reports whether a leaf node is connected for the first time, and has yet to send its filters.
func (set *leafQueues) anyAwaitsFilters() bool {
	return slices.ContainsFunc(set.awaitingFilters, (*leafQueue).Connected)
}

// hasLinkQueues reports whether there is a queue for another system, connected or not.
func (set *leafQueues) hasLinkQueues() bool { return len(set.hubs)+len(set.leafNodes) > 0 }

func (set *leafQueues) len() int { return len(set.hubs) + len(set.leafNodes) + len(set.parked) }

// all returns a new list of all queues.
func (set *leafQueues) all() []*leafQueue { return slices.Concat(set.hubs, set.leafNodes, set.parked) }

// subjectOf returns the subject of a stored message, which is empty if the message is gone. The result is valid until the next
// use of scratchSubject.
func (set *leafQueues) subjectOf(seq uint64) []byte {
	set.scratchSubject = append(set.scratchSubject[:0], set.table.stream.Subject(seq)...)
	return set.scratchSubject
}

// routesFor returns the routes that match a stored message. A route has the filters of all leaf queues with one pattern. The slice is
// valid until the next routes.match.
func (set *leafQueues) routesFor(seq uint64) []*route {
	if subject := set.subjectOf(seq); len(subject) > 0 {
		return set.routes.match(subject)
	}
	return nil
}

// LeafInfo describes a leaf queue for operators.
type LeafInfo struct {
	// Name is that of the far end's cluster or server when the link was last up.
	Name string
	// Dialed is set if this system dials the far end. Lasting is set if the far end wants messages while the link is down.
	Dialed, Lasting bool
	// Stream is set instead of those three for a parked queue. Its messages have crossed, and wait for room in that stream.
	Stream string
	// Bound is the number of waiting messages beyond which the oldest are dropped at present, whatever storage and memory allow.
	Bound int
	// Awaited is a subject of a stream that the far end had before it was rebuilt, if messages wait for such a stream.
	Awaited string
	// SlowStreams lists the streams of the far end that are so far behind that their messages wait here.
	SlowStreams string
}

func (q *leafQueue) leafInfo() *LeafInfo {
	isDurable := func(filter *Subscription) bool { return filter.want&wantedDurably != 0 }
	info := &LeafInfo{
		Name: q.login.Name, Dialed: q.login.isDialed(), Lasting: slices.ContainsFunc(q.subscriptions, isDurable), Stream: q.login.Stream,
		Bound: q.kind.lengthMax(), SlowStreams: q.slow.names,
	}
	if q.awaited.any() {
		info.Awaited = q.awaited.patterns[0]
	}
	return info
}

// Leafs describes the leaf queues: those for hubs, then those for leaf nodes, and then those for streams.
func (t *Table) Leafs() (infos []SessionInfo) {
	for _, q := range t.leafs.all() {
		infos = append(infos, q.describe())
	}
	return infos
}

// HasLeafQueues reports whether the table has any leaf queue.
func (t *Table) HasLeafQueues() bool { return t.leafs.len() > 0 }

// HasLeafQueue reports whether the table has a queue for a far end, and whether that queue is disconnected and still takes messages. Only
// such a queue is changed by an IdleLeaf.
func (t *Table) HasLeafQueue(login *LeafLogin) (exists, fillsDisconnected bool) {
	q := t.leafs.find(login)
	return q != nil, q != nil && !q.Connected() && q.takesMessages()
}

// Relays reports whether a message that has come over one link may enter the queue of another.
func (t *Table) Relays() bool {
	set := &t.leafs
	takesFromLeafNodes := func(q *leafQueue) bool { return !q.login.Isolated }
	hasSeveralLinks := len(set.hubs)+len(set.leafNodes) > 1
	return hasSeveralLinks && (len(set.hubs) > 0 || slices.ContainsFunc(set.leafNodes, takesFromLeafNodes))
}

// HasClients reports whether the table has a session that is not a leaf queue.
func (t *Table) HasClients() bool { return len(t.byClientID) > t.leafs.len() }

// ServesOnlyLinks reports whether the table has no session of a client, and no retained message but those that have come over links.
func (t *Table) ServesOnlyLinks() bool {
	isRetainedLocally := func(v *retained.Value) bool { return isOwnValue(v) && !v.Removal }
	return !t.HasClients() && !slices.ContainsFunc(t.retained.Slots(), isRetainedLocally)
}

// Expendable reports whether the table holds nothing but what links have brought and will bring again, so that a restore may take its place.
func (t *Table) Expendable() bool {
	hasBacklog := func(q *leafQueue) bool { return q.charged() > 0 } // values that are only resent are not charged
	hasOnlyLeafQueues := t.has(rules.MQTTLeafQueues) && t.leafs.hasLinkQueues() && !t.HasClients()
	return hasOnlyLeafQueues && !slices.ContainsFunc(t.leafs.all(), hasBacklog) && !slices.ContainsFunc(t.retained.Slots(), isOwnValue)
}
