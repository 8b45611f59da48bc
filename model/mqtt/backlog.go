package mqtt

import (
	"cmp"
	"slices"
	"time"

	"weir/model/rules"
)

// The messages of a shared subscription wait in one backlog, from which each member fills its window. A message is thus not tied
// to a member until that member can be sent it.

// backlog is the queue of a shared subscription. It begins with its first message, and ends with its last member.
type backlog struct {
	mailbox
	// shared is the number of the shared subscription.
	shared uint32
}

// noSession is the part of a checkpoint's layout that a backlog does not use.
var noSession sessionState

func (b *backlog) layout() (*sessionState, uint32) { return &noSession, b.shared }

// route returns the shared subscription, or nil once its last member has left.
func (b *backlog) route() *route { return b.table.routes.byShared[b.shared] }

func (b *backlog) absent() bool {
	if r := b.route(); r != nil {
		return !r.attended()
	}
	return !b.ended
}

func (b *backlog) lastLeft() (last int64) {
	if r := b.route(); r != nil {
		for _, member := range r.members {
			last = max(last, member.session.leftAt)
		}
	}
	return last
}

func (b *backlog) applyLimits(next Limits) { b.setQueueMax(b.route().backlogMax(next.Queued)) }

// backlogMax returns the bound of the backlog, given that of one member's queue.
func (r *route) backlogMax(perMember uint32) uint32 {
	return uint32(min(uint64(perMember)*uint64(len(r.members)), QueuedMax))
}

// HandOverDelay is how long the deliveries at QoS 1 of a shared subscription wait for a member that has lost its connection, if another
// member has one.
const HandOverDelay = 5 * time.Second

// present reports whether the subscription can be sent messages now.
func (sub *Subscription) present() bool { return sub.session.gateway != nil && !sub.suspended }

// attended reports whether a member is present.
func (r *route) attended() bool { return slices.ContainsFunc(r.members, (*Subscription).present) }

// ensureBacklog returns the backlog of a shared subscription, which it creates if necessary.
func (r *route) ensureBacklog() *backlog {
	if r.backlog == nil {
		first := r.members[0]
		r.backlog = &backlog{shared: first.shared}
		first.session.table.addMailbox(&r.backlog.mailbox, r.backlog, "")
	}
	return r.backlog
}

// addToBacklog queues a message for a shared subscription. chosen is the member whose turn it is.
func (r *route) addToBacklog(chosen *Subscription, m Queued) {
	durable := func(sub *Subscription) bool { return min(m.QoS, sub.Options.QoS) > 0 }
	if !chosen.present() && !slices.ContainsFunc(r.members, durable) {
		return
	}
	if chosen.present() && chosen.session.overtake(chosen.adapt(m)) {
		return
	}

	backlog := r.ensureBacklog()
	backlog.queueMax = r.backlogMax(chosen.session.queueMax)
	m.Identifier = 0
	backlog.push(m)
	chosen.session.advance()

	// Older messages of another subscription may hold up the chosen member. If more than this one waits, all members have been tried.
	for i := 0; i < len(r.members) && backlog.queue.Len() == 1; i++ {
		if member := r.members[i]; member.present() && member.session.window.Admits(member.adapt(m).QoS) {
			member.session.markChanged()
			member.session.advance()
		}
	}
	backlog.enforceBounds()
}

// nextSource returns the queue that has the oldest message for a session, or nil. member is nil for its own, and otherwise its subscription.
func (s *Session) nextSource() (source *mailbox, member *Subscription) {
	if s.queue.Len() > 0 {
		source = &s.mailbox
	}

	for _, sub := range s.memberships {
		backlog := sub.route.backlog
		if backlog == nil || backlog.queue.Len() == 0 || sub.suspended {
			continue
		}
		if source == nil || backlog.queue.Front().Seq < source.queue.Front().Seq {
			source, member = &backlog.mailbox, sub
		}
	}
	return source, member
}

// adapt returns a message of a backlog as the member gets it.
func (sub *Subscription) adapt(m Queued) Queued {
	m.QoS = min(m.QoS, sub.Options.QoS)
	m.Retain = m.Retain && sub.Options.RetainAsPublished
	m.Identifier = sub.Options.Identifier
	return m
}

// inheritBacklog lets the last member keep what waits when it unsubscribes, as it does with any other subscription.
func (sub *Subscription) inheritBacklog() {
	if r := sub.route; r.backlog != nil && len(r.members) == 1 {
		r.backlog.removeWaitingIf(func(m Queued) bool {
			sub.session.push(sub.adapt(m))
			if sub.session.queue.Len() > QueuedMax {
				sub.session.dropOldest(QueueFull)
			}
			return true
		})
	}
}

// welcome has the absent members hand over their deliveries, if a subscription is the first of its group to be present.
func (sub *Subscription) welcome() {
	another := func(member *Subscription) bool { return member != sub && member.present() }
	if !sub.session.table.has(rules.MQTTSharedBacklog) || slices.ContainsFunc(sub.route.members, another) {
		return
	}

	for _, member := range sub.route.members {
		member.session.planHandOver()
	}
}

// planHandOver sets the time at which a session without a connection offers its deliveries to other members.
func (s *Session) planHandOver() {
	t := s.table
	if s.gateway == nil && t.has(rules.MQTTSharedBacklog) && slices.ContainsFunc(s.window.Deliveries(), transferable) {
		s.markChanged()
		s.handOverAt = s.leftAt + int64(HandOverDelay)
		if t.has(rules.ExpiryByTimestamp) { // it may have left in the future
			s.handOverAt = min(s.handOverAt, t.stream.Now()+int64(HandOverDelay))
		}
		s.schedule()
	}
}

// transferable reports whether another member may get the message although this one may have it. At QoS 2 the standard forbids that.
func transferable(d Delivery) bool { return d.Shared != 0 && d.QoS == 1 }

// handOverFlight gives the deliveries of a session without a connection to the members that have one.
func (s *Session) handOverFlight() {
	s.markChanged()
	s.handOverAt = 0
	s.window.EndWhere(func(d Delivery) bool {
		r := s.table.routes.byShared[d.Shared]
		if r == nil || !transferable(d) || !r.attended() {
			return false
		}
		r.share(d.Queued)
		return true
	})
}

// gatherBacklogs moves the messages of shared subscriptions from the queues of the members, where they waited before
// rules.MQTTSharedBacklog, to the backlogs.
func (t *Table) gatherBacklogs() {
	var gathered []Queued
	for _, s := range t.sessionsByAge() {
		if len(s.memberships) == 0 {
			continue
		}
		s.planHandOver()
		s.removeWaitingIf(func(m Queued) bool {
			shared := t.routes.byShared[m.Shared] != nil
			if shared {
				t.held.Hold(m.Seq)
				gathered = append(gathered, m)
			}
			return shared
		})
		s.advance()
	}

	slices.SortStableFunc(gathered, func(a, b Queued) int { return cmp.Compare(a.Seq, b.Seq) })
	for _, m := range gathered {
		t.handOver(m)
		t.held.Release(m.Seq)
	}
}
