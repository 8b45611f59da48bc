package world

import (
	"cmp"
	"slices"

	"weir/node/monitor"
	"weir/sim/internal/excuse"
)

// Many disturbances keep no request from being served: a disk that is twice as slow, a packet that is lost now and then, or corrupt bytes
// that nobody reads. An obstacle is a disturbance that can.
//
// A server can meet corrupt data long after the fault, and can get over a failed disk long before diskAftermath has passed. Such a fault is
// an obstacle only while the server shows a symptom, which is a line in its log or a problem with its data. A symptom without the fault is
// no obstacle.

const (
	// longDiskCall is the time in nanoseconds from which a call to a slowed disk is an obstacle.
	longDiskCall = 100_000_000
	// A server that may have symptoms is asked for its problems every symptomsEvery nanoseconds. A symptom counts for symptomLasts.
	symptomsEvery = 200_000_000
	symptomLasts  = 3 * symptomsEvery
)

// dataProblems are the kinds of problems that a failed or corrupt disk causes.
var dataProblems = []monitor.ProblemKind{
	monitor.ProblemDiskFull, monitor.ProblemDiskFailed, monitor.ProblemCheckpointFailed, monitor.ProblemDamaged, monitor.ProblemLost,
	monitor.ProblemCatchingUp,
}

// obstacles holds those of one server's disk.
type obstacles struct {
	failed, stalled disturbance
	// slowed is no obstacle, but may cause an election.
	slowed disturbance
	// askedAt is when the server was last asked for its problems.
	askedAt int64
	// awaitedClocksAt is when the server was last seen to wait for the clocks of others, after a fault has made its own leap, or 0.
	awaitedClocksAt int64
}

func (m *machine) noteObstacles(h *serverHistory) {
	o, now := &h.obstacles, m.w.now
	if m.slow > 1 || h.disk.cause == excuse.SlowDisk && h.disk.until == now {
		o.slowed.note(excuse.SlowDisk, now)
	}
	if mayHaveLeapt := m.w.disturbances.clockWasWrong || m.sleep.nanos > 0; mayHaveLeapt && m.Node != nil && m.Node.Engine().AwaitsClocks() {
		o.awaitedClocksAt = now
	}
	switch {
	case len(m.active) > 0 || m.failed || m.Disk.Capacity() > 0:
		o.failed.note(excuse.DiskFault, now)
	case m.monitor.Spoiled != 0:
		o.failed.note(excuse.CorruptData, now)
	}

	if now-o.askedAt < symptomsEvery || m.latentFault() == "" || !m.w.Responds(m.Index) {
		return
	}
	o.askedAt = now
	concernsData := func(p monitor.Problem) bool { return slices.Contains(dataProblems, p.Kind) }
	if slices.ContainsFunc(monitor.Problems((*monitored)(m)), concernsData) {
		m.noteSymptom()
	}
}

// latentFault returns an earlier fault that may still show on the server, or "".
func (m *machine) latentFault() excuse.Name {
	d := &m.w.disturbances.servers[m.Index].disk
	switch {
	case d.cause == excuse.DiskFault && d.until > m.w.now:
		return excuse.DiskFault
	case m.w.mesh != nil && m.Rotten:
		return excuse.CorruptData
	default:
		return ""
	}
}

// noteSymptom is called when the server logs a line, or lists a problem with its data.
func (m *machine) noteSymptom() {
	if cause := m.latentFault(); cause != "" {
		m.w.disturbances.servers[m.Index].obstacles.failed.note(cause, m.w.now+symptomLasts)
	}
}

// noteLongDiskCall is called when a fault makes a call that begins now take so many nanoseconds.
func (m *machine) noteLongDiskCall(took int64) {
	m.w.disturbances.servers[m.Index].obstacles.stalled.note(excuse.SlowDisk, m.w.now+took)
}

func (h *serverHistory) obstacleSince(at int64) excuse.Name {
	return cmp.Or(h.process.since(at), h.obstacles.failed.since(at), h.obstacles.stalled.since(at))
}

// withClocks adds all other servers to a set if one of its members has waited for their clocks at or after a time.
func (w *World) withClocks(servers uint64, since int64) uint64 {
	for i := range w.disturbances.servers {
		if servers>>i&1 == 1 && w.disturbances.servers[i].obstacles.awaitedClocksAt >= max(since, 1) {
			return servers | w.ServersSince(since)
		}
	}
	return servers
}

// Obstacle is like Disturbance, but returns only a fault that can keep a Raft group from serving although the group keeps its leader.
func (w *World) Obstacle(servers uint64, since int64) excuse.Name {
	return w.firstCause(w.withClocks(servers, since),
		func(h *serverHistory) excuse.Name { return h.obstacleSince(since) },
		func(h *routeHistory) excuse.Name { return h.blocked.since(since) })
}

// Impairment is like Obstacle, but also returns the delays and losses that can cause or prolong an election.
func (w *World) Impairment(servers uint64, since int64) excuse.Name {
	return w.firstCause(servers,
		func(h *serverHistory) excuse.Name {
			return cmp.Or(h.obstacleSince(since), h.obstacles.slowed.since(since))
		},
		func(h *routeHistory) excuse.Name {
			return cmp.Or(h.blocked.since(since), h.broken.since(since), h.lossy.since(since))
		})
}
