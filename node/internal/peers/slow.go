package peers

import "time"

const (
	// congestionMemory is how long a route counts as congested after frames had to wait for it.
	congestionMemory = 20 * time.Second
	// A route is clogged if no pong has come for cloggedAfter, although cloggedBytes have arrived.
	cloggedAfter = 3 * targetDelay
	cloggedBytes = 4 << 10
)

// congestion is what tells a slow route from a dead one.
type congestion struct {
	until   int64 // monotonic time at which it is forgotten
	arrived int   // bytes of frames other than urgent ones since the last call of Clogged
}

func (p *Peer) noteCongestion(mono int64) { p.congestion.until = mono + int64(congestionMemory) }

// Congested reports whether frames have lately had to wait for the route, at either end. An answer may then be late without being lost.
func (p *Peer) Congested(mono int64) bool { return mono < p.congestion.until }

// Clogged reports whether the server's heartbeats are stuck behind other frames, which keep arriving. That happens when a busy route
// suddenly gets slower, and with servers of versions without a send window. The owner calls it once per tick.
func (p *Peer) Clogged(mono int64) (since int64, clogged bool) {
	arrived := p.congestion.arrived
	p.congestion.arrived = 0

	awaited := p.sender.window.awaited(mono)
	clogged = arrived >= cloggedBytes && awaited > cloggedAfter
	if clogged {
		p.noteCongestion(mono)
	}
	return mono - int64(awaited), clogged
}
