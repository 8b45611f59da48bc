package catalog

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"weir/model/jsapi"
	"weir/model/meta"
	"weir/spec/ident"
)

// Sorted returns the streams by account and name, the order in which they are repaired.
func (c *Catalog) Sorted() []*meta.Stream {
	return slices.SortedFunc(slices.Values(c.Streams), func(a, b *meta.Stream) int {
		return cmp.Or(cmp.Compare(a.Account, b.Account), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Group, b.Group))
	})
}

// allowed reports whether the cluster and the tags of a server match a stream's placement.
func (c *Catalog) allowed(id ident.Server, config *jsapi.StreamConfig, view *meta.View) bool {
	server, wanted := c.Server(id), cmp.Or(config.Placement, &jsapi.Placement{})
	has := func(tag string) bool {
		return slices.ContainsFunc(server.Tags, func(own string) bool { return strings.EqualFold(own, tag) })
	}
	for _, tag := range wanted.Tags {
		if tag[0] == '!' && has(tag[1:]) || tag[0] != '!' && !has(tag) {
			return false
		}
	}
	return !server.Removed && !has("!jetstream") && cmp.Or(wanted.Cluster, view.Cluster, server.Cluster) == server.Cluster
}

// qualifies reports whether a server may get a new replica of a stream that has others on the servers beside.
func (c *Catalog) qualifies(id ident.Server, config *jsapi.StreamConfig, beside []ident.Server, view *meta.View) bool {
	if slices.Contains(beside, id) || !c.allowed(id, config, view) || !c.hasCapacity(id, config.Storage, config.MaxBytes) {
		return false
	}
	return !c.hasZones(config, view) || zone(c.Server(id).Tags, view) != "" && !c.sharesZone(id, beside, view)
}

// zone returns the first of the tags that names a zone, or "".
func zone(tags []string, view *meta.View) string {
	return cmp.Or(filter(tags, func(tag string) bool { return strings.HasPrefix(strings.TrimPrefix(tag, "!"), view.UniqueTag) })...)
}

// hasZones reports whether the replicas of a stream belong in different zones.
func (c *Catalog) hasZones(config *jsapi.StreamConfig, view *meta.View) bool {
	var allowed []string
	for _, server := range c.Servers {
		own := zone(server.Tags, view)
		if own != "" && server.Drain != meta.Draining && c.allowed(server.ID, config, view) && !slices.Contains(allowed, own) {
			allowed = append(allowed, own)
		}
	}
	enough := config.Replicas > 1 && len(allowed) >= config.Replicas
	return view.UniqueTag != "" && (config.Placement == nil || zone(config.Placement.Tags, view) == "" || enough)
}

func (c *Catalog) sharesZone(id ident.Server, others []ident.Server, view *meta.View) bool {
	return slices.ContainsFunc(others, func(o ident.Server) bool { return zone(c.Server(o).Tags, view) == zone(c.Server(id).Tags, view) })
}

// fill adds the best server to keep, again and again, until the stream has enough or none qualifies. It never adds one of barred.
func (c *Catalog) fill(s *meta.Stream, keep, barred []ident.Server, view *meta.View) []ident.Server {
	return c.fillBy(s, keep, barred, view, func(ident.Server) int64 { return 0 })
}

// fillBy is fill with a penalty for each server, which counts for more than its load.
func (c *Catalog) fillBy(s *meta.Stream, keep, barred []ident.Server, view *meta.View, penalty func(ident.Server) int64) (added []ident.Server) {
	config := s.Config
	for len(keep)+len(added) < config.Replicas {
		var open []ident.Server
		for _, server := range c.Servers {
			if !slices.Contains(barred, server.ID) && server.Drain != meta.Draining && c.qualifies(server.ID, config, slices.Concat(keep, added), view) {
				open = append(open, server.ID)
			}
		}
		if len(open) == 0 {
			break
		}
		added = append(added, ranked(open, func(id ident.Server) []int64 {
			reserved, _ := c.usage(id, config.Storage)
			evacuated := int64(len(c.Server(id).Drain))
			full, nearlyFull, misfit := c.prospect(s, id, view)
			return []int64{
				-int64(len(online(view, id))), last(full), last(misfit), evacuated, last(nearlyFull), penalty(id),
				int64(c.Load(id).Replicas), reserved, int64(c.Load(id).Preferred), int64(id),
			}
		})[0])
	}
	return added
}

