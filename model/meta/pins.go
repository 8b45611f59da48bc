package meta

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"weir/model/command"
	"weir/model/fields"
	"weir/spec/ident"
)

// An operator pins the leadership of a stream to a server by a step-down that names the server. A pin only takes the place of the
// balancing of leaders: it is no reason to keep a bad leader, and has no part in elections. It holds the name of the server, so that it
// passes to a replacement.

// PinLeader returns the command that pins the leadership of a stream to a server, or removes the pin if the server is 0.
func PinLeader(group ident.Group, server ident.Server) command.Command {
	return (&redistribution{Action: pinLeader, Group: group, Server: server}).command()
}

// PinnedLeader returns the server to which the leadership of a stream is pinned. It returns 0 if there is none, or if that server has no
// replica of the stream.
func (m *Machine) PinnedLeader(s *Stream) ident.Server {
	name, pinned := m.pins[s.Group]
	if !pinned {
		return 0
	}
	for _, r := range s.Replicas {
		if m.Server(r.Server).Name == name {
			return r.Server
		}
	}
	return 0
}

// pinLeader ignores a stream or a server that it does not know.
func (m *Machine) pinLeader(group ident.Group, id ident.Server) {
	server := m.Server(id)
	if server == nil || m.byGroup[group] == nil {
		m.unpin(group)
		return
	}
	m.pins[group] = server.Name
	m.markDirty(pinsSection)
}

func (m *Machine) unpin(group ident.Group) {
	if _, pinned := m.pins[group]; pinned {
		delete(m.pins, group)
		m.markDirty(pinsSection)
	}
}

func (m *Machine) unpinAll() {
	if len(m.pins) > 0 {
		clear(m.pins)
		m.markDirty(pinsSection)
	}
}

func (m *Machine) appendPins(dst []byte) []byte {
	dst = append(dst, versionPins)
	dst = binary.AppendUvarint(dst, uint64(len(m.pins)))
	for _, group := range slices.Sorted(maps.Keys(m.pins)) {
		dst = binary.AppendUvarint(dst, uint64(group))
		dst = fields.AppendText(dst, m.pins[group])
	}
	return dst
}

func (m *Machine) restorePins(data []byte) error {
	r := fields.NewReader(data[1:])
	for range r.Count() {
		group := ident.Group(r.Uvarint())
		m.pins[group] = string(r.Bytes())
	}
	if !r.Done() || len(m.pins) == 0 {
		return fmt.Errorf("%w: pinned leaders in %d bytes", ErrSection, len(data))
	}
	return nil
}
