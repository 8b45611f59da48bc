package leafqueue

import (
	"fmt"

	"weir/model/mqtt"
	"weir/model/rules"
	"weir/node/event"
	"weir/node/mqtt/internal/crossing"
	"weir/node/mqtt/internal/gateway"
)

// This file has the operations by which a leaf connection (a link) manages its queue of MQTT messages, and
// tracks what the link knows of that queue.
//
// The queue is stored in the replicated session table. It outlasts links, so a new link does not know whether there is
// one, and can find out or change that only by committing an operation:
//
//	takeQueue     OpenLeaf     creates the queue if necessary, and makes this link the one that sends from it
//	prepareQueue  PrepareLeaf  makes sure that the queue exists, for a link that leaves the sending to another
//	probeQueue    ProbeLeaf    asks whether a queue from an earlier link is still taking messages
//	idleQueue     IdleLeaf     stops the queue from taking messages
//	releaseQueue  Disconnect   ends the sending, while the queue goes on taking messages
//
// What the link knows matters because a link without a queue sends each message directly, as a copy. A copy beside a
// filling queue would arrive twice. review.go decides which operation is due.

// queueState says whether the table fills a queue for the far end, as far as a link knows.
//
//	assumedFilling --the far end has no session stream--> probing --ProbeLeaf is confirmed--> filling or absent
//
// Any state becomes filling when an OpenLeaf or a PrepareLeaf succeeds. Any state becomes absent if one of the two
// systems cannot have a queue, or if this system has no session stream. The link sends copies only in the state absent.
type queueState uint8

const (
	// assumedFilling is the state of a new link. A queue from an earlier link may have been filling during the outage.
	assumedFilling queueState = iota
	// probing means that a ProbeLeaf is pending.
	probing
	// filling means that the queue exists, and takes messages.
	filling
	// absent means that there is no queue, or none that this link can use.
	absent
)

// queueKnowledge is what a link knows of its queue, and what it has asked the table to do with the queue.
type queueKnowledge struct {
	state queueState
	// everConfirmed is set once an OpenLeaf or a PrepareLeaf of this link has succeeded.
	everConfirmed bool
	// preparePending is set while a PrepareLeaf is pending, so that reviews do not submit a second one.
	preparePending bool
	// idleSubmitted is set from the submission of an IdleLeaf until the link uses the queue again.
	idleSubmitted bool
	// takenWith is what the table was told when the link last took the queue.
	takenWith loginFacts
}

// loginFacts are the facts in the table's description of the far end (mqtt.LeafLogin) that can change while a link is
// up.
type loginFacts struct {
	farWantsEverything bool
	// version is the cluster's. After an upgrade, the login says more about who the far end is, and the queue needs
	// that before the next outage.
	version rules.Version
}

// abandonOperations forgets the pending operations, which will never be confirmed. The next review submits them again.
func (k *queueKnowledge) abandonOperations() {
	k.preparePending = false
	if k.state == probing {
		k.state = assumedFilling
	}
}

// takeQueue asks the table for the queue, which the table creates if necessary. If it is too early for that, a later
// review tries again.
func (l *link) takeQueue(facts loginFacts) {
	d := l.data
	if l.state == awaitingSignOfLife {
		return
	}
	if granted := l.requestQueueCreation(); !granted {
		return
	}
	login := l.login()
	if !d.queue.take(login) {
		return
	}

	l.knownQueue.takenWith = facts
	if farEndIsHub := l.conn.Spoke(); farEndIsHub {
		d.receiver.farHubID = login.FarSystemID()
	}
	// The new handle starts afresh: nothing is in flight, the table will list our filters again, and it needs those of
	// the far end.
	d.sender.begin(login)
	d.ownFilters.hasCompleteList = false
	d.farFilters.submitAll()
}

// prepareQueue makes sure that the queue exists, without taking it. In a leaf cluster, another server may be the one
// that sends from the queue. This server cannot tell whether that one has created it yet, and its own clients' messages
// need the queue.
func (l *link) prepareQueue() {
	if l.knownQueue.preparePending || !l.needsPrepare() {
		return
	}
	// At a hub that the leaf node has dialed, the operation creates nothing, and only asks whether the queue exists.
	login := l.login()
	onlyAsks := !login.MayCreateQueueEarly()
	if onlyAsks || l.requestQueueCreation() {
		l.knownQueue.preparePending = true
		l.data.queue.submit(&mqtt.Op{Kind: mqtt.PrepareLeaf, Leaf: &mqtt.LeafArgs{Login: login}})
	}
}

