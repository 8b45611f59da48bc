package network

import (
	"time"

	"weir/sim/internal/sched"
)

// RouteTimeout is how long a real server keeps a route on which nothing arrives. It equals SilenceMax of node/host/cluster.
const RouteTimeout = 5 * time.Second

// UseProductionTimers makes servers notice a broken route when real ones do: at once if the other process has ended, and after RouteTimeout
// if it is silent. Otherwise these times are drawn from wide ranges, which finds more bugs.
func (m *Mesh) UseProductionTimers() { m.production = true }

// Vanished is like Ended for a machine that closes nothing. Its peers notice after RouteTimeout, or when it connects again.
func (m *Mesh) Vanished(node int) {
	for peer := range m.config.Nodes {
		if s := m.sessions[m.current[m.at(node, peer)]]; s != nil && !s.dead {
			s.dead = true
			m.host.Push(sched.Event{At: m.host.Now() + int64(RouteTimeout), Kind: Broken, Node: uint32(peer), Conn: s.id})
		}
	}
	m.Ended(node)
}

// Retransmission returns how long after a lost packet TCP gets it through, if the path is broken for the time of outage. Linux repeats the
// packet after 200 ms, and then doubles its pauses, up to two minutes.
func Retransmission(outage time.Duration) (after time.Duration) {
	for after < outage {
		after += min(max(after, 200*time.Millisecond), 2*time.Minute)
	}
	return after
}
