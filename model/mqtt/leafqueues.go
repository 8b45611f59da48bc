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
// leafapply.go hands the operations from the log to these queues, and leaffind.go finds the queue for a far end.

// leafQueues is the set of all leaf queues of a table. It is not saved in checkpoints: its lists and its index are
// rebuilt from the table's sessions, and the other fields matter only while one command is applied.
type leafQueues struct {
	table *Table
	// Each queue that has not ended is in exactly one of these lists, which are ordered by age. hubs and leafNodes have
	// the queues of links, by what their far end is to this system. parked has the queues for streams.
	hubs, leafNodes, parked []*leafQueue
	// awaitingFilters has those leafNodes that have never sent a complete list of filters, in any order.
	awaitingFilters []*leafQueue
	// routes indexes the filters of all leaf queues. A filter is a subject pattern for which a far end has asked. The
	// subscriptions of clients are in Table.routes.
	routes routes

	// storageFull is Batch.Full of the batch that is being applied.
	storageFull bool
	// missedMessage says that a queue has wanted the current message, and has not got it for lack of storage. The
	// publisher's gateway is then told so, by the outcome Unqueued.
	missedMessage bool

	// These buffers are reused to avoid allocations. recipients is the result of findRecipients, and scratchSubject
	// holds one subject.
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
	// The salt goes into the positions of the queue's messages, so that a far end never confuses them with those of an
	// earlier queue.
	q.positionSalt = codec.Hash(g.Epoch, q.session.serial)
	q.resend.planResendFrom(firstSeq) // a new far end may lack any retained value
	q.session.expiry, q.session.leftAt, q.session.queueMax = NeverExpires, t.stream.Now(), LeafQueueMax
	q.session.window.Resize(leafWindowDeliveries, 0) // the bound on bytes is set by linkUp
	q.session.register()                             // registers the id, and calls set.add
	return q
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

// create adds a disconnected queue to the table's mailboxes. The caller has to call Session.register, which adds the
// queue to the set.
func (set *leafQueues) create(id string, state *leafState) *leafQueue {
	q := newLeafQueue(state)
	set.table.addMailbox(&q.session.mailbox, q, id)
	return q
}

// add puts a queue into the list of its kind.
func (set *leafQueues) add(q *leafQueue) {
	list := q.kind.listIn(set)
	at, found := slices.BinarySearchFunc(*list, q, leafQueuesByAge)
	assert.True(!found, "a leaf queue is listed once", q.session.serial)
	*list = slices.Insert(*list, at, q)
	if list == &set.leafNodes && !q.hasFilters {
		set.awaitingFilters = append(set.awaitingFilters, q)
	}
}

// remove undoes add.
func (set *leafQueues) remove(q *leafQueue) {
	list := q.kind.listIn(set)
	at, found := slices.BinarySearchFunc(*list, q, leafQueuesByAge)
	assert.True(found, "a leaf queue is in the list of its kind", q.session.serial)
	*list = slices.Delete(*list, at, at+1)
	set.stopAwaitingFilters(q)
}

func leafQueuesByAge(a, b *leafQueue) int { return byAge(&a.session.mailbox, &b.session.mailbox) }

func (set *leafQueues) stopAwaitingFilters(q *leafQueue) {
	set.awaitingFilters = slices.DeleteFunc(set.awaitingFilters, func(other *leafQueue) bool { return other == q })
}

// anyAwaitsFilters reports whether a leaf node is connected for the first time, and has yet to send its filters.
func (set *leafQueues) anyAwaitsFilters() bool {
	return slices.ContainsFunc(set.awaitingFilters, func(q *leafQueue) bool { return q.session.Connected() })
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

// routesFor returns the routes that match a stored message. A route has the filters of all leaf queues with one
// pattern. The slice is valid until the next routes.match.
func (set *leafQueues) routesFor(seq uint64) []*route {
	if subject := set.subjectOf(seq); len(subject) > 0 {
		return set.routes.match(subject)
	}
	return nil
}
