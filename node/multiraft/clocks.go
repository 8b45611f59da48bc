package multiraft

import "weir/node/event"

// noteTime records the timestamp of the group's latest entry. For an entry proposed here (own), it also reports the commit latency.
func (gs *Groups) noteTime(g *Group, own bool) {
	if r := g.Replica; r != nil {
		t := r.Machine().LastTime()
		gs.clock.Logged(t)
		g.newest.Raise(t, gs.now.Mono)
		if own {
			gs.world.Committed(gs.Time(g) - t)
		}
	}
}

// Time returns the group's time in unix nanoseconds, used for its deadlines and its next entry.
func (gs *Groups) Time(g *Group) int64 { return g.newest.Time(gs.wall, gs.now.Mono) }

// compareNanos is how long a starting server waits for the clocks of a majority. After that one other clock suffices, because the catalog
// leader may be the only reachable server.
const compareNanos = int64(5e9)

// clockCompared reports whether enough clocks have been compared to serve streams. A wrong clock would expire messages irreversibly. The
// check needs no server that the catalog does not need anyway.
func (gs *Groups) clockCompared() bool {
	others, members := gs.clock.Others(), len(gs.catalogGroup.Replica.Members())
	if 2*(others+1) > members {
		return true
	}
	return others > 0 && gs.now.Mono-gs.start.Mono > compareNanos
}

// checkClock logs when the local clock starts or stops disagreeing with the majority.
func (gs *Groups) checkClock() {
	wrong := gs.clock.Ahead() != 0
	if wrong == gs.ticker.clockWrong {
		return
	}
	gs.ticker.clockWrong = wrong
	if wrong {
		gs.world.Log(event.Error, "Clock differs from the other servers: "+gs.ClockTrouble())
		return
	}
	gs.world.Log(event.Info, "Clock agrees with the other servers again")
}

// ClockTrouble explains why the local clock is being ignored, or returns "" if it is used.
func (gs *Groups) ClockTrouble() string { return gs.clock.Trouble() }
