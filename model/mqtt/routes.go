package mqtt

import (
	"cmp"
	"slices"
	"strings"

	"weir/model/cost"
	"weir/model/subject"
)

// Bounds on the subscriptions of one session.
const (
	// SubscriptionsMax bounds their number.
	SubscriptionsMax = 16384
	// FilterBytesMax bounds the length of their filters together. A section of a checkpoint has to hold those of many sessions, and one
	// frame those of a session that is resumed.
	FilterBytesMax = 2 << 20
)

// Subscription is one subscription of a session.
type Subscription struct {
	Filter  Filter
	Options Options

	session *Session
	// number is unique within the session, and not 0.
	number uint32
	// chosen is the Table.serial at which it last got a message of its shared subscription.
	chosen uint64
}

func (s *Subscription) bytes() int {
	f := &s.Filter
	return subscriptionBytes + 2*len(f.Pattern) + len(f.Group) + tokenBytes*subject.TokenCount(f.Pattern)
}

func (f Filter) bytes() int { return len(f.Pattern) + len(f.Group) }

func (f Filter) compare(o Filter) int {
	return cmp.Or(strings.Compare(f.Pattern, o.Pattern), strings.Compare(f.Group, o.Group))
}

// Subscriptions returns the subscriptions, ordered by their filters. The caller must not modify them.
func (s *Session) Subscriptions() []*Subscription { return s.subscriptions }

func (s *Session) findSubscription(f Filter) (at int, found bool) {
	return slices.BinarySearchFunc(s.subscriptions, f, func(sub *Subscription, f Filter) int { return sub.Filter.compare(f) })
}

// SharedFilter returns the filter of the shared subscription for which a message was queued. It is zero for other messages, and once
// the subscription has ended.
func (s *Session) SharedFilter(m *Queued) Filter {
	if m.shared != 0 {
		for _, sub := range s.subscriptions {
			if sub.number == m.shared {
				return sub.Filter
			}
		}
	}
	return Filter{}
}

// route holds the subscriptions with one filter.
type route struct {
	filter Filter
	// members are ordered by the age of their sessions.
	members []*Subscription
	// last is the member with the highest value of chosen. It is nil if none has been chosen.
	last *Subscription
}

func (r *route) find(sub *Subscription) (at int) {
	at, _ = slices.BinarySearchFunc(r.members, sub.session.serial, func(m *Subscription, serial uint64) int {
		return cmp.Compare(m.session.serial, serial)
	})
	return at
}

func (r *route) noteChosen(sub *Subscription) {
	if sub.chosen != 0 && (r.last == nil || sub.chosen > r.last.chosen) {
		r.last = sub
	}
}

// choose returns the member of a shared subscription that gets the next message. The members take turns, but one that can take it at once
// goes before one that is connected and has the shortest queue, and that before one that is not connected.
func (r *route) choose() (best *Subscription, examined int) {
	start := 0
	if r.last != nil {
		start = r.find(r.last) + 1
	}
	for i := range r.members {
		sub := r.members[(start+i)%len(r.members)]
		s := sub.session
		if s.gateway != nil && len(s.queue) == 0 && s.admits(sub.Options.QoS) {
			return sub, i + 1
		}
		if best == nil || s.gateway != nil && (best.session.gateway == nil || len(s.queue) < len(best.session.queue)) {
			best = sub
		}
	}
	return best, len(r.members)
}

// routes indexes the subscriptions of all sessions.
type routes struct {
	byFilter      map[Filter]*route
	byPattern     *subject.Sublist[*route]
	subscriptions int
	matched       []*route
}

func newRoutes() routes {
	return routes{byFilter: map[Filter]*route{}, byPattern: subject.NewSublist[*route]()}
}

func (rs *routes) add(sub *Subscription) {
	f := sub.Filter
	r := rs.byFilter[f]
	if r == nil {
		r = &route{filter: f}
		rs.byFilter[f] = r
		rs.byPattern.Insert(f.Pattern, r)
		if parent, ok := f.Parent(); ok {
			rs.byPattern.Insert(parent, r)
		}
	}
	r.members = slices.Insert(r.members, r.find(sub), sub)
	r.noteChosen(sub)
	rs.subscriptions++
}

