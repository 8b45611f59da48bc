package invariant

import "weir/node/replica"

// ReadStarted records the start of a read and returns the function to call when it is answered. By then the replica must
// have applied everything that any leader had committed at the start (Raft thesis, section 6.4). A sole voter needs no read index: an
// entry that it has committed but postponed has been shown to nobody.
func (m *Monitor) ReadStarted(r *replica.Replica) (answered func()) {
	ch, group := m.checker, r.Group()
	committed, at := ch.raft.commits[group], ch.world.Now()
	if ch.voters(r) == 1 {
		committed = min(committed, ch.raft.answers[group])
	}
	needsQuorum := !ch.plan.Cluster.ReadLease && ch.voters(r) > 1
	return func() {
		if ch.hidden(group) || r.Volatile() {
			return
		}
		// An unconfirmed read is only stale in rare schedules, but it is always too fast. The run continues, because a stale read would
		// be the better report.
		if took := ch.world.Now() - at; needsQuorum && ch.voters(r) > 1 && took < 2*ch.plan.Cluster.LatencyMinMicros*1000 {
			ch.Defer("read-unconfirmed", "group %d: node %d answers a read of %d ms after %d ns, less than a round trip",
				group, m.Index, at/1_000_000, took)
		}
		if persistsAsync(r) {
			committed = min(committed, ch.raft.commits[group]) // the first election after a crash may have lowered it
		}
		if applied := r.Machine().Applied(); applied < committed {
			ch.Violate("stale-read", "group %d: node %d answers a read of %d.%03ds from index %d, a leader had committed %d before",
				group, m.Index, at/1_000_000_000, at/1_000_000%1000, applied, committed)
		}
	}
}

func (ch *Checker) voters(r *replica.Replica) (n int) {
	for _, member := range ch.deciding(r) {
		if !member.Learner {
			n++
		}
	}
	return n
}
