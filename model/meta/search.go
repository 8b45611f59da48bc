package meta

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"weir/model/jsapi"
	"weir/model/unicode15"
	"weir/spec/assert"
	"weir/spec/ident"
)

// tagExclude is the tag that excludes a server from placement, as in nats-server.
const tagExclude = "!jetstream"

// search selects servers for the replicas of a stream.
type search struct {
	planner   *planner
	config    *jsapi.StreamConfig
	view      *View
	clustered bool // whether placement rules and server capacity apply
	haMax     int  // max_ha_assets, or 0
	online    map[ident.Server]struct{}
	keep      []Replica    // replicas that stay
	skip      []Replica    // replicas on servers that must not be chosen
	only      ident.Server // if not 0, the only server considered
	tags      []string     // wanted besides those of the stream's placement
	why       refusal

	// group and bytes describe a stream that exists already. needsRoom rejects the servers on which it does not fit, which are otherwise
	// the last choice. needsDisk rejects only those on whose disk it does not fit.
	group                ident.Group
	bytes                int64
	needsRoom, needsDisk bool
}

// candidate is a server that qualifies for a replica.
type candidate struct {
	server  *Server
	offline bool
	load    Load
	order   int64 // reserved bytes of the storage

	// With the new replica it would be full or nearly full. misfit says that the stream has not fitted there before.
	full, nearlyFull, misfit bool
	// excess is the number of bytes by which it would exceed its storage limit. Only a search with needsDisk sets it.
	excess int64
}

// refusal collects the reasons why servers did not qualify.
type refusal struct {
	offline, excluded, storage, unique, assets, draining bool
	missing, forbidden                                   map[string]struct{} // tags
}

// text returns the error description, worded as in nats-server.
func (r *refusal) text() string {
	text := "no suitable peers for placement"
	for _, reason := range []struct {
		given bool
		text  string
	}{
		{r.offline, "peer offline"}, {r.excluded, "exclude tag set"}, {r.storage, "insufficient storage"},
		{r.unique, "server tag not unique"}, {r.assets, "miscellaneous issue"}, {r.draining, "server is draining"},
	} {
		if reason.given {
			text += ", " + reason.text
		}
	}
	return text + tagList(", tags not matched", r.missing) + tagList(", tags excluded", r.forbidden)
}

func tagList(title string, tags map[string]struct{}) string {
	if len(tags) == 0 {
		return ""
	}
	return title + " ['" + strings.Join(slices.Sorted(maps.Keys(tags)), "', '") + "']"
}

// newSearch prepares a search. keep are the replicas that stay, skip those whose servers can not be chosen.
func (pl *planner) newSearch(p *proposal, keep, skip []Replica) *search {
	s := &search{planner: pl, config: p.Config, view: &p.View, clustered: p.Limits.Clustered, keep: keep, skip: skip}
	s.haMax = p.Limits.MaxHAAssets
	if len(p.View.Online) > 0 {
		s.online = make(map[ident.Server]struct{}, len(p.View.Online))
		for _, id := range p.View.Online {
			s.online[id] = struct{}{}
		}
	}
	return s
}

// sizedFor makes the search consider the size of a stream.
func (s *search) sizedFor(stream *Stream) *search {
	s.group = stream.Group
	s.bytes = s.view.size(stream.Group)
	return s
}

// withRoomFor is like sizedFor, but accepts only servers on which the stream fits. It is for the placements that the catalog makes of its own
// accord, and can try again. A request must not be refused for this reason: sizes and rooms are estimates, and may be out of date.
func (s *search) withRoomFor(stream *Stream) *search {
	s.needsRoom = true
	return s.sizedFor(stream)
}

// withDiskFor is like sizedFor, but accepts only servers on whose disk the stream fits. It is for a replica that a stream lacks. A storage
// limit does not keep a replica from catching up, and the streams of a full cluster may already exceed that of an empty server.
func (s *search) withDiskFor(stream *Stream) *search {
	s.needsDisk = true
	return s.sizedFor(stream)
}

// isOnline reports whether the proposer reached the server.
func (s *search) isOnline(server ident.Server) bool {
	if s.online == nil {
		return true
	}
	_, ok := s.online[server]
	return ok
}

// choose returns the servers for a replica count: first the kept ones in their order, then new ones. It prefers online servers, then those
// with room, then those that were not evacuated, then those that are not nearly full, then those with the fewest replicas, then those with
// the fewest reserved bytes. It fails if too few qualify, or if too few are online for a quorum.
func (s *search) choose(replicas int) ([]ident.Server, *jsapi.Error) {
	wanted := replicas - len(s.keep)
	assert.True(wanted >= 0, "a search does not take replicas away", uint64(replicas))
	found := s.candidates()
	online := len(s.keep)
	for i := range found {
		if !found[i].offline {
			online++
		}
	}
	if len(found) < wanted || online < replicas/2+1 {
		if len(found) >= wanted {
			s.why.offline = true
		}
		return nil, jsapi.CodeClusterNoPeers.With(s.why.text())
	}
	servers := make([]ident.Server, 0, replicas)
	for _, r := range s.keep {
		servers = append(servers, r.Server)
	}
	for _, c := range found[:wanted] {
		servers = append(servers, c.server.ID)
	}
	return servers, nil
}

