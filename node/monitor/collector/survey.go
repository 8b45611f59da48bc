package collector

import (
	"cmp"
	"slices"

	"weir/model/meta"
	"weir/node/broker/session"
	"weir/node/monitor"
)

// survey collects one snapshot. With a monitor.Pacer the engine runs at each yield and aside, so whatever was looked up before one may be
// gone after it. An entry that exists throughout is still seen exactly once.
type survey struct {
	*Collector
	want   monitor.Want
	pauses int // how often the engine has run
}

// yield lets the engine run if it is due, and reports whether it did.
func (v *survey) yield() bool {
	if v.want.Pacer == nil || !v.want.Pacer.Yield() {
		return false
	}
	v.pauses++
	return true
}

// aside does work that needs nothing of the engine.
func (v *survey) aside(work func()) {
	if v.want.Pacer == nil {
		work()
		return
	}
	v.pauses++
	v.want.Pacer.Aside(work)
}

// eachSession visits the open connections in no order.
func (v *survey) eachSession(visit func(*session.Session)) {
	v.env.EachSession(func(s *session.Session) {
		visit(s)
		v.yield()
	})
}

// eachStream visits the streams of an account in the order of their names, except those being restored.
func (v *survey) eachStream(account string, visit func(*meta.Stream)) {
	v.eachOf((*meta.Machine).Streams, account, visit)
}

// eachOf is like eachStream for any list of an account's streams that is sorted by name.
func (v *survey) eachOf(list func(*meta.Machine, string) []*meta.Stream, account string, visit func(*meta.Stream)) {
	for entries := list(v.env.Catalog(), account); len(entries) > 0; {
		name, pauses := entries[0].Name, v.pauses
		visit(entries[0])
		v.yield()
		if v.pauses == pauses {
			entries = entries[1:]
			continue
		}
		entries = list(v.env.Catalog(), account) // the catalog changes its list in place
		next, found := slices.BinarySearchFunc(entries, name, func(s *meta.Stream, name string) int { return cmp.Compare(s.Name, name) })
		if found {
			next++
		}
		entries = entries[next:]
	}
}
