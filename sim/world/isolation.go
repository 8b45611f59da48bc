package world

import "weir/sim/internal/excuse"

// isolation follows when a server has lost all its routes. Whatever it had sent on them is lost, unless it had arrived.
type isolation struct {
	// heardAt is when the server last received a frame. alone is set if it has been without any route since then.
	heardAt int64
	alone   bool
	// from and until bound the last silence of over a second in which it was without any route.
	from, until int64
}

func (m *machine) noteAlone(i *isolation) {
	if i.alone || m.w.mesh == nil {
		return
	}
	for other := range m.w.machines {
		if other != m.Index && m.w.mesh.Connected(m.Index, other) {
			return
		}
	}
	i.alone = true
}

// noteHeard is called when the server receives a frame.
func (m *machine) noteHeard() {
	i, now := &m.w.disturbances.servers[m.Index].isolation, m.w.now
	if i.alone && now-i.heardAt > 1_000_000_000 {
		i.from, i.until = i.heardAt, now
	}
	i.heardAt, i.alone = now, false
}

// IsolationOf returns for how many nanoseconds after a time a server has heard nothing, in the last outage that has cost it all its routes.
// An outage counts once it has ended.
func (w *World) IsolationOf(server int, since int64) int64 {
	i := &w.disturbances.servers[server].isolation
	return max(i.until-max(i.from, since), 0)
}

// HeldUp reports whether any server was paused, or has waited long for its disk, at or after a time.
func (w *World) HeldUp(since int64) bool {
	for i, m := range w.machines {
		if m.Paused || m.resumedAt >= since || w.disturbances.servers[i].obstacles.stalled.since(since) == excuse.SlowDisk {
			return true
		}
	}
	return false
}

// ClockAhead returns by how many nanoseconds a timestamp may be ahead of true time, because a clock was set forward or runs fast.
func (w *World) ClockAhead() int64 {
	fastest := int64(0)
	for i := range w.machines {
		fastest = max(fastest, w.plan.Drift(i))
	}
	return w.disturbances.clockAhead + w.now/million*fastest
}