// needsPrepare reports whether a link that does not send from the queue has a reason to submit a PrepareLeaf.
func (l *link) needsPrepare() bool {
	if sendsCopies := l.knownQueue.state == absent; sendsCopies {
		return true // the copies may stop once the queue is known to exist
	}
	// A leaf node makes sure once that its queue exists. A hub leaves that to the link that sends.
	weAreLeafNode := l.conn.Spoke()
	return weAreLeafNode && !l.knownQueue.everConfirmed
}

// requestQueueCreation asks whether the link may now submit an operation that creates its queue.
//
// If the link has been sending copies, there must be one moment at which all servers change from copies to the queue,
// or a message would take both ways or neither. So the other servers first have to pause their publishers, and this
// asks them to (gateway/pause.go).
func (l *link) requestQueueCreation() (granted bool) {
	if l.knownQueue.state != absent {
		return true
	}
	// The backoff comes first, so that no publisher is paused for a queue that may not be taken yet.
	if l.data.queue.postponeDuringBackoff() {
		return false
	}
	return l.account.gateway.Pauses.RequestQueueCreation()
}

// creationConfirmed handles the outcome of an OpenLeaf or a PrepareLeaf.
func (l *link) creationConfirmed(op *mqtt.Op, result gateway.Result) {
	if op.Kind == mqtt.PrepareLeaf {
		l.knownQueue.preparePending = false
	}
	if result.Outcome == mqtt.Refused {
		l.server.ReviewAfter(gateway.WatchInterval)
		return
	}

	// Outcomes arrive in the order of the log, so each publish that is confirmed from here on has found the queue. The
	// mode must therefore change at once, and cannot wait for the next review of all links.
	l.knownQueue.state, l.knownQueue.everConfirmed = filling, true
	l.review()

	// For a queue that comes from a backup, the outcome is Resumed, and its Token counts the messages that will be sent
	// again.
	if restoredMessages := result.Token; result.Outcome == mqtt.Resumed && restoredMessages > 0 {
		l.server.Step.Log(event.Warn, fmt.Sprintf("MQTT: the queue of account %q for %.256q comes from a backup, and sends its %d messages "+
			"again; the other end may have got them before", l.account.name, op.Leaf.Login.Name, restoredMessages))
	}
}

// probeQueue asks the table whether a queue from an earlier link is filling for the far end.
func (l *link) probeQueue() {
	if !l.server.Groups.Version().Has(rules.MQTTSitesKeepQueues) {
		// The cluster does not know ProbeLeaf yet, so the link acts on its assumption.
		l.knownQueue.state = filling
		l.useQueue()
		return
	}
	l.knownQueue.state = probing
	d := l.ensureDataPath()
	d.queue.submit(&mqtt.Op{Kind: mqtt.ProbeLeaf, Leaf: &mqtt.LeafArgs{Login: l.login()}})
}

// probeConfirmed handles the outcome of a ProbeLeaf.
func (l *link) probeConfirmed(outcome mqtt.Outcome) {
	if l.knownQueue.state != probing {
		return // the link has learned the answer in another way
	}
	if outcome == mqtt.Refused {
		l.knownQueue.state = absent
	} else {
		l.knownQueue.state = filling
	}
	l.review()
}

// releaseQueue gives the queue up, if the link holds it or has asked for it. The queue keeps its messages, and goes on
// filling.
func (l *link) releaseQueue() {
	if d := l.data; d != nil && d.queue.isHeldOrRequested() {
		d.queue.release()
		l.resetAfterRelease()
	}
}

// idleQueue makes a queue from an earlier link take no more messages, because this link sends copies. The queue would
// collect the same messages, and send them a second time once the far end can have queues again.
func (l *link) idleQueue() {
	if l.account.greeting.Readiness == crossing.Starting {
		l.server.ReviewAfter(gateway.WatchInterval) // the server does not know yet whether it has a session stream
	}
	if !l.knownQueue.idleSubmitted && l.account.greeting.HasSessionStream {
		l.knownQueue.idleSubmitted = true
		d := l.ensureDataPath()
		d.queue.submitLazily(&mqtt.Op{Kind: mqtt.IdleLeaf, Leaf: &mqtt.LeafArgs{Login: l.login()}})
	}
}
