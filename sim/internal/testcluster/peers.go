package testcluster

import (
	"weir/node/event"
	"weir/sim/internal/network"
	"weir/sim/internal/sched"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// SendPeers implements node.Network.
func (w *wires) SendPeers(out []event.PeerOut) {
	c := w.c
	for i := range out {
		o := &out[i]
		to, known := c.byID[o.To]
		if !known || c.mesh == nil {
			continue
		}
		c.mesh.Send(w.index, to, o.To, o.Frames)
		if o.Close {
			c.mesh.End(w.index, to)
		}
	}
}

// peers adapts a cluster to network.Host.
type peers Cluster

// Now implements network.Host.
func (p *peers) Now() int64 { return p.now }

// Push implements network.Host.
func (p *peers) Push(e sched.Event) { p.queue.Push(e) }

// Running implements network.Host.
func (p *peers) Running(server int) uint32 {
	if s := p.servers[server]; s.node != nil {
		return s.life
	}
	return 0
}

// Hello implements network.Host.
func (p *peers) Hello(server int) *peerwire.Hello {
	hello := p.servers[server].node.Engine().Hello()
	return &hello
}

// Up implements network.Host.
func (p *peers) Up(server int, peer *peerwire.Hello) {
	p.servers[server].step(event.Input{Kind: event.PeerUp, Peer: peer.ID, Hello: peer})
}

// Down implements network.Host.
func (p *peers) Down(server int, peer ident.Server) {
	p.servers[server].step(event.Input{Kind: event.PeerDown, Peer: peer})
}

// Frames implements network.Host.
func (p *peers) Frames(server int, peer ident.Server, frames []byte) {
	p.servers[server].step(event.Input{Kind: event.FromPeer, Peer: peer, Frames: frames})
}

// network models the links between servers: data center latency, no loss. Delays ignore the content of frames, because the
// Go scheduler decides which of two concurrent requests gets which inbox.
func (c *Cluster) network() network.Config {
	config := network.Config{Nodes: len(c.servers), Ordered: true, IgnoreContent: true}
	if c.virtual {
		config.LatencyMinNanos, config.LatencyMeanNanos = latencyMin, latencyMean
	}
	return config
}

// UseProductionRouteTimers makes the servers notice a broken route when real ones do, instead of after a random time.
func (c *Cluster) UseProductionRouteTimers() { c.do(c.mesh.UseProductionTimers) }
