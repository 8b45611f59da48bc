package subs

import (
	"cmp"
	"maps"
	"slices"
)

// HubGroup is the queue group in which a spoke server announces the plain interest of its hubs to its cluster. A server uses it as a
// detour for its own messages, such as JetStream responses, while its own link is down or has not brought that interest yet. No client
// can name the group.
const HubGroup = " hub"

// routeToQueue delivers m to one member of a group and reports whether that was done here. Otherwise it may select another server,
// which forward then sends to. Local clients come first, then clients of the cluster, then members behind links.
func (t *Table) routeToQueue(result *Result, g *Group, m *Message) bool {
	switch {
	case g.Name == HubGroup:
		if m.From == 0 && !m.Routed && !m.Own && !result.upstream {
			// Always the same server, so that the messages stay in order.
			t.mesh.selected = append(t.mesh.selected, slices.MinFunc(g.Remotes, func(a, b *Sub) int { return cmp.Compare(a.remote.peer, b.remote.peer) }))
		}
	case g.Name == HomeGroup:
		if !m.SkipHome {
			if t.relayHome(g.Remotes, m) {
				return true
			}
			t.mesh.selected = append(t.mesh.selected, t.choose(g.Remotes))
		}
	case !m.Names(g.Name):
	case t.routeToGroup(g.Members, m):
		return true
	case len(g.Remotes) > 0 && !m.Near:
		t.mesh.selected = append(t.mesh.selected, t.choose(g.Remotes))
	default:
		return t.routeToLinks(g.Links, m, false)
	}
	return false
}

// relayHome passes m to Relay if all servers agree that one stream is its only Home receiver. Choosing a server for each message would let
// messages overtake each other when the leader changes. The relay does not continue traces.
func (t *Table) relayHome(remotes []*Sub, m *Message) bool {
	stream := remotes[0].remote.stream
	differs := func(s *Sub) bool { return s.remote.stream != stream }
	return stream != 0 && t.Relay != nil && m.Trace == nil && !slices.ContainsFunc(remotes, differs) && t.Relay(stream, m)
}

// routeToLinks is routeToQueue for the members behind links, each of which is equally likely. forwarded is set for a message from
// another server, which has chosen a spoke of this one.
func (t *Table) routeToLinks(links []*Sub, m *Message, forwarded bool) bool {
	weight := func(s *Sub) uint64 {
		if s.gone() || s.Origin == string(m.Origin) || s.remote != nil && (forwarded || m.Near) || s.Upstream && forwarded {
			return 0
		}
		return uint64(s.weight())
	}
	t.work += uint64(len(links))
	total, start := uint64(0), 0
	for _, s := range links {
		total += weight(s)
	}
	if total == 0 {
		return false
	}
	for left := t.random.Uint64() % total; left >= weight(links[start]); start++ {
		left -= weight(links[start])
	}
	for i := range links { // a link may refuse the subject
		switch s := links[(start+i)%len(links)]; {
		case weight(s) == 0:
		case s.remote != nil:
			t.mesh.selected = append(t.mesh.selected, s)
			return false
		case m.receiver(s).Deliver(s, m):
			return true
		}
	}
	return false
}

// reserveMin is the number of queue groups at which a result stops growing gradually.
const reserveMin = 2048

// reserve makes room for n more groups of one member each. Growing to that size would cost several times as much as the deliveries.
func (r *Result) reserve(n int) {
	used := len(r.Groups)
	if used+n <= cap(r.Groups) {
		return
	}
	r.Groups = slices.Grow(r.Groups, n)
	spare, members := r.Groups[used:used+n], make([]*Sub, n)
	for i := range spare {
		spare[i].Members = members[i : i : i+1]
	}
	named := make(map[string]int, used+n)
	maps.Copy(named, r.named)
	r.named = named
}
