package leafqueue

import (
	"weir/node/broker/session"
	"weir/node/mqtt/internal/crossing"
	"weir/node/mqtt/internal/gateway"
)

// This file decides how MQTT messages cross a leaf connection (a link): through a queue, or as copies.
//
// With a queue, a message is first committed to this system's session table, and is sent until the far end acknowledges
// it. That needs a session stream, which stores the table, at both ends. Otherwise the link sends a copy of each
// message at once, which is lost if the link is down. A message must go exactly one of the two ways. With both it would
// arrive twice, and with neither it would be lost.
//
// The facts can change at any time, so each link is reviewed again and again. A review compares the greetings, in which
// the two ends describe themselves, and takes one step in the right direction:
//
//	situation                                    step
//	one end cannot have queues at all            send copies, and stop any old queue from filling
//	neither end uses MQTT                        nothing
//	we lack a session stream                     create it
//	only the far end lacks a session stream      go on with a queue that is already filling, but begin no new one
//	both ends have a session stream              use the queue
//
// No new queue begins in the fourth case because the far end may fail to create its stream, and would then never fetch
// the messages. queuestate.go has the operations behind these steps.

// review is one review of this link. It tells the far end of any change here, takes the next step from the table above,
// and then tells the connection whether to send copies.
func (l *link) review() {
	if l.isClosed() {
		return
	}
	own := l.greet()
	if l.state == ungreeted {
		return // nothing can be decided before the far end has described itself
	}

	obstacle := l.whyNoQueues()
	if obstacle != "" { // the link sends copies, so neither system's queue may go on filling
		l.knownQueue.state = absent
		l.releaseQueue()
		l.idleQueue()
		l.askHubToIdleQueue()
	} else {
		l.reviewOwnSide(own)
	}
	l.conn.SetMode(l.queueMode(own, obstacle))
}

// reviewOwnSide takes the next step for a link that may have queues. First this system needs its session stream. own is
// this end's greeting.
func (l *link) reviewOwnSide(own crossing.Greeting) {
	// Without a session stream there can be no queue. A server that is still starting may have one, and not know it
	// yet.
	if own.Readiness == crossing.CanQueue && !own.HasSessionStream {
		l.knownQueue.state = absent
	}
	// A site that listens for MQTT clients may get its first client during an outage, so it needs the queue beforehand.
	// A site is the leaf node (the spoke) of its link, or the end that has dialed.
	isSite := l.conn.Spoke() || l.conn.Dialed()
	expectsClients := isSite && l.server.listensForClients()
	eitherHasSessionStream := own.HasSessionStream || l.farGreeting.HasSessionStream
	if !eitherHasSessionStream && !expectsClients {
		l.releaseQueue()
		return
	}

	switch {
	case own.Readiness == crossing.Starting:
		l.server.ReviewAfter(gateway.RetryInterval)
	case !own.HasSessionStream:
		l.releaseQueue()
		l.account.createSessionStream()
	default:
		l.reviewFarSide()
	}
}

// reviewFarSide takes the next step once this system has its session stream.
func (l *link) reviewFarSide() {
	if l.farGreeting.SystemID == crossing.UnknownSystem {
		return // the far end is starting, and its queue cannot be found before its next greeting names its system
	}
	if l.farGreeting.HasSessionStream {
		l.useQueue()
		return
	}

	// No new queue may begin, but one that is already filling goes on.
	switch l.knownQueue.state {
	case filling:
		l.useQueue()
	case assumedFilling: // an earlier link may have left a queue, so the link asks the table
		l.probeQueue()
	case probing, absent: // the link waits for the outcome of its probe, or for the far end's session stream
	}
}

// queueMode tells the connection which messages it can leave to the queue. It sends copies of the others. If the queue
// keeps nothing, the reason is a phrase for operators. own is this end's greeting, and obstacle the result of
// whyNoQueues.
func (l *link) queueMode(own crossing.Greeting, obstacle string) (_ session.QueueMode, reason string) {
	if obstacle != "" {
		return session.KeepsNothing, obstacle
	}
	if l.knownQueue.state != absent {
		// The reason is empty unless the link's permissions keep every message out of the queue.
		return session.KeepsAll, l.conn.SendsNothing()
	}
	if own.HasSessionStream && !l.farGreeting.HasSessionStream {
		return session.KeepsNothing, "the other end has no stream " + gateway.StreamName + " yet"
	}

	// The queue is about to be created. Messages that arrive over other links are held back until it exists, so they
	// can be left to it already. At first that is certain only on this server (KeepsRelayedHere). Once the other
	// servers have confirmed that they hold theirs back too, it is true of all (KeepsRelayed). Until then, their
	// messages cross as copies, and may arrive twice, which is less bad than losing them.
	awaitsPause := l.hasDataPath() && l.account.gateway.Pauses.AwaitsAnswers()
	if awaitsPause && l.conn.Mode() != session.KeepsRelayed {
		return session.KeepsRelayedHere, ""
	}
	return session.KeepsRelayed, ""
}

// useQueue takes the next step for a link that should have a queue.
func (l *link) useQueue() {
	d := l.ensureDataPath()
	l.knownQueue.idleSubmitted = false
	l.forgetRejectedServers()

	if l.isPrimaryLink() {
		l.keepQueueHeld()
		return
	}
	l.releaseQueue()
	if farEndIsHub := l.conn.Spoke(); farEndIsHub {
		d.farFilters.received.MarkOutdated() // the hub sends its filters over the primary link
	}
	l.prepareQueue()
}

// isPrimaryLink reports whether this link carries the queues. Each server of a leaf cluster has a link to the hub, and
// only one of them may. The leaf node (the spoke) chooses it, and the hub follows.
func (l *link) isPrimaryLink() bool {
	if l.conn.Spoke() {
		return l.ownGreeting.IsPrimary
	}
	return l.farGreeting.IsPrimary
}

// keepQueueHeld takes the queue for the primary link, or keeps it up to date if the link has it already.
func (l *link) keepQueueHeld() {
	d := l.data
	facts := loginFacts{farWantsEverything: l.farGreeting.WantsEverything, version: l.server.Groups.Version()}
	if d.queue.isHeld() && l.knownQueue.takenWith != facts {
		// The table learns about the far end only when the queue is taken. So the link takes the queue over from
		// itself. It does not tell the table that it lets go, because that would count as an outage.
		d.queue.releaseLocally()
		l.resetAfterRelease()
	}
	if !d.queue.isHeldOrRequested() {
		l.takeQueue(facts)
		return
	}
	d.ownFilters.sendChanges()
	l.schedule() // the receiver checks its timeouts when it is flushed
}
