package meta

import (
	"bytes"

	"weir/model/effect"
	"weir/model/jsapi"
	"weir/spec/ident"
)

// An exchange (see jsapi.ExchangeRequest) has these steps, each of which is one command:
//
//	CreateStream with a successor's configuration   holds the stream, and adds the successor on the same servers
//	EndRestore, complete                            deletes the held stream, and makes the successor visible
//	EndRestore, incomplete                          deletes the successor, and releases the held stream
//
// So a stream is held exactly as long as it has a successor. Abandoned restores are removed, which is why no hold outlasts its client.
//
// A successor has the name of the held stream, but claims no subjects and copies no origin. It needs no place under max_streams and no
// reservation of its own, because it is about to get those of the held stream.

// key returns where byName has the stream. No name of a stream contains a space.
func (s *Stream) key() key {
	if s.Config.IsSuccessor() {
		return successorKey(s)
	}
	return key{s.Account, s.Name}
}

func successorKey(s *Stream) key { return key{s.Account, s.Name + " successor"} }

// claimed returns the subjects that no other stream of the account may capture.
func (s *Stream) claimed() []string {
	if s.Config.IsSuccessor() {
		return nil
	}
	return s.Config.Subjects
}

// origins returns the streams of the account that have to keep their messages for s.
func (s *Stream) origins() []*jsapi.StreamSource {
	if s.Config.IsSuccessor() {
		return nil
	}
	return s.Config.Origins()
}

// Succession returns the group of the stream whose place s has taken in an exchange, and the label of that exchange. The group is 0 if s
// has not come from one.
func (s *Stream) Succession() (predecessor ident.Group, label string) {
	if bytes.Equal(s.InitialJSON, s.JSON) && !s.Config.Restoring() {
		return 0, ""
	}
	first, err := jsapi.ParseStreamConfig(s.InitialJSON)
	if err != nil {
		return 0, ""
	}
	return first.Succession()
}

// Exchanged reports whether a stream has left the catalog for a successor, so that to clients it still exists.
func (m *Machine) Exchanged(gone *Stream) bool {
	now := m.Stream(gone.Account, gone.Name)
	if now == nil || now.Group == gone.Group {
		return false
	}
	predecessor, _ := now.Succession()
	return predecessor == gone.Group
}

// CheckExchange returns why a stream cannot get a successor now, or nil.
func (m *Machine) CheckExchange(s *Stream) *jsapi.Error {
	switch {
	case s.Name == jsapi.SessionStream:
		return jsapi.CodeStreamRestore.With("the stream of the MQTT sessions cannot be exchanged")
	case !s.IsConverged():
		return jsapi.CodeStreamRestore.With("the replicas of the stream are changing; try again when `nats stream info` shows them as current")
	case len(m.order) >= StreamsMax:
		return jsapi.CodeMaximumStreamsLimit.Err()
	}
	return nil
}

// beginExchange applies a CreateStream for a successor. It ends an earlier exchange, whose client has probably been killed.
func (m *Machine) beginExchange(id key, p *proposal, out *effect.List) (group ident.Group, refused *jsapi.Error) {
	old := m.Stream(id.account, id.name)
	if held, _ := p.Config.Succession(); old == nil || old.Group != held {
		return 0, jsapi.CodeStreamNotFound.Err()
	}
	if !old.Config.Released().Equal(p.Config.Restored()) {
		return 0, jsapi.CodeStreamRestore.With("the stream has just been updated; try again")
	}
	if refused := m.CheckExchange(old); refused != nil {
		return 0, refused
	}

	if !m.dropSuccessor(old, out) {
		m.reconfigure(old, old.Config.ForHold(), out)
	}
	next := &Stream{
		Account: id.account, Name: id.name, Group: m.nextGroup, Created: m.lastTime, Version: 1, Config: p.Config, JSON: p.configJSON(),
		InitialRules: initialRules(m.rules),
	}
	next.InitialJSON = next.JSON
	for _, r := range old.Replicas {
		next.Replicas = append(next.Replicas, m.planner.newReplica(r.Server))
		next.InitialReplicas, next.Placement, next.Converged = next.Replicas, 1, 1
	}
	m.nextGroup++
	m.insert(next)
	out.Add(effect.GroupCreated).Group = next.Group
	return next.Group, nil
}

// endExchange applies an EndRestore for a successor.
func (m *Machine) endExchange(successor *Stream, complete bool, out *effect.List) {
	held := m.byName[key{successor.Account, successor.Name}]
	if !complete {
		m.cancelExchange(held, out)
		return
	}

	pin, pinned := m.pins[held.Group]
	m.remove(held)
	out.Add(effect.GroupDeleted).Group = held.Group

	m.remove(successor)
	next := m.withConfig(successor, successor.Config.Restored())
	m.insert(next)
	if pinned {
		m.pins[next.Group] = pin
	}
	out.Add(effect.GroupUpdated).Group = next.Group
}

// cancelExchange ends the hold of a stream, if there is one, and returns the stream as it is then.
func (m *Machine) cancelExchange(s *Stream, out *effect.List) *Stream {
	if !m.dropSuccessor(s, out) {
		return s
	}
	return m.reconfigure(s, s.Config.Released(), out)
}

// dropSuccessor deletes the successor of a stream, and reports whether there was one.
func (m *Machine) dropSuccessor(s *Stream, out *effect.List) bool {
	successor := m.byName[successorKey(s)]
	if successor != nil {
		m.remove(successor)
		out.Add(effect.GroupDeleted).Group = successor.Group
	}
	return successor != nil
}

// reconfigure gives a stream a configuration that needs no checks and no other servers.
func (m *Machine) reconfigure(old *Stream, config *jsapi.StreamConfig, out *effect.List) *Stream {
	next := m.withConfig(old, config)
	m.replace(old, next)
	out.Add(effect.GroupUpdated).Group = next.Group
	return next
}

// withConfig returns the next version of a stream.
func (m *Machine) withConfig(old *Stream, config *jsapi.StreamConfig) *Stream {
	next := *old
	next.Config, next.JSON, next.Version = config, config.AppendJSON(nil), m.nextVersion(old)
	return &next
}
