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
//	probeQueue    ProbeLeaf    asks whether a queue from an earlier link is still collecting messages
//	idleQueue     IdleLeaf     stops the queue from collecting messages
//	releaseQueue  Disconnect   ends the sending, while the queue goes on collecting messages
//
// What the link knows matters. Without a queue, the link forwards each message directly. If an old queue also collected
// that message, the far end would get it twice.
//
// The server periodically reviews each link, and the review decides which operation is due (review.go). So a function
// here that cannot act yet just returns, and a later review calls it again.

// queueState says whether the table collects messages for the far end, as far as a link knows. The link forwards
// messages directly only in the state absent.
//
//	from            to              when
//	assumedFilling  probing         the far end has no table yet, so no new queue may begin, but an old one may go on
//	assumedFilling  filling         the same, in a cluster that is too old for ProbeLeaf
//	probing         filling         the probe has found a queue that collects messages
//	probing         absent          the probe has found none
//	probing         assumedFilling  the probe will never be answered
//	any             filling         an OpenLeaf or a PrepareLeaf has succeeded
//	any             absent          one of the systems cannot have a queue at all, or this system has no table
type queueState uint8

const (
	// assumedFilling is the state of a new link. A queue from an earlier link may have collected messages during the
	// outage.
	assumedFilling queueState = iota
	// probing means that a ProbeLeaf is pending.
	probing
	// filling means that the queue exists, and collects messages.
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

// loginFacts are the inputs of a login that can change while a link is up. A login (mqtt.LeafLogin) describes the far
// end to the table.
type loginFacts struct {
	farWantsEverything bool
	// version is that of our own cluster. After an upgrade, the login says more about who the far end is, and the queue
	// needs that before the next outage.
	version rules.Version
}

// abandonOperations forgets the pending operations, which will never be confirmed. The next review submits them again.
func (k *queueKnowledge) abandonOperations() {
	k.preparePending = false
	if k.state == probing {
		k.state = assumedFilling
	}
}

// takeQueue asks the table for the queue, which the table creates if necessary.
func (l *link) takeQueue(facts loginFacts) {
	if l.state == awaitingSignOfLife {
		return // the link has lost the queue before, and may be dead; it waits until the far end greets again
	}
	if ready := l.pausePublishersForCreation(); !ready {
		return
	}
	login := l.login()
	if requested := l.data.handle.take(login); !requested {
		return // the last loss is too recent, or too many operations are unconfirmed
	}
	l.knownQueue.takenWith = facts
	l.resetForTake(login)
}

// resetForTake prepares the parts of the link for a queue that has just been asked for.
func (l *link) resetForTake(login *mqtt.LeafLogin) {
	d := l.data
	if farEndIsHub := l.conn.Spoke(); farEndIsHub {
		d.receiver.farHubID = login.FarSystemID()
	}
	d.sender.begin(login)                // nothing is in flight
	d.ownFilters.hasCompleteList = false // the table will list again which messages we want
	d.farFilters.submitAll()             // the queue has to know which messages the far end wants
}

// prepareQueue makes sure that the queue exists, without taking it. In a leaf cluster, another server may be the one
// that sends from the queue. This server cannot tell whether that one has created it yet, and its own clients' messages
// need the queue.
func (l *link) prepareQueue() {
	if l.knownQueue.preparePending || !l.needsPrepare() {
		return
	}
	// A hub that the leaf node has dialed may not create a queue before taking it, because another link may still be
	// forwarding directly. There the operation only asks whether the queue exists.
	login := l.login()
	onlyAsks := !login.MayCreateQueueEarly()
	if onlyAsks || l.pausePublishersForCreation() {
		l.knownQueue.preparePending = true
		l.data.handle.submit(&mqtt.Op{Kind: mqtt.PrepareLeaf, Leaf: &mqtt.LeafArgs{Login: login}})
	}
}

// needsPrepare reports whether a link that does not send from the queue has a reason to submit a PrepareLeaf.
func (l *link) needsPrepare() bool {
	if forwardsDirectly := l.knownQueue.state == absent; forwardsDirectly {
		return true // that may stop once the queue is known to exist
	}
	// A leaf node makes sure once that its queue exists. A hub leaves that to the link that sends.
	weAreLeafNode := l.conn.Spoke()
	return weAreLeafNode && !l.knownQueue.everConfirmed
}

// pausePublishersForCreation reports whether the link may now submit an operation that creates its queue.
//
// If the link has been forwarding directly, all servers have to change to the queue at one moment, or a message would
// take both ways or neither. So this function asks the other servers to pause their publishers (gateway/pause.go), and
// reports false until they have.
func (l *link) pausePublishersForCreation() (ready bool) {
	if l.knownQueue.state != absent {
		return true // nothing is forwarded directly, so no pause is needed
	}
	// The backoff comes first, so that no publisher is paused for a queue that may not be taken yet.
	if wait := l.data.handle.remainingBackoff(); wait > 0 {
		l.server.ReviewAfter(wait)
		return false
	}
	return l.account.gateway.Pauses.RequestQueueCreation()
}

// creationConfirmed handles the outcome of an OpenLeaf or a PrepareLeaf, which may be a refusal.
func (l *link) creationConfirmed(op *mqtt.Op, result gateway.Result) {
	if op.Kind == mqtt.PrepareLeaf {
		l.knownQueue.preparePending = false
	}
	if result.Outcome == mqtt.Refused {
		l.server.ReviewAfter(gateway.WatchInterval)
		return
	}

	// Outcomes arrive in the order of the log, so each publish that is confirmed from here on has found the queue. The
	// link must therefore stop forwarding directly at once, and cannot wait for the next review of all links.
	l.knownQueue.state, l.knownQueue.everConfirmed = filling, true
	l.review()

	// For a queue that comes from a backup, the outcome is Resumed, and its Token counts the messages that will be sent
	// again.
	if restoredMessages := result.Token; result.Outcome == mqtt.Resumed && restoredMessages > 0 {
		l.server.Step.Log(event.Warn, fmt.Sprintf("MQTT: the queue of account %q for %.256q comes from a backup, and sends its %d messages "+
			"again; the other end may have got them before", l.account.name, op.Leaf.Login.Name, restoredMessages))
	}
}

// probeQueue asks the table whether a queue from an earlier link is collecting messages for the far end.
func (l *link) probeQueue() {
	if !l.server.Groups.Version().Has(rules.MQTTSitesKeepQueues) {
		// The cluster does not know ProbeLeaf yet, so the link acts on its assumption.
		l.knownQueue.state = filling
		l.useQueue()
		return
	}
	l.knownQueue.state = probing
	d := l.ensureDataPath()
	d.handle.submit(&mqtt.Op{Kind: mqtt.ProbeLeaf, Leaf: &mqtt.LeafArgs{Login: l.login()}})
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
// collecting.
func (l *link) releaseQueue() {
	if l.holdsOrRequestedQueue() {
		l.data.handle.release()
		l.resetAfterRelease()
	}
}

// idleQueue stops a queue from an earlier link from collecting messages, because this link forwards them directly. The
// queue would send them a second time once the far end can have queues again.
func (l *link) idleQueue() {
	own := &l.account.greetingTemplate
	switch {
	case own.Readiness == crossing.Starting:
		l.server.ReviewAfter(gateway.WatchInterval) // the server does not know yet whether it has a table
	case own.HasSessionStream && !l.knownQueue.idleSubmitted: // without that stream, there is no table and no queue
		l.knownQueue.idleSubmitted = true
		d := l.ensureDataPath()
		// Nothing waits for the outcome, so the operation may wait to share an fsync with others.
		d.handle.submitLazily(&mqtt.Op{Kind: mqtt.IdleLeaf, Leaf: &mqtt.LeafArgs{Login: l.login()}})
	}
}
