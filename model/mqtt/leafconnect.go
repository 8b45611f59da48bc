package mqtt

import (
	"slices"

	"weir/spec/assert"
	"weir/spec/ident"
)

// This file has what a leaf queue does when its link comes up or goes down. A link is a leaf connection to another Weir
// system, the far end, and a leaf queue stores the MQTT messages for that system until it acknowledges them.
//
// A queue outlasts its links, and has two states:
//
//	disconnected --linkUp--> connected --linkDown--> disconnected
//
// While the queue is connected, one server of this system (a gateway) sends its messages over the link, and the queue
// takes every message that the far end has any use for. While it is disconnected, it takes only durable messages: those
// that a stream or a persistent session at the far end had asked for when the link was last up.
//
// For example, a persistent session at a site subscribes to "commands.>", and a clean session there to "status". When
// the link fails, the hub's queue for the site forgets the filter "status" and keeps "commands.>", so only commands
// pile up. When the link returns, the queue first repeats the commands that were sent and not acknowledged, and then
// sends the rest.

// linkUp gives the queue to a connection of a gateway, and begins to send. login describes the far end as it is now.
//
// The outcome is Done, except for the first connection after this system has been restored from a backup. That one gets
// Resumed, with the number of queued messages as the token, so that the gateway can warn that the far end may have got
// them before.
func (q *leafQueue) linkUp(g *Gateway, conn ident.Conn, login *LeafLogin) (_ Outcome, token uint64) {
	q.session.markChanged()
	if q.session.Connected() {
		// The new link has come up before the old one was found dead. That is no outage, so no message becomes
		// DelayedByOutage.
		q.evictConnection()
	} else if q.hasHadOutage() {
		q.delayedThroughSeq = q.session.table.stream.LastSeq()
	}

	q.resend.expectMarks()
	q.changeLogin(login)
	q.attach(g, conn)

	// The order of these calls is the order in which messages get their turn on the link: the few messages of
	// low-volume publishers, such as alarms, then the backlog, and then the retained values that the far end has
	// missed.
	q.sendLowVolumeFirst()
	q.advance()
	q.enqueueRetainedSuccessors()
	q.resendRetained()

	if q.restored {
		q.restored = false
		return Resumed, uint64(q.session.messageCount())
	}
	return Done, noToken
}

// hasHadOutage reports whether a disconnected queue has lost an earlier link. The opposite is a queue that has just
// been created for its first link.
func (q *leafQueue) hasHadOutage() bool { return q.session.connections > 0 || q.restored }

// evictConnection takes the queue away from the connection that has it, and tells that connection's gateway. The
// unacknowledged messages stay, and the next connection sends them again.
func (q *leafQueue) evictConnection() {
	s, former := &q.session, q.session.gateway
	former.notify(Notice{Outcome: TakenOver, Op: former.Applied, Conn: s.conn})
	s.wake()
	delete(former.sessions, s.conn)
	s.withdrawOffers()
}

// changeLogin records the new description of the far end, and reacts to what has changed since the last link.
func (q *leafQueue) changeLogin(login *LeafLogin) {
	if !login.permitsSameAs(&q.farEnd) {
		q.resend.planResendFrom(firstSeq) // retained values that were forbidden may be permitted now
	}
	if login.isRebuildOf(&q.farEnd) {
		q.waitForMissingStreams() // the far end has lost its disk, so its streams are missing until an operator restores them
	}

	// The table lists the queues for hubs apart from those for leaf nodes, and the far end may have changed its role.
	set := &q.session.table.leafQueues
	set.remove(q)
	q.farEnd = *login
	set.add(q)
}

// attach makes a connection the owner of the queue. The window starts small, because the speed of the link is not known
// yet.
func (q *leafQueue) attach(g *Gateway, conn ident.Conn) {
	q.currentRun = runOf(g)

	s := &q.session
	s.gateway, s.conn, g.sessions[conn] = g, conn, s
	s.connections++
	s.expiry, s.endAt, s.leftAt = NeverExpires, 0, 0 // cancels the expiry that began when the link went down
	s.window.Resize(leafWindowDeliveries, LeafWindowBytesMin)
}

// linkDown prepares the queue for an outage, after its connection has ended. The queue forgets the filters and the
// messages that matter only while the link is up. A queue that is left with nothing gets an expiry interval, from which
// the caller plans its removal.
func (q *leafQueue) linkDown() {
	assert.True(!q.session.Connected(), "a leaf queue whose link is down has no gateway", q.session.serial)

	// A disconnected queue takes a new retained message only if that is durable, so the others are sent afterwards.
	t := q.session.table
	q.resend.planResendFrom(t.stream.LastSeq() + 1)

	for _, filter := range slices.Clone(q.session.subscriptions) {
		q.setFilter(filter.Filter.Pattern, filter.want&wantedDurably)
	}
	q.slowStreams.names = ""
	q.dropBestEffort()

	q.session.expiry = NeverExpires
	if isUnused := q.session.messageCount() == 0 && len(q.session.subscriptions) == 0; isUnused {
		q.session.expiry = q.kind.idleExpiry()
	}
}

// applyIdleLeaf stops a disconnected queue from taking new messages, by removing all its filters. A gateway asks for
// this when the far end is linked but cannot use queues, and so gets the messages directly. The messages that are
// already queued stay, in case the far end can take them later.
func (q *leafQueue) applyIdleLeaf() {
	q.bestEffortCount = 0 // prevents a search by dropBestEffort, to which no message would seem durable without the filters
	q.setFilters(&LeafArgs{IsCompleteList: true})
}

// takesMessages reports whether any new message could enter the queue. A queue that has never been told the far end's
// filters assumes that everything is wanted.
func (q *leafQueue) takesMessages() bool {
	return q.session.Connected() || len(q.session.subscriptions) > 0 || !q.hasFilters
}
