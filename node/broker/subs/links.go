package subs

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"weir/spec/assert"
	"weir/spec/ident"
)

// LoopPrefix begins the subjects by which servers detect a loop of leaf connections: each announces one, and it must not come back.
const LoopPrefix = "$LDS."

// SpokeGroupPrefix begins the name under which a spoke cluster announces HomeGroup to its hub. Any other member of that group would
// take messages away from the spoke's streams. The prefix is a whole token, so that the permissions of nats-server can deny it.
const SpokeGroupPrefix = "_weir_."

// Link is a leaf connection as a table sees it. Subscriptions with Sub.Link stand for the interest at its far end, and the table
// announces the interest of this side to it.
//
// A hub announces the interest of its whole cluster. A spoke announces only that of its own server, because every server of a spoke
// cluster has its own link and receives its own copy of a message. That does not work for Home subscriptions, which exist on every
// server and would each store a copy. A clustered spoke therefore announces them in HomeGroup, so the hub picks exactly one server. To
// keep messages in order, only the primary server announces them: the one with the lowest ID among those linked to that hub. If two
// servers both take themselves for primary, order suffers but nothing is duplicated.
type Link struct {
	Conn ident.Conn
	// Origin identifies the system at the far end; it is not empty. Interest and messages never return to their origin.
	Origin string
	// Up is set if the far end is the hub.
	Up bool
	// Isolated withholds the interest of other links.
	Isolated bool
	// Self is the ID of this server.
	Self ident.Server
	// Announce is called when the far end needs to know a new number of subscriptions. It must not change any table.
	Announce func(pattern, queue string, count uint64)

	primary bool
	// untold is the number of entries at the start of outline.known that Tell has yet to announce.
	untold int
}

// outline counts the subscriptions to each pattern for links. It is only maintained once Outline has been called.
type outline struct {
	kept, clustered bool
	known           []outlined
	at              map[interestKey]int
	// byOrigin counts the subscriptions that came over links, to this server or another one.
	byOrigin map[originKey]uint64
	// uplinks counts the interests that other servers have learned from hubs, which shows which of them are linked.
	uplinks map[uplink]int
	links   []*Link
	// advertised counts the patterns given to Advertise. It is always maintained.
	advertised map[string]int
	// loopToken is empty until LoopSubject is called.
	loopToken string
}

// uplink is the link of another server to a hub.
type uplink struct {
	server ident.Server
	hub    string
}

// outlined counts the subscriptions to one pattern and queue group: all for spokes, own for hubs.
type outlined struct {
	interestKey
	all, own tally
}

// tally counts subscriptions, and those among them that came over links.
type tally struct{ total, linked uint64 }

func (t *tally) add(by int, linked bool) {
	if t.total += uint64(by); linked {
		t.linked += uint64(by)
	}
}

// Outline starts counting interest for links. Link calls it if necessary, at a cost proportional to the size of the table. In a cluster
// it must follow Join.
func (t *Table) Outline() {
	o := &t.outline
	if o.kept {
		return
	}
	o.kept, o.clustered = true, t.mesh.Mesh != nil
	o.at, o.byOrigin, o.uplinks = map[interestKey]int{}, map[originKey]uint64{}, map[uplink]int{}
	for _, s := range t.subs.All() {
		o.change(s, s.weight())
	}
	for _, pattern := range slices.Sorted(maps.Keys(o.advertised)) {
		o.changeHome(pattern, o.advertised[pattern])
	}
}

// Advertise announces a valid pattern to links as if it had a Home subscription (by = 1), or withdraws it (by = -1).
func (t *Table) Advertise(pattern string, by int) {
	o := &t.outline
	if o.advertised == nil {
		o.advertised = map[string]int{}
	}
	if o.advertised[pattern] += by; o.advertised[pattern] == 0 {
		delete(o.advertised, pattern)
	}
	if o.kept {
		o.changeHome(pattern, by)
	}
}

// Link starts announcing changes of interest to l. Tell announces the existing interest.
func (t *Table) Link(l *Link) {
	assert.True(l.Origin != "", "a link has an origin")
	t.Outline()
	l.untold, l.primary = len(t.outline.known), t.outline.isPrimary(l)
	t.outline.links = append(t.outline.links, l)
}

// LoopSubject returns the loop detection subject of this account on the given server. It is random, because a client at the far end
// that subscribed to it would close the link.
func (t *Table) LoopSubject(server string) string {
	if t.outline.loopToken == "" {
		t.outline.loopToken = fmt.Sprintf("%016x", t.random.Uint64())
	}
	return LoopPrefix + server + t.outline.loopToken
}

// Unlink stops announcing to l.
func (t *Table) Unlink(l *Link) {
	t.outline.links = slices.DeleteFunc(t.outline.links, func(o *Link) bool { return o == l })
}

// Links returns the links of the table. The slice is valid until one is added or removed.
func (t *Table) Links() []*Link { return t.outline.links }

// Tell announces up to n of the interests that existed before the link, and reports whether there are more.
func (t *Table) Tell(l *Link, n int) (more bool) {
	o := &t.outline
	l.untold = min(l.untold, len(o.known))
	for ; n > 0 && l.untold > 0; n-- {
		l.untold-- // from the end, because forget moves the last entry
		k := &o.known[l.untold]
		if count := l.sees(k, o.byOrigin[originKey{k.interestKey, l.Origin}]); count > 0 {
			l.Announce(k.pattern, k.queue, count)
		}
	}
	return l.untold > 0
}

