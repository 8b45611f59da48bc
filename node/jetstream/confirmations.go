package jetstream

import (
	"weir/node/broker/bridge"
	"weir/node/jetstream/internal/delivery"
	"weir/node/jetstream/internal/forward"
	"weir/spec/ident"
)

// This file implements delivery.ConfirmEnv.

// trace is the scratch memory of SendAndTrace.
type trace struct {
	sentBefore []uint64 // for each peer
	routes     []delivery.Session
}

// SendAndTrace observes which routes the message takes. The subscriptions would not show that for a queue group or an import.
func (d *deliveries) SendAndTrace(id ident.Group, subject []byte, m *bridge.Message) (taken int, routes []delivery.Session) {
	// A send can lead to another one, which then uses the memory behind that of the first.
	t, peers := &d.trace, d.forwarder.Peers.All()
	first := len(t.sentBefore)
	for _, p := range peers {
		t.sentBefore = append(t.sentBefore, p.SentBytes())
	}

	taken = d.Send(id, subject, m)

	t.routes = t.routes[:0]
	for i, p := range peers {
		if p.SentBytes() != t.sentBefore[first+i] {
			t.routes = append(t.routes, d.Peer(p.ID).Session)
		}
	}
	t.sentBefore = t.sentBefore[:first]
	return taken, t.routes
}

func (d *deliveries) Overhears(id ident.Group, subject []byte, server ident.Server) bool {
	// The server that keeps a request passes its deliveries on, whatever its own clients subscribe to.
	g := d.groups.Get(id)
	return g != nil && d.OutletOf(subject).Server != server && g.Account.Overhears(forward.ClientReply(subject), server)
}
