package world

import (
	"weir/node/event"
	"weir/node/replica/raftwire"
	"weir/sim/internal/network"
	"weir/sim/internal/plan"
	"weir/sim/internal/sched"
	"weir/sim/trace"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// SendPeers implements node.Network.
func (n *nic) SendPeers(out []event.PeerOut) {
	m := (*machine)(n)
	for i := range out {
		o := &out[i]
		if to, known := m.w.servers[o.To]; known && m.w.mesh != nil {
			m.w.trace.Add(trace.ToPeer, m.Life(), uint64(to), o.Frames)
			m.monitor.Sending(o.Frames)
			m.monitor.CheckLanes(o.To, o.Frames)
			m.w.Watcher.Sends(m.Index, to, o.Frames)
			m.w.mesh.Send(m.Index, to, o.To, o.Frames)
			if o.Close {
				m.w.mesh.End(m.Index, to)
			}
		}
		m.recycle(o.Frames)
	}
}

// joined connects a newly started server to the mesh.
func (w *World) joined(m *machine) {
	if w.mesh == nil {
		return
	}
	w.servers[m.hello().ID] = m.Index
	w.mesh.Boot(m.Index)
}

// left reports the end of a process to the mesh.
func (w *World) left(m *machine) {
	if w.mesh != nil && m.Node != nil {
		w.mesh.Ended(m.Index)
	}
}

// hello returns the server's handshake message.
func (m *machine) hello() *peerwire.Hello {
	h := m.Node.Engine().Hello()
	if m.Binary == plan.BinaryOld {
		return asPrevious(&h)
	}
	return &h
}

// peers adapts the world to network.Host.
type peers World

// Now implements network.Host.
func (p *peers) Now() int64 { return p.now }

// Push implements network.Host.
func (p *peers) Push(e sched.Event) {
	if e.Kind == network.Deliver {
		p.Watcher.Passes(int(e.Gen), int(e.Node), e.At, e.Bytes)
	}
	p.queue.Push(e)
}

// Running implements network.Host.
func (p *peers) Running(node int) uint32 {
	if m := p.machines[node]; m.Node != nil && !m.Standalone {
		return m.Gen
	}
	return 0
}

// Hello implements network.Host.
func (p *peers) Hello(node int) *peerwire.Hello {
	hello := p.machines[node].hello()
	p.machines[node].monitor.CheckFounder(hello)
	return hello
}

// Up implements network.Host.
func (p *peers) Up(node int, peer *peerwire.Hello) {
	m := p.machines[node]
	p.trace.Add(trace.PeerUp, m.Life(), uint64(p.servers[peer.ID]), nil)
	m.meet(peer)
	m.monitor.SessionBegins(peer.ID)
	m.step(event.Input{Kind: event.PeerUp, Peer: peer.ID, Hello: peer})
}

// Down implements network.Host.
func (p *peers) Down(node int, peer ident.Server) {
	m := p.machines[node]
	p.trace.Add(trace.PeerDown, m.Life(), uint64(p.servers[peer]), nil)
	m.routeLostAt = m.w.Now()
	m.step(event.Input{Kind: event.PeerDown, Peer: peer})
}

// Frames implements network.Host.
func (p *peers) Frames(node int, peer ident.Server, frames []byte) {
	m := p.machines[node]
	p.trace.Add(trace.FromPeer, m.Life(), uint64(p.servers[peer]), nil)
	p.Watcher.Arrives(node, frames)
	m.monitor.Receiving(frames)
	m.noteHeard()
	m.step(event.Input{Kind: event.FromPeer, Peer: peer, Frames: frames, Parsed: raftwire.ParseFrames(nil, frames)})
}

// meshConfig returns the plan's settings for the network between servers.
func (w *World) meshConfig() network.Config {
	p := &w.plan.Cluster
	return network.Config{
		Nodes:           len(w.machines),
		LatencyMinNanos: p.LatencyMinMicros * 1000, LatencyMeanNanos: p.LatencyMeanMicros * 1000,
		LossPerMille: p.LossPerMille, DupPerMille: p.DupPerMille, ResetPerMille: p.ResetPerMille,
		LatePerMille: p.LatePerMille, LateMeanNanos: p.LateMeanMillis * 1_000_000, Ordered: p.Ordered, Routes: p.Routes,
	}
}
