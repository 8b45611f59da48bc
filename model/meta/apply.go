package meta

import (
	"cmp"
	"slices"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/subject"
	"weir/spec/assert"
	"weir/spec/ident"
)

// create adds a stream. It is idempotent for an identical configuration.
func (m *Machine) create(c command.CreateStreamArgs, out *effect.List) (group ident.Group, created bool, refused *jsapi.Error) {
	p := m.proposalOf(c.Proposal)
	id := key{c.Account, c.Name}
	if p.Config.IsSuccessor() && m.rules.Has(rules.StreamsExchanged) {
		group, refused = m.beginExchange(id, p, out)
		return group, refused == nil, refused
	}
	if refused := m.CheckOrigin(id.account, p.Config, false); refused != nil {
		return 0, false, refused
	}
	if existing := m.byName[id]; existing != nil {
		if existing.Config.Released().Equal(p.Config) {
			return existing.Group, false, nil
		}
		return 0, false, jsapi.CodeStreamNameExist.Err()
	}
	if refused := m.checkCreate(id, p); refused != nil {
		return 0, false, refused
	}
	if refused := m.checkFilter(p.Config, jsapi.CodeStreamCreate); refused != nil {
		return 0, false, refused
	}
	stream := &Stream{
		Account: id.account, Name: id.name, Group: m.nextGroup, Created: m.lastTime, Version: 1,
		Config: p.Config, JSON: p.configJSON(),
	}
	stream.InitialJSON = stream.JSON
	stream.InitialRules = initialRules(m.rules)
	if refused := m.planner.placeNew(stream, p); refused != nil {
		return 0, false, refused
	}
	m.nextGroup++
	m.insert(stream)
	out.Add(effect.GroupCreated).Group = stream.Group
	return stream.Group, true, nil
}

func (m *Machine) update(c command.UpdateStreamArgs, out *effect.List) (group ident.Group, refused *jsapi.Error) {
	p := m.proposalOf(c.Proposal)
	old := m.Stream(c.Account, c.Name)
	if old == nil {
		return 0, jsapi.CodeStreamNotFound.Err()
	}
	if old.Config.Held() && m.byName[successorKey(old)] != nil {
		// The successor has the configuration already. An application that declares its stream at each start changes nothing.
		if !old.Config.Released().Equal(p.Config) {
			return 0, jsapi.StreamHeld()
		}
		return old.Group, nil
	}
	replicasChanged := p.KeepsReplicas && p.Config.Replicas != old.Config.Replicas
	if replicasChanged || p.Keeps && !p.Config.StillKeeps(p.Kept, old.Config) {
		return 0, jsapi.ExtensionsChanged()
	}
	if refused := m.CheckOrigin(old.Account, p.Config, false); refused != nil {
		return 0, refused
	}
	// This is checked here and not by the proposer, because another update may have been applied in between.
	if refused := p.Config.CheckUpdate(old.Config); refused != nil {
		return 0, refused
	}
	if refused := m.checkUpdate(old, p); refused != nil {
		return 0, refused
	}
	if refused := m.checkFilter(p.Config, jsapi.CodeStreamUpdate); refused != nil {
		return 0, refused
	}
	stream := *old
	stream.Config, stream.JSON = p.Config, p.configJSON()
	stream.Version = m.nextVersion(old)
	if refused := m.planner.replan(&stream, old, p); refused != nil {
		return 0, refused
	}
	if !m.rules.Has(rules.MoveCancellable) {
		stream.Undo = nil
	}
	m.replace(old, &stream)
	out.Add(effect.GroupUpdated).Group = stream.Group
	if stream.Placement != old.Placement {
		out.Add(effect.GroupPlaced).Group = stream.Group
	} else if p.Limits.Clustered && m.rules.Has(rules.UpdateRepairs) {
		m.repair(&stream, &p.View, out) // a server may have become available for a missing replica
	}
	return stream.Group, nil
}

// checkFilter rejects an invalid filter of a mirror or source.
func (m *Machine) checkFilter(config *jsapi.StreamConfig, code jsapi.Code) *jsapi.Error {
	if !m.rules.Has(rules.PatternsBounded) && config.Mirror != nil && subject.Valid(config.Mirror.FilterSubject) {
		return nil
	}
	return config.CheckFilter(code)
}

func (m *Machine) delete(c command.DeleteStreamArgs, out *effect.List) (group ident.Group, refused *jsapi.Error) {
	stream := m.Stream(c.Account, c.Name)
	if stream == nil || c.Group != 0 && c.Group != stream.Group {
		return 0, jsapi.CodeStreamNotFound.Err()
	}
	// A restored stream continues the lost one that it has replaced. A stream that an application has merely created anew does not, and
	// operators delete such a stream in order to get the original back.
	if m.rules.Has(rules.DeletionEndsShelved) && stream.WasRestored() {
		m.deleteShelved(key{stream.Account, stream.Name})
	}
	if m.rules.Has(rules.LostDataQuarantined) && m.Stranded(stream) {
		m.abandon(stream)
	}
	m.dropSuccessor(stream, out)
	m.remove(stream)
	out.Add(effect.GroupDeleted).Group = stream.Group
	return stream.Group, nil
}

