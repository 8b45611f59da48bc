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
// The facts can change at any time, so each end is reviewed again and again. A review compares the greetings, in which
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

// review is one review of this end. It tells the far end of any change here, takes the next step from the table above,
// and then tells the connection whether to send copies.
func (e *end) review() {
	if e.isClosed() {
		return
	}
	own := e.greet()
	if e.state == ungreeted {
		return // nothing can be decided before the far end has described itself
	}

	obstacle := e.whyNoQueues()
	if obstacle != "" { // the link sends copies, so neither system's queue may go on filling
		e.queue.state = absent
		e.releaseQueue()
		e.idleQueue()
		e.askHubToIdleQueue()
	} else {
		e.reviewOwnSide(own)
	}
	e.link.SetMode(e.queueMode(own, obstacle))
}

// reviewOwnSide takes the next step for a link that may have queues. First this system needs its session stream. own is
// this end's greeting.
func (e *end) reviewOwnSide(own crossing.Hello) {
	// Without a session stream there can be no queue. A server that is still starting may have one, and not know it
	// yet.
	if own.Readiness == crossing.Able && !own.HasSessionStream {
		e.queue.state = absent
	}
	// A site that listens for MQTT clients may get its first client during an outage, so it needs the queue beforehand.
	// A site is the leaf node (the spoke) of its link, or the end that has dialed.
	expectsClients := (e.link.Spoke() || e.link.Dialed()) && e.ends.listensForClients()
	if usesMQTT := own.HasSessionStream || e.farHello.HasSessionStream || expectsClients; !usesMQTT {
		e.releaseQueue()
		return
	}

	switch {
	case own.Readiness == crossing.Starting:
		e.ends.ReviewAfter(gateway.RetryInterval)
	case !own.HasSessionStream:
		e.releaseQueue()
		e.account.createSessionStream()
	default:
		e.reviewFarSide()
	}
}

// reviewFarSide takes the next step once this system has its session stream.
func (e *end) reviewFarSide() {
	if e.farHello.System == crossing.UnknownSystem {
		return // the far end is starting, and its queue cannot be found before its next greeting names its system
	}
	if e.farHello.HasSessionStream {
		e.useQueue()
		return
	}

	// No new queue may begin, but one that is already filling goes on.
	switch e.queue.state {
	case filling:
		e.useQueue()
	case assumed: // an earlier link may have left a queue, so the end asks the table
		e.probeQueue()
	case probing, absent: // the end waits for the outcome of its probe, or for the far end's session stream
	}
}

// queueMode tells the connection which messages it can leave to the queue. It sends copies of the others. If the queue
// keeps nothing, the reason is a phrase for operators. own is this end's greeting, and obstacle the result of
// whyNoQueues.
func (e *end) queueMode(own crossing.Hello, obstacle string) (_ session.QueueMode, reason string) {
	if obstacle != "" {
		return session.KeepsNothing, obstacle
	}
	if e.queue.state != absent {
		// The reason is empty unless the link's permissions keep every message out of the queue.
		return session.KeepsAll, e.link.SendsNothing()
	}
	if own.HasSessionStream && !e.farHello.HasSessionStream {
		return session.KeepsNothing, "the other end has no stream " + gateway.StreamName + " yet"
	}

	// The queue is about to be created. Messages that arrive over other links are held back until it exists, so they
	// can be left to it already. At first that is certain only on this server (KeepsRelayedHere). Once the other
	// servers have confirmed that they hold theirs back too, it is true of all (KeepsRelayed). Until then, their
	// messages cross as copies, and may arrive twice, which is less bad than losing them.
	awaitsPause := e.hasUsedTable() && e.account.gateway.Pauses.AwaitsAnswers()
	if awaitsPause && e.link.Mode() != session.KeepsRelayed {
		return session.KeepsRelayedHere, ""
	}
	return session.KeepsRelayed, ""
}

// useQueue takes the next step for a link that should have a queue.
func (e *end) useQueue() {
	t := e.ensureTransfer()
	e.queue.idleSubmitted = false
	e.forgetRejectedServers()

	if e.isPrimaryLink() {
		e.keepQueueHeld()
		return
	}
	e.releaseQueue()
	if e.link.Spoke() {
		t.farFilters.selection.Outdate() // the hub sends its filters over the primary link
	}
	e.prepareQueue()
}

// isPrimaryLink reports whether this link carries the queues. Each server of a leaf cluster has a link to the hub, and
// only one of them may. The leaf node (the spoke) chooses it, and the hub follows.
func (e *end) isPrimaryLink() bool {
	if e.link.Spoke() {
		return e.ownHello.IsPrimary
	}
	return e.farHello.IsPrimary
}

// keepQueueHeld takes the queue for the primary link, or keeps it up to date if the link has it already.
func (e *end) keepQueueHeld() {
	t := e.transfer
	facts := loginFacts{farWantsEverything: e.farHello.WantsEverything, version: e.ends.Groups.Version()}
	if t.hold.state == held && e.queue.takenWith != facts {
		// The table learns about the far end only when the queue is taken. So the end takes the queue over from itself.
		// It does not tell the table that it lets go, because that would count as an outage.
		t.hold.releaseLocally()
		e.holdEnded()
	}
	if t.hold.state == released {
		e.takeQueue(facts)
		return
	}
	t.ownFilters.sendChanges()
	e.schedule() // the receiver checks its timeouts when it is flushed
}
