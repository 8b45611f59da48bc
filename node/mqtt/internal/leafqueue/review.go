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
//     all, the end stops the queue from filling.
//   - Each server of a leaf cluster has a link, and only the link of the primary holds the queues. The hub follows the leaf node's choice.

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
	probing
	filling
	absent
)

// queueKnowledge is what an end knows of its queue, and what it has asked the table to do with the queue.
type queueKnowledge struct {
	state queueState
	// everConfirmed is set once an OpenLeaf or a PrepareLeaf of this end has succeeded. preparePending is set while a PrepareLeaf is pending.
	everConfirmed, preparePending bool
	// stopSubmitted is set from the submission of an IdleLeaf until the end uses the queue again.
	stopSubmitted bool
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

	far, obstacle := e.farHello, e.whyNoQueues()
	lacksSessionStream := own.Readiness == crossing.Able && !own.HasSessions
	if obstacle != "" || lacksSessionStream {
		e.queue.state = absent
	}
	// A site that listens for MQTT clients may get its first client during an outage, so it needs the queue beforehand.
	expectsClients := (e.link.Spoke() || e.link.Dialed()) && e.ends.listensForClients()
	usesMQTT := own.HasSessions || far.HasSessions || expectsClients

	switch {
	case obstacle != "":
		e.releaseQueue()
		e.stopFillingQueue()
		e.tellHubToStopItsQueue()
	case !usesMQTT:
		e.releaseQueue()
	case own.Readiness == crossing.Starting:
		e.ends.ReviewAfter(gateway.RetryInterval)
	case !own.HasSessions:
		e.releaseQueue()
		e.account.createSessionStream()
	case far.System == 0:
		// The far end is starting. Its queue cannot be found before its next greeting names its system.
	case far.HasSessions || e.queue.state == filling:
		e.useQueue()
	case e.queue.state == assumed:
		e.probeQueue()
	}
	e.link.SetMode(e.queueMode(own, obstacle))
}

// queueMode returns which messages the link may leave to the queue, and a phrase for operators if the queue keeps nothing. own is this
// end's greeting, and obstacle the result of whyNoQueues.
func (e *end) queueMode(own crossing.Hello, obstacle string) (_ session.QueueMode, reason string) {
	awaitsPause := e.transfer != nil && e.account.gateway.Pauses.AwaitsAnswers()
	switch {
	case obstacle != "":
		return session.KeepsNothing, obstacle
	case e.queue.state != absent:
		return session.KeepsAll, e.link.SendsNothing()
	case own.HasSessions && !e.farHello.HasSessions:
		return session.KeepsNothing, "the other end has no stream " + gateway.StreamName + " yet"
	case awaitsPause && e.link.Mode() != session.KeepsRelayed:
		// Another server may still log what it relays, and the queue would miss that. A copy may double such a message, which is less bad.
		return session.KeepsRelayedHere, ""
	default:
		return session.KeepsRelayed, ""
	}
}

// greet sends a greeting if the far end needs a new one, and returns the greeting that describes this end now.
func (e *end) greet() crossing.Hello {
	own := e.account.hello
	own.IsPrimary = e.link.Spoke() && e.isPrimary()
	if reason := e.whyAllForbidden(); reason != "" {
		own.Readiness, own.Reason = crossing.Unable, reason
	}

	// While neither side has sessions, the far end would do nothing about a change.
	changeMatters := own.HasSessions || e.farHello != nil && e.farHello.HasSessions
	if e.ownHello == nil || changeMatters && own != *e.ownHello {
		e.ownHello = &own
		e.send(&crossing.Frame{Kind: crossing.Greeting, Hello: own})
	}
	return own
}

// isPrimary reports whether this server is the one of its leaf node whose link holds the queues.
func (e *end) isPrimary() bool {
	primary, cutOff := e.link.Primary()
	// A server that is cut off from its cluster cannot reach the session table, unless it is the only server with JetStream.
	return primary && (!cutOff || e.ends.hasJetStream() && len(e.ends.Groups.Catalog().Servers()) == 1)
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
	e.queue.stopSubmitted = false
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
		t.hold.drop()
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
	t.farFilters.submit(nil)
}

// prepareQueue makes sure that the queue exists, without taking it. The clients of this server must not publish before the queue exists,
// and this server cannot tell whether the primary has created it yet.
func (e *end) prepareQueue() {
	// A hub never creates a queue here, and only asks whether it exists (mqtt.LeafLogin.Prepares). It need not ask unless it sends copies.
	needless := e.queue.state != absent && (e.queue.everConfirmed || !e.link.Spoke())
	if e.queue.preparePending || needless {
		return
	}
	if login := e.login(); !login.Prepares() || e.mayCreateQueue() {
		e.queue.preparePending = true
		e.transfer.hold.submit(&mqtt.Op{Kind: mqtt.PrepareLeaf, Leaf: &mqtt.LeafArgs{Login: login}}, 0, true)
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
	e.ensureTransfer().hold.submit(&mqtt.Op{Kind: mqtt.ProbeLeaf, Leaf: &mqtt.LeafArgs{Login: e.login()}}, 0, true)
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

// stopFillingQueue stops a queue from an earlier link, because this link sends copies. The queue would collect the same messages, and send
// them a second time once the far end can have queues again.
func (e *end) stopFillingQueue() {
	if e.account.hello.Readiness == crossing.Starting {
		e.ends.ReviewAfter(gateway.WatchInterval) // the server does not know yet whether it has a session stream
	}
	if !e.queue.stopSubmitted && e.account.hello.HasSessions {
		e.queue.stopSubmitted = true
		e.ensureTransfer().hold.submit(&mqtt.Op{Kind: mqtt.IdleLeaf, Leaf: &mqtt.LeafArgs{Login: e.login()}}, 0, false)
	}
}

// login returns the description of the far end by which the table finds or creates its queue.
func (e *end) login() *mqtt.LeafLogin {
	far := e.farHello
	login := e.link.Login(far.System)
	login.Everything, login.Identity.Restored = far.WantsEverything, far.Restored
	// A server without JetStream gives the name of its cluster. With an identity, it would match and stop the queue that the other servers
	// of that cluster use.
	farLacksJetStream := e.link.Agreed() && far.System == 0
	if farLacksJetStream || !e.ends.Groups.Version().Has(rules.MQTTSitesKeepQueues) {
		login.Identity = mqtt.LeafIdentity{}
	}
	return login
}