// converge records that a group has reached its desired membership, so that former replicas can be deleted. A report about an older placement
// or a deleted group is ignored.
func (m *Machine) converge(c command.ConvergeArgs, out *effect.List) (changed bool) {
	old := m.byGroup[c.Group]
	if old == nil || old.IsConverged() || c.Placement != old.Placement {
		return false
	}
	m.countMove(old)
	stream := *old
	stream.Former, stream.Converged, stream.Moving, stream.Undo = nil, old.Placement, false, nil
	stream.Arrival = nil
	m.replace(old, &stream)
	out.Add(effect.GroupConverged).Group = stream.Group
	// The servers of the former replicas are eligible again. A view without online servers comes from a proposer that knows no peers, and
	// must not place anything.
	if view := parseView(c.View); len(c.View) == 0 || len(view.Online) > 0 {
		m.repair(&stream, view, out)
	}
	return true
}

// reassign moves a stream's replica to another server, or replaces a damaged one in place.
func (m *Machine) reassign(c command.PlaceStreamArgs, out *effect.List) (group ident.Group, refused *jsapi.Error) {
	p := parseProposal(c.Proposal)
	old := m.byName[key{c.Account, c.Name}]
	if old == nil {
		return 0, jsapi.CodeStreamNotFound.Err()
	}
	if p.Shelve != 0 && m.rules.Has(rules.VolumesReturn) {
		if p.Shelve != old.Group || !m.Stranded(old) {
			return 0, jsapi.CodeStreamNotFound.Err()
		}
		m.shelve(old, p.ForRestore && m.rules.Has(rules.DeletionEndsShelved), out)
		return old.Group, nil
	}
	if p.Cancel {
		return old.Group, m.cancelMove(old, out)
	}
	if p.Replica != 0 {
		return old.Group, m.replaceReplica(old, p.Replica, out)
	}
	leaving, ok := old.Member(p.Server)
	if !ok {
		if _, left := old.FormerOn(p.Server); left {
			return 0, jsapi.CodePeerRemap.Err()
		}
		return 0, jsapi.CodeClusterPeerNotMember.Err()
	}
	p.Config, p.Limits.Clustered = old.Config, true
	keep := without(old.Replicas, p.Server)
	search := m.planner.newSearch(p, keep, append(slices.Clone(old.Former), leaving)).sizedFor(old)
	if m.rules.Has(rules.MoveHasTags) {
		search.tags = p.Tags
	}
	servers, failed := search.choose(max(old.Config.Replicas, len(keep)))
	if failed != nil {
		return 0, jsapi.CodePeerRemap.Err()
	}
	next := *old
	m.planner.setServers(&next, servers, &p.View)
	if m.rules.Has(rules.MoveCancellable) {
		recordMove(&next, old)
	}
	m.replace(old, &next)
	out.Add(effect.GroupPlaced).Group = old.Group
	return old.Group, nil
}

// replaceReplica replaces a damaged replica with a new one on the same server. The old one may have lost its Raft log or vote, so its ID
// must never return. A stream's only replica is not replaced, as it holds the only copy of the data.
func (m *Machine) replaceReplica(old *Stream, replica uint64, out *effect.List) *jsapi.Error {
	at := slices.IndexFunc(old.Replicas, func(r Replica) bool { return r.ID == replica })
	if at < 0 || len(old.Replicas) < 2 {
		return jsapi.CodeClusterPeerNotMember.Err()
	}
	next := *old
	next.Replicas = slices.Clone(old.Replicas)
	next.Replicas[at] = m.planner.newReplica(old.Replicas[at].Server)
	next.Placement++
	m.replace(old, &next)
	out.Add(effect.GroupPlaced).Group = next.Group
	return nil
}

// register adds or updates a server. If an offline server has the same name, the new one takes over its name and replicas.
func (m *Machine) register(c command.RegisterServerArgs, out *effect.List) (changed bool, refused *jsapi.Error) {
	r := parseRegistration(c.Registration)
	server, known, named := r.Server, m.planner.servers[r.Server.ID], m.ServerNamed(r.Server.Name)
	server.Removed, server.Replaced, server.Shelved = false, false, nil
	server.Misfits = nil
	returns := known != nil && known.MayReturn()
	if len(r.View.Online) > 0 && !slices.Contains(r.View.Online, server.ID) {
		r.View.Online = append(r.View.Online, server.ID) // it sent the request, so it is online
	}
	switch {
	case known != nil && known.Removed && !returns:
		return false, jsapi.CodeClusterServerNotMember.Err()
	case returns && (named == nil || !slices.Contains(r.View.Online, named.ID)):
		m.enroll(&server, &r.View, out)
		m.unshelve(server.ID, out)
		changed = true
	case known != nil && !returns && named != nil && named != known && m.rules.Has(rules.VolumesReturn):
		// Their volumes were swapped. If the other one has a third name, it will say so.
		other := *named
		other.Name = known.Name
		m.putServer(&other)
		m.enroll(&server, &r.View, out)
		changed = true
	case named != nil && named.ID != server.ID && (known != nil || slices.Contains(r.View.Online, named.ID)):
		return false, jsapi.CodeRaftGeneral.With("another server has the name")
	case known == nil && len(m.planner.servers) >= ServersMax:
		return false, jsapi.CodeRaftGeneral.With("the cluster has had too many servers")
	case known != nil && known.Same(&server):
	default:
		m.enroll(&server, &r.View, out)
		changed = true
	}
	// Even a registration that changes nothing brings a fresh view, in which missing replicas may find a server.
	for _, s := range slices.Clone(m.order) {
		m.repair(s, &r.View, out)
	}
	return changed, nil
}

