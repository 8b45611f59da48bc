package world

import (
	"weir/disk/memfs"
	"weir/node/event"
	"weir/sim/sched"
	"weir/sim/trace"
	"weir/transport/wire"
)

// A process ends in order as in production (node/host): the others take over what it leads while it serves everybody; when
// they have, or after leaveMax, its clients are closed and its disk work is completed.
const (
	leaveMax  = int64(1500e6)
	leavePoll = int64(1e6)
)

// leave begins to end the process in order, and has it started again some time after its end.
func (m *machine) leave(down int64) {
	m.step(event.Input{Kind: event.Leave})
	m.leaveUntil = m.w.now + leaveMax
	m.pushLife(sched.Event{At: m.w.now, Kind: evLeave, N: uint64(down)})
}

// leaveOn ends the process if it has left, or its time is over.
func (m *machine) leaveOn(e *sched.Event) {
	if m.Paused || m.w.now < m.leaveUntil && !m.Node.Engine().Left((*clock)(m).Now()) {
		m.pushLife(sched.Event{At: m.w.now + leavePoll, Kind: evLeave, N: e.N})
		return
	}
	m.stop()
	m.restartAfter(int64(e.N), 0)
}

// stop ends the process in order: clients are told and let go, what the workers have is carried out, files are closed.
func (m *machine) stop() {
	w := m.w
	m.step(event.Input{Kind: event.Shutdown})
	for id := event.ConnID(1); id <= w.nextID; id++ {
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
	m.end(memfs.KeepAll)
}
