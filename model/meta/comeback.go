package meta

import (
	"slices"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/mqtt"
	"weir/model/rules"
	"weir/spec/assert"
	"weir/spec/ident"
)

// A server that starts without its volume is a new server, and replaces the one of its name. Nobody has said that the volume is lost, so
// the replaced server may come back, and then replaces its successor in turn. All of this needs rules.VolumesReturn.

// Shelved is an unreplicated stream that has left the catalog while its server was replaced. If that server comes back, the stream either
// returns to the catalog or is quarantined.
type Shelved struct {
	Group ident.Group `json:"group"`
	// Entry is its checkpoint section. It is empty if the stream cannot return: a client has deleted it, or the server has come back and
	// found the name or the subjects taken.
	Entry []byte `json:"entry,omitempty"`
	// ForRestore says that the operator has asked for a backup to take the stream's place; see rules.DeletionEndsShelved.
	ForRestore bool `json:"for_restore,omitempty"`
}

// Shelve returns the command that deletes a stranded stream, but lets it come back with its server. forRestore is Shelved.ForRestore.
func Shelve(s *Stream, forRestore bool) command.Command {
	p := &proposal{Shelve: s.Group, ForRestore: forRestore}
	return command.PlaceStreamArgs{Account: s.Account, Name: s.Name, Proposal: jsapi.AppendJSON(nil, p)}.Command()
}

// Renewable reports whether the stream may be begun anew, without an operator, once its only replica is lost. Applications expect to find a
// memory stream empty after a failure. No application declares the stream of MQTT sessions, and MQTT tells a client that its session is gone.
func (s *Stream) Renewable() bool {
	return s.Config.Storage == jsapi.MemoryStorage || s.Name == mqtt.StreamName
}

// MayReturn reports whether a removed server can register again.
func (s *Server) MayReturn() bool { return s.Replaced && !s.Lost }

// Deleted reports whether a group that the catalog lacks was deleted at a client's request. If not, its data on the server may be wanted.
func (m *Machine) Deleted(group ident.Group, server ident.Server) bool {
	s := m.Server(server)
	shelved := s != nil && slices.ContainsFunc(s.Shelved, func(other Shelved) bool { return other.Group == group })
	return group < m.nextGroup && !shelved
}

func (m *Machine) shelve(s *Stream, forRestore bool, out *effect.List) {
	s = m.cancelExchange(s, out) // or it would return sealed
	holder := *m.Server(s.Former[0].Server)
	holder.Shelved = append(slices.Clip(holder.Shelved), Shelved{s.Group, appendStream(nil, s), forRestore})
	m.putServer(&holder)

	m.remove(s)
	out.Add(effect.GroupDeleted).Group = s.Group
}

// abandon makes the former servers of a stranded stream quarantine its data if they come back. Whoever deletes such a stream wants its name
// for a new one, and may only believe that the data is gone.
func (m *Machine) abandon(s *Stream) {
	for _, r := range s.Former {
		if holder := *m.Server(r.Server); holder.MayReturn() {
			holder.Shelved = append(slices.Clip(holder.Shelved), Shelved{Group: s.Group})
			m.putServer(&holder)
		}
	}
}

// deleteShelved forgets the streams of a name that were shelved for a restore, so that their servers erase them when they come back.
func (m *Machine) deleteShelved(name key) {
	replaced := func(shelved Shelved) bool {
		if !shelved.ForRestore || len(shelved.Entry) == 0 {
			return false
		}
		s := shelved.stream()
		return key{s.Account, s.Name} == name
	}
	for _, id := range m.Removed() {
		if holder := *m.Server(id); slices.ContainsFunc(holder.Shelved, replaced) {
			holder.Shelved = slices.DeleteFunc(slices.Clone(holder.Shelved), replaced)
			m.putServer(&holder)
		}
	}
}

// stream decodes Entry, which must not be empty.
func (shelved Shelved) stream() *Stream {
	s, err := parseStream(shelved.Entry)
	assert.True(err == nil, "a shelved stream can be read", uint64(shelved.Group))
	s.Group = shelved.Group
	return s
}

// unshelve returns the shelved streams of a server to the catalog, as far as there is room for them.
func (m *Machine) unshelve(id ident.Server, out *effect.List) {
	var refused []Shelved
	for _, shelved := range m.Server(id).Shelved {
		if len(shelved.Entry) == 0 || !m.reinstate(shelved, out) {
			refused = append(refused, Shelved{Group: shelved.Group})
		}
	}

	server := *m.Server(id)
	server.Shelved = refused
	m.putServer(&server)
}

func (m *Machine) reinstate(shelved Shelved, out *effect.List) bool {
	s := shelved.stream()

	namesake, displaced := m.byName[key{s.Account, s.Name}], ident.Group(0)
	switch {
	case namesake != nil && m.givesWay(namesake):
		displaced = namesake.Group
	case namesake != nil || len(m.order) >= StreamsMax:
		return false
	}
	if m.checkOverlap(s.Account, displaced, s.proposal(&View{})) != nil {
		return false
	}
	if namesake != nil {
		m.shelve(namesake, false, out)
	}

	s.Replicas, s.Former, s.Undo = s.Former[:1], nil, nil
	s.Arrival = nil
	s.Placement++
	m.insert(s)
	out.Add(effect.GroupCreated).Group = s.Group
	return true
}

// givesWay reports whether a stream makes room for a shelved one of its name, because it has just lost its own server. A stream that may
// have acknowledged messages for good stays, and is reported as lost, or nobody would learn that these messages are missing.
func (m *Machine) givesWay(s *Stream) bool {
	owesNothing := s.Renewable() || s.Config.Restoring()
	return m.Stranded(s) && (owesNothing || !m.rules.Has(rules.LostDataQuarantined))
}

// Unreplaced returns a replicated stream that has yet to make up for the replica on the server's predecessor, and has none on the server
// itself, or nil. Only the newest server answers for streams that lack replicas, as the catalog does not record who had them.
func (m *Machine) Unreplaced(id ident.Server) *Stream {
	server := m.Server(id)
	precedes := func(other ident.Server) bool { return m.Server(other).Name == server.Name }
	if server == nil || server.Removed || !slices.ContainsFunc(m.Removed(), precedes) {
		return nil
	}

	for _, s := range m.order {
		if _, here := s.On(id); here || s.Config.Replicas < 2 {
			continue
		}
		moving := slices.ContainsFunc(s.Former, func(r Replica) bool { return precedes(r.Server) })
		short := len(s.Replicas) < s.Config.Replicas && server.Registered == m.registrations
		if moving || short {
			return s
		}
	}
	return nil
}

// Clone returns an independent copy of the catalog.
func (m *Machine) Clone() *Machine {
	clone := New()
	for _, id := range m.AllSections() {
		if data, ok := m.AppendSection(nil, id); ok {
			assert.True(clone.RestoreSection(id, data) == nil, "the catalog can read its own section", id)
		}
	}
	assert.True(clone.Restored() == nil, "the catalog is consistent")
	return clone
}

// Excerpt returns the catalog of a standalone server that has only the given stream.
func (m *Machine) Excerpt(s *Stream) *Machine {
	alone := *s
	alone.InitialReplicas, alone.Replicas, alone.Former, alone.Undo = nil, nil, nil, nil
	alone.Placement, alone.Converged, alone.Moving = 0, 0, false
	alone.Arrival = nil

	excerpt := New()
	excerpt.version, excerpt.applied, excerpt.lastTime, excerpt.nextGroup = m.version, max(m.applied, 1), m.lastTime, s.Group+1
	excerpt.insert(&alone)
	return excerpt
}
