package world

import (
	"slices"

	"weir/node/replica"
	"weir/sim/internal/plan"
	"weir/sim/internal/sched"
	"weir/sim/trace"
	"weir/spec/ident"
)

// triggerSuspensions follows each step. It gives the machine every waiting FaultSuspend that it is the target of.
func (m *machine) triggerSuspensions() {
	w := m.w
	w.suspensions = slices.DeleteFunc(w.suspensions, func(i int) bool {
		f := &w.faults[i]
		if w.now > (f.AtMillis+plan.SuspendWaitMillis)*1_000_000 {
			return true
		}
		if !m.awaitsCommit(ident.Group(f.Leads)) {
			return false
		}

		// Not at once: the caller may have more steps for the same event.
		m.pushLife(sched.Event{At: w.now, Kind: evSuspend, N: uint64(i)})
		return true
	})
}

// awaitsCommit reports whether the server leads a group that has uncommitted entries. Group 0 stands for any.
func (m *machine) awaitsCommit(wanted ident.Group) (found bool) {
	m.Node.Engine().EachReplica(func(group ident.Group, r *replica.Replica) {
		if (wanted == 0 || group == wanted) && r.IsLeader() && r.LastIndex() > r.Commit() {
			found = true
		}
	})
	return found
}

// suspend stops the process until the end of a fault.
func (m *machine) suspend(fault int) {
	m.w.trace.Add(trace.Log, 0, 0, []byte(m.Name+" is suspended"))
	m.w.countFault(&m.w.faults[fault], m.Index)
	m.Paused = true
	m.w.struck[fault] = []*machine{m}
	m.w.endLater(fault)
}

// ResumedAt returns when the last pause of a server ended, or 0 if it has had none.
func (w *World) ResumedAt(server int) int64 { return w.machines[server].resumedAt }
