package invariant

import "weir/node/event"

// Queued is called for each operation that the server hands to its disk. It checks that no block or checkpoint of a group is written while
// a snapshot is being installed, because that would put the old state into the snapshot's files.
func (m *Monitor) Queued(op *event.Op) {
	switch op.Kind {
	case event.Install:
		m.installing[op.Group] = op.Ticket
	case event.Drop:
		delete(m.installing, op.Group) // later writes are those of a new replica
	case event.Keep, event.Save, event.Rewrite:
		if m.installing[op.Group] != 0 {
			m.checker.Violate("written-during-install", "node %d submits %v for group %d while it installs a snapshot", m.Index, op.Kind, op.Group)
		}
	default:
	}
}

// noteInstalled ends the installations that have completed.
func (m *Monitor) noteInstalled(done []event.Completion) {
	for i := range done {
		if c := &done[i]; c.Kind == event.Install && c.Ticket == m.installing[c.Group] {
			delete(m.installing, c.Group)
		}
	}
}
