package route

import (
	"bytes"
	"slices"

	"weir/spec/assert"
)

// FanoutMax bounds how many subscriptions outside of groups get a message of a client in one step: about two milliseconds of work.
const FanoutMax = 16384

const (
	// GroupsMax bounds how many queue groups get a message of a client in one step. A group costs twice as much as a subscription.
	GroupsMax = FanoutMax / 2
	// groupsPerPart is about how many get it in each step if there are more. Dividing them scatters the accesses to memory.
	groupsPerPart = GroupsMax / 4
)

// Fanout is a message that has not been handed to all of its subscriptions yet.
type Fanout struct {
	table   *Table
	message Message
	left    []*Sub
	// queued holds members of queue groups, in parts that have no group in common.
	queued [][]*Sub
}

// RouteInParts is Route with a bounded fanout. It delivers to internal subscriptions, leaf nodes, other servers, up to FanoutMax plain
// subscriptions and up to GroupsMax queue groups. If rest is not nil, the caller must finish it before routing the client's next
// message.
func (t *Table) RouteInParts(to []byte, m *Message) (taken int, rest *Fanout) {
	assert.True(t.depth == 0, "a client's message is not routed in answer to another", uint64(t.depth))
	t.parts = true
	taken = t.Route(to, m)
	rest, t.rest, t.parts = t.rest, nil, false
	if rest != nil {
		rest.keep(to, m)
	}
	return taken, rest
}

// keep copies the message.
func (f *Fanout) keep(to []byte, m *Message) {
	f.message = *m
	kept := &f.message
	kept.deferred = nil
	kept.To, kept.Subject, kept.Reply = bytes.Clone(to), bytes.Clone(m.Subject), bytes.Clone(m.Reply)
	kept.Header, kept.Payload = bytes.Clone(m.Header), bytes.Clone(m.Payload)
	kept.Origin, kept.Groups = bytes.Clone(m.Origin), bytes.Clone(m.Groups)
}

// fanout returns the rest of the message that is being routed in parts.
func (t *Table) fanout() *Fanout {
	if t.rest == nil {
		t.rest = &Fanout{table: t}
	}
	return t.rest
}

// divideGroups returns the matches that are considered now, and keeps the members of very many queue groups in rest. It precedes the
// sorting of matches into groups, which costs as much as the deliveries.
func (t *Table) divideGroups(matched []*Sub) []*Sub {
	if !t.parts || t.depth > 0 || len(matched) <= GroupsMax {
		return matched
	}
	// A link sends one copy for all its groups, and the far end would hand a second one to its plain subscriptions again. Groups with members
	// behind links or in the server itself are therefore not put off.
	groups, previous, pinned := 0, "", map[string]bool{}
	for _, s := range matched {
		if s.Queue != "" && s.Queue != previous {
			groups, previous = groups+1, s.Queue // too many if the members of a group are not adjacent
		}
		if s.Queue != "" && (s.Conn == 0 && s.remote == nil || s.Link || s.Origin != "" || s.Queue == HubGroup || s.Queue == HomeGroup) {
			pinned[s.Queue] = true
		}
	}
	if groups <= GroupsMax {
		return matched
	}
	parts, salt, now := make([][]*Sub, groups/groupsPerPart+1), t.random.Uint64()|1, matched[:0]
	for _, s := range matched {
		if s.Queue == "" || pinned[s.Queue] {
			now = append(now, s)
			continue
		}
		part := &parts[saltedHash(s.Queue, salt)%uint64(len(parts))]
		if *part == nil {
			*part = make([]*Sub, 0, groupsPerPart)
		}
		*part = append(*part, s)
	}
	t.fanout().queued = parts
	return now
}

// saltedHash hashes a name so that clients, which do not know the odd number salt, cannot choose names that collide.
func saltedHash(name string, salt uint64) uint64 {
	h := salt
	for i := range len(name) {
		h = (h ^ h>>32 ^ uint64(name[i])) * salt
	}
	return h >> 32
}

// divide returns the subscriptions that get the message now, and keeps the others in rest.
func (t *Table) divide(plain []*Sub) []*Sub {
	if !t.parts || t.depth > 0 || len(plain) <= FanoutMax {
		return plain
	}
	// A result this large is not cached, so it may be reordered.
	own := 0
	for i, s := range plain {
		if s.Conn == 0 || s.Link {
			plain[i], plain[own] = plain[own], plain[i]
			own++
		}
	}
	now := max(FanoutMax, own)
	t.fanout().left = slices.Clone(plain[now:])
	return plain[:now]
}

// Continue hands the message to the next subscriptions or queue groups, without those that have ended since, and reports whether there are
// more.
func (f *Fanout) Continue() (more bool) {
	if len(f.left) > 0 {
		f.continuePlain()
	} else if len(f.queued) > 0 {
		f.continueGroups()
	}
	return len(f.left)+len(f.queued) > 0
}

func (f *Fanout) continueGroups() {
	result := f.table.spare()
	result.set(slices.DeleteFunc(f.queued[0], func(s *Sub) bool { return s.table == nil }))
	f.queued = f.queued[1:]
	f.table.hand(result, nil, f.message.To, &f.message)
}

func (f *Fanout) continuePlain() {
	now := f.left[:min(FanoutMax, len(f.left))]
	f.left = f.left[len(now):]
	f.table.depth++
	for _, s := range now {
		if s.table != nil && !(s.Home && f.message.SkipHome) && (s.Holder == nil || !s.Holder.ended) {
			f.message.receiver(s).Deliver(s, &f.message)
		}
	}
	f.message.finish(nil)
	f.table.depth--
}
