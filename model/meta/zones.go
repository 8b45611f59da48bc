package meta

import (
	"slices"
	"strings"

	"weir/model/jsapi"
	"weir/model/rules"
	"weir/spec/ident"
)

// A server's zone is its first tag that begins with View.UniqueTag. A new replica goes only to a zone in which its stream has no other. But
// replicas that are older than the option, or than the tags of their servers, can share a zone. Servers without such a tag count as one
// zone, as nothing says that they fail independently.

// zonePrefix returns the prefix of the tags in which the servers of a stream must differ, or "" if there is no such rule. A stream whose
// placement itself names such a tag is exempt, unless the placement leaves it a zone for each of several replicas.
func (pl *planner) zonePrefix(config *jsapi.StreamConfig, view *View) string {
	namesZone := func(tag string) bool { return strings.HasPrefix(strings.TrimPrefix(tag, "!"), view.UniqueTag) }
	if view.UniqueTag == "" || config.Placement == nil || !slices.ContainsFunc(config.Placement.Tags, namesZone) {
		return view.UniqueTag
	}
	if pl.version.Has(rules.ExclusionKeepsZones) && config.Replicas > 1 && pl.allowedZones(config, view) >= config.Replicas {
		return view.UniqueTag
	}
	return ""
}

// allowedZones counts the zones with a member that a stream's placement allows, and that is not being drained.
func (pl *planner) allowedZones(config *jsapi.StreamConfig, view *View) int {
	s := search{config: config, view: view, clustered: true}
	zones := make(map[string]bool)
	for _, server := range pl.roster {
		if zone := server.zone(view.UniqueTag); zone != "" && server.Drain != Draining && s.suits(server) {
			zones[zone] = true
		}
	}
	return len(zones)
}

// zone returns the server's first tag with the prefix, or "".
func (s *Server) zone(prefix string) string {
	for _, tag := range s.Tags {
		if strings.HasPrefix(tag, prefix) {
			return tag
		}
	}
	return ""
}

// Zone returns the first tag of a server that begins with uniqueTag, or "" if it has none or has never registered.
func (m *Machine) Zone(id ident.Server, uniqueTag string) string {
	if s := m.Server(id); s != nil {
		return s.zone(uniqueTag)
	}
	return ""
}

// replicasInZoneOf counts the replicas that a stream has on the members in a server's zone. It returns 0 if zones do not apply.
func (pl *planner) replicasInZoneOf(s *Stream, server ident.Server, view *View) (n int) {
	prefix := pl.zonePrefix(s.Config, view)
	if prefix == "" {
		return 0
	}
	zone := pl.servers[server].zone(prefix)
	for _, r := range s.Replicas {
		if other := pl.servers[r.Server]; !other.Removed && other.zone(prefix) == zone {
			n++
		}
	}
	return n
}

// CriticalZone returns a zone that has several replicas of a stream, and without which the stream has no majority. replicas is their number,
// or 0 if there is no such zone. The zone of the servers without a tag is "".
func (m *Machine) CriticalZone(s *Stream, view *View) (zone string, replicas int) {
	for _, r := range s.Replicas {
		n := m.planner.replicasInZoneOf(s, r.Server, view)
		if n > 1 && 2*n >= len(s.Replicas) {
			return m.planner.servers[r.Server].zone(view.UniqueTag), n
		}
	}
	return "", 0
}
