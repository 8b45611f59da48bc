package route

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
// its plain subscriptions repeatedly.
type Fanout struct {
	table   *Table
	message Message
	// arrival selects the receivers of a message from another server; nil for other messages.
	arrival *arrival
	// depth is that of the call that brought the message, so that depthMax still ends cycles.
	depth int
	taken int
	bytes int // that it counts in a backlog

	// left holds the matches that have yet to be looked at.
	left []*Sub
	// queued holds members of queue groups, in parts that have no group in common. salt decides on the parts.
	queued [][]*Sub
	salt   uint64
	// sorted holds the members that have been taken from the first part.
	sorted *Result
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
		return t.hand(result, to, m), nil
	}
	rest = t.keep(to, m)
	if rest.match(); !rest.Continue() {
		return rest.taken, nil
	}
	return rest.taken, rest
}

// keep copies a message for later.
func (t *Table) keep(to []byte, m *Message) *Fanout {
	f := &Fanout{table: t, message: *m, depth: t.depth}
	kept := &f.message
	kept.deferred = nil
	kept.To, kept.Subject, kept.Reply = bytes.Clone(to), bytes.Clone(m.Subject), bytes.Clone(m.Reply)
	kept.Header, kept.Payload = bytes.Clone(m.Header), bytes.Clone(m.Payload)
	kept.Origin, kept.Groups = bytes.Clone(m.Origin), bytes.Clone(m.Groups)
	return f
}

// match lists the subscriptions. It only copies pointers: looking at the subscriptions costs far more, and is left to the slices.
func (f *Fanout) match() {
	t := f.table
	f.left, _ = t.subs.MatchScope(f.message.To, nil, math.MaxInt)
	f.queued, f.salt, f.sorted = make([][]*Sub, len(f.left)/groupsPerPart+1), t.random.Uint64()|1, &Result{}
}

// Continue does the next slice, without the subscriptions that have ended since, and reports whether there are more.
func (f *Fanout) Continue() (more bool) {
	t, m := f.table, &f.message
	t.depth = f.depth + 1
	budget := FanoutMax - f.continuePlain()
	for len(f.queued) > 0 && budget > 0 {
		budget -= scatteredCost * f.continueGroups()
	}
	if len(f.queued) == 0 {
		f.forward(f.remotes, append(f.linked, f.selected...))
		f.remotes, f.linked, f.selected = nil, nil, nil
	}
	for ; m.deferred != nil && budget > 0; budget -= scatteredCost {
		m.finish(m.deferred.next)
	}
	t.depth = 0
	t.work += uint64(FanoutMax - budget)
	return len(f.queued) > 0 || m.deferred != nil
}

// continuePlain serves the plain subscriptions among the next matches and sorts the others. It returns how many it looked at.
func (f *Fanout) continuePlain() int {
	m, now := &f.message, f.left[:min(FanoutMax, len(f.left))]
	f.left = f.left[len(now):]
	for _, s := range now {
		switch {
		case s.gone() || f.arrival != nil && !f.arrival.reaches(s):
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
	return len(now)
}

// gone reports whether the subscription has ended.
func (s *Sub) gone() bool { return s.table == nil || s.Holder != nil && s.Holder.ended }

// continueGroups sorts the next members of the first part, or else serves its groups. It returns how many of either.
func (f *Fanout) continueGroups() int {
	if now := f.queued[0][:min(groupsPerPart, len(f.queued[0]))]; len(now) > 0 {
		f.queued[0] = f.queued[0][len(now):]
		f.sorted.add(slices.DeleteFunc(now, (*Sub).gone))
		return len(now)
	}
	groups := len(f.sorted.Groups)
	f.handToGroups(f.sorted)
	f.sorted.set(nil)
	f.queued = f.queued[1:]
	return groups
}

func (f *Fanout) handToGroups(result *Result) {
	t, m := f.table, &f.message
	base := len(t.mesh.selected)
	result.upstream = f.upstream
	for i := range result.Groups {
		if g := &result.Groups[i]; f.arrival == nil && t.routeToQueue(result, g, m) || f.arrival != nil && t.routeToLocalQueue(g, m) {
			f.taken++
		}
	}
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