// enroll stores a new or changed server, and removes any other server with its name.
func (m *Machine) enroll(server *Server, view *View, out *effect.List) {
	first, known, named := len(m.planner.servers) == 0, m.planner.servers[server.ID], m.ServerNamed(server.Name)
	server.Drain = NotDraining
	if before := cmp.Or(known, named); before != nil {
		server.Drain = before.Drain
	}
	if known != nil {
		server.Registered, server.Shelved = known.Registered, known.Shelved
		server.Misfits = known.Misfits
	} else {
		m.registrations++
		server.Registered = m.registrations
	}
	if named != nil && named.ID != server.ID {
		gone := *named
		gone.Removed, gone.Replaced = true, m.rules.Has(rules.VolumesReturn)
		m.putServer(&gone)
		out.Add(effect.ServerRemoved).Server = gone.ID
	}
	m.putServer(server)
	out.Add(effect.ServerRegistered).Server = server.ID
	for _, s := range slices.Clone(m.order) {
		switch {
		case first:
			m.adopt(s, server.ID, out)
		case named != nil && named.ID != server.ID:
			m.handOver(s, &succession{from: named.ID, to: server.ID, view: view}, out)
		}
	}
}

// adopt assigns a stream that predates the first registration to the formerly standalone server.
func (m *Machine) adopt(s *Stream, server ident.Server, out *effect.List) {
	assert.True(len(s.Replicas) == 0, "a stream of a catalog without servers has no replicas", uint64(s.Group))
	next := *s
	next.Replicas = []Replica{{ID: standaloneReplica, Server: server}}
	next.InitialReplicas, next.Placement, next.Converged = next.Replicas, 1, 1
	m.replace(s, &next)
	out.Add(effect.GroupPlaced).Group = s.Group
}

// succession describes the replacement of one server by another.
type succession struct {
	from, to ident.Server
	view     *View
}

// handOver moves a replica to the successor of its server, if the stream's placement allows that. Otherwise the repair that follows looks for
// another server.
func (m *Machine) handOver(s *Stream, by *succession, out *effect.List) {
	if _, ok := s.Member(by.from); !ok || m.rules.Has(rules.SuccessorMustSuit) && !m.planner.canSucceed(s, by) {
		return
	}
	servers := make([]ident.Server, 0, len(s.Replicas))
	for _, r := range s.Replicas {
		if r.Server == by.from {
			r.Server = by.to
		}
		servers = append(servers, r.Server)
	}
	m.relocate(s, servers, by.view, out)
}

// unregister removes a server from the cluster and moves its replicas to other servers where possible.
func (m *Machine) unregister(c command.RemoveServerArgs, out *effect.List) *jsapi.Error {
	p := parseProposal(c.Proposal)
	if p.Rescue {
		return m.rescue(&p.View, out)
	}
	if p.Ban && m.rules.Has(rules.BanRemovedServer) {
		return m.ban(c.Server)
	}
	if m.Lost(c.Server) {
		return nil // with nats-server, removing the lost servers is the second step of a rescue
	}
	server := m.planner.servers[c.Server]
	if server == nil || server.Removed {
		return jsapi.CodeClusterServerNotMember.Err()
	}
	if len(m.planner.roster) == 1 {
		return jsapi.CodeRaftGeneral.With("the last server of a cluster can not be removed")
	}
	gone := *server
	gone.Removed = true
	m.putServer(&gone)
	out.Add(effect.ServerRemoved).Server = gone.ID
	for _, s := range slices.Clone(m.order) {
		m.repair(s, &p.View, out)
	}
	return nil
}

// InitialRules returns Stream.InitialRules for a stream that is created now.
func (m *Machine) InitialRules() rules.Version { return initialRules(m.version) }

// initialRules returns the version at which the log of a stream begins if the catalog creates the stream under v. 0 means rules.Base.
func initialRules(v rules.Version) rules.Version {
	if !v.Has(rules.StreamsBeginRaised) {
		return 0
	}
	return v
}