// candidates returns the servers that may get a replica, the best first.
func (s *search) candidates() []candidate {
	var found []candidate
	for _, server := range s.planner.roster {
		if s.only != 0 && server.ID != s.only || s.taken(server.ID) || !s.suits(server) {
			continue
		}
		// A successor takes what its predecessor had, or a rolling restart on empty disks would cost streams their replicas.
		if server.Drain == Draining && s.only == 0 {
			s.why.draining = true
			continue
		}
		limited := s.config.MaxBytes > 0 || server.capacity(s.config.Storage) == jsapi.NoCapacity
		if s.clustered && limited && !s.planner.fits(server.ID, s.config.Storage, s.config.MaxBytes) {
			s.why.storage = true
			continue
		}
		if s.atMaxHAAssets(server.ID) {
			continue
		}
		before := s.planner.expectedSpace(server.ID, s.config.Storage, s.view)
		after := before.plusStream(s.config, s.bytes)
		if s.needsRoom && after.full() {
			s.why.storage = true
			continue
		}
		var excess int64
		if s.needsDisk {
			if after.disk.free <= 0 {
				s.why.storage = true
				continue
			}
			excess = max(-after.limit.free, 0)
		}
		l := s.planner.load(server.ID)
		reserved := l.Store
		if s.config.Storage == jsapi.MemoryStorage {
			reserved = l.Memory
		}
		found = append(found, candidate{
			server: server, offline: !s.isOnline(server.ID), load: l, order: reserved, excess: excess,
			full: after.full(), nearlyFull: after.nearlyFull(), misfit: server.failedToHold(s.group, s.bytes, before.free()),
		})
	}
	slices.SortFunc(found, func(a, b candidate) int {
		return cmp.Or(rank(a.offline, b.offline), rank(a.full, b.full), rank(a.misfit, b.misfit),
			rank(a.server.Drain == Evacuated, b.server.Drain == Evacuated), rank(a.nearlyFull, b.nearlyFull), cmp.Compare(a.excess, b.excess),
			cmp.Compare(a.load.Replicas, b.load.Replicas), cmp.Compare(a.order, b.order),
			cmp.Compare(a.load.Preferred, b.load.Preferred), cmp.Compare(a.server.ID, b.server.ID))
	})
	return s.distinctTags(found)
}

// atMaxHAAssets reports whether the stream is replicated and a server may take no more such streams, and records the reason if so.
func (s *search) atMaxHAAssets(server ident.Server) bool {
	l := s.planner.loads[server]
	full := s.haMax > 0 && s.config.Replicas > 1 && l != nil && l.replicated >= s.haMax
	s.why.assets = s.why.assets || full
	return full
}

func rank(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

func (s *search) taken(server ident.Server) bool {
	_, kept := replicaOn(s.keep, server)
	_, skipped := replicaOn(s.skip, server)
	return kept || skipped
}

// suits reports whether the stream's placement allows a server, and records the reason if not.
func (s *search) suits(server *Server) bool {
	if !s.clustered {
		return true
	}
	cluster := s.view.Cluster
	tags := s.tags
	if p := s.config.Placement; p != nil {
		cluster = cmp.Or(p.Cluster, cluster)
		tags = append(slices.Clip(p.Tags), tags...)
	}
	if cluster != "" && server.Cluster != cluster {
		return false
	}
	if server.HasTag(tagExclude) {
		s.why.excluded = true
		return false
	}
	for _, tag := range tags {
		name, forbidden := strings.CutPrefix(tag, "!")
		if has := server.HasTag(name); has == !forbidden {
			continue
		}
		set := &s.why.missing
		if forbidden {
			set = &s.why.forbidden
		}
		if *set == nil {
			*set = make(map[string]struct{})
		}
		(*set)[name] = struct{}{}
		return false
	}
	return true
}

// HasTag compares tags as nats-server does, without regard to case and surrounding space.
func (s *Server) HasTag(tag string) bool {
	tag = unicode15.ToLower(strings.TrimSpace(tag))
	return slices.ContainsFunc(s.Tags, func(t string) bool { return unicode15.ToLower(strings.TrimSpace(t)) == tag })
}

// distinctTags enforces unique_tag. It drops the candidates that have no zone, or share it with a kept replica or a better candidate.
func (s *search) distinctTags(found []candidate) []candidate {
	prefix := s.planner.zonePrefix(s.config, s.view)
	if prefix == "" || !s.clustered {
		return found
	}
	used := make(map[string]bool)
	for _, r := range s.keep {
		used[s.planner.servers[r.Server].zone(prefix)] = true
	}
	return slices.DeleteFunc(found, func(c candidate) bool {
		zone := c.server.zone(prefix)
		if zone == "" || used[zone] {
			s.why.unique = true
			return true
		}
		used[zone] = true
		return false
	})
}
