package broker

import (
	"weir/node/internal/peers"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// PeerUp begins to share interest with another server, with which a session has begun.
func (b *Broker) PeerUp(p *peers.Peer) {
	b.together = true
	b.interest.Tell(p)
	b.interest.TellConnections(p)
	b.advertise()
	if b.config.Sessions.Info.JetStream && !p.Hello.JetStream {
		b.interest.TellHomes(p)
	}
}

// PeerDown forgets the interest of a server whose session has ended. It is no longer in the table of servers.
func (b *Broker) PeerDown(p *peers.Peer) {
	b.interest.Forget(p)
	b.advertise()
}

// Learn handles an interest update from another server.
func (b *Broker) Learn(p *peers.Peer, f *peerwire.Frame) error { return b.interest.Learn(p, f) }

// Deliver delivers a message from another server to local subscriptions.
func (b *Broker) Deliver(p *peers.Peer, f *peerwire.Frame) { b.interest.Deliver(p, f) }

// Pass sends a frame with a message of a client to another server, and slows the client down when that one does not keep up. It reports
// false, and the frame is dropped, when too much is under way.
func (b *Broker) Pass(to ident.Server, f *peerwire.Frame, publisher ident.Conn) bool {
	return b.interest.Pass(to, f, publisher)
}
