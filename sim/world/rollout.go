package world

import (
	"net/url"
	"slices"

	"weir/node/monitor"
	"weir/sim/internal/plan"
	"weir/sim/internal/sched"
	"weir/sim/trace"
	"weir/spec/assert"
)

// probeNanos is the interval at which a rollout asks for health. A short one catches a server that is healthy only for a moment.
const probeNanos = 5_000_000

// rollOut takes the next step of a FaultRollout. Unlike other faults it does not ask the checker what the cluster can bear: like an
// operator, it trusts /healthz alone.
func (w *World) rollOut(fault int) {
	if w.healed {
		return
	}
	// The first server waits for all, each later one only for the one before it.
	awaited := w.machines
	if last := w.struck[fault]; len(last) > 0 {
		awaited = last
	}
	if !slices.ContainsFunc(awaited, func(m *machine) bool { return !m.healthy() }) {
		next := w.machines[(awaited[len(awaited)-1].Index+1)%len(w.machines)]
		w.trace.Add(trace.Fault, uint64(fault), 0, nil)
		w.trace.Note("rollout wipes " + next.Name)
		w.struck[fault] = []*machine{next}
		w.countFault(&plan.Fault{Kind: plan.FaultWipe, DurMillis: w.faults[fault].DurMillis}, next.Index)
		next.wipe()
		next.restartAfter(max(w.faults[fault].DurMillis, 1)*1_000_000, 0)
	}
	w.queue.Push(sched.Event{At: w.now + probeNanos, Kind: evRollout, N: uint64(fault)})
}

// healthy reports whether the server answers /healthz with 200.
func (m *machine) healthy() bool {
	return m.w.Monitor(m.Index, "/healthz").Status == 200
}

// Monitor asks the monitoring port of a server for a path, which may have a query. The status is 0 if the server does not run.
func (w *World) Monitor(node int, target string) monitor.Answer {
	m := w.machines[node]
	if m.Node == nil || m.Paused {
		return monitor.Answer{}
	}
	parsed, err := url.Parse(target)
	assert.True(err == nil, "a scenario asks for a valid URL")
	return monitor.Handle(parsed.Path, parsed.Query(), (*monitored)(m))
}

// monitored is a running machine as a monitor.Source.
type monitored machine

func (m *monitored) Server() monitor.Server { return monitor.Server{Name: m.Name} }

func (m *monitored) Snapshot(want monitor.Want) monitor.Snapshot {
	return m.Node.Engine().Snapshot((*machine)(m).time(), want)
}
