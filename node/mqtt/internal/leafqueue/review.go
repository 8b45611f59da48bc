package leafqueue

import (
	"fmt"

	"weir/model/mqtt"
	"weir/model/rules"
	"weir/node/broker/session"
	"weir/node/event"
	"weir/node/mqtt/internal/crossing"
	"weir/node/mqtt/internal/gateway"
)

// A message must cross a link either through the queue or as a copy. With both it would arrive twice, and with neither it would be lost. So
// an end has to keep two things in agreement: whether the table fills a queue for the far end, and whether the link sends copies. A review
// brings both in line with the greetings of the two ends, by three rules:
//
//   - A new queue begins only when both ends have their session streams. The far end may fail to create its stream, and would then never
//     fetch the queued messages.
//   - A queue that is already filling goes on, because copies beside it would double its messages. If the link cannot use the queue at
//     all, the end makes the queue idle, so that it takes no more messages.
//   - Each server of a leaf cluster has a link, and only the link of the primary holds the queues. The hub follows the leaf node's choice.
//
// The operations that a review submits are OpenLeaf, which takes a queue, PrepareLeaf, which only makes sure that it exists, ProbeLeaf,
// which asks whether it is filling, and IdleLeaf. doc.go defines the other terms.

// queueState says whether the table fills a queue for the far end, as far as an end knows.
//
//	assumed --the far end has no session stream--> probing --ProbeLeaf is confirmed--> filling or absent
//
// Any state becomes filling when an OpenLeaf or a PrepareLeaf succeeds. Any state becomes absent if one of the ends cannot have a queue, or
// if this system has no session stream. The link sends copies only in the state absent.
type queueState uint8

const (
	// assumed is the state of a new link. A queue from an earlier link may have been filling during the outage.
	assumed queueState = iota
	// probing means that a ProbeLeaf is pending.
	probing
	// filling means that the queue exists, and takes messages.
	filling
	// absent means that there is no queue, or none that this link can use.
	absent
)

// queueKnowledge is what an end knows of its queue, and what it has asked the table to do with the queue.
type queueKnowledge struct {
	state queueState
	// everConfirmed is set once an OpenLeaf or a PrepareLeaf of this end has succeeded.
	everConfirmed bool
	// preparePending is set while a PrepareLeaf is pending, so that reviews do not submit a second one.
	preparePending bool
	// idleSubmitted is set from the submission of an IdleLeaf until the end uses the queue again.
	idleSubmitted bool
	// takenWith is what the table was told when the end last took the queue.
	takenWith holdTerms
}

// holdTerms are the facts behind a mqtt.LeafLogin that can change while a link is up.
type holdTerms struct {
	farWantsEverything bool
	// version matters because a login has an identity from rules.MQTTSitesKeepQueues on. The queue needs that before the next outage.
	version rules.Version
}

// abandonOperations forgets the pending operations, which will never be confirmed. The next review submits them again.
func (k *queueKnowledge) abandonOperations() {
	k.preparePending = false
	if k.state == probing {
		k.state = assumed
	}
}

// review greets the far end if necessary, takes the next step towards the queue that the link should have, and sets the link's mode.
func (e *end) review() {
	if e.isClosed() {
		return
	}
	own := e.greet()
	if e.state == ungreeted {
		return
	}

	obstacle := e.whyNoQueues()
	if obstacle != "" {
		e.queue.state = absent
		e.releaseQueue()
		e.idleQueue()
		e.askHubToIdleQueue()
	} else {
		e.reviewOwnSide(own)
	}
	e.link.SetMode(e.queueMode(own, obstacle))
}

// reviewOwnSide takes the next step for a link that may have queues. First this system needs its session stream. own is this end's
// greeting.
func (e *end) reviewOwnSide(own crossing.Hello) {
	if own.Readiness == crossing.Able && !own.HasSessionStream {
		e.queue.state = absent
	}
	// A leaf node that listens for MQTT clients may get its first client during an outage, so it needs the queue beforehand. So does any
	// other server that has dialed the link.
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

// reviewFarSide takes the next step once this system has its session stream. It applies the first two rules at the top of this file.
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
	case assumed:
		e.probeQueue()
	case probing, absent: // the end waits for the outcome of its probe, or for the far end's session stream
	}
}

// queueMode returns which messages the link may leave to the queue, and a phrase for operators if the queue keeps nothing. own is this
// end's greeting, and obstacle the result of whyNoQueues.
func (e *end) queueMode(own crossing.Hello, obstacle string) (_ session.QueueMode, reason string) {
	if obstacle != "" {
		return session.KeepsNothing, obstacle
	}
	if e.queue.state != absent {
		return session.KeepsAll, e.link.SendsNothing()
	}
	if own.HasSessionStream && !e.farHello.HasSessionStream {
		return session.KeepsNothing, "the other end has no stream " + gateway.StreamName + " yet"
	}

	// The queue has yet to be created. The messages that this system relays from other links can be left to it already, because the table
	// will take those only afterwards. But until the other servers have paused (gateway/pause.go), one of them may still log what it relays,
	// and the queue would miss that. Such a message crosses as a copy. It may then arrive twice, which is less bad than to lose it.
	awaitsPause := e.hasUsedTable() && e.account.gateway.Pauses.AwaitsAnswers()
	if awaitsPause && e.link.Mode() != session.KeepsRelayed {
		return session.KeepsRelayedHere, ""
	}
	return session.KeepsRelayed, ""
}

