package meta

import (
	"cmp"
	"reflect"
	"slices"

	"weir/model/jsapi"
	"weir/model/rules"
	"weir/spec/assert"
	"weir/spec/ident"
)

// standaloneReplica is the ID of every replica that was created on a standalone server. firstReplica is the first ID that the catalog assigns.
const (
	standaloneReplica uint64 = 1
	firstReplica      uint64 = 2
)

// planner decides which servers hold the replicas of a stream. It owns the servers, their loads and the replica IDs.
type planner struct {
	servers     map[ident.Server]*Server // including removed ones
	roster      []*Server                // the current members, in order of registration
	loads       map[ident.Server]*load
	nextReplica uint64
	version     *rules.Version // that of the Machine
}

// put adds or replaces a server.
func (pl *planner) put(s *Server) {
	pl.servers[s.ID] = s
	pl.roster = slices.DeleteFunc(slices.Clone(pl.roster), func(o *Server) bool { return o.ID == s.ID })
	if !s.Removed {
		at, _ := slices.BinarySearchFunc(pl.roster, s, func(a, b *Server) int { return cmp.Compare(a.Registered, b.Registered) })
		pl.roster = slices.Insert(pl.roster, at, s)
	}
}

// placeNew chooses the replicas of a new stream. It does nothing on a standalone server.
func (pl *planner) placeNew(s *Stream, p *proposal) *jsapi.Error {
	if len(pl.roster) == 0 {
		return nil
	}
	servers, refused := pl.newSearch(p, nil, nil).choose(s.Config.Replicas)
	if refused != nil {
		return refused
	}
	pl.preferLeastPreferred(servers)
	for _, server := range servers {
		s.Replicas = append(s.Replicas, pl.newReplica(server))
	}
	s.InitialReplicas = s.Replicas
	s.Placement, s.Converged = 1, 1
	return nil
}

// CanPlace reports whether enough servers qualify for a new stream, and are online in a view. It changes nothing.
func (m *Machine) CanPlace(config *jsapi.StreamConfig, limits *jsapi.Limits, view *View) bool {
	p := &proposal{Config: config, Limits: *limits, View: *view}
	_, refused := m.planner.newSearch(p, nil, nil).choose(config.Replicas)
	return refused == nil
}

// preferLeastPreferred moves the server with the fewest preferred leaders to the front.
func (pl *planner) preferLeastPreferred(servers []ident.Server) {
	best := 0
	for i, server := range servers {
		if pl.load(server).Preferred < pl.load(servers[best]).Preferred {
			best = i
		}
	}
	servers[0], servers[best] = servers[best], servers[0]
}

func (pl *planner) newReplica(server ident.Server) Replica {
	r := Replica{ID: pl.nextReplica, Server: server}
	pl.nextReplica++
	return r
}

// replan adjusts the replicas of next, the updated version of old, to its configuration.
func (pl *planner) replan(next, old *Stream, p *proposal) *jsapi.Error {
	if len(pl.roster) == 0 {
		return nil
	}
	placement := p.Config.Placement
	moved := p.Limits.Clustered && !placement.Empty() && !reflect.DeepEqual(old.Config.Placement, placement)
	scaled := p.Config.Replicas != old.Config.Replicas
	switch {
	case p.Limits.Clustered && !pl.anyOnline(old, p):
		return jsapi.CodeStreamOffline.Err()
	case moved && scaled:
		return jsapi.CodeStreamMoveAndScale.Err()
	case (moved || scaled) && old.Moving:
		return jsapi.CodeStreamMoveInProgress.Err()
	case moved && !old.IsConverged():
		return jsapi.CodeStreamReconfigureInProgress.Err()
	case moved:
		refused := pl.move(next, p)
		recordMove(next, old)
		return refused
	case scaled && p.Config.Replicas > len(old.Replicas):
		if search := pl.newSearch(p, nil, nil); old.Config.Replicas == 1 && search.atMaxHAAssets(old.Replicas[0].Server) {
			return jsapi.CodeClusterNoPeers.With(search.why.text()) // the existing replica would begin to count
		}
		return pl.grow(next, p)
	case scaled:
		pl.shrink(next, p)
	}
	return nil
}

// anyOnline reports whether any server with a replica of the stream is online.
func (pl *planner) anyOnline(s *Stream, p *proposal) bool {
	search := pl.newSearch(p, nil, nil)
	for _, r := range slices.Concat(s.Replicas, s.Former) {
		if search.isOnline(r.Server) {
			return true
		}
	}
	return false
}

// move applies a changed placement. Replicas on servers that still qualify stay.
func (pl *planner) move(s *Stream, p *proposal) *jsapi.Error {
	search := pl.newSearch(p, nil, s.Former).sizedFor(s)
	for _, r := range s.Replicas {
		server := pl.servers[r.Server]
		if !server.Removed && search.suits(server) {
			search.keep = append(search.keep, r)
		}
	}
	search.skip = append(slices.Clone(s.Former), s.Replicas...)
	servers, refused := search.choose(max(s.Config.Replicas, len(search.keep)))
	if refused != nil {
		return refused
	}
	s.Moving = pl.setServers(s, servers, &p.View)
	return nil
}