// choose returns keep followed by new servers, or nil unless they are enough and a majority of them is kept or online.
func (c *Catalog) choose(s *meta.Stream, keep, barred []ident.Server, view *meta.View) []ident.Server {
	config := s.Config
	added := c.fill(s, keep, barred, view)
	if len(keep)+len(added) < config.Replicas || 2*(len(keep)+len(online(view, added...))) <= config.Replicas {
		return nil
	}
	return slices.Concat(keep, added)
}

// ranked returns the values in ascending order of their keys; equal ones keep their order.
func ranked[V any](values []V, key func(V) []int64) []V {
	return slices.SortedStableFunc(slices.Values(values), func(a, b V) int { return slices.Compare(key(a), key(b)) })
}

// last is a key that ranks the values for which it is true behind the others.
func last(is bool) int64 {
	if is {
		return 1
	}
	return 0
}

// place puts a stream on the servers. A server that still has a replica keeps it.
func (c *Catalog) place(s *meta.Stream, servers []ident.Server, view *meta.View) {
	if slices.Equal(servers, serversOf(s.Replicas)) {
		return
	}
	noteArrival(s, servers, view)
	existing := slices.Concat(s.Former, s.Replicas)
	s.Replicas = nil
	for _, id := range servers {
		if i := slices.Index(serversOf(existing), id); i >= 0 {
			s.Replicas = append(s.Replicas, existing[i])
		} else {
			s.Replicas = append(s.Replicas, meta.Replica{ID: c.newReplicaID(), Server: id})
		}
	}
	s.Former, s.Undo = without(existing, s.Replicas...), nil
	s.Placement++
}

func (c *Catalog) newReplicaID() uint64 {
	c.replicas++
	return c.replicas + 1 // 1 is the ID on a standalone server
}

func (c *Catalog) placeNew(s *meta.Stream, view *meta.View) bool {
	servers := c.choose(s, nil, nil, view)
	if servers == nil {
		return false
	}
	c.place(s, c.leaderFirst(servers), &meta.View{})
	s.Converged = s.Placement
	return true
}

// leaderFirst exchanges the first of the servers with the one that is preferred least often.
func (c *Catalog) leaderFirst(servers []ident.Server) []ident.Server {
	leader := ranked(servers, func(id ident.Server) []int64 { return []int64{int64(c.Load(id).Preferred)} })[0]
	servers[slices.Index(servers, leader)] = servers[0]
	servers[0] = leader
	return servers
}

// replan moves or scales s, the updated copy of old.
func (c *Catalog) replan(s, old *meta.Stream, view *meta.View) jsapi.Code {
	moved := !s.Config.Placement.Empty() && !reflect.DeepEqual(s.Config.Placement, old.Config.Placement)
	scaled, on, holders := s.Config.Replicas != old.Config.Replicas, serversOf(s.Replicas), serversOf(s.Replicas, s.Former)
	to := on
	switch {
	case len(online(view, holders...)) == 0:
		return jsapi.CodeStreamOffline
	case moved && scaled:
		return jsapi.CodeStreamMoveAndScale
	case s.Moving && (moved || scaled):
		return jsapi.CodeStreamMoveInProgress
	case moved && s.Placement != s.Converged:
		return jsapi.CodeStreamReconfigureInProgress
	case moved:
		keep := filter(on, func(id ident.Server) bool { return c.allowed(id, s.Config, view) })
		to = c.choose(s, keep, holders, view)
	case scaled && s.Config.Replicas <= len(on):
		to = without(on, serversOf(c.byImportance(s, view)[s.Config.Replicas:])...)
	case scaled:
		if to = c.choose(s, on, holders, view); to == nil {
			to = c.choose(s, on, nil, view)
		}
	}
	if to == nil {
		return jsapi.CodeClusterNoPeers
	}
	if c.place(s, to, view); moved && !slices.Equal(on, to) {
		s.Moving, s.Undo = true, &meta.Undo{Servers: on, Placement: old.Config.Placement}
	}
	return 0
}

// byImportance returns the replicas of a stream; those that scaling down removes first come last.
func (c *Catalog) byImportance(s *meta.Stream, view *meta.View) []meta.Replica {
	return ranked(s.Replicas, func(r meta.Replica) []int64 {
		if r.Server == view.Leader {
			return nil
		}
		if s.Placement == s.Converged {
			r.ID = 0 // all have caught up, so their age does not matter
		}
		load := c.Load(r.Server)
		return []int64{-int64(len(online(view, r.Server))), int64(r.ID), int64(load.Replicas), load.Store, load.Memory}
	})
}

