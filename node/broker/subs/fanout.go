package subs

import (
	"bytes"
	"math"
	"slices"

	"weir/model/cost"
	"weir/spec/assert"
)

// FanoutMax is the size of a slice, in subscriptions outside of groups that get a message.
const FanoutMax = int(2 * cost.Slice / cost.Match)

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

	router  *router
	message Message
	// arrival selects the receivers of a message from another server; nil for other messages.
	arrival *arrival
	// depth is that of the call that brought the message, so that depthMax still ends cycles.
	depth int
	taken int
	bytes int // that it counts in a backlog
	// then are the callbacks of AfterBacklog.
	then []func()
	// matched is set once the subscriptions have been listed. crossed is set if Cross has served those of the server itself.
	matched, crossed bool
	// waits counts the slices that it has spent on sorting its matches into the cache. Meanwhile, left has the matches from before the first
	// of them, and inserts is the number of subscriptions that had been made by then.
	waits   int
	inserts uint64
	// remainders are the unfinished parts of the message in other tables, in order.
	remainders []*Fanout

	// left holds the matches that have yet to be looked at.
	left []*Sub
	// queued holds members of queue groups, in parts that have no group in common. salt decides on the parts.
	queued [][]*Sub
	salt   uint64
	// sorted holds the members that have been taken from the first part.
	sorted *Result
	// cached holds the groups of a cached result that have yet to be served. They must not be modified. Until the last one has been served,
	// source is that result, and counts this Fanout among its readers.
	cached []Group
	source *Result
	// large holds groups with too many members for one slice, without those that have refused the message.
	large []Group
	// remotes are the plain interests of other servers. linked are the chosen members behind their links, which must travel in the same
	// frames. selected are the other chosen members there; they are sent many at a time, since each frame is matched again.
	remotes, linked, selected []*Sub
	upstream                  bool // as in Result
}

// RouteInParts is Route for a client's message, with a bounded fanout. If remainder is not nil, the caller must finish it before routing the
// client's next message.
func (r *router) RouteInParts(to []byte, m *Message) (taken int, remainder *Fanout) {
	assert.True(r.index.depth == 0, "a client's message is not routed in answer to another", uint64(r.index.depth))
	if result := r.index.lookup(to, GroupsMax); result != nil {
		return r.deliverInParts(result, to, m)
	}
	remainder = r.keep(to, m)
	if !remainder.Continue() {
		return remainder.taken, nil
	}
	return remainder.taken, remainder
}

// deliverInParts is deliver for a message that is published in this table. remainder is what Cross has put off, or nil.
func (r *router) deliverInParts(result *Result, to []byte, m *Message) (taken int, remainder *Fanout) {
	base := m.allowRemainders(r)
	taken = r.deliver(result, to, m)
	if len(r.remainders) > base {
		remainder = &Fanout{router: r, matched: true, taken: taken, remainders: r.remainders.take(base)}
	}
	return taken, remainder
}

// keep copies a message for later.
func (r *router) keep(to []byte, m *Message) *Fanout {
	f := &Fanout{router: r, message: *m, depth: r.index.depth}
	kept := &f.message
	kept.deferred, kept.root, kept.matches = nil, nil, nil
	kept.To, kept.Subject, kept.Reply = bytes.Clone(to), bytes.Clone(m.Subject), bytes.Clone(m.Reply)
	kept.Header, kept.Payload = bytes.Clone(m.Header), bytes.Clone(m.Payload)
	kept.replacedReply = bytes.Clone(m.replacedReply)
	kept.Origin, kept.Groups = bytes.Clone(m.Origin), bytes.Clone(m.Groups)
	return f
}

