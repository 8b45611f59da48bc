package invariant

import (
	"weir/model/effect"
	"weir/model/stream"
)

// A twin is a copy of a stream that was restored from its checkpoint sections a few entries ago, as a replica is after a restart. It applies
// the entries that follow. If it ends elsewhere, something that the checkpoint lacks has reached a decision: a cache, or the order in which
// it was filled. Real restarts would show that only when they fall between the two entries that matter.
type twin struct {
	*stream.Machine
	// life is the incarnation of the server that it was taken from. Another may have other entries, if a log has lost its end.
	life uint64
}

// advanceTwin lets the twin of a stream apply the entry that the machine has just applied.
func (ch *Checker) advanceTwin(m *Monitor, at applied, digest func() uint64) {
	t, ok := ch.digests.twins[at.group]
	if !ok || t.life != m.Life() {
		return
	}
	e := m.ledger(at.group).at(at.index)
	if e == nil || t.Applied()+1 != at.index || m.Spoiled == at.group {
		delete(ch.digests.twins, at.group)
		return
	}
	data := e.data
	if e.kind != 0 {
		data = nil // a change of the members
	}
	t.Apply(at.index, data, &effect.List{})
	if t.Digest() != digest() {
		ch.Violate("twin-diverges", "group %d on node %d: a copy of the state that was restored from a checkpoint applies entry %d differently",
			at.group, m.Index, at.index)
	}
}
