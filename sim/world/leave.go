package world

import (
	"slices"

	"weir/disk/memfs"
	"weir/node/event"
	"weir/sim/internal/sched"
	"weir/sim/trace"
	"weir/spec/ident"
	"weir/transport/wire"
)

// Graceful shutdown follows node/host: the server hands over its leaderships while it keeps serving. After that, or after leaveMax, it
// closes its clients and completes its disk work.
const (
	leaveMax  = int64(1500e6)
	leavePoll = int64(1e6)
)

// leave starts a graceful shutdown. The server restarts down nanoseconds after its exit.
func (m *machine) leave(down int64) {
	if m.stopsInStages() {
		return
	}
	m.step(event.Input{Kind: event.Leave})
	m.leaveUntil = m.w.now + leaveMax
	m.pushLife(sched.Event{At: m.w.now, Kind: evLeave, N: uint64(down)})
}

// leaveInStages is like leave, but the server goes on running while its clients move away, and while it waits for their last answers.
func (m *machine) leaveInStages(down int64) {
	if m.leaveUntil == 0 {
		m.stopping = &Stopping{machine: m, ending: true, stages: m.Node.Engine().StopStages()}
		m.nextStage(down)
	}
}

func (m *machine) stopsInStages() bool { return m.stopping != nil && len(m.stopping.stages) > 0 }

// nextStage begins the first of the remaining stages, or ends the process.
func (m *machine) nextStage(down int64) {
	if !m.stopsInStages() {
		m.exit()
		m.restartAfter(down, 0)
		return
	}
	stage := m.stopping.stages[0]
	m.leaveUntil = m.w.now + int64(stage.Timeout)
	m.stopping.beginStage(stage)
	m.pushLife(sched.Event{At: m.w.now, Kind: evLeave, N: uint64(down)})
}

// Leaving reports whether a server is in the middle of a graceful shutdown.
func (w *World) Leaving() bool {
	return slices.ContainsFunc(w.machines, func(m *machine) bool { return m.Node != nil && m.leaveUntil > 0 })
}

// pollShutdown goes on with the shutdown once the handover, or the present stage, is complete or has timed out.
func (m *machine) pollShutdown(e *sched.Event) {
	done := m.Node.Engine().Left
	if m.stopsInStages() {
		done = m.stopping.stages[0].Done
	}
	if m.Paused || m.w.now < m.leaveUntil && !done((*clock)(m).Now()) {
		m.pushLife(sched.Event{At: m.w.now + leavePoll, Kind: evLeave, N: e.N})
		return
	}
	if m.stopsInStages() {
		m.stopping.stages = m.stopping.stages[1:]
		m.nextStage(int64(e.N))
		return
	}
	m.stop()
	m.restartAfter(int64(e.N), 0)
}

// stop disconnects the clients, completes all disk work, closes the files and ends the process.
func (m *machine) stop() {
	m.step(event.Input{Kind: event.Shutdown})
	m.exit()
}

// exit is the part of stop that follows event.Shutdown.
func (m *machine) exit() {
	w := m.w
	for id := ident.Conn(1); id <= w.nextID; id++ {
		if l := w.links[id]; l != nil && l.machine == m && l.nodeOpen && l.parser != nil {
			m.step(event.Input{Kind: event.Closed, Conn: id, Reason: wire.ServerShutdown})
		}
	}
	for at := 0; at < len(m.workers); {
		if !m.workers[at].busy() {
			at++
			continue
		}
		m.diskEnd(at)
		at = 0
	}
	if disk := m.Node.Storage(); disk != nil {
		if err := disk.Close(); err != nil {
			w.trace.Add(trace.Log, uint64(event.Error), 0, []byte("close: "+err.Error()))
		}
	}
	if m.failed || len(m.active) > 0 {
		w.crashes++ // the last writes may have failed
	}
	m.end(memfs.KeepAll)
}
