package invariant

import (
	"weir/model/command"
	"weir/model/jsapi"
	"weir/model/stream"
	"weir/node/replica"
)

// A stream with persist_mode async and one member may commit and apply entries that hold only publishes before they are durable. A crash
// can take those back. All invariants hold for its other entries.

func persistsAsync(r *replica.Replica) bool {
	s, ok := r.Machine().(*stream.Machine)
	return ok && s.Config().PersistMode == jsapi.AsyncPersist && len(r.Members()) == 1
}

// appliedEarly reports whether an entry of a stream with persist_mode async is not durable yet.
func (m *Monitor) appliedEarly(at applied) bool {
	if e := m.ledger(at.group).at(at.index); e != nil && e.synced {
		return false
	}
	s := m.stream(at.group)
	return s != nil && s.Config().PersistMode == jsapi.AsyncPersist
}

// lastBinding returns the newest index up to commit whose entry must be durable even with persist_mode async.
func (l *ledger) lastBinding(commit uint64) uint64 {
	for e := l.at(commit); e != nil && !e.synced && e.onlyPublishes(); e = l.at(commit) {
		commit--
	}
	return commit
}

func (e *ledgerEntry) onlyPublishes() bool {
	r, err := command.Read(e.data)
	only := e.kind == 0 && err == nil
	for c := new(command.Command); only && r.Next(c); {
		only = c.Kind == command.Publish || c.Kind == command.PublishFast || c.Kind == command.Forwarded
	}
	return only
}