// greet sends a greeting if the far end needs a new one, and returns the greeting that describes this end now.
func (e *end) greet() crossing.Hello {
	own := e.account.hello
	own.IsPrimary, own.Continuity = e.link.Spoke() && e.isPrimary(), e.continuity()
	if reason := e.whyAllForbidden(); reason != "" {
		own.Readiness, own.Reason = crossing.Unable, reason
	}

	// While neither side has a session stream, the far end would do nothing about a change.
	changeMatters := own.HasSessionStream || (e.farHello != nil && e.farHello.HasSessionStream)
	if e.ownHello == nil || (changeMatters && own != *e.ownHello) {
		e.ownHello = &own
		e.send(&crossing.Frame{Kind: crossing.Greeting, Hello: own})
	}
	return own
}

// continuity returns what the far end needs to tell this system from a clone of its disk.
func (e *end) continuity() mqtt.Continuity {
	if !e.link.Dialed() {
		return mqtt.Continuity{}
	}
	if hasTakenQueue := e.hasUsedTable() && e.transfer.hold.state != released; hasTakenQueue {
		return e.ownHello.Continuity // the table's count now includes this link
	}

	var earlierLinks uint64
	if table := e.account.localTable(); table != nil {
		earlierLinks = table.LinksSoFar(e.loginWithoutSystem())
	}
	serverIDs := []string{e.ends.Broker.Sessions().Info.ServerID}
	for _, peer := range e.ends.Peers.All() {
		serverIDs = append(serverIDs, peer.Hello.Server)
	}
	return mqtt.NewContinuity(earlierLinks, serverIDs)
}

// isPrimary reports whether this server is the one of its leaf node whose link holds the queues.
func (e *end) isPrimary() bool {
	primary, cutOff := e.link.Primary()
	if primary && cutOff {
		// A server that is cut off from its cluster cannot reach the session table, unless it is the only server with JetStream.
		return e.ends.hasJetStream() && len(e.ends.Groups.Catalog().Servers()) == 1
	}
	return primary
}

// whyNoQueues returns a phrase that says why the link cannot have queues, or "" if it can.
func (e *end) whyNoQueues() string {
	switch own := &e.account.hello; {
	case !e.link.Agreed():
		return session.NoQueues
	case own.Readiness == crossing.Unable:
		return own.Reason
	case e.whyAllForbidden() != "":
		return e.whyAllForbidden()
	case e.farHello.Readiness == crossing.Unable:
		return "at the other end, " + e.farHello.Reason
	}
	return ""
}

// whyAllForbidden returns a phrase if the link's permissions admit no queued message in either direction, and otherwise "".
func (e *end) whyAllForbidden() string {
	if reason := e.link.SendsNothing(); reason != "" && !e.link.ReceivesAny() {
		return reason
	}
	return ""
}

// useQueue holds the queue if this is the link of the leaf node's primary. Any other link only makes sure that the queue exists.
func (e *end) useQueue() {
	t := e.ensureTransfer()
	e.queue.idleSubmitted = false
	e.forgetRejectedServers()

	isPrimaryLink := e.farHello.IsPrimary
	if e.link.Spoke() {
		isPrimaryLink = e.ownHello.IsPrimary
	}
	if !isPrimaryLink {
		e.releaseQueue()
		if e.link.Spoke() {
			t.farFilters.selection.Outdate() // the hub sends its filters over the link of the primary
		}
		e.prepareQueue()
		return
	}

	terms := holdTerms{farWantsEverything: e.farHello.WantsEverything, version: e.ends.Groups.Version()}
	if t.hold.state == held && e.queue.takenWith != terms {
		// The table learns new terms only from an OpenLeaf. The end takes the queue over from itself, without releasing it, so that the
		// table never counts the far end as away.
		t.hold.releaseLocally()
		e.holdEnded()
	}
	if t.hold.state == released {
		e.takeQueue(terms)
		return
	}
	t.ownFilters.sendChanges()
	e.schedule() // the receiver checks its timeouts when it is flushed
}

// takeQueue asks the table for the queue, which the table creates if necessary. If it is too early for that, a later review tries again.
func (e *end) takeQueue(terms holdTerms) {
	t := e.transfer
	if e.state == inDoubt || !e.mayCreateQueue() {
		return
	}
	login := e.login()
	if !t.hold.take(login) {
		return
	}

	e.queue.takenWith = terms
	if e.link.Spoke() {
		t.receiver.hub = login.FarSystem()
	}
	t.sender.begin(login)
	t.ownFilters.complete = false
	t.farFilters.submitAll()
}

