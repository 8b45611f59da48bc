package groups

import "weir/node/event"

// Each group has its own time, never earlier than its latest entry. Entries from an earlier run, or from a leader with a fast clock, may be
// ahead of the local clock; that must not affect other groups.

// newestTime is the timestamp of an entry that was ahead of the local clock, and the monotonic time at which it was applied.
type newestTime struct{ wall, mono int64 }

// noteTime records the timestamp of the group's latest entry. For an entry proposed here (own), it also reports the commit latency.
func (gs *Groups) noteTime(g *Group, own bool) {
	if r := g.Replica; r != nil {
		t := r.Machine().LastTime()
		gs.clock.Logged(t)
		if t > gs.Time(g) {
			g.newest = newestTime{t, gs.now.Mono}
		}
		if own {
			gs.world.Committed(gs.Time(g) - t)
		}
	}
}

// Time returns the group's time in unix nanoseconds, used for its deadlines and its next entry. While the local clock is behind the latest
// entry, time advances from that entry at the rate of the monotonic clock.
func (gs *Groups) Time(g *Group) int64 {
	if g.newest.wall == 0 {
		return gs.wall
	}
	return max(gs.wall, g.newest.wall+gs.now.Mono-g.newest.mono)
}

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
