package world

import (
	"slices"

	"weir/disk/memfs"
	"weir/node/event"
	"weir/node/replica"
	"weir/sim/internal/plan"
	"weir/sim/internal/sched"
	"weir/sim/trace"
	"weir/spec/ident"
)

// Some bugs leave a disk wrong only until the next write or checkpoint repairs it, and show only if the server restarts in between. A fault
// at a random time rarely falls into that window. So a crash or a shutdown can wait for the event that opens the window: its trigger.

// awaitTrigger lets a fault wait until its trigger happens on one of its targets.
func (w *World) awaitTrigger(fault int) {
	w.struck[fault] = w.targets(&w.faults[fault])
	w.awaiting = append(w.awaiting, fault)
}

// trigger reports one of plan.Triggers, and schedules the newest fault that waits for it on this machine. Any others go on waiting,
// because one fault ends the process.
func (m *machine) trigger(name string) {
	w := m.w
	for at, fault := range slices.Backward(w.awaiting) {
		f := &w.faults[fault]
		if f.On != name || !slices.Contains(w.struck[fault], m) {
			continue
		}
		w.awaiting = slices.Delete(w.awaiting, at, at+1)
		w.trace.Add(trace.Log, 0, 0, []byte(m.Name+" triggers a fault: "+name))

		// The fault strikes even if the server restarts during the delay, because what a failed sync has left in the page cache
		// misleads the next process too.
		m.push(sched.Event{At: w.now + max(f.N, 0)*1000, Kind: evTriggered, N: uint64(fault)})
		return
	}
}

// strikeTriggered executes a fault whose delay has passed.
func (m *machine) strikeTriggered(fault int) {
	w := m.w
	f := &w.faults[fault]

	// The checkers count on servers that are back when the plan's faults end.
	if w.now+f.DurMillis*1_000_000 >= w.plan.HealMillis*1_000_000 {
		return
	}
	// Another fault has come first, so this one waits for the next occasion.
	if m.Node == nil || m.Paused {
		w.awaiting = append(w.awaiting, fault)
		return
	}

	w.traceFault(trace.Fault, fault)
	w.trace.CountTrigger(f.On)
	w.struck[fault] = []*machine{m}
	if f.Kind == plan.FaultSessions && w.mesh != nil {
		w.mesh.Reset(m.Index)
	}
	if lasts := m.beginFault(fault); lasts {
		w.endLater(fault)
	}
}

// triggerOnLeaders follows each step, and reports the triggers among the groups that the server leads.
func (m *machine) triggerOnLeaders() {
	awaits := func(name string) bool {
		return slices.ContainsFunc(m.w.awaiting, func(fault int) bool { return m.w.faults[fault].On == name })
	}
	transfer, change, commit := awaits(plan.WhileTransferring), awaits(plan.WhileChangingMembers), awaits(plan.WhileCommitting)
	if !transfer && !change && !commit {
		return
	}
	m.Node.Engine().EachReplica(func(_ ident.Group, r *replica.Replica) {
		switch {
		case !r.Serving() || r.Quiesced():
		case transfer && r.Transferring():
			m.trigger(plan.WhileTransferring)
		case change && r.LastIndex() > r.Commit() && !r.MembersSettled():
			m.trigger(plan.WhileChangingMembers)
		case commit && r.Proposals.ProposedMessages() > 2:
			m.trigger(plan.WhileCommitting)
		}
	})
}

// triggerOnFailure reports the trigger of a call that the disk has failed.
func (m *machine) triggerOnFailure(op memfs.Op) {
	if op.Kind&(memfs.OpSync|memfs.OpSyncDir) != 0 {
		m.trigger(plan.AfterFailedSync)
	}
}

// triggerOnCompletions reports the triggers among finished storage operations.
func (m *machine) triggerOnCompletions(done []event.Completion) {
	for i := range done {
		switch c := &done[i]; {
		case c.Err != nil:
			m.trigger(plan.AfterFailedOperation)
		case c.Kind == event.Install:
			m.trigger(plan.AfterSnapshot)
		case c.Kind == event.Save:
			m.trigger(plan.AfterCheckpoint)
		case c.Kind == event.Rewrite:
			m.trigger(plan.AfterRewrite)
		case c.Kind == event.Pin || c.Kind == event.ReadPart:
			m.trigger(plan.WhileSending)
		case c.Kind == event.StagePart:
			m.trigger(plan.WhileReceiving)
		case c.Kind == event.Drop:
			m.trigger(plan.AfterDrop)
		}
	}
}
