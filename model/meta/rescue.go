package meta

import (
	"maps"
	"slices"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/spec/ident"
)

// rescueSkip is the number of replica and group IDs that a rescue skips. Entries that only the lost servers had may have assigned them,
// and streams may remember them: as their members, or as the origins that they have copied.
const rescueSkip = 1 << 20

// versionSkip is the number of configuration versions that are skipped for each lost server.
const versionSkip = 1 << 40

// nextVersion returns the version for a stream's next configuration. The stream may have adopted versions that a rescue has lost, and would
// ignore an update that reuses one. The rescue itself leaves versions alone, because restoring older limits could delete messages.
func (m *Machine) nextVersion(s *Stream) uint64 {
	floor := uint64(0)
	for _, server := range m.planner.servers { // order-free: a sum
		if server.Lost {
			floor += versionSkip
		}
	}
	return max(s.Version, floor) + 1
}

// Rescue returns the command that removes all servers but those in v.Online, and marks them as lost.
func (v *View) Rescue() command.Command {
	return command.RemoveServerArgs{Proposal: jsapi.AppendJSON(nil, proposal{View: *v, Rescue: true})}.Command()
}

// Lost reports whether a rescue has given up a server.
func (m *Machine) Lost(id ident.Server) bool {
	s := m.planner.servers[id]
	return s != nil && s.Lost
}

func (m *Machine) rescue(view *View, out *effect.List) *jsapi.Error {
	survives := func(s *Server) bool { return slices.Contains(view.Online, s.ID) }
	if !slices.ContainsFunc(m.planner.roster, survives) {
		return jsapi.CodeClusterRescue.With("no member of the cluster would remain")
	}
	for _, id := range slices.Sorted(maps.Keys(m.planner.servers)) {
		server := *m.planner.servers[id]
		if survives(&server) {
			continue
		}
		if !server.Removed {
			out.Add(effect.ServerRemoved).Server = id
		}
		server.Removed, server.Lost = true, true
		m.putServer(&server)
	}
	m.planner.nextReplica += rescueSkip
	if m.rules.Has(rules.RescueSkipsGroups) {
		m.nextGroup += rescueSkip
	}
	for _, s := range slices.Clone(m.order) {
		m.repair(s, view, out)
	}
	return nil
}

// Ban returns the command that marks a removed server as lost. It needs rules.BanRemovedServer.
func Ban(server ident.Server) command.Command {
	return command.RemoveServerArgs{Server: server, Proposal: jsapi.AppendJSON(nil, proposal{Ban: true})}.Command()
}

func (m *Machine) ban(id ident.Server) *jsapi.Error {
	server := m.planner.servers[id]
	if server == nil || !server.Removed {
		return jsapi.CodeClusterRescue.With("only a server that was removed can be given up")
	}
	lost := *server
	lost.Lost = true
	m.putServer(&lost)
	return nil
}