// sees returns the count to announce for k, of whose subscriptions theirs came from the link's own origin.
func (l *Link) sees(k *outlined, theirs uint64) uint64 {
	if k.queue == HomeGroup {
		return one(l.primary && k.own.total > 0)
	}
	t := k.all
	if l.Up && !strings.HasPrefix(k.pattern, LoopPrefix) { // loop detection has to pass from hub to hub, too
		t, theirs = k.own, 0
	}
	if l.Isolated {
		theirs = t.linked
	}
	if k.queue == "" {
		return one(t.total > theirs)
	}
	return t.total - theirs
}

// change adds to the count of a subscription, and announces the effect.
func (o *outline) change(s *Sub, by int) {
	switch {
	case !o.kept || s.Unannounced:
	case s.Origin == "" && strings.HasPrefix(s.Pattern, LoopPrefix): // a client or a stream must not fake a loop
	case s.Queue == HubGroup:
		o.changeUplink(uplink{s.remote.peer, s.Origin}, by)
	case s.Queue == HomeGroup || s.Home && !s.Link && s.Queue == "":
		o.changeHome(s.Pattern, by)
	default:
		o.count(originKey{interestKey{s.Pattern, s.Queue}, s.Origin}, by, s.remote == nil && !(s.Link && s.Upstream))
	}
}

func (o *outline) changeHome(pattern string, by int) {
	o.count(originKey{interestKey: interestKey{pattern, ""}}, by, !o.clustered)
	if o.clustered {
		o.count(originKey{interestKey: interestKey{pattern, HomeGroup}}, by, true)
	}
}

// count adds to an entry. own is set if hubs learn of the subscriptions.
func (o *outline) count(key originKey, by int, own bool) {
	at, known := o.at[key.interestKey]
	if !known {
		assert.True(by > 0, "a subscription that ends was counted")
		at = len(o.known)
		o.known = append(o.known, outlined{interestKey: key.interestKey})
		o.at[key.interestKey] = at
	}
	k, before := &o.known[at], o.known[at]
	if k.all.add(by, key.origin != ""); own {
		k.own.add(by, key.origin != "")
	}
	assert.True(k.own.total <= k.all.total, "subscriptions of this server <= all", k.own.total, k.all.total)
	for _, l := range o.links {
		theirs := o.byOrigin[originKey{key.interestKey, l.Origin}]
		was := l.sees(&before, theirs)
		if l.Origin == key.origin {
			theirs += uint64(by)
		}
		if is := l.sees(k, theirs); is != was {
			l.Announce(key.pattern, key.queue, is)
		}
	}
	if key.origin != "" {
		if o.byOrigin[key] += uint64(by); o.byOrigin[key] == 0 {
			delete(o.byOrigin, key)
		}
	}
	if k.all.total == 0 {
		o.forget(at)
	}
}

func (o *outline) forget(at int) {
	last := len(o.known) - 1
	delete(o.at, o.known[at].interestKey)
	if at != last {
		o.known[at] = o.known[last]
		o.at[o.known[at].interestKey] = at
	}
	o.known[last] = outlined{}
	o.known = o.known[:last]
}

// changeUplink counts what another server has learned from a hub, and moves the primary role when its link comes or goes.
func (o *outline) changeUplink(u uplink, by int) {
	before := len(o.uplinks)
	if o.uplinks[u] += by; o.uplinks[u] == 0 {
		delete(o.uplinks, u)
	}
	if len(o.uplinks) == before {
		return
	}
	for _, l := range o.links {
		if l.primary == o.isPrimary(l) {
			continue
		}
		l.primary = !l.primary
		for i := range o.known {
			if k := &o.known[i]; k.queue == HomeGroup {
				l.Announce(k.pattern, k.queue, one(l.primary))
			}
		}
	}
}

func (o *outline) isPrimary(l *Link) bool {
	for u := range o.uplinks { // order-free: any one decides
		if u.hub == l.Origin && u.server < l.Self {
			return false
		}
	}
	return l.Up
}

// Hubs returns the number of hubs that a server of the cluster, this one or another, is linked to.
func (t *Table) Hubs(server ident.Server) (n int) {
	for i, l := range t.outline.links {
		sameHub := func(o *Link) bool { return o.Up && o.Origin == l.Origin }
		if l.Self == server && slices.IndexFunc(t.outline.links, sameHub) == i {
			n++
		}
	}
	for u := range t.outline.uplinks { // order-free: a count
		if u.server == server {
			n++
		}
	}
	return n
}

// SetMembers changes the number of queue members that a link's subscription stands for, without a gap in interest.
func (t *Table) SetMembers(s *Sub, members uint32) {
	lag, before := s.lag, s.weight()
	t.mesh.change(s, 0, KeepsUp) // lag is counted by weight
	s.Members = members
	t.mesh.change(s, s.weight()-before, lag)
	t.outline.change(s, s.weight()-before)
}

// weight returns the number of subscriptions that s stands for.
func (s *Sub) weight() int {
	switch {
	case s.Queue == "":
		return 1
	case s.remote != nil:
		return int(min(s.remote.count, WeightMax))
	default:
		return max(int(min(s.Members, WeightMax)), 1)
	}
}

// WeightMax bounds the number of queue members that one interest stands for.
const WeightMax = 1 << 29
