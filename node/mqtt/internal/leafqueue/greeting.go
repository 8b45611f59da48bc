package leafqueue

import (
	"weir/model/mqtt"
	"weir/model/rules"
	"weir/node/broker/session"
	"weir/node/mqtt/internal/crossing"
)

// This file has what the two ends of a leaf connection (a link) tell each other about themselves.
//
// Each end belongs to a system, which is a single server or a cluster. One system is the leaf node, also called the
// site or the spoke, and the other is its hub. Each keeps a queue of MQTT messages for the other. The queue is part of
// the account's session table, which is replicated as an internal stream, the session stream.
//
// Each end begins by sending a greeting (crossing.Greeting), and sends another whenever something in it changes. A
// site's greeting may say: "I am the system 7f3a, I have a session stream, and of my three servers this is
// the primary, whose link carries the queues." From the two greetings, both ends reach the same conclusion on whether
// the link can have queues of MQTT messages (whyNoQueues).
//
// A queue outlasts links, so the table has to recognize a far end that returns. The link therefore describes the far
// end to the table in a login, which is built from the greeting and the connection. A login authenticates nobody.

// greet sends a greeting if the far end needs a new one, and returns the greeting that describes this end now.
func (l *link) greet() crossing.Greeting {
	current := l.account.greetingTemplate
	current.IsPrimary = l.conn.Spoke() && l.isPrimary() // only a leaf node has a primary
	current.History = l.history()
	if reason := l.whyAllForbidden(); reason != "" {
		current.Readiness, current.Reason = crossing.CannotQueue, reason
	}

	if l.farEndNeedsGreeting(&current) {
		l.sentGreeting = &current
		l.send(&crossing.Frame{Kind: crossing.GreetingFrame, Greeting: current})
	}
	return current
}

// farEndNeedsGreeting reports whether a greeting has to be sent, because it is the first or has news that matters.
func (l *link) farEndNeedsGreeting(current *crossing.Greeting) bool {
	if l.sentGreeting == nil {
		return true
	}
	if *current == *l.sentGreeting {
		return false
	}
	// While neither side has a session stream, the far end would do nothing about a change.
	farHasSessionStream := l.farGreeting != nil && l.farGreeting.HasSessionStream
	return current.HasSessionStream || farHasSessionStream
}

// history returns the evidence by which a hub tells this site from a clone of its disk: how many links the site has had
// before this one, and the ids of its running servers. A clone that connects after the original reports a count that
// the hub has already seen.
//
// Only the end that has dialed sends a history. That is the leaf node, unless the hub is configured to dial.
func (l *link) history() mqtt.LinkHistory {
	if !l.conn.Dialed() {
		return mqtt.LinkHistory{}
	}
	if l.holdsOrRequestedQueue() {
		// The table's count now includes this link, so we repeat the greeting that was sent before the queue was taken.
		return l.sentGreeting.History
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

// whyNoQueues returns a phrase that says why the link cannot have queues, or "" if it can. The far end must have
// greeted.
func (l *link) whyNoQueues() string {
	switch shared := &l.account.greetingTemplate; {
	case !l.supportsQueues():
		return session.NoQueues
	case shared.Readiness == crossing.CannotQueue:
		return shared.Reason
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
	if whyNothingIsSent := l.conn.SendsNothing(); whyNothingIsSent != "" && !l.conn.ReceivesAny() {
		return whyNothingIsSent
	}
	return ""
}

// login returns the description of the far end by which the table finds or creates its queue. The far end must have
// greeted.
func (l *link) login() *mqtt.LeafLogin {
	far := l.farGreeting
	login := l.conn.Login(far.SystemID)
	login.WantsEverything = far.WantsEverything
	// The identity has the facts by which the table recognizes a site even on a new disk, such as its user, and whether
	// it was restored from a backup.
	if l.mayIdentifyFarEnd() {
		login.Identity.Restored, login.Identity.History = far.Restored, far.History
	} else {
		login.Identity = mqtt.LeafIdentity{}
	}
	return login
}

// mayIdentifyFarEnd reports whether the login may have an identity.
func (l *link) mayIdentifyFarEnd() bool {
	if !l.server.Groups.Version().Has(rules.MQTTSitesKeepQueues) {
		return false // some servers of our cluster may be too old to read an identity
	}
	// Suppose that a site has the servers A and B, and that B lacks JetStream, and so names no system. Both give the
	// name of their cluster. With an identity, the table would take the queue that A uses for that of B. B's link
	// cannot have queues, so it would then stop A's queue from collecting messages.
	namesNoSystem := l.supportsQueues() && l.farGreeting.SystemID == crossing.UnknownSystem
	return !namesNoSystem
}

// loginWithoutSystem describes the far end only by what the connection knows, so it needs no greeting. That is enough
// to find the queue for a hub that this server has dialed.
func (l *link) loginWithoutSystem() *mqtt.LeafLogin { return l.conn.Login(crossing.UnknownSystem) }
