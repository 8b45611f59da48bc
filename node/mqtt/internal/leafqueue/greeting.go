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
// Each end begins by sending a greeting (crossing.Greeting), and sends another whenever something in it changes. A
// site's greeting may say: "I am the system 7f3a, I have a stream to keep queues in, and of my three servers this is
// the primary, whose link carries the queues." From the two greetings, both ends reach the same conclusion on whether
// the link can have queues of MQTT messages (whyNoQueues).
//
// The far end's greeting also goes into the login, by which this system's session table finds the queue that it has
// kept for that far end.

// greet sends a greeting if the far end needs a new one, and returns the greeting that describes this end now.
func (l *link) greet() crossing.Greeting {
	own := l.account.greeting
	own.IsPrimary = l.conn.Spoke() && l.isPrimary() // only a leaf node (a spoke) has a primary
	own.History = l.history()
	if reason := l.whyAllForbidden(); reason != "" {
		own.Readiness, own.Reason = crossing.CannotQueue, reason
	}

	if l.farEndNeedsGreeting(&own) {
		l.ownGreeting = &own
		l.send(&crossing.Frame{Kind: crossing.GreetingFrame, Greeting: own})
	}
	return own
}

// farEndNeedsGreeting reports whether a greeting has to be sent, because it is the first or has news that matters.
func (l *link) farEndNeedsGreeting(own *crossing.Greeting) bool {
	if l.ownGreeting == nil {
		return true
	}
	if *own == *l.ownGreeting {
		return false
	}
	// While neither side has a session stream, the far end would do nothing about a change.
	farHasSessionStream := l.farGreeting != nil && l.farGreeting.HasSessionStream
	return own.HasSessionStream || farHasSessionStream
}

// history returns the evidence by which a hub tells this site from a clone of its disk: how many links the site has
// had before this one, and the ids of its running servers. Only the end that has dialed sends it.
func (l *link) history() mqtt.LinkHistory {
	if !l.conn.Dialed() {
		return mqtt.LinkHistory{}
	}
	if hasTakenQueue := l.hasDataPath() && l.data.queue.isHeldOrRequested(); hasTakenQueue {
		return l.ownGreeting.History // the table's count now includes this link, so we repeat what we have said before
	}

	var earlierLinks uint64
	if table := l.account.localTable(); table != nil {
		earlierLinks = table.LinksSoFar(l.loginWithoutSystem())
	}
	serverIDs := []string{l.server.Broker.Sessions().Info.ServerID}
	for _, peer := range l.server.Peers.All() {
		serverIDs = append(serverIDs, peer.Hello.Server)
	}
	return mqtt.NewLinkHistory(earlierLinks, serverIDs)
}

// isPrimary reports whether this server is the one of its leaf node whose link holds the queues.
func (l *link) isPrimary() bool {
	primary, cutOff := l.conn.Primary()
	if primary && cutOff {
		// A server that is cut off from its cluster cannot reach the session table, unless it is the only server with
		// JetStream.
		return l.server.hasJetStream() && len(l.server.Groups.Catalog().Servers()) == 1
	}
	return primary
}

// whyNoQueues returns a phrase that says why the link cannot have queues, or "" if it can.
func (l *link) whyNoQueues() string {
	switch own := &l.account.greeting; {
	case !l.conn.Agreed(): // the far end does not speak the protocol of queues
		return session.NoQueues
	case own.Readiness == crossing.CannotQueue:
		return own.Reason
	case l.whyAllForbidden() != "":
		return l.whyAllForbidden()
	case l.farGreeting.Readiness == crossing.CannotQueue:
		return "at the other end, " + l.farGreeting.Reason
	}
	return ""
}

// whyAllForbidden returns a phrase if the link's permissions admit no queued message in either direction, and otherwise
// "".
func (l *link) whyAllForbidden() string {
	if reason := l.conn.SendsNothing(); reason != "" && !l.conn.ReceivesAny() {
		return reason
	}
	return ""
}

// login returns the description of the far end by which the table finds or creates its queue.
func (l *link) login() *mqtt.LeafLogin {
	far := l.farGreeting
	login := l.conn.Login(far.SystemID)
	login.WantsEverything = far.WantsEverything
	login.Identity.Restored, login.Identity.History = far.Restored, far.History
	// A far server without JetStream calls itself by the name of its cluster. If its login had an identity, the table
	// would match it with the queue that the other servers of that cluster use, and we would stop that queue from
	// filling.
	farLacksJetStream := l.conn.Agreed() && far.SystemID == crossing.UnknownSystem
	if farLacksJetStream || !l.server.Groups.Version().Has(rules.MQTTSitesKeepQueues) {
		login.Identity = mqtt.LeafIdentity{}
	}
	return login
}

// loginWithoutSystem describes the far end only by what the connection knows. Unlike link.login, it needs no greeting,
// and a server without JetStream could not name its system anyway.
func (l *link) loginWithoutSystem() *mqtt.LeafLogin { return l.conn.Login(crossing.UnknownSystem) }
