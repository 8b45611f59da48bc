package world

import (
	"fmt"

	"weir/sim/internal/plan"
	"weir/sim/internal/sched"
	"weir/sim/trace"
	"weir/spec/ident"
)

// Inject begins a fault that Plan.Faults does not list. A single server is the target of every one.
func (w *World) Inject(f plan.Fault) {
	f.AtMillis = w.now / 1_000_000
	if len(w.machines) == 1 {
		f.Nodes, f.Leads = 1, 0
	}
	w.queue.Push(sched.Event{At: w.now, Kind: evFault, N: uint64(len(w.faults))})
	w.faults = append(w.faults, f)
}

// Disarm cancels the crashes that still wait for disk work.
func (w *World) Disarm() {
	for _, m := range w.machines {
		m.armed = nil
	}
}

func (w *World) injected(fault int) bool { return fault >= len(w.plan.Faults) }

// traceFault records the start or the end of a fault. Readers look its number up in the plan, so an injected one becomes a line of text.
func (w *World) traceFault(code trace.Code, fault int) {
	if w.injected(fault) {
		w.trace.Add(trace.Log, 0, 0, fmt.Appendf(nil, "%v %+v", code, w.faults[fault]))
		w.Watcher.Injects(&w.faults[fault], code == trace.FaultEnd)
		return
	}
	w.trace.Add(code, uint64(fault), 0, nil)
}

// countFault reports a fault that takes effect now, on a server or on watch.Several.
func (w *World) countFault(f *plan.Fault, node int) {
	w.trace.CountFault(f.Kind)
	w.Watcher.Strikes(f, node)
}

// countStates notes in which rare states a fault finds the server.
func (m *machine) countStates() {
	for _, state := range m.monitor.RareStates() {
		m.w.trace.CountMet(state)
	}
}

// breakLeafLinks resets the leaf connections of a server.
func (m *machine) breakLeafLinks() {
	for id := ident.Conn(1); id <= m.w.nextID; id++ {
		if l := m.w.links[id]; l != nil && l.machine == m && l.leaf {
			l.breakOff()
		}
	}
}