func (rs *routes) remove(sub *Subscription) {
	f := sub.Filter
	r := rs.byFilter[f]
	at := r.find(sub)
	r.members = slices.Delete(r.members, at, at+1)
	rs.subscriptions--
	if r.last == sub {
		r.last = nil
		for _, member := range r.members {
			r.noteChosen(member)
		}
	}
	if len(r.members) > 0 {
		return
	}
	delete(rs.byFilter, f)
	rs.byPattern.Remove(f.Pattern, r)
	if parent, ok := f.Parent(); ok {
		rs.byPattern.Remove(parent, r)
	}
}

// match returns the routes of a subject. The slice is valid until the next call.
func (rs *routes) match(to []byte) []*route {
	rs.matched = rs.byPattern.Match(to, rs.matched[:0])
	rs.matched = slices.DeleteFunc(rs.matched, func(r *route) bool { return Hidden(to, r.filter.Pattern) })
	// The order of the index depends on its history, which a checkpoint does not have.
	slices.SortFunc(rs.matched, func(a, b *route) int { return a.filter.compare(b.filter) })
	return rs.matched
}

// subscribe applies a Subscribe.
func (t *Table) subscribe(s *Session, op *Op) Outcome {
	at, existed := s.findSubscription(op.Filter)
	if existed {
		sub := s.subscriptions[at]
		s.parts -= t.hashSubscription(sub)
		sub.Options = op.Options
		s.parts += t.hashSubscription(sub)
	} else {
		sub := &Subscription{Filter: op.Filter, Options: op.Options, session: s, number: max(s.lastSubscription+1, 1)}
		if len(s.subscriptions) >= SubscriptionsMax || s.filterBytes+op.Filter.bytes() > FilterBytesMax || !t.fits(sub.bytes()) {
			return Refused
		}
		s.lastSubscription = sub.number
		s.subscriptions = slices.Insert(s.subscriptions, at, sub)
		t.index(sub)
	}
	t.touch(s)
	if op.Filter.Group == "" && (op.Retained == RetainedAlways || op.Retained == RetainedIfNew && !existed) {
		t.sendRetained(s.subscriptions[at])
	}
	return Done
}

// index accounts for a subscription that its session has got.
func (t *Table) index(sub *Subscription) {
	t.routes.add(sub)
	t.bytes += sub.bytes()
	sub.session.filterBytes += sub.Filter.bytes()
	sub.session.parts += t.hashSubscription(sub)
}

// unsubscribe applies an Unsubscribe. What is queued already stays.
func (t *Table) unsubscribe(s *Session, f Filter) Outcome {
	at, found := s.findSubscription(f)
	if !found {
		return NotFound
	}
	t.touch(s)
	sub := s.subscriptions[at]
	s.subscriptions = slices.Delete(s.subscriptions, at, at+1)
	t.routes.remove(sub)
	t.bytes -= sub.bytes()
	s.filterBytes -= f.bytes()
	s.parts -= t.hashSubscription(sub)
	return Done
}

// publish stores a message if it is retained or has matches, and queues it once for each subscription.
func (t *Table) publish(from *Session, m *Message, matches []*route) {
	if m.Retain {
		t.clearRetained(m.Subject)
	}
	keeps := m.Retain && len(m.Payload) > 0
	if !keeps && len(matches) == 0 {
		return
	}
	stored := Queued{Seq: t.stream.Store(m), QoS: m.QoS, Retain: m.Retain}
	if m.Expiry != 0 {
		stored.Expires = t.after(m.Expiry)
	}
	t.hold(stored.Seq) // so that no queue removes it before the others have it
	if keeps {
		t.retain(string(m.Subject), stored)
	}
	for _, r := range matches {
		if r.filter.Group != "" {
			t.share(r, stored)
			continue
		}
		for _, sub := range r.members {
			if !sub.Options.NoLocal || sub.session != from {
				t.forward(sub, stored)
			}
		}
	}
	t.release(stored.Seq)
}

// share queues a message for one member of a shared subscription.
func (t *Table) share(r *route, m Queued) {
	sub, examined := r.choose()
	t.work += cost.Of(examined, cost.Examine)
	s := sub.session
	t.touch(s)
	t.serial++
	t.stream.Changed(headSection)
	s.parts -= t.hashSubscription(sub)
	sub.chosen = t.serial
	s.parts += t.hashSubscription(sub)
	r.last = sub
	m.shared = sub.number
	t.forward(sub, m)
}

// forward queues a message that is being published for a subscription.
func (t *Table) forward(sub *Subscription, m Queued) {
	m.Retain = m.Retain && sub.Options.RetainAsPublished
	t.enqueue(sub, m)
}