// prepareQueue makes sure that the queue exists, without taking it. The clients of this server must not publish before the queue exists,
// and this server cannot tell whether the primary has created it yet.
func (e *end) prepareQueue() {
	// A hub never creates a queue here, and only asks whether it exists (mqtt.LeafLogin.Prepares). It need not ask unless it sends copies.
	sendsCopies, isHub := e.queue.state == absent, !e.link.Spoke()
	needless := !sendsCopies && (e.queue.everConfirmed || isHub)
	if e.queue.preparePending || needless {
		return
	}
	if login := e.login(); !login.Prepares() || e.mayCreateQueue() {
		e.queue.preparePending = true
		e.transfer.hold.submit(&mqtt.Op{Kind: mqtt.PrepareLeaf, Leaf: &mqtt.LeafArgs{Login: login}})
	}
}

// mayCreateQueue reports whether the end may now submit an operation that creates its queue. If the link has been sending copies, the other
// servers have to pause first, and this asks them to; see gateway/pause.go.
func (e *end) mayCreateQueue() bool {
	if e.queue.state != absent {
		return true
	}
	// The backoff comes first, so that no publisher is paused for a queue that may not be taken yet.
	return e.transfer.hold.backoffIsOver() && e.account.gateway.Pauses.MayCreateQueue()
}

// creationConfirmed handles the outcome of an OpenLeaf or a PrepareLeaf.
func (e *end) creationConfirmed(op *mqtt.Op, result gateway.Result) {
	if op.Kind == mqtt.PrepareLeaf {
		e.queue.preparePending = false
	}
	if result.Outcome == mqtt.Refused {
		e.ends.ReviewAfter(gateway.WatchInterval)
		return
	}

	// Outcomes arrive in the order of the log, so each publish that is confirmed from here on has found the queue. The mode must therefore
	// change at once, and cannot wait for the next review of all ends.
	e.queue.state, e.queue.everConfirmed = filling, true
	e.review()

	// For a queue that comes from a backup, the outcome is Resumed, and its Token counts the messages that will be sent again.
	if restoredMessages := result.Token; result.Outcome == mqtt.Resumed && restoredMessages > 0 {
		e.ends.Step.Log(event.Warn, fmt.Sprintf("MQTT: the queue of account %q for %.256q comes from a backup, and sends its %d messages "+
			"again; the other end may have got them before", e.account.name, op.Leaf.Login.Name, restoredMessages))
	}
}

// probeQueue asks the table whether a queue from an earlier link is filling for the far end.
func (e *end) probeQueue() {
	if !e.ends.Groups.Version().Has(rules.MQTTSitesKeepQueues) {
		// The cluster does not know ProbeLeaf yet, so the end acts on its assumption.
		e.queue.state = filling
		e.useQueue()
		return
	}
	e.queue.state = probing
	e.ensureTransfer().hold.submit(&mqtt.Op{Kind: mqtt.ProbeLeaf, Leaf: &mqtt.LeafArgs{Login: e.login()}})
}

// probeConfirmed handles the outcome of a ProbeLeaf.
func (e *end) probeConfirmed(outcome mqtt.Outcome) {
	if e.queue.state != probing {
		return // the end has learned the answer in another way
	}
	e.queue.state = filling
	if outcome == mqtt.Refused {
		e.queue.state = absent
	}
	e.review()
}

// releaseQueue gives the queue up, if the end holds it or has asked for it. The queue keeps its messages, and goes on filling.
func (e *end) releaseQueue() {
	if t := e.transfer; t != nil && t.hold.state != released {
		t.hold.release()
		e.holdEnded()
	}
}

// idleQueue makes a queue from an earlier link take no more messages, because this link sends copies. The queue would collect the same
// messages, and send them a second time once the far end can have queues again.
func (e *end) idleQueue() {
	if e.account.hello.Readiness == crossing.Starting {
		e.ends.ReviewAfter(gateway.WatchInterval) // the server does not know yet whether it has a session stream
	}
	if !e.queue.idleSubmitted && e.account.hello.HasSessionStream {
		e.queue.idleSubmitted = true
		e.ensureTransfer().hold.submitLazily(&mqtt.Op{Kind: mqtt.IdleLeaf, Leaf: &mqtt.LeafArgs{Login: e.login()}})
	}
}

// login returns the description of the far end by which the table finds or creates its queue.
func (e *end) login() *mqtt.LeafLogin {
	far := e.farHello
	login := e.link.Login(far.System)
	login.Everything, login.Identity.Restored, login.Identity.Continuity = far.WantsEverything, far.Restored, far.Continuity
	// A server without JetStream gives the name of its cluster. With an identity, the login would match the queue that the other servers
	// of that cluster use, and make it idle.
	farLacksJetStream := e.link.Agreed() && far.System == crossing.UnknownSystem
	if farLacksJetStream || !e.ends.Groups.Version().Has(rules.MQTTSitesKeepQueues) {
		login.Identity = mqtt.LeafIdentity{}
	}
	return login
}
