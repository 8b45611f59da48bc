package subs

import (
	"bytes"
	"math"
	"slices"

	"weir/spec/assert"
)

// FanoutMax is the size of a slice, in subscriptions outside of groups that get a message: about two milliseconds of work.
const FanoutMax = 16384

const (
	// GroupsMax bounds the matches of a message that is handed out in one piece. Each may be a queue group, which costs twice as much as a
	// subscription.
	GroupsMax = FanoutMax / 2
	// groupsPerPart is about how many members of groups are sorted at a time if there are more.
	groupsPerPart = GroupsMax / 4
	// scatteredCost is what it counts then to sort one member, to serve one group, or to send to one link: all miss the processor's caches.
	scatteredCost = 6
	// selectedMax bounds the groups behind other servers' links that wait for one frame, which cannot name more.
	selectedMax = 1 << 16
)

// Fanout is a message that has not been handed to all of its subscriptions yet. It goes to the plain subscriptions first, then to the queue
// groups, and last to links and other servers. A link must send one copy for all that it takes, or its far end would hand the message to
// its plain subscriptions repeatedly. What Cross has put off in other tables follows.
type Fanout struct {
	// Untaken, if set, is called after the last slice if nothing has taken the message.
	Untaken func()

	table   *Table
	message Message
	// arrival selects the receivers of a message from another server; nil for other messages.
	arrival *arrival
	// depth is that of the call that brought the message, so that depthMax still ends cycles.
	depth int
	taken int
	bytes int // that it counts in a backlog
	// matched is set once the subscriptions have been listed. crossed is set if Cross has served those of the server itself.
	matched, crossed bool
	// rests are the unfinished parts of the message in other tables, in order.
	rests []*Fanout

	// left holds the matches that have yet to be looked at.
	left []*Sub
	// queued holds members of queue groups, in parts that have no group in common. salt decides on the parts.
	queued [][]*Sub
	salt   uint64
	// sorted holds the members that have been taken from the first part.
	sorted *Result
	// large holds groups with too many members for one slice, without those that have refused the message.
	large []Group
	// remotes are the plain interests of other servers. linked are the chosen members behind their links, which must travel in the same
	// frames. selected are the other chosen members there; they are sent many at a time, since each frame is matched again.
	remotes, linked, selected []*Sub
	upstream                  bool // as in Result
}

// RouteInParts is Route for a client's message, with a bounded fanout. If rest is not nil, the caller must finish it before routing the
// client's next message.
func (t *Table) RouteInParts(to []byte, m *Message) (taken int, rest *Fanout) {
	assert.True(t.depth == 0, "a client's message is not routed in answer to another", uint64(t.depth))
	if result := t.lookup(to, GroupsMax); result != nil {
		return t.handInParts(result, to, m)
	}
	rest = t.keep(to, m)
	if !rest.Continue() {
		return rest.taken, nil
	}
	return rest.taken, rest
}

// handInParts is hand for a message that is published in this table. rest is what Cross has put off, or nil.
func (t *Table) handInParts(result *Result, to []byte, m *Message) (taken int, rest *Fanout) {
	base := m.allowRests(t)
	if taken = t.hand(result, to, m); len(t.rests) > base {
		rest = &Fanout{table: t, matched: true, taken: taken, rests: t.rests.take(base)}
	}
	return taken, rest
}

// keep copies a message for later.
func (t *Table) keep(to []byte, m *Message) *Fanout {
	f := &Fanout{table: t, message: *m, depth: t.depth}
	kept := &f.message
	kept.deferred, kept.root = nil, nil
	kept.To, kept.Subject, kept.Reply = bytes.Clone(to), bytes.Clone(m.Subject), bytes.Clone(m.Reply)
	kept.Header, kept.Payload = bytes.Clone(m.Header), bytes.Clone(m.Payload)
	kept.Origin, kept.Groups = bytes.Clone(m.Origin), bytes.Clone(m.Groups)
	return f
}

// match lists the subscriptions. It only copies pointers: looking at the subscriptions costs far more, and is left to the slices.
func (f *Fanout) match() {
	t := f.table
	f.matched = true
	f.left, _ = t.subs.MatchScope(f.message.To, nil, math.MaxInt)
	f.queued, f.salt, f.sorted = make([][]*Sub, len(f.left)/groupsPerPart+1), t.random.Uint64()|1, &Result{}
}

// Continue does the next slice, without the subscriptions that have ended since, and reports whether there are more.
func (f *Fanout) Continue() (more bool) {
	switch {
	case !f.matched:
		f.match()
		f.continueHere()
	case f.unfinishedHere():
		f.continueHere()
	case len(f.rests) > 0:
		f.continueRest()
	default:
		return false
	}
	more = f.unfinishedHere() || len(f.rests) > 0
	if !more && f.taken == 0 && f.Untaken != nil {
		f.Untaken()
	}
	return more
}

func (f *Fanout) hasGroups() bool      { return len(f.queued)+len(f.large) > 0 }
func (f *Fanout) unfinishedHere() bool { return f.hasGroups() || f.message.deferred != nil }

