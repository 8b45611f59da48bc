package broker

import (
	"weir/node/internal/peers"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// PeerUp begins to share interest with another server, with which a session has begun.
func (b *Broker) PeerUp(p *peers.Peer) {
	b.together = true
	b.interest.countServers()
	b.interest.announceAll(p, b.handlers.Cluster)
	b.interest.announceAllConnections(p)
	b.advertiseURLs()
	if b.config.Sessions.Info.JetStream && !p.Hello.JetStream {
		b.interest.announceHomes(p, b.eachHomeSub)
	}
}

// PeerDown forgets the interest of a server whose session has ended. It is no longer in the table of servers.
func (b *Broker) PeerDown(p *peers.Peer) {
	b.interest.countServers()
	for _, account := range b.interest.forget(p) {
		b.sweepLater(b.named[account])
	}
	b.advertiseURLs()
}

// Learn handles an interest update from another server.
func (b *Broker) Learn(p *peers.Peer, f *peerwire.Frame) error {
	changed, err := b.interest.learn(p, f)
	if changed {
		b.mail.interestChanged()
	}
	return err
}

// Deliver delivers a message from another server to local subscriptions.
func (b *Broker) Deliver(p *peers.Peer, f *peerwire.Frame) { b.interest.deliver(p, f) }

// Pass sends a frame with a message of a client to another server, and slows the client down when that one does not keep up. It reports
// false, and the frame is dropped, when too much is under way.
func (b *Broker) Pass(to ident.Server, f *peerwire.Frame, publisher ident.Conn) bool {
	return b.interest.pass(to, f, publisher)
}