// Converge records that a stream's group has reached a version of its placement.
func (c *Catalog) Converge(s *meta.Stream, placement uint64, view *meta.View) {
	if placement != s.Placement || placement == s.Converged {
		return
	}
	if slices.Contains(c.moving(jsapi.MoveForRebalance), s) && c.Rebalance.Running() {
		c.Rebalance.Moved++
	}
	s.Arrival = nil
	if s.Converged, s.Former, s.Moving, s.Undo = placement, nil, false, nil; len(view.Online) > 0 {
		c.repair(s, view)
	}
}

// MoveReplica moves a stream off a server, to one that matches the tags.
func (c *Catalog) MoveReplica(s *meta.Stream, from ident.Server, tags []string, view *meta.View) jsapi.Code {
	on, holders := serversOf(s.Replicas), serversOf(s.Replicas, s.Former)
	if !slices.Contains(holders, from) {
		return jsapi.CodeClusterPeerNotMember
	}
	for _, server := range c.Servers {
		if !c.allowed(server.ID, &jsapi.StreamConfig{Placement: &jsapi.Placement{Cluster: server.Cluster, Tags: tags}}, view) {
			holders = append(holders, server.ID)
		}
	}
	to := c.choose(s, without(on, from), holders, view)
	if to == nil || !slices.Contains(on, from) {
		return jsapi.CodePeerRemap
	}
	if c.place(s, to, view); s.Placement == s.Converged+1 {
		s.Undo = &meta.Undo{Servers: on, Placement: s.Config.Placement}
	}
	return 0
}

// CancelMove returns a stream to its last converged placement.
func (c *Catalog) CancelMove(s *meta.Stream) jsapi.Code {
	switch {
	case s.Placement == s.Converged:
		return jsapi.CodeStreamReconfigureNotInProgress
	case !c.canUndo(s):
		return jsapi.CodeStreamGeneralError
	}
	s.Config = s.Config.Clone()
	s.Config.Placement, s.Version = s.Undo.Placement, c.nextVersion(s)
	c.place(s, s.Undo.Servers, &meta.View{})
	return 0
}

func (c *Catalog) canUndo(s *meta.Stream) bool {
	return s.Undo != nil && len(s.Undo.Servers) <= s.Config.Replicas && len(filter(s.Undo.Servers, c.isMember)) == len(s.Undo.Servers)
}

// Replace gives a replica a new ID, unless it is the only one.
func (c *Catalog) Replace(s *meta.Stream, replica uint64) jsapi.Code {
	for i, r := range s.Replicas {
		if r.ID == replica && len(s.Replicas) > 1 {
			s.Replicas[i].ID = c.newReplicaID()
			s.Placement++
			return 0
		}
	}
	return jsapi.CodeClusterPeerNotMember
}

// Repairable reports whether some stream lacks a replica that an online server could take.
func (c *Catalog) Repairable(view *meta.View) bool {
	return slices.ContainsFunc(c.Streams, func(s *meta.Stream) bool { return len(c.substitutes(s, view)) > 0 })
}

func (c *Catalog) substitutes(s *meta.Stream, view *meta.View) []ident.Server {
	keep, barred := filter(serversOf(s.Replicas), c.isMember), serversOf(s.Former)
	if len(keep)+len(online(view, serversOf(s.Replicas, s.Former)...)) == 0 {
		empty := *s // no server is left that could send its data
		empty.Group = 0
		return online(view, c.fill(&empty, keep, barred, view)...)
	}
	if len(keep) == 0 {
		return online(view, c.fill(s, keep, barred, view)...)
	}
	for _, server := range c.Servers {
		if !c.fitsOnDisk(s, server.ID, view) {
			barred = append(barred, server.ID)
		}
	}
	return online(view, c.fillBy(s, keep, barred, view, func(id ident.Server) int64 { return c.excess(s, id, view) })...)
}

// repair replaces the replicas that are missing or on removed servers, but never leaves a stream without any.
func (c *Catalog) repair(s *meta.Stream, view *meta.View) {
	if to := slices.Concat(filter(serversOf(s.Replicas), c.isMember), c.substitutes(s, view)); len(to) > 0 {
		c.place(s, to, view)
	}
}

func (c *Catalog) repairAll(view *meta.View) {
	for _, s := range c.Sorted() {
		c.repair(s, view)
	}
}
