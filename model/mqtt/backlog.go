package mqtt

import (
	"cmp"
	"slices"
	"time"

	"weir/model/rules"
)

// The messages of a shared subscription wait in one backlog, from which each member fills its window. The backlog is the queue of a Session
// that no client can have, so limits, expiry, checkpoints and archives treat it like any other.

// HandOverDelay is how long the deliveries at QoS 1 of a shared subscription wait for a member that has lost its connection, if another
// member has one.
const HandOverDelay = 5 * time.Second

// present reports whether the subscription can be sent messages now.
func (s *Subscription) present() bool { return s.session.gateway != nil && !s.suspended }

// attended reports whether a member is present.
func (r *route) attended() bool { return slices.ContainsFunc(r.members, (*Subscription).present) }

// backlogOf returns the backlog of a shared subscription, which begins with its first message and ends with its last member.
func (t *Table) backlogOf(r *route) *Session {
	if r.backlog == nil {
		r.backlog = t.addSession("")
		r.backlog.backlogFor = r.members[0].shared
	}
	return r.backlog
}

// addToBacklog queues a message for a shared subscription. chosen is the member whose turn it is.
func (t *Table) addToBacklog(r *route, chosen *Subscription, m Queued) {
	durable := func(sub *Subscription) bool { return min(m.QoS, sub.Options.QoS) > 0 }
	if !chosen.present() && !slices.ContainsFunc(r.members, durable) {
		return
	}
	if chosen.present() && t.overtake(chosen.session, chosen.adapt(m)) {
		return
	}

	backlog := t.backlogOf(r)
	backlog.queueMax = uint32(min(uint64(chosen.session.queueMax)*uint64(len(r.members)), QueuedMax))
	m.Identifier = 0
	t.push(backlog, m)
	t.advance(chosen.session)

	// Older messages of another subscription may hold up the chosen member. If more than this one waits, all members have been tried.
	for i := 0; i < len(r.members) && backlog.queue.length == 1; i++ {
		if member := r.members[i]; member.present() && member.session.admits(member.adapt(m).QoS) {
			t.touch(member.session)
			t.advance(member.session)
		}
	}
	t.enforceBounds(backlog)
}

// nextSource returns the queue that has the oldest message for a session, or nil. member is nil for its own, and otherwise its subscription.
func (s *Session) nextSource() (source *Session, member *Subscription) {
	if s.queue.length > 0 {
		source = s
	}

	for _, sub := range s.memberships {
		backlog := sub.route.backlog
		if backlog == nil || backlog.queue.length == 0 || sub.suspended {
			continue
		}
		if source == nil || backlog.queue.first.Seq < source.queue.first.Seq {
			source, member = backlog, sub
		}
	}
	return source, member
}

// adapt returns a message of a backlog as the member gets it.
func (s *Subscription) adapt(m Queued) Queued {
	m.QoS = min(m.QoS, s.Options.QoS)
	m.Retain = m.Retain && s.Options.RetainAsPublished
	m.Identifier = s.Options.Identifier
	return m
}

// inheritBacklog lets the last member keep what waits when it unsubscribes, as it does with any other subscription.
func (t *Table) inheritBacklog(sub *Subscription) {
	if r := sub.route; r.backlog != nil && len(r.members) == 1 {
		t.extract(r.backlog, func(m Queued) bool {
			t.push(sub.session, sub.adapt(m))
			if sub.session.queue.length > QueuedMax {
				t.dropOldest(sub.session, QueueFull)
			}
			return true
		})
	}
}

// welcome has the absent members hand over their deliveries, if a subscription is the first of its group to be present.
func (t *Table) welcome(sub *Subscription) {
	another := func(member *Subscription) bool { return member != sub && member.present() }
	if !t.has(rules.MQTTSharedBacklog) || slices.ContainsFunc(sub.route.members, another) {
		return
	}

	for _, member := range sub.route.members {
		t.planHandOver(member.session)
	}
}

// planHandOver sets the time at which a session without a connection offers its deliveries to other members.
func (t *Table) planHandOver(s *Session) {
	if s.gateway == nil && t.has(rules.MQTTSharedBacklog) && slices.ContainsFunc(s.flight, Delivery.transferable) {
		t.touch(s)
		s.handOverAt = s.leftAt + int64(HandOverDelay)
		if t.has(rules.ExpiryByTimestamp) { // it may have left in the future
			s.handOverAt = min(s.handOverAt, t.stream.Now()+int64(HandOverDelay))
		}
		t.schedule(s)
	}
}

// transferable reports whether another member may get the message although this one may have it. At QoS 2 the standard forbids that.
func (d Delivery) transferable() bool { return d.shared != 0 && d.QoS == 1 }

// handOverFlight gives the deliveries of a session without a connection to the members that have one.
func (t *Table) handOverFlight(s *Session) {
	t.touch(s)
	s.handOverAt = 0

	var kept []Delivery
	for _, d := range s.flight {
		if r := t.routes.byShared[d.shared]; r != nil && d.transferable() && r.attended() {
			t.share(r, d.Queued)
			t.forget(s, &d)
		} else {
			kept = append(kept, d)
		}
	}
	s.flight = kept
}

// gatherBacklogs moves the messages of shared subscriptions from the queues of the members, where they waited before
// rules.MQTTSharedBacklog, to the backlogs.
func (t *Table) gatherBacklogs() {
	var gathered []Queued
	for _, s := range t.sessionsByAge() {
		if len(s.memberships) == 0 {
			continue
		}
		t.planHandOver(s)
		t.extract(s, func(m Queued) bool {
			shared := t.routes.byShared[m.shared] != nil
			if shared {
				t.hold(m.Seq)
				gathered = append(gathered, m)
			}
			return shared
		})
		t.advance(s)
	}

	slices.SortStableFunc(gathered, func(a, b Queued) int { return cmp.Compare(a.Seq, b.Seq) })
	for _, m := range gathered {
		t.handOver(m)
		t.release(m.Seq)
	}
}
