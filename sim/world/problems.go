package world

import "weir/node/monitor"

// LostRouteSince reports whether a server has learned after a time that one of its routes broke.
func (w *World) LostRouteSince(server int, at int64) bool { return w.machines[server].routeLostAt > at }

// Problems returns what the running servers list together. Looking changes nothing in the run.
func (w *World) Problems() []monitor.Problem {
	var lists [][]monitor.Problem
	for _, m := range w.machines {
		if w.Responds(m.Index) {
			lists = append(lists, monitor.Problems((*monitored)(m)))
		}
	}
	return monitor.MergeProblems(lists...)
}

// Responds reports whether a server would answer on its monitoring port.
func (w *World) Responds(server int) bool {
	m := w.machines[server]
	return m.Node != nil && !m.Paused
}

// Name returns the name of a server.
func (w *World) Name(server int) string { return w.machines[server].Name }

// TimesReached returns how often a running server has reported a limit since its start.
func (w *World) TimesReached(server int, limit string) uint64 {
	for _, l := range (*monitored)(w.machines[server]).Snapshot(monitor.Want{}).Limits {
		if l.Name == limit {
			return l.Count
		}
	}
	return 0
}
