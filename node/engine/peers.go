package engine

import (
	"weir/node/event"
	"weir/node/internal/peers"
	"weir/node/multiraft"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// Hello returns this server's current handshake.
func (e *Engine) Hello() peerwire.Hello {
	c := &e.config.Cluster
	h := peerwire.Hello{
		Version: peerwire.Version, Release: e.config.Release, ID: e.config.Server, Boot: e.config.Boot,
		Name: e.config.ServerName, Cluster: c.Name, Address: c.Address,
		ClientURLs: c.ClientURLs, WebURLs: c.WebURLs, LeafURLs: c.LeafURLs,
		Tags: c.Tags, JetStream: e.config.JetStream.Enabled, Domain: e.config.JetStream.Domain,
		ReadLease: e.config.JetStream.ReadLease,
		Expected:  c.Expected, User: c.User, Password: c.Password,
		StoreMax: e.config.JetStream.Limits.ServerMaxStore, MemoryMax: e.config.JetStream.Limits.ServerMaxMemory,
	}
	e.groups.FillHello(&h)
	e.gate.FillHello(&h)
	for _, p := range e.peers.All() {
		if p.Hello.Address != "" {
			h.Addresses = append(h.Addresses, p.Hello.Address)
		}
	}
	return h
}

// ExpectAtMost lowers Cluster.Expected, because a route has turned out to lead to this server. It takes effect with the next tick.
func (e *Engine) ExpectAtMost(servers int) {
	e.config.Cluster.Expected = min(e.config.Cluster.Expected, servers)
}

// Confirmations counts the reads that have passed this server on their way from a follower, which has confirmed them, to the leader.
func (e *Engine) Confirmations() uint64 { return e.groups.Confirmations() }

// clustered reports whether the server is, or may become, a part of a cluster.
func (e *Engine) clustered() bool { return e.config.Cluster.Name != "" }

// peerUp starts a session with another server, replacing any earlier one.
func (e *Engine) peerUp(in *event.Input) {
	e.peerDown(in.Peer)
	if !e.gate.Up(in.Hello) {
		return
	}
	p := e.peers.Begin(in.Peer, in.Hello, e.step.Mono)
	e.broker.PeerUp(p)
	e.groups.ServerUp(p.ID)
}

// AdmitsBoth reports whether two servers would take part in the cluster at the same time. One that does not learns from its session why.
func (e *Engine) AdmitsBoth(a, b *peerwire.Hello) bool { return e.gate.AdmitsBoth(a, b) }

// HasRemoved reports whether the local copy of the catalog says that a server has left the cluster, or that another has taken its name.
func (e *Engine) HasRemoved(id ident.Server) bool {
	catalog := e.groups.Catalog()
	if catalog == nil {
		return false
	}
	server := catalog.Server(id)
	return server != nil && server.Removed
}

// peerDown ends the session with a server, if there is one.
func (e *Engine) peerDown(id ident.Server) {
	e.forgetPeer(id)
	e.gate.Down(id)
}

// forgetPeer takes a server from the subsystems. Queries to it fail, and the groups that it led start elections.
func (e *Engine) forgetPeer(id ident.Server) {
	p := e.peers.Get(id)
	if p == nil {
		return
	}
	e.peers.End(p)
	e.broker.PeerDown(p)
	e.jetstream.ServerDown(id)
	e.mqtt.ServerDown(id)
	e.groups.ServerDown(id)
}

// fromPeer handles frames from another server.
func (e *Engine) fromPeer(in *event.Input) {
	e.gate.FollowCatalog()
	if p := e.peers.Get(in.Peer); p != nil {
		e.peers.ReceiveParsed(p, in.Frames, in.Parsed, e.step.Mono)
	} else {
		e.gate.FromStranger(in.Peer, in.Frames)
	}
}

// handleFrame dispatches one frame.
func (e *Engine) handleFrame(p *peers.Peer, f *peerwire.Frame) error {
	if e.accounts.Shared() {
		e.accounts.WorkFor(e.accountOf(f))
	}
	switch f.Kind {
	case peerwire.Raft, peerwire.Beat, peerwire.Ping, peerwire.Pong, peerwire.Lead, peerwire.Propose,
		peerwire.SnapGet, peerwire.SnapPart, peerwire.SnapEnd, peerwire.Digest, peerwire.Use, peerwire.Positions,
		peerwire.TipQuestion, peerwire.TipAnswer:
		return e.groups.HandleFrame(p, f)
	case peerwire.Join:
		if err := e.groups.HandleFrame(p, f); err != nil {
			return err
		}
		e.gate.Introduced(p.Hello)
	case peerwire.Interest:
		return e.broker.Learn(p, f)
	case peerwire.Msg:
		e.peers.Passed(p, f)
		if e.jetstream.Admits(p.ID, f) {
			e.broker.Deliver(p, f)
		}
	case peerwire.MQTT:
		return e.mqtt.HandleFrame(p, f)
	case peerwire.Taken:
		return e.peers.Taken(p, f)
	default:
		return e.jetstream.HandleFrame(p, f)
	}
	return nil
}

// accountOf returns the account that caused a frame, or nil.
func (e *Engine) accountOf(f *peerwire.Frame) *multiraft.Account {
	a := e.accounts.Account(string(f.Account))
	if g := e.groups.Get(f.Group); a == nil && g != nil {
		return g.Account
	}
	return a
}
