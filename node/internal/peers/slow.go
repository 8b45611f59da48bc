package peers

import "time"

const (
	// backlogMemory is how long a route counts as backlogged after frames had to wait for it.
	backlogMemory = 20 * time.Second
	// A route is clogged if no pong has come for cloggedAfter, although cloggedBytes have arrived.
	cloggedAfter = 3 * targetDelay
	cloggedBytes = 4 << 10
)

// backlog is what tells a slow route from a dead one.
type backlog struct {
	until   int64 // monotonic time at which it is forgotten
	arrived int   // bytes of frames other than urgent ones since the last call of Clogged
}

func (p *Peer) noteBacklog(mono int64) { p.backlog.until = mono + int64(backlogMemory) }

// Backlogged reports whether frames have lately had to wait for the route, at either end. An answer may then be late without being lost.
func (p *Peer) Backlogged(mono int64) bool { return mono < p.backlog.until }

// Clogged reports whether the server's heartbeats are stuck behind other frames, which keep arriving. That happens when a busy route
// suddenly gets slower, and with servers of versions without a send window. The owner calls it once per tick.
func (p *Peer) Clogged(mono int64) (since int64, clogged bool) {
	arrived := p.backlog.arrived
	p.backlog.arrived = 0

	awaited := p.sender.window.awaited(mono)
	clogged = arrived >= cloggedBytes && awaited > cloggedAfter
	if clogged {
		p.noteBacklog(mono)
	}
	return mono - int64(awaited), clogged
}
