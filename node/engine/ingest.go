package engine

import (
	"weir/model/command"
	"weir/model/jsapi"
	"weir/node/groups"
	"weir/node/relay"
	"weir/node/replica"
	"weir/node/route"
)

// StoredBytesMax limits a stored message regardless of max_payload, so that it fits in one log entry with the rest of its batch.
const StoredBytesMax = command.BatchSizeMax - 2*replica.BatchBytesMax

// publish proposes a message to its stream or forwards it to the leader. It returns false if the stream has no leader and no quorum.
func (e *Engine) publish(g *groups.Group, m *route.Message) bool {
	if len(m.Subject)+len(m.Header)+len(m.Payload) > StoredBytesMax {
		e.pubAckError(g, m.Reply, jsapi.CodeStreamMessageExceedsMaximum.Err())
		return true
	}
	if !e.clustered() || g.Offline() || e.groups.Accepts(g) && !e.relay.Busy(g.ID) {
		return e.store(g, m)
	}
	if e.groups.Leader(g.ID) == 0 && !e.mayBeLed(g) {
		return false
	}
	e.send(g, g.Account, m, relay.Message{})
	return true
}

// store proposes a message to its stream, which this server leads.
func (e *Engine) store(g *groups.Group, m *route.Message) bool {
	if g.Replica == nil && !g.Health.Stopped() {
		return false
	}
	if refused := e.groups.RefusesMessages(g); refused != nil {
		e.pubAckError(g, m.Reply, refused)
		return true
	}
	if g.Replica.Proposals.Full() {
		e.pubAckError(g, m.Reply, jsapi.CodeStreamTooManyRequests.Err())
		return true
	}
	size := g.Stream.StoredSize(m.Subject, m.Header, m.Payload)
	if refused := e.groups.RefusesSize(g, m.Header, size); refused != nil {
		e.pubAckError(g, m.Reply, refused)
		return true
	}
	if e.batches.publishInBatch(g, m, size) {
		return true
	}
	e.groups.Publish(g, &replica.Published{Subject: m.Subject, Header: m.Header, Payload: m.Payload, Reply: m.Reply, Size: size, From: m.From})
	if e.shared {
		g.PaceScan(e.groups, g.Stream.ScanLength(m.Subject, m.Header))
	}
	return true
}

// pubAckError answers a publish that is refused before it reaches the log.
func (e *Engine) pubAckError(g *groups.Group, reply []byte, refused *jsapi.Error) {
	if len(reply) == 0 || g.Entry.Config.NoAck {
		return
	}
	e.scratch = jsapi.AppendPubAckError(e.scratch[:0], g.Entry.Name, refused)
	g.Account.Send(reply, nil, e.scratch)
}
