package meta

import (
	"slices"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/spec/ident"
)

// A stream can turn out not to fit on its new server: it may grow on the way, its files may be larger than its messages, or something else
// may fill the disk. The replica would never catch up, or would stop the server's other streams. So the catalog's leader gives the move up,
// and the catalog remembers that, or a drain would choose the same server again.

// Misfit records that the move of a stream to a server was given up.
type Misfit struct {
	Group ident.Group `json:"group"`
	// Free is an amount of free space, in bytes, that was not enough.
	Free int64 `json:"free,omitempty"`
	// Time is in Unix nanoseconds.
	Time int64 `json:"time"`
}

// misfitsMax bounds the misfits of a server. The oldest are forgotten.
const misfitsMax = 256

// failedToHold reports whether a stream did not fit on the server, and the server has not gained room for all of it since.
func (s *Server) failedToHold(group ident.Group, bytes, free int64) bool {
	return slices.ContainsFunc(s.Misfits, func(m Misfit) bool { return m.Group == group && free <= m.Free+bytes })
}

// forgetMisfits lets all servers be tried again. The operator who repeats a drain or a rebalance may have made room.
func (m *Machine) forgetMisfits() {
	for _, server := range m.planner.roster {
		if len(server.Misfits) > 0 {
			next := *server
			next.Misfits = nil
			m.putServer(&next)
		}
	}
}

// GiveUp returns the command that takes back a stream's new replica on a server that has no room for it.
func (v *View) GiveUp(s *Stream, server ident.Server) command.Command {
	view := &MoverView{View: *v.WithSizes(s.Group)}
	return (&redistribution{Action: giveUpMove, Group: s.Group, Server: server, View: view}).command()
}

// NextMisfit returns a stream whose move to a server should be given up, or nil. The scan starts at the position from; next is where to
// resume, or 0 after the last stream.
func (m *Machine) NextMisfit(view *View, from int) (s *Stream, server ident.Server, next int) {
	if !slices.ContainsFunc(m.planner.roster, func(server *Server) bool { return m.mayOverflow(server.ID, view) }) {
		return nil, 0, 0
	}
	searches := 0
	for i := from; i < len(m.order); i++ {
		s := m.order[i]
		if s.Arrival == nil {
			continue
		}
		if searches >= searchesMax {
			return nil, 0, i
		}
		for _, server := range s.Arrival.Servers {
			if !m.overflows(s, server, view) {
				continue
			}
			searches++
			if m.retreat(s, server, view) != nil {
				return s, server, i + 1
			}
		}
	}
	return nil, 0, 0
}

// overflows reports whether a server has run out of room for its new replica of a stream.
func (m *Machine) overflows(s *Stream, server ident.Server, view *View) bool {
	if slices.Contains(view.Rooms[server].TooLarge, s.Group) {
		return true
	}
	sp := m.planner.reportedSpace(server, s.Config.Storage, view)
	// A storage limit does not keep a replica from catching up, so it is no reason to undo what a client has asked for.
	if requested := s.Undo != nil && s.Undo.Reason == ""; requested {
		return sp.disk.free <= 0
	}
	return sp.full()
}

// Arriving reports whether any stream has an Arrival.
func (m *Machine) Arriving() bool { return m.arriving > 0 }

// mayOverflow spares the scan of all streams while every server has room.
func (m *Machine) mayOverflow(server ident.Server, view *View) bool {
	return len(view.Rooms[server].TooLarge) > 0 || m.planner.reportsNearlyFull(server, view)
}

// retreat returns where a stream goes if its new replica on a server is given up, or nil if that replica has to stay.
func (m *Machine) retreat(s *Stream, server ident.Server, view *View) []ident.Server {
	canUndo := m.checkUndo(s) == nil
	// The group may have dropped an offline server already, and would then wait for it to come back.
	originOffline := slices.ContainsFunc(s.Former, func(r Replica) bool { return !view.reaches(r.Server) })
	switch {
	case !s.arrivesOn(server):
		return nil
	case canUndo && !originOffline:
		return s.Undo.Servers
	case len(s.Replicas) == 1:
		// The new replica may be the only copy that is left. If it is not complete, Stranded depends on Former staying as it is.
		return nil
	}

	servers := m.substitute(s, server, view)
	if servers == nil && canUndo {
		return s.Undo.Servers
	}
	return servers
}

// substitute returns the servers of a stream if another server with room takes over its new replica, or nil if there is no such server.
func (m *Machine) substitute(s *Stream, server ident.Server, view *View) []ident.Server {
	keep := without(s.Replicas, server)
	found := m.planner.newSearch(s.proposal(view), keep, slices.Concat(s.Replicas, s.Former)).withRoomFor(s).candidates()
	if len(found) == 0 || found[0].offline || found[0].misfit {
		return nil
	}
	var servers []ident.Server
	for _, r := range keep {
		servers = append(servers, r.Server)
	}
	return append(servers, found[0].server.ID)
}

func (m *Machine) giveUpMove(r *redistribution, out *effect.List) *jsapi.Error {
	s, view := m.byGroup[r.Group], &r.View.View
	if s == nil {
		return jsapi.CodePeerRemap.Err()
	}
	servers := m.retreat(s, r.Server, view)
	if servers == nil {
		return jsapi.CodePeerRemap.Err()
	}
	m.recordMisfit(s, r.Server, view)
	if returns := s.Undo != nil && slices.Equal(servers, s.Undo.Servers); returns && s.Moving {
		return m.cancelMove(s, out) // the configured placement has to go back too
	}
	m.relocate(s, servers, view, out)
	return nil
}

func (m *Machine) recordMisfit(s *Stream, id ident.Server, view *View) {
	// The part that has arrived may be filling the disk right now. The server was chosen because it seemed to have room for the stream.
	free := max(m.planner.reportedSpace(id, s.Config.Storage, view).free(), s.Arrival.Bytes)

	server := *m.planner.servers[id]
	others := slices.DeleteFunc(slices.Clone(server.Misfits), func(old Misfit) bool { return old.Group == s.Group })
	if len(others) < len(server.Misfits) {
		// The stream needs far more space than its size says. By that size, the server would be tried again for ever.
		free = unlimitedBytes
	}
	if len(others) == misfitsMax {
		others = others[1:]
	}
	server.Misfits = append(others, Misfit{Group: s.Group, Free: free, Time: m.lastTime})
	m.putServer(&server)
}
