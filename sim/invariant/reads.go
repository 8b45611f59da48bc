package invariant

import "weir/node/replica"

// ReadStarted records the start of a read and returns the function to call when it is answered. By then the replica must
// have applied everything that any leader had committed at the start (Raft thesis, section 6.4).
func (m *Monitor) ReadStarted(r *replica.Replica) (answered func()) {
	ch, group := m.checker, r.Group()
	committed, at := ch.raft.commits[group], ch.world.Now()
	return func() {
		if ch.hidden(group) || r.Volatile() {
			return
		}
		if applied := r.Machine().Applied(); applied < committed {
			ch.Violate("stale-read", "group %d: node %d answers a read of %d.%03ds from index %d, a leader had committed %d before",
				group, m.Index, at/1_000_000_000, at/1_000_000%1000, applied, committed)
		}
	}
}
