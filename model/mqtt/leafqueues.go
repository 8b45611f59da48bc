package mqtt

import (
	"slices"
	"strconv"

	"weir/model/mqtt/internal/codec"
	"weir/model/rules"
	"weir/spec/assert"
)

// This file keeps the set of all leaf queues of a session table, the replicated state machine of an account's MQTT
// sessions. It creates queues, and lists them by kind.
//
// A leaf queue stores MQTT messages for the system at the far end of a leaf connection (a link). A table also has a
// parked queue for each local stream that has had no room for messages from links. So a regional hub might have one
// queue for the central hub above it, 500 for the sites below it, and one for a full stream.
//
// Each queue is stored as a Session with a reserved client id. A queue is requested by a login (LeafLogin), which
// describes the far end or names the stream.

// leafQueues is the set of all leaf queues of a table. It is not saved in checkpoints: its lists and its index are
// rebuilt from the table's sessions, and the other fields matter only while one command is applied.
type leafQueues struct {
	table *Table
	// Each queue that has not ended is in exactly one of these lists, which are ordered by age. hubs and leafNodes have
	// the queues of links, by what their far end is to this system. parked has the queues for streams.
	hubs, leafNodes, parked []*leafQueue
	// withoutFilters has those leafNodes that have never sent a complete list of filters, in any order. A filter is a
	// subject pattern for which a far end has asked.
	withoutFilters []*leafQueue
	// routes indexes the filters of all leaf queues by their patterns. It has nothing to do with the routes of a
	// cluster.
	routes routes

	// storageFull is set while the table applies a batch of operations whose proposer has found the storage full.
	storageFull bool
	// missedMessage is set if a queue has wanted the latest published message, and has not got it for lack of storage.
	// Table.distribute clears it for each message.
	missedMessage bool

	// These buffers are reused to avoid allocations. findRecipients fills matched and recipients, and scratchSubject
	// holds one subject.
	matched        []*leafQueue
	recipients     []recipient
	scratchSubject []byte
}

// findOrCreate returns the queue for a login, which it creates if necessary. It returns nil if a new queue would exceed
// StateBytesMax, or if the cluster's version has no leaf queues yet.
func (set *leafQueues) findOrCreate(login *LeafLogin, g *Gateway) *leafQueue {
	t := set.table
	if q := set.find(login); q != nil {
		return q
	}

	id := set.unusedID(login)
	if !t.has(rules.MQTTLeafQueues) || !t.fits(sessionBytes+len(id)) {
		return nil
	}

	q := set.create(id, &leafState{farEnd: *login})
	q.initNew(g)
	q.session.register() // makes the id known, and calls set.add
	return q
}

// initNew sets up a queue that the server g has just created.
func (q *leafQueue) initNew(g *Gateway) {
	s := &q.session
	// The far end recognizes repeated messages by their numbers. The salt keeps it from confusing this queue's numbers
	// with those of an earlier queue. g.Epoch differs after a restore, and s.serial differs between queues.
	q.positionSalt = codec.Hash(g.Epoch, s.serial)
	q.resend.planResendFrom(firstSeq) // a new far end may lack any retained message

	s.expiry = NeverExpires
	s.leftAt = s.table.stream.Now() // the queue counts as disconnected from now on
	s.queueMax = LeafQueueMax
	s.window.Resize(leafWindowDeliveries, 0) // no bytes may be in flight until the link is up
}

// unusedID returns the session id for a new queue.
func (set *leafQueues) unusedID(login *LeafLogin) string {
	id := LeafPrefix + login.Name
	if login.isForParkedQueue() {
		id = parkedPrefix + login.ParkedStream
	}
	t := set.table
	for suffix := t.serial; t.byClientID[id] != nil; suffix++ { // two far ends may have one name
		id += "-" + strconv.FormatUint(suffix, 10)
	}
	return id
}

// create gives a disconnected queue its place in the table. The caller completes the queue, as a new one or from a
// backup, and then calls Session.register, which adds the queue to the set.
func (set *leafQueues) create(id string, state *leafState) *leafQueue {
	q := newLeafQueue(state)
	set.table.addMailbox(&q.session.mailbox, q, id)
	return q
}

// listOf returns the list to which a queue belongs.
func (set *leafQueues) listOf(q *leafQueue) *[]*leafQueue {
	switch {
	case q.isParked():
		return &set.parked
	case q.farEnd.IsHub:
		return &set.hubs
	}
	return &set.leafNodes
}

// add puts a queue into the list of its kind.
func (set *leafQueues) add(q *leafQueue) {
	list := set.listOf(q)
	at, found := slices.BinarySearchFunc(*list, q, leafQueuesByAge)
	assert.True(!found, "a leaf queue is listed once", q.session.serial)
	*list = slices.Insert(*list, at, q)
	if list == &set.leafNodes && !q.hasFilters {
		set.withoutFilters = append(set.withoutFilters, q)
	}
}

// remove undoes add.
func (set *leafQueues) remove(q *leafQueue) {
	list := set.listOf(q)
	at, found := slices.BinarySearchFunc(*list, q, leafQueuesByAge)
	assert.True(found, "a leaf queue is in the list of its kind", q.session.serial)
	*list = slices.Delete(*list, at, at+1)
	set.stopAwaitingFilters(q)
}

func leafQueuesByAge(a, b *leafQueue) int { return byAge(&a.session.mailbox, &b.session.mailbox) }

func (set *leafQueues) stopAwaitingFilters(q *leafQueue) {
	set.withoutFilters = slices.DeleteFunc(set.withoutFilters, func(other *leafQueue) bool { return other == q })
}

// anyConnectedWithoutFilters reports whether a connected leaf node has yet to send its first list of filters.
func (set *leafQueues) anyConnectedWithoutFilters() bool {
	return slices.ContainsFunc(set.withoutFilters, func(q *leafQueue) bool { return q.session.Connected() })
}

// hasLinkQueues reports whether there is a queue for another system, connected or not.
func (set *leafQueues) hasLinkQueues() bool { return len(set.hubs)+len(set.leafNodes) > 0 }

func (set *leafQueues) len() int { return len(set.hubs) + len(set.leafNodes) + len(set.parked) }

// all returns a new list of all queues.
func (set *leafQueues) all() []*leafQueue { return slices.Concat(set.hubs, set.leafNodes, set.parked) }

// subjectOf returns the subject of a stored message, which is empty if the message is gone. The result is valid until
// the next use of scratchSubject.
func (set *leafQueues) subjectOf(seq uint64) []byte {
	set.scratchSubject = append(set.scratchSubject[:0], set.table.stream.Subject(seq)...)
	return set.scratchSubject
}

// routesFor returns the index entries that match a stored message. An entry has the filters of all leaf queues with
// one pattern. The slice is valid until the next routes.match.
func (set *leafQueues) routesFor(seq uint64) []*route {
	if subject := set.subjectOf(seq); len(subject) > 0 {
		return set.routes.match(subject)
	}
	return nil
}
