package mqtt

import (
	"weir/model/cost"
	"weir/spec/ident"
)

// This file hands each operation from the Raft log to its leaf queue, which stores MQTT messages for the system at the
// far end of a leaf connection (a link). Each operation has an Outcome, and some outcomes carry a number, the token.
//
// Operations come from gateways, which are the servers that have the links. An operation finds its queue in one of two
// ways. When a link comes up, the gateway describes the far end by a login, and the table searches for the queue or
// creates it (applyByLogin). From then on the queue belongs to one connection of that gateway, and operations just name
// the connection (apply).

// noToken is the Notice.Token of an outcome that carries no number.
const noToken = 0

// apply applies an operation on a leaf queue, and returns the contents of the Notice for the gateway. op.go describes
// each kind.
func (set *leafQueues) apply(g *Gateway, op *Op) (_ Outcome, token uint64) {
	if op.Leaf != nil && op.Leaf.Login != nil {
		return set.applyByLogin(g, op)
	}

	// If another connection has taken the queue since, this operation comes from a link that has been replaced, and
	// must have no effect. Nothing is lost by that, because the new link exchanges all unacknowledged messages again.
	s := g.sessions[op.Conn]
	if s == nil || s.leaf == nil {
		return Fenced, noToken
	}
	switch op.Kind {
	case SetLeafFilters:
		s.leaf.applySetFilters(op.Leaf)
	case AckLeaf:
		s.leaf.acknowledgeThrough(op.Leaf)
	case PublishFromLink, SkipFromLink:
		return s.leaf.receive(op)
	case Park:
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
	case OpenLeaf:
		return set.connect(g, op.Conn, login)
	case PrepareLeaf:
		return set.ensureExists(g, login), noToken
	case ProbeLeaf:
		return set.probe(login), noToken
	case IdleLeaf:
		if q := set.find(login); q != nil && !q.session.Connected() {
			q.applyIdleLeaf()
		}
	}
	return Done, noToken
}

// connect gives the queue for a login to a connection, and creates the queue if necessary.
func (set *leafQueues) connect(g *Gateway, conn ident.Conn, login *LeafLogin) (_ Outcome, token uint64) {
	if g.sessions[conn] != nil {
		return Refused, noToken // a connection has at most one queue
	}
	q := set.findOrCreate(login, g)
	if q == nil {
		return Refused, noToken
	}
	return q.linkUp(g, conn, login)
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