// continueHere does a slice of the work in the message's own table.
func (f *Fanout) continueHere() {
	t, m := f.table, &f.message
	t.depth = f.depth + 1
	base := m.allowRests(t)
	budget := FanoutMax - f.continuePlain()
	for len(f.left) == 0 && f.hasGroups() && budget > 0 {
		budget -= scatteredCost * f.continueGroups()
	}
	if !f.hasGroups() {
		f.forward(f.remotes, append(f.linked, f.selected...))
		f.remotes, f.linked, f.selected = nil, nil, nil
	}
	for ; !f.hasGroups() && m.deferred != nil && budget > 0; budget -= scatteredCost {
		m.finish(m.deferred.next)
	}
	t.depth = 0
	t.work += uint64(FanoutMax - budget)
	f.rests = append(f.rests, t.rests.take(base)...)
}

// continuePlain serves the plain subscriptions among the next matches and sorts the others. It returns how many it looked at.
func (f *Fanout) continuePlain() (looked int) {
	t, m := f.table, &f.message
	// Receivers that pass the message on to other accounts add to the work.
	for end := t.work + FanoutMax; looked < len(f.left) && t.work+uint64(looked) < end; looked++ {
		switch s := f.left[looked]; {
		case s.gone() || f.crossed && s.ofServer() || f.arrival != nil && !f.arrival.reaches(s):
		case s.Queue != "":
			part := &f.queued[saltedHash(s.Queue, f.salt)%uint64(len(f.queued))]
			*part = append(*part, s)
		case s.remote != nil:
			f.remotes = append(f.remotes, s)
		default:
			f.upstream = f.upstream || s.Upstream
			if !(s.Home && m.SkipHome) && m.receiver(s).Deliver(s, m) {
				f.taken++
			}
		}
	}
	f.left = f.left[looked:]
	return looked
}

// gone reports whether the subscription has ended.
func (s *Sub) gone() bool { return s.table == nil || s.Holder != nil && s.Holder.ended }

// continueGroups sorts the next members of the first part, or else serves its groups. It returns how many of either.
func (f *Fanout) continueGroups() int {
	if len(f.large) > 0 {
		return f.continueLarge()
	}
	if now := f.queued[0][:min(groupsPerPart, len(f.queued[0]))]; len(now) > 0 {
		f.queued[0] = f.queued[0][len(now):]
		f.sorted.add(slices.DeleteFunc(now, (*Sub).gone))
		return len(now)
	}
	groups := len(f.sorted.Groups)
	for i := range f.sorted.Groups {
		if g := &f.sorted.Groups[i]; len(g.Members)+len(g.Links) > groupsPerPart {
			f.large, *g = append(f.large, *g), Group{}
		} else {
			f.handToGroup(g)
		}
	}
	f.sorted.set(nil)
	f.queued = f.queued[1:]
	return groups
}

// continueLarge offers the message to some members of the first large group, in the order of preference of routeToQueue. It returns to how
// many.
func (f *Fanout) continueLarge() int {
	g := &f.large[0]
	some := Group{Name: g.Name}
	switch {
	case len(g.Members) > 0:
		some.Members = f.draw(&g.Members)
	case len(g.Remotes) > 0:
		some.Remotes, g.Remotes = slices.DeleteFunc(g.Remotes, (*Sub).gone), nil
	default:
		some.Links = f.draw(&g.Links)
	}
	if f.handToGroup(&some) || len(g.Members)+len(g.Remotes)+len(g.Links) == 0 {
		f.large = f.large[1:]
	}
	return len(some.Members) + len(some.Remotes) + len(some.Links)
}

// draw removes up to groupsPerPart random members from a list, and returns them.
func (f *Fanout) draw(members *[]*Sub) []*Sub {
	all := *members
	n := min(len(all), groupsPerPart)
	for i := range n {
		j := i + int(f.table.random.Uint64()%uint64(len(all)-i))
		all[i], all[j] = all[j], all[i]
	}
	*members = all[n:]
	return all[:n]
}

// handToGroup reports whether a member of the group has taken the message, or one at another server has been chosen.
func (f *Fanout) handToGroup(g *Group) (served bool) {
	t, m := f.table, &f.message
	base := len(t.mesh.selected)
	f.sorted.upstream = f.upstream
	if f.arrival == nil && t.routeToQueue(f.sorted, g, m) || f.arrival != nil && t.routeToLocalQueue(g, m) {
		f.taken++
		return true
	}
	served = len(t.mesh.selected) > base
	for _, s := range t.mesh.selected[base:] {
		if s.Origin != "" && len(f.linked) < selectedMax {
			f.linked = append(f.linked, s)
		} else {
			f.selected = append(f.selected, s)
		}
	}
	clear(t.mesh.selected[base:])
	if t.mesh.selected = t.mesh.selected[:base]; len(f.selected) >= FanoutMax {
		f.forward(nil, f.selected)
		f.selected = nil
	}
	return served
}

// forward sends the message to other servers, for their plain interests and members of groups.
func (f *Fanout) forward(plain, members []*Sub) {
	t := f.table
	result, base := t.spare(), len(t.mesh.selected)
	result.set(slices.DeleteFunc(plain, (*Sub).gone))
	t.mesh.selected = append(t.mesh.selected, members...)
	f.taken += t.forward(result, base, f.message.To, &f.message)
}

// saltedHash hashes a name so that clients, which do not know the odd number salt, cannot choose names that collide.
func saltedHash(name string, salt uint64) uint64 {
	h := salt
	for i := range len(name) {
		h = (h ^ h>>32 ^ uint64(name[i])) * salt
	}
	return h >> 32
}
