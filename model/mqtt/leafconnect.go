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
//	                         connected --linkUp----> connected      (a new link replaces one that seemed alive)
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
// It reports whether this is the first link since this system was restored from a backup.
func (q *leafQueue) linkUp(g *Gateway, conn ident.Conn, login *LeafLogin) (isFirstSinceRestore bool) {
	q.session.markChanged()
	if q.session.Connected() {
		// The new link has come up before the old one was found dead, so there was no outage.
		q.evictConnection()
	} else if q.hasHadOutage() {
		// The messages up to here have waited out the outage, and are too old for clean sessions at the far end.
		q.delayedThroughSeq = q.session.table.stream.LastSeq()
	}

	q.resend.expectMarks() // the far end has to report anew which messages it has received
	q.changeLogin(login)
	q.attach(g, conn)

	// The order of these calls is the order in which messages get their turn on the link.
	newerSuccessors := q.sendOlderSuccessors(q.missingSuccessors())
	q.sendAheadOfBacklog(q.lowVolumePublishers()) // the messages of publishers that say little, such as alarms
	q.advance()                                   // the backlog
	for _, m := range newerSuccessors {
		q.enqueue(m) // a retained message that has replaced one in the backlog
	}
	q.resendRetained() // the other retained messages that the far end has missed

	isFirstSinceRestore = q.restored
	q.restored = false
	return isFirstSinceRestore
}

// hasHadOutage reports whether a disconnected queue has lost an earlier link. The opposite is a queue that has just
// been created for its first link.
func (q *leafQueue) hasHadOutage() bool { return q.session.connections > 0 || q.restored }

// evictConnection takes the queue away from the connection that has it, and tells that connection's gateway. The
// unacknowledged messages stay, and the next connection sends them again. The caller has to call attach next.
func (q *leafQueue) evictConnection() {
	s, former := &q.session, q.session.gateway
	former.notify(Notice{Outcome: TakenOver, Op: former.Applied, Conn: s.conn})
	s.wake() // has the gateway look at that connection
	delete(former.sessions, s.conn)
	s.withdrawOffers() // the messages in flight count as not yet sent
}

// changeLogin records the new description of the far end, and reacts to what has changed since the last link.
func (q *leafQueue) changeLogin(login *LeafLogin) {
	if !login.permitsSameAs(&q.farEnd) {
		q.resend.planResendFrom(firstSeq) // retained values that were forbidden may be permitted now
	}
	if login.isRebuildOf(&q.farEnd) {
		q.beginWaitForStreams() // the far end has lost its disk, so its streams are missing until an operator restores them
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
	// The run is a part of the identity of each message that is first sent on this link.
	q.currentRun = runOf(g)

	s := &q.session
	s.gateway, s.conn = g, conn
	g.sessions[conn] = s
	s.connections++
	s.expiry, s.endAt, s.leftAt = NeverExpires, 0, 0 // cancels the expiry that began when the link went down
	s.window.Resize(leafWindowDeliveries, LeafWindowBytesMin)
}

// linkDown prepares the queue for an outage, once the caller has disconnected it. The queue forgets the filters and the
// messages that matter only while the link is up. A queue that is left with nothing gets an expiry interval, from which
// the caller plans its removal.
func (q *leafQueue) linkDown() {
	assert.True(!q.session.Connected(), "a leaf queue whose link is down has no gateway", q.session.serial)

	// A disconnected queue takes a new retained message only if that is durable. The others are sent when the link
	// returns.
	t := q.session.table
	q.resend.planResendFrom(t.stream.LastSeq() + 1)

	for _, sub := range slices.Clone(q.session.subscriptions) {
		kept := sub.want & wantedDurably
		if kept.Has(WantedByStream) {
			// A slow stream stays slow until the next link's filters say otherwise. Or else each link would begin with a
			// window of messages that the far end has no room to park, and would stop there.
			kept |= sub.want & WantedBySlowStream
		}
		q.setFilter(sub.Filter.Pattern, kept)
	}
	q.slowStreams.names = ""
	q.dropBestEffortIfDue()

	q.session.expiry = NeverExpires
	if isUnused := q.session.messageCount() == 0 && len(q.session.subscriptions) == 0; isUnused {
		q.session.expiry = q.idleExpiry()
	}
}

// idleExpiry returns how many seconds the queue outlives its connection if it has neither messages nor filters.
func (q *leafQueue) idleExpiry() uint32 {
	switch {
	case q.isParked():
		return 0 // a queue for a full local stream is simply created again when it is needed
	case q.farEnd.weDial():
		return NeverExpires // the systems that we dial are few, because each is in our configuration
	}
	return idleLeafExpiry // any number of sites may have dialed us once and never again
}

// stopTakingMessages stops a disconnected queue from taking new messages, by removing all its filters. A gateway asks
// for this when the far end is linked but cannot use queues, and so gets the messages directly. The messages that are
// already queued stay, in case the far end can take them later.
func (q *leafQueue) stopTakingMessages() {
	// Without filters no message looks durable, so dropBestEffortIfDue would delete them all. It runs only if this
	// count is positive.
	q.bestEffortCount = 0
	q.setFilters(&LeafArgs{IsCompleteList: true})
}

// takesMessages reports whether any new message could enter the queue. A queue that has never been told the far end's
// filters assumes that everything is wanted.
func (q *leafQueue) takesMessages() bool {
	return q.session.Connected() || len(q.session.subscriptions) > 0 || !q.hasFilters
}
