package deployments

import (
	"slices"
	"time"

	"weir/model/subject"
)

// This file has the evidence that a persistent MQTT session is due a message, although its subscription was new, has ended, or was made by
// an earlier device with its client id. judgeHearing in rules_subscribers.go demands the message then.

// persists reports whether a subscriber has an MQTT session that keeps messages while it is offline.
func (r *receiver) persists() bool { return r.number("qos") > 0 && !r.has("clean") }

// namesakes returns the devices that have had the client id of a subscriber at its site, the earliest first. The subscriber is among them.
func (l *ledger) namesakes(r *receiver) (all []*receiver) {
	for _, other := range l.receivers {
		if other == r || (r.verb == "device" && other.verb == "device" && other.name == r.name && other.site == r.site) {
			all = append(all, other)
		}
	}
	return all
}

// sharesSession reports whether several devices have had a subscriber's client id, so that its session may have their subscriptions too.
func (l *ledger) sharesSession(r *receiver) bool { return len(l.namesakes(r)) > 1 }

// inheritsShare reports whether the session of a subscriber may have a shared subscription, its own or that of a device with its client id.
func (l *ledger) inheritsShare(r *receiver) bool {
	return slices.ContainsFunc(l.namesakes(r), func(other *receiver) bool { return other.has("share") })
}

// subscriptionsOf returns the devices whose subscriptions the session of a device certainly has: itself, and those whose session it has resumed.
func (l *ledger) subscriptionsOf(r *receiver) []*receiver {
	line, own := l.namesakes(r), []*receiver{r}
	// A user with restricted rights can get a session of its own.
	separate := func(other *receiver) bool {
		return other.user != r.user && (l.restricted(other.user) || l.restricted(r.user))
	}
	if r.has("clean") || r.since.IsZero() || slices.ContainsFunc(line, separate) {
		return own
	}
	for _, former := range slices.Backward(line[:slices.Index(line, r)]) {
		if former.has("clean") || !former.replaced {
			break
		}
		if !slices.ContainsFunc(own, func(later *receiver) bool { return later.pattern() == former.pattern() && !later.persists() }) {
			own = append(own, former)
		}
	}
	return own
}

// restricted reports whether a user has ever had subscribe rules.
func (l *ledger) restricted(user string) bool {
	return !l.always(user, func(p permissions) bool { return !p.has("subscribe.allow", "subscribe.deny") })
}

// queuedAt returns when the site of a subscriber has first stored an acknowledged message for its sessions, or forever.
func (l *ledger) queuedAt(r *receiver, m *message) time.Time {
	copies := l.sessionsAt(r.site).copies[m.id]
	if i := slices.IndexFunc(copies, func(e *entry) bool { return !e.parked }); i >= 0 && m.acknowledged() && !copies[i].undone {
		return copies[i].life.from
	}
	return forever
}

// reachedSession reports whether the site of a session has stored a message when the session had a subscription for it. The message is then
// beyond all links, so it does not matter what they had learned or would have allowed.
func (v *verdict) reachedSession(r *receiver, m *message) bool {
	queued := v.queuedAt(r, m)
	return queued != forever && !m.clears() && slices.ContainsFunc(v.subscriptionsOf(r), func(by *receiver) bool {
		return by.persists() && !by.since.IsZero() && by.since.Before(queued) && subject.Matches(m.subject, by.pattern()) &&
			v.always(r.user, func(p permissions) bool { return p.allows(by.pattern()) && p.mayGet(m.subject) })
	})
}

// hasNeighbours reports whether a session has got the messages that a publisher has sent just before and just after one, on the same topic.
// Whatever its rights and however new its subscription, it is then due that message too.
func (r *receiver) hasNeighbours(m *message) bool {
	inside := m.previous != nil && m.position() < len(m.together) && !m.has("numbered", "retain") && m.acknowledged()
	return inside && r.persists() && r.got[m.previous.id] > 0 && r.got[m.id+1] > 0
}

// hadTimeToHear reports whether a session was connected for a calm moment after its site had stored a message, and before it has ended.
func (v *verdict) hadTimeToHear(r *receiver, m *message) bool {
	queued := v.queuedAt(r, m)
	hearing := period{queued, queued.Add(stepGap / 2)}
	return r.persists() && r.since.Before(queued) && hearing.to.Before(r.ended) &&
		!v.outages(r.site, r.site, r.connection).met(hearing.widened(recovery, 0))
}

// overtaken reports whether a session has got a later message of the same publisher, before a message could expire or be dropped, and
// before any restore.
func (v *verdict) overtaken(r *receiver, m *message) bool {
	i := slices.IndexFunc(r.arrivals, func(a arrival) bool { return a.first() == m.first() && a.id > m.id })
	if i < 0 || !m.acknowledged() || !r.persists() || v.inheritsShare(r) {
		return false
	}
	waiting := period{m.sent, r.arrivals[i].at}
	return !(m.expires() && waiting.to.Sub(m.sent) >= expiry-transit) &&
		!slices.ContainsFunc(v.drops, func(d *drop) bool { return waiting.contains(d.at) }) &&
		!slices.ContainsFunc(v.restores, func(r restore) bool { return r.stream == nil && r.overlaps(waiting) }) &&
		!v.keepsNothing(m, r.site)
}

// hasLeftGroup reports whether a member of a shared subscription had ended before a message was sent, and so cannot have taken it away. A
// member that is connected at the end has got whatever was kept for it, and a server keeps nothing new for one whose end it has seen.
func (v *verdict) hasLeftGroup(member *receiver, m *message) bool {
	line := v.namesakes(member)
	return member.verb == "device" && member.ended.Add(stepGap).Before(m.sent) && line[len(line)-1] == member &&
		(member.connection.isUp() || !v.outages(member.site, member.site).met(period{member.since, m.sent}))
}