// match lists the subscriptions. It only copies pointers: looking at the subscriptions costs far more, and is left to the slices. It reports
// whether the matches were cached, so that not even the members of groups had to be listed. While the cache sorts the matches, it leaves
// matched unset, and has to be called again in the next slice.
func (f *Fanout) match() (cached bool) {
	r := f.router
	found, _ := r.index.subs.Find(f.message.To, math.MaxInt)
	var result *Result
	// The cache would also have the subscriptions that were made after the message.
	overtaken := f.waits > 0 && f.inserts != r.index.stats.Inserts
	if found.Len() > cachedResultMax && !overtaken {
		var sorting bool
		result, sorting = r.index.largeResult(f.message.To, found)
		// Sorting the matches for this message alone would cost more than finishing the result. The bound is for a result that keeps being
		// forgotten before it is complete.
		if sorting && f.waits*GroupsMax < found.Len() {
			if f.waits++; f.waits == 1 {
				f.left, f.inserts = r.index.subs.AppendFound(nil, found, math.MaxInt), r.index.stats.Inserts
			}
			return false
		}
	}

	f.matched = true
	f.sorted = &Result{spans: f.message.isDelivery()}
	// Merging the cached groups of several accounts could take too long for one slice.
	if result != nil && !(result.marked && f.sorted.spans) {
		f.left, f.cached = slices.Concat(result.Plain, result.Remotes), result.Groups
		if len(f.cached) > 0 {
			f.source = result
			result.readers++
		}
		return true
	}
	if f.waits == 0 {
		f.left = r.index.subs.AppendFound(nil, found, math.MaxInt)
	}
	f.queued = make([][]*Sub, len(f.left)/groupsPerPart+1)
	f.salt = r.random.Uint64() | 1
	return false
}

// Continue does the next slice, without the subscriptions that have ended since, and reports whether there are more.
func (f *Fanout) Continue() (more bool) {
	switch {
	case !f.matched:
		f.match()
		if !f.matched {
			return true
		}
		f.continueHere()
	case f.unfinishedHere():
		f.continueHere()
	case len(f.remainders) > 0:
		f.continueRemainder()
	default:
		return false
	}
	more = f.unfinishedHere() || len(f.remainders) > 0
	if !more && f.taken == 0 && f.Untaken != nil {
		f.Untaken()
	}
	return more
}

func (f *Fanout) hasGroups() bool { return len(f.queued)+len(f.cached)+len(f.large) > 0 }

func (f *Fanout) unfinishedHere() bool {
	return len(f.left) > 0 || f.hasGroups() || f.message.deferred != nil
}

// continueHere does a slice of the work in the message's own table.
func (f *Fanout) continueHere() {
	r, m := f.router, &f.message
	r.index.depth = f.depth + 1
	base := m.allowRemainders(r)
	budget := FanoutMax - f.continuePlain()
	for len(f.left) == 0 && f.hasGroups() && budget > 0 {
		budget -= scatteredCost * f.continueGroups()
	}
	served := len(f.left) == 0 && !f.hasGroups()
	if served {
		f.forward(f.remotes, append(f.linked, f.selected...))
		f.remotes, f.linked, f.selected = nil, nil, nil
	}
	for ; served && m.deferred != nil && budget > 0; budget -= scatteredCost {
		m.finish(m.deferred.next)
	}
	r.index.depth = 0
	r.work += uint64(FanoutMax - budget)
	f.remainders = append(f.remainders, r.remainders.take(base)...)
}

