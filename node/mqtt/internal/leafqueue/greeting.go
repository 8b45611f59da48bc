package leafqueue

import (
	"weir/model/mqtt"
	"weir/model/rules"
	"weir/node/broker/session"
	"weir/node/mqtt/internal/crossing"
)

// This file has what the two ends of a leaf connection (a link) tell each other, and their own session tables, about
// themselves.
//
// Each end begins by sending a greeting (crossing.Hello), and sends another whenever something in it changes. A site's
// greeting may say: "I am the system 7f3a, I have a stream to keep queues in, and of my three servers this is the
// primary, whose link carries the queues." From the two greetings, both ends reach the same conclusion on whether the
// link can have queues of MQTT messages (whyNoQueues).
//
// The far end's greeting also goes into the login, by which this system's session table finds the queue that it has
// kept for that far end.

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

// continuity returns the evidence by which a hub tells this site from a clone of its disk: how many links the site has
// had before this one, and the ids of its running servers. Only the end that has dialed sends it.
func (e *end) continuity() mqtt.Continuity {
	if !e.link.Dialed() {
		return mqtt.Continuity{}
	}
	if hasTakenQueue := e.hasUsedTable() && e.transfer.hold.state != released; hasTakenQueue {
		return e.ownHello.Continuity // the table's count now includes this link, so we repeat what we have said before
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
		// A server that is cut off from its cluster cannot reach the session table, unless it is the only server with
		// JetStream.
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

// whyAllForbidden returns a phrase if the link's permissions admit no queued message in either direction, and otherwise
// "".
func (e *end) whyAllForbidden() string {
	if reason := e.link.SendsNothing(); reason != "" && !e.link.ReceivesAny() {
		return reason
	}
	return ""
}

// login returns the description of the far end by which the table finds or creates its queue.
func (e *end) login() *mqtt.LeafLogin {
	far := e.farHello
	login := e.link.Login(far.System)
	login.Everything = far.WantsEverything
	login.Identity.Restored, login.Identity.Continuity = far.Restored, far.Continuity
	// A far server without JetStream calls itself by the name of its cluster. If its login had an identity, the table
	// would match it with the queue that the other servers of that cluster use, and we would stop that queue from
	// filling.
	farLacksJetStream := e.link.Agreed() && far.System == crossing.UnknownSystem
	if farLacksJetStream || !e.ends.Groups.Version().Has(rules.MQTTSitesKeepQueues) {
		login.Identity = mqtt.LeafIdentity{}
	}
	return login
}

// loginWithoutSystem describes the far end only by what the connection knows. Unlike end.login, it needs no greeting,
// and a server without JetStream could not name its system anyway.
func (e *end) loginWithoutSystem() *mqtt.LeafLogin { return e.link.Login(crossing.UnknownSystem) }
