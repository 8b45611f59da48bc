package jetstream

import (
	"cmp"
	"slices"

	"weir/model/consumer"
	"weir/node/internal/peers"
	"weir/node/jetstream/internal/delivery"
	"weir/node/jetstream/internal/forward"
	"weir/spec/ident"
)

// This file implements delivery.CarrierEnv.

func (d *deliveries) Peer(server ident.Server) (peer delivery.Peer) {
	if server == d.config.Server {
		peer.Outlet = consumer.Outlet{Server: server, Boot: d.config.Boot}
		peer.Leaving = d.step.Phase.Leaving()
	} else if p := d.forwarder.Peers.Get(server); p != nil {
		peer.Session = delivery.Session{Outlet: consumer.Outlet{Server: server, Boot: p.Hello.Boot}, Began: p.BeganNanos}
		peer.Leaving, peer.Silent = p.Hello.Leaving, p.Silent
	}
	return peer
}

func (d *deliveries) RoundTrip(server ident.Server, done func(answered bool)) {
	d.forwarder.RoundTrip(server, done)
}

func (d *deliveries) AppendSubscribed(dst []delivery.Session, id ident.Group, subject []byte) (_ []delivery.Session, spelled int) {
	if !d.clustered() {
		return dst, 0 // the loss of the only server is the loss of the leader
	}

	d.subscribed, spelled = d.groups.Get(id).Account.AppendSubscribedServers(d.subscribed[:0], forward.ClientReply(subject))
	slices.Sort(d.subscribed)
	for _, server := range slices.Compact(d.subscribed) {
		dst = append(dst, d.Peer(cmp.Or(server, d.config.Server)).Session)
	}
	return dst, spelled
}

func (d *deliveries) Reader(id ident.Group, subject []byte) (spelled int, only ident.Server) {
	spelled, only = d.groups.Get(id).Account.Reader(forward.ClientReply(subject))
	if only != 0 || !slices.ContainsFunc(d.forwarder.Peers.All(), func(p *peers.Peer) bool { return p.Silent }) {
		return spelled, only
	}

	// A reader that has moved away from a silent server leaves its subscription there, which is no second reader.
	var room [4]delivery.Session
	servers, spelledByPlain := d.AppendSubscribed(room[:0], id, subject)
	servers = slices.DeleteFunc(servers, func(s delivery.Session) bool { return d.Peer(s.Server).Silent })
	if spelledByPlain == spelled && len(servers) == 1 && servers[0].Server != d.config.Server {
		only = servers[0].Server
	}
	return spelled, only
}

func (d *deliveries) Term(id ident.Group) uint64 {
	if g := d.groups.Get(id); d.clustered() && g != nil && g.Replica != nil {
		return g.Replica.Term()
	}
	return 0
}

func (d *deliveries) ResumeTransfer(id ident.Group) { d.groups.ResumeTransfer(id) }
