package mqtt

import (
	"weir/model/cost"
	"weir/model/mqtt/internal/codec"
	"weir/model/rules"
)

// A message that is queued for a member of a shared subscription carries the number of that subscription. So it can go to another member
// even when the first has unsubscribed.

// numberOf returns the number for a new member of a shared subscription, and 0 for another filter.
func (t *Table) numberOf(f Filter) uint32 {
	if f.Group == "" {
		return 0
	}
	if r := t.routes.byFilter[f]; r != nil {
		return r.members[0].shared
	}
	t.lastShared++
	for t.lastShared == 0 || t.routes.byShared[t.lastShared] != nil {
		t.lastShared++
	}
	return t.lastShared
}

// SharedFilter returns the filter of the shared subscription for which a message was queued. It is zero for other messages, and once
// the last member has left.
func (t *Table) SharedFilter(m *Queued) Filter {
	if r := t.routes.byShared[m.Shared]; r != nil {
		return r.filter
	}
	return Filter{}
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
		start = r.find(r.last.session) + 1
	}
	for i := range r.members {
		sub := r.members[(start+i)%len(r.members)]
		s := sub.session
		if sub.present() && s.queue.Len() == 0 && s.window.Admits(sub.Options.QoS) {
			return sub, i + 1
		}
		if best == nil || sub.present() && (!best.present() || s.queue.Len() < best.session.queue.Len()) {
			best = sub
		}
	}
	return best, len(r.members)
}

// share queues a message for one member of a shared subscription.
func (r *route) share(m Queued) {
	sub, examined := r.choose()
	s := sub.session
	t := s.table
	t.meter.Work += cost.Of(examined, cost.Examine)
	t.meter.Steps += examined
	s.markChanged()
	t.serial++
	t.stream.Changed(codec.HeadSection)
	s.parts -= sub.hash()
	sub.chosen = t.serial
	s.parts += sub.hash()
	r.last = sub
	m.Shared = sub.shared
	m.Round, m.EnvelopeFlags, m.PublishedAtQoS0 = 0, 0, false
	if t.has(rules.MQTTSharedBacklog) {
		r.addToBacklog(sub, m)
		return
	}
	sub.forward(m)
}

// handOver gives a message of a session that has ended to another member, if it was queued for a shared subscription.
func (t *Table) handOver(m Queued) {
	if r := t.routes.byShared[m.Shared]; r != nil {
		r.share(m)
	}
}

// The rounds in which a declined message is offered to the members, in their order: first to those that are connected, then to all.
const (
	roundOfConnected = iota + 1
	roundOfAll
)

// passOn gives a message that a session has declined to the next member, if it was queued for a shared subscription. The table knows no
// permissions, so it tries one member after another. After both rounds nobody may have the message, and it reports false.
func (s *Session) passOn(m Queued) bool {
	r := s.table.routes.byShared[m.Shared]
	if r == nil {
		return false
	}
	rest := r.members
	if m.Round != 0 {
		rest = rest[r.find(s):]
	}
	for m.Round = max(m.Round, roundOfConnected); m.Round <= roundOfAll; m.Round++ {
		for _, sub := range rest {
			s.table.meter.Work += cost.Examine
			if sub.session != s && !sub.suspended && (sub.present() || m.Round == roundOfAll) {
				sub.forward(m)
				return true
			}
		}
		rest = r.members
	}
	return false
}
