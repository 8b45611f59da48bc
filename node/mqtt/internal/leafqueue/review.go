package leafqueue

import (
	"weir/node/broker/session"
	"weir/node/mqtt/internal/crossing"
	"weir/node/mqtt/internal/gateway"
)

// This file decides how MQTT messages cross a leaf connection (a link): through a queue, or directly.
//
// With a queue, a message is first committed to this system's session table, and is sent until the far end acknowledges
// it. That needs a session stream, which stores the table, at both ends. Otherwise the link forwards each message
// directly, and the message is lost if the link is down. A message must go exactly one of the two ways. With both it
// would arrive twice, and with neither it would be lost.
//
// One end of a link is the leaf node (the spoke), and the other its hub. Each server of a leaf cluster has a link, and
// one of those, the primary link, carries the queues.
//
// Three facts about a queue are separate, and queuestate.go has the operations that change them:
//
//	it exists                prepareQueue and takeQueue create it
//	it collects messages     idleQueue stops that, and probeQueue asks about it
//	this link sends from it  takeQueue begins that, and releaseQueue ends it
//
// The situation can change at any time, so each link is reviewed again and again. A review compares the greetings, in
// which the two ends describe themselves, and takes the step of the first row that applies:
//
//	function       situation                           step
//	review         one end cannot have queues at all   forward directly, and stop any old queue from collecting
//	reviewOwnSide  neither end uses MQTT               release the queue, if the link still has one
//	               this server is starting             wait
//	               we lack a session stream            create it
//	reviewFarSide  the far end is starting             wait
//	               both ends have a session stream     use the queue
//	               only the far end lacks one          go on with a queue that is collecting, but begin no new one
//
// No new queue begins in the last case because the far end may fail to create its stream, and would then never fetch
// the messages.
//
// link.knownQueue.state is what the link believes. Only in the state absent does it forward directly:
//
//	assumedFilling  the link is new, and an earlier link may have left a queue that collects messages
//	probing         the link has asked the table whether that is so
//	filling         a queue collects messages
//	absent          there is no queue, or none that this link can use

// review is one review of this link. It tells the far end of any change here, takes the next step from the table above,
// and then tells the connection which messages to forward directly.
func (l *link) review() {
	if l.isClosed() {
		return
	}
	own := l.greet()
	if l.state == ungreeted {
		return // nothing can be decided before the far end has described itself
	}

	obstacle := l.whyNoQueues()
	if obstacle != "" { // the link forwards directly, so neither system's queue may go on collecting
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
	// A remote site that listens for MQTT clients may get its first client during an outage, so it needs the queue
	// beforehand. We take a system for such a site if it is the leaf node, or has dialed.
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

	// No new queue may begin, but one that is already collecting goes on.
	switch l.knownQueue.state {
	case filling:
		l.useQueue()
	case assumedFilling: // an earlier link may have left a queue, so the link asks the table
		l.probeQueue()
	case probing, absent: // the link waits for the outcome of its probe, or for the far end's session stream
	}
}

// queueMode returns which messages the connection can leave to the queue. The connection forwards the others directly.
// The mode is KeepsAll or KeepsNothing, except while the queue is being created.
//
// If the queue keeps nothing, the reason is a phrase for operators. own is this end's greeting, and obstacle the result
// of whyNoQueues.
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
	return l.modeWhileCreatingQueue(), ""
}

// modeWhileCreatingQueue returns the mode of a link whose queue is about to be created.
//
// Relayed messages are those that have arrived over other links. Each server pauses them until the queue exists, so
// they can be left to the queue already:
//
//	this server has asked the others to pause   KeepsRelayedHere, for the messages that this server relays
//	the others have confirmed their pause       KeepsRelayed, for those that any server relays
//	the queue exists                            KeepsAll
//
// In the first phase, what other servers relay is forwarded directly. It may arrive twice, which is less bad than a
// loss.
func (l *link) modeWhileCreatingQueue() session.QueueMode {
	if l.conn.Mode() == session.KeepsRelayed {
		return session.KeepsRelayed // a link does not go back to the first phase when another pause begins
	}
	if l.hasDataPath() && l.account.gateway.Pauses.AwaitsAnswers() {
		return session.KeepsRelayedHere
	}
	return session.KeepsRelayed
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
		// The hub says which messages it wants only over the primary link, so what it has said here will go stale.
		d.farFilters.received.MarkOutdated()
	}
	l.prepareQueue()
}

// isPrimaryLink reports whether this link carries the queues. The leaf node chooses that link, and the hub follows.
func (l *link) isPrimaryLink() bool {
	if l.conn.Spoke() {
		return l.sentGreeting.IsPrimary
	}
	return l.farGreeting.IsPrimary
}

// keepQueueHeld takes the queue for the primary link, or keeps it up to date if the link has it already.
func (l *link) keepQueueHeld() {
	d := l.data
	facts := loginFacts{farWantsEverything: l.farGreeting.WantsEverything, version: l.server.Groups.Version()}
	if d.handle.isHeld() && l.knownQueue.takenWith != facts {
		// The table learns about the far end only when the queue is taken. So the link drops its claim, and takes the
		// queue again below. It does not tell the table of that, because a release would count as an outage.
		d.handle.releaseLocally()
		l.resetAfterRelease()
	}
	if !d.handle.isHeldOrRequested() {
		l.takeQueue(facts)
		return
	}
	d.ownFilters.sendChanges()
	l.schedule() // the receiver checks its timeouts when it is flushed
}