// grow adds replicas. Servers that hold a former replica are used only if there are too few others; that replica then rejoins.
func (pl *planner) grow(s *Stream, p *proposal) *jsapi.Error {
	servers, refused := pl.newSearch(p, s.Replicas, s.Former).sizedFor(s).choose(s.Config.Replicas)
	if refused != nil && len(s.Former) > 0 {
		servers, refused = pl.newSearch(p, s.Replicas, nil).sizedFor(s).choose(s.Config.Replicas)
	}
	if refused != nil {
		return refused
	}
	pl.setServers(s, servers, &p.View)
	return nil
}

// shrink removes replicas, but never the leader's. It prefers those that are offline, then those that may not have caught up, then those on
// the busiest servers.
func (pl *planner) shrink(s *Stream, p *proposal) {
	search := pl.newSearch(p, nil, nil)
	order := slices.Clone(s.Replicas)
	slices.SortStableFunc(order, func(a, b Replica) int {
		newest := 0
		if !s.IsConverged() {
			newest = cmp.Compare(a.ID, b.ID)
		}
		la, lb := pl.load(a.Server), pl.load(b.Server)
		return cmp.Or(rank(a.Server != p.View.Leader, b.Server != p.View.Leader),
			rank(!search.isOnline(a.Server), !search.isOnline(b.Server)), newest,
			cmp.Compare(la.Replicas, lb.Replicas), cmp.Compare(la.Store, lb.Store), cmp.Compare(la.Memory, lb.Memory))
	})
	stay := order[:min(len(order), s.Config.Replicas)]
	var servers []ident.Server
	for _, r := range s.Replicas {
		if slices.Contains(stay, r) {
			servers = append(servers, r.Server)
		}
	}
	pl.setServers(s, servers, &p.View)
}

// setServers places the stream on the servers, in this order, and reports whether anything changed. Replicas on other servers become former
// replicas. A server's existing replica, current or former, keeps its ID, because it still has its Raft log and vote.
func (pl *planner) setServers(s *Stream, servers []ident.Server, view *View) bool {
	assert.True(len(servers) > 0 && len(servers) <= jsapi.ReplicasMax, "a stream keeps a replica", uint64(s.Group), uint64(len(servers)))
	replicas := make([]Replica, 0, len(servers))
	for _, server := range servers {
		r, ok := s.On(server)
		if !ok {
			r = pl.newReplica(server)
		}
		replicas = append(replicas, r)
	}
	if slices.Equal(replicas, s.Replicas) {
		return false
	}
	former := slices.DeleteFunc(slices.Clone(s.Former), func(r Replica) bool { return slices.Contains(servers, r.Server) })
	for _, r := range s.Replicas {
		if !slices.Contains(servers, r.Server) {
			former = append(former, r)
		}
	}
	s.Arrival = nextArrival(s, servers, view)
	s.Replicas, s.Former, s.Undo = replicas, former, nil
	s.Placement++
	return true
}

// liveReplicas counts the replicas of a stream on members. Its last replica can stay on a removed server, and does not count.
func (pl *planner) liveReplicas(s *Stream) (n int) {
	for _, r := range s.Replicas {
		if !pl.servers[r.Server].Removed {
			n++
		}
	}
	return n
}

// repairPlan returns the servers that a stream should be on, or nil if no repair is needed or possible.
func (pl *planner) repairPlan(s *Stream, view *View, version rules.Version) []ident.Server {
	if pl.liveReplicas(s) >= s.Config.Replicas {
		return nil
	}
	search := pl.repairSearch(s, view, version)
	servers := make([]ident.Server, 0, s.Config.Replicas)
	for _, r := range search.keep {
		servers = append(servers, r.Server)
	}
	for _, c := range search.candidates() {
		if len(servers) < s.Config.Replicas && !c.offline {
			servers = append(servers, c.server.ID)
		}
	}
	return servers
}

// repairSearch prepares the search for the replicas that a stream lacks.
func (pl *planner) repairSearch(s *Stream, view *View, version rules.Version) *search {
	keep := slices.DeleteFunc(slices.Clone(s.Replicas), func(r Replica) bool { return pl.servers[r.Server].Removed })
	p := s.proposal(view)
	search := pl.newSearch(p, keep, slices.Concat(s.Replicas, s.Former))
	switch {
	case len(keep) > 0 && version.Has(rules.RepairExceedsLimit):
		return search.withDiskFor(s)
	case len(keep) > 0:
		return search.withRoomFor(s)
	case pl.anyOnline(s, p):
		// The only copy may be on a removed server, which the operator is about to turn off. A full server is better than that.
		return search.sizedFor(s)
	}
	// A stream whose servers are all gone has no data to send, and needs a server on which the operator can start it again.
	return search
}

// canSucceed reports whether a successor qualifies for its predecessor's replica by tags, free space and unique tag.
func (pl *planner) canSucceed(s *Stream, by *succession) bool {
	search := pl.newSearch(s.proposal(by.view), without(s.Replicas, by.from), nil)
	search.only = by.to
	return len(search.candidates()) > 0
}

// proposal returns the search parameters for a placement that no client requested.
func (s *Stream) proposal(view *View) *proposal {
	return &proposal{Config: s.Config, Limits: jsapi.Limits{Clustered: true}, View: *view}
}