// continuePlain serves the plain subscriptions among the next matches and sorts the others. It returns how many it looked at.
func (f *Fanout) continuePlain() (looked int) {
	r, m := f.router, &f.message
	// Receivers that pass the message on to other accounts add to the work.
	for end := r.Work() + uint64(FanoutMax); looked < len(f.left) && r.Work()+uint64(looked) < end; looked++ {
		switch s := f.left[looked]; {
		case s.gone() || f.crossed && s.ofServer() || f.arrival != nil && !f.arrival.reaches(s):
		case s.Queue != "":
			part := &f.queued[saltedHash(NameFor(m, s.Queue), f.salt)%uint64(len(f.queued))]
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

// continueGroups sorts the next members of the first part, or else serves its groups. It returns how many of either.
func (f *Fanout) continueGroups() int {
	if len(f.large) > 0 {
		return f.continueLarge()
	}
	if len(f.cached) > 0 {
		return f.continueCached()
	}
	if now := f.queued[0][:min(groupsPerPart, len(f.queued[0]))]; len(now) > 0 {
		f.queued[0] = f.queued[0][len(now):]
		f.sorted.add(slices.DeleteFunc(now, (*Sub).gone))
		return len(now)
	}
	groups := len(f.sorted.Groups)
	for i := range f.sorted.Groups {
		if g := &f.sorted.Groups[i]; g.isLarge() {
			f.beginLarge(g)
			*g = Group{}
		} else {
			f.deliverToGroup(g)
		}
	}
	f.sorted.set(nil)
	f.queued = f.queued[1:]
	return groups
}

// isLarge reports whether a group has too many members to offer a message to all of them in one slice.
func (g *Group) isLarge() bool { return len(g.Members)+len(g.Links) > groupsPerPart }

// continueCached serves the next group of a cached result. It returns about how many members it has looked at.
func (f *Fanout) continueCached() int {
	g, before := f.cached[0], f.router.work
	f.cached = f.cached[1:]
	if slices.ContainsFunc(g.Remotes, (*Sub).gone) {
		g.Remotes = slices.DeleteFunc(slices.Clone(g.Remotes), (*Sub).gone)
	}
	switch {
	case f.arrival != nil && !f.arrival.names(g.Name):
	case g.isLarge():
		f.beginLarge(&g)
	case len(g.Members)+len(g.Links)+len(g.Remotes) > 0:
		f.deliverToGroup(&g)
	}
	if len(f.cached) == 0 {
		f.source.readers--
		f.source = nil
	}
	return 1 + int(f.router.work-before)
}

// beginLarge chooses the server for a large group. If that is this one, it offers the message to one member, and leaves the others to
// continueLarge. It does not modify the group.
func (f *Fanout) beginLarge(g *Group) {
	if f.arrival == nil {
		if s := f.router.drawRemote(g, &f.message); s != nil {
			f.deliverToGroup(&Group{Name: g.Name, Remotes: []*Sub{s}})
			return
		}
	}

	// The first member nearly always takes the message, and then the lists need not be copied.
	others := g.Members
	if len(g.Members) > 0 {
		at := int(f.router.random.Uint64() % uint64(len(g.Members)))
		if f.deliverToGroup(&Group{Name: g.Name, Members: g.Members[at : at+1]}) {
			return
		}
		others = slices.Concat(g.Members[:at], g.Members[at+1:])
	}
	f.large = append(f.large, Group{Name: g.Name, Members: others, Links: slices.Clone(g.Links), Remotes: slices.Clone(g.Remotes)})
}

// continueLarge offers the message to some members of the first large group, local ones first and those behind links last. It returns to
// how many.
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
	if f.deliverToGroup(&some) || len(g.Members)+len(g.Remotes)+len(g.Links) == 0 {
		f.large = f.large[1:]
	}
	return len(some.Members) + len(some.Remotes) + len(some.Links)
}

// draw removes up to groupsPerPart random members from a list, and returns them.
func (f *Fanout) draw(members *[]*Sub) []*Sub {
	all := *members
	n := min(len(all), groupsPerPart)
	for i := range n {
		j := i + int(f.router.random.Uint64()%uint64(len(all)-i))
		all[i], all[j] = all[j], all[i]
	}
	*members = all[n:]
	return all[:n]
}

// deliverToGroup reports whether a member of the group has taken the message, or one at another server has been chosen.
func (f *Fanout) deliverToGroup(g *Group) (served bool) {
	r, m := f.router, &f.message
	base := len(r.selected)
	f.sorted.upstream = f.upstream
	if f.arrival == nil && r.routeToQueue(f.sorted, g, m) || f.arrival != nil && r.routeToLocalQueue(nil, g, &f.arrival.Outgoing) {
		f.taken++
		return true
	}
	served = len(r.selected) > base
	for _, s := range r.selected[base:] {
		if s.Origin != "" && len(f.linked) < selectedMax {
			f.linked = append(f.linked, s)
		} else {
			f.selected = append(f.selected, s)
		}
	}
	clear(r.selected[base:])
	r.selected = r.selected[:base]
	if len(f.selected) >= FanoutMax {
		f.forward(nil, f.selected)
		f.selected = nil
	}
	return served
}

// forward sends the message to other servers, for their plain interests and members of groups.
func (f *Fanout) forward(plain, members []*Sub) {
	r := f.router
	result, base := r.index.spare(), len(r.selected)
	result.set(slices.DeleteFunc(plain, (*Sub).gone))
	r.selected = append(r.selected, members...)
	f.taken += r.forward(result, base, f.message.To, &f.message)
}

// saltedHash hashes a name so that clients, which do not know the odd number salt, cannot choose names that collide.
func saltedHash(name string, salt uint64) uint64 {
	h := salt
	for i := range len(name) {
		h = (h ^ h>>32 ^ uint64(name[i])) * salt
	}
	return h >> 32
}
