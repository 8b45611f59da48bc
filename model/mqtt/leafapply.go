package mqtt

import (
	"weir/model/cost"
	"weir/spec/ident"
)

// This file hands each operation from the Raft log to its leaf queue, which stores MQTT messages for the system at the
// far end of a leaf connection (a link). A leaf queue is a kind of session in the Table, the replicated state of an
// account's MQTT sessions.
//
// Operations come from gateways, which are the servers that have the links. An operation finds its queue in one of two
// ways. When a link comes up, the gateway describes the far end by a login, and the table searches for the queue or
// creates it (applyByLogin). From then on the queue belongs to one connection of that gateway, and operations just name
// the connection (apply).

// noToken is the token of an outcome that needs none. A token is a number that goes to the gateway with the outcome.
// Only Resumed and Repeated have one here.
const noToken = 0

// apply applies an operation on a leaf queue, and returns the answer for the gateway.
func (set *leafQueues) apply(g *Gateway, op *Op) (_ Outcome, token uint64) {
	if op.Leaf != nil && op.Leaf.Login != nil { // the kinds of applyByLogin, and no others, have a login
		return set.applyByLogin(g, op)
	}

	// If another connection has taken the queue since, this operation comes from a link that has been replaced, and
	// must have no effect. Nothing is lost by that, because the new link exchanges all unacknowledged messages again.
	s := g.sessions[op.Conn]
	if s == nil || s.leaf == nil {
		return Fenced, noToken
	}
	switch op.Kind {
	case SetLeafFilters: // the far end has said which messages it wants
		s.leaf.applySetFilters(op.Leaf)
	case AckLeaf: // the far end has committed messages of the queue
		s.leaf.acknowledgeThrough(op.Leaf)
	case PublishFromLink, SkipFromLink: // a message has arrived; the second kind omits a content that nobody wants
		return s.leaf.receive(op)
	case Park: // a message has arrived for a full stream, and is stored until the stream has room
		return set.park(g, op), noToken
	}
	return Done, noToken
}

// applyByLogin applies an operation that describes the far end by a login, and so does not depend on a connection that
// has the queue.
func (set *leafQueues) applyByLogin(g *Gateway, op *Op) (_ Outcome, token uint64) {
	login := op.Leaf.Login
	set.table.meter.Work += cost.Of(set.len(), cost.Examine) // finding a queue visits all of them

	switch op.Kind {
	case OpenLeaf: // a link has come up
		return set.connect(g, op.Conn, login)
	case PrepareLeaf: // a queue is needed before its link can use it
		return set.ensureExists(g, login), noToken
	case ProbeLeaf: // a gateway asks whether the queue takes messages
		return set.probe(login), noToken
	case IdleLeaf: // the far end cannot use queues, so its queue must not grow
		if q := set.find(login); q != nil && !q.session.Connected() {
			q.stopTakingMessages()
		}
	}
	return Done, noToken
}

// connect gives the queue for a login to a connection, and creates the queue if necessary.
//
// The first connection after this system has been restored from a backup gets the outcome Resumed, with the number of
// queued messages as the token. The gateway then warns that the far end may have got those messages before.
func (set *leafQueues) connect(g *Gateway, conn ident.Conn, login *LeafLogin) (_ Outcome, token uint64) {
	if g.sessions[conn] != nil {
		return Refused, noToken // a connection has at most one queue
	}
	q := set.findOrCreate(login, g)
	if q == nil {
		return Refused, noToken
	}
	if isFirstSinceRestore := q.linkUp(g, conn, login); isFirstSinceRestore {
		return Resumed, uint64(q.session.messageCount())
	}
	return Done, noToken
}

// ensureExists creates the queue for a login without connecting it, if the login allows that. The outcome is Refused if
// there is still no queue.
func (set *leafQueues) ensureExists(g *Gateway, login *LeafLogin) Outcome {
	q := set.find(login)
	if q == nil && login.MayCreateQueueEarly() {
		q = set.findOrCreate(login, g)
	}
	if q == nil {
		return Refused
	}
	return Done
}

// probe returns Done if the queue for a login exists and takes messages, and otherwise Refused.
func (set *leafQueues) probe(login *LeafLogin) Outcome {
	if q := set.find(login); q != nil && q.takesMessages() {
		return Done
	}
	return Refused
}
