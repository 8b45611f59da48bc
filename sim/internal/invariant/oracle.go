package invariant

import (
	"weir/model/effect"
	"weir/model/stream"
	"weir/node/replica"
	"weir/spec/ident"
	"weir/spec/oracle/shadow"
)

// followed is a stream whose log the oracle executes as well.
type followed struct {
	*shadow.Shadow
	// sums are those of the entries, from the first on: other entries take their places when a lazy log has lost its end.
	sums []uint64
	lost bool
}

// follow applies an entry to the oracle the first time that any server applies it, and compares the two streams.
func (ch *Checker) follow(m *Monitor, at applied, effects []effect.Effect) {
	if at.group < firstStream || m.Spoiled == at.group {
		return
	}
	f := ch.shadows[at.group]
	if f != nil && (f.lost || at.index > f.Applied()+1) {
		return
	}
	e := m.ledger(at.group).at(at.index)
	if f != nil && at.index <= f.Applied() {
		// A starting server replays entries that its ledger no longer has. They were compared when the server first applied them.
		f.lost = e != nil && f.sums[at.index-1] != e.sum
		return
	}
	machine := m.stream(at.group)
	if machine == nil || e == nil || f == nil && at.index != 1 {
		ch.shadows[at.group] = &followed{lost: true} // its log is in memory only
		return
	}
	if f == nil {
		f = &followed{}
		ch.shadows[at.group] = f
		if f.lost = e.kind != 0 || len(e.data) > 0; f.lost {
			return // what it was before the first command is not known
		}
		f.Shadow = shadow.New(machine)
		f.sums = append(f.sums, e.sum)
		return
	}
	f.sums = append(f.sums, e.sum)
	data := e.data
	if e.kind != 0 {
		data = nil // a change of the members
	}
	if err := f.Apply(data, machine, effects); err != nil {
		ch.Violate("oracle", "stream of group %d on node %d: %v", at.group, m.Index, err)
	}
	f.lost = f.lost || f.Lost() != ""
}

// countEntry adds an entry of a stream to the tally, the first time that any server applies it.
func (ch *Checker) countEntry(at applied) {
	if at.group < firstStream || at.index <= ch.counted[at.group] {
		return
	}
	ch.counted[at.group] = at.index
	f := ch.shadows[at.group]
	ch.trace.CountEntry(!ch.waived && f != nil && !f.lost && f.Applied() >= at.index)
}

// stream returns the state of a stream on the machine.
func (m *Monitor) stream(group ident.Group) *stream.Machine {
	s, _ := m.stateMachine(group).(*stream.Machine)
	return s
}

// stateMachine returns the state of a stream or of the catalog on the machine, or nil.
func (m *Monitor) stateMachine(group ident.Group) replica.Machine {
	if r := m.replica(group); r != nil {
		return r.Machine()
	}
	return nil
}
