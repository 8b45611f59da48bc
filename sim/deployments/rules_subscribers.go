package deployments

import (
	"math"
	"slices"
	"time"

	"weir/model/subject"
)

// judgeSubscriber says what a NATS or MQTT subscriber may get, and what it must get.
func (v *verdict) judgeSubscriber(r *receiver) {
	for _, m := range v.messages {
		v.concernMessage(m, r.site, nil, r.step)
		v.judgeRight(r, m)
		v.judgeHearing(r, m)
		if r.got[m.id] > 0 && !v.sharesSession(r) {
			v.judgeHeard(r, m)
		}
	}
	v.concern(r.step)
	v.judgeShare(r)
}

// judgeRight is promise 9: a subscriber gets only what accounts, links and permissions allow.
func (v *verdict) judgeRight(r *receiver, m *message) {
	mayGet := func(name string) bool {
		return name != "" && slices.ContainsFunc(v.rightsSince(r.user, latest(r.asked, m.sent)), func(p permissions) bool { return p.mayGet(name) })
	}
	switch {
	case r.got[m.id] > 0 || (r.overheard[m.id] && r.verb == "device"):
		v.demand("heard-by-right", mayGet(v.arrives(m, r.client)), "%v has got %v, which nothing allows to get there", r.client, m)
	case r.overheard[m.id]:
		allowed := slices.ContainsFunc(v.storedNames(m, r.account()), mayGet) || mayGet(v.arrives(m, r.client))
		v.demand("overheard-by-right", allowed || v.except(newNamesShow, slices.ContainsFunc(v.namesFromAfar(m, r.client), mayGet)),
			"%v has got %v inside a message for somebody else, although it may not read it", r.client, m)
	}
}

// judgeHearing says that a subscriber, or some member of its group, gets a message unless the run shows why not.
func (v *verdict) judgeHearing(r *receiver, m *message) {
	if !v.listens(r, m) && (!r.hasNeighbours(m) || v.inheritsShare(r)) {
		return
	}
	members, rule := []*receiver{r}, "heard"
	if r.has("queue", "share") {
		members, rule = v.group(r, m), "heard-by-group"
	} else if m.acknowledged() && r.persists() {
		rule = "session"
	}
	got := 0
	for _, member := range members {
		got += member.got[m.id]
	}
	mayMiss := func(member *receiver) bool {
		denied := len(members) > 1 && !v.always(member.user, func(p permissions) bool { return p.mayGet(v.due(m, r.client)) })
		absent := member != r && (member.since.IsZero() || member.left.Before(m.sent))
		return !absent && (denied || v.mayNotHear(member, m))
	}
	v.demand(rule, got > 0 || slices.ContainsFunc(members, mayMiss), "%s of %v has not got %v", r.name, r.client, m)

	if len(members) > 1 {
		mayRepeat := func(member *receiver) bool { return v.mayRepeat(member, m) || v.sharesSession(member) }
		v.demand("heard-once-by-group", got <= m.sends || slices.ContainsFunc(members, mayRepeat),
			"the group of %v has got %v %d times", r.client, m, got)
	}
}

// hasNeighbours reports whether a session has got the messages that a publisher has sent just before and just after one, on the same topic.
// Whatever its rights and however new its subscription, it is then due that message too.
func (r *receiver) hasNeighbours(m *message) bool {
	inside := m.previous != nil && m.position() < len(m.together) && !m.has("numbered", "retain") && m.acknowledged()
	return inside && r.persists() && r.got[m.previous.id] > 0 && r.got[m.id+1] > 0
}

// inheritsShare reports whether the session of a subscriber may have a shared subscription, its own or that of a device with its client id.
func (l *ledger) inheritsShare(r *receiver) bool {
	return slices.ContainsFunc(l.receivers, func(other *receiver) bool { return other.name == r.name && other.has("share") })
}

// persists reports whether a subscriber has an MQTT session that keeps messages while it is offline.
func (r *receiver) persists() bool { return r.number("qos") > 0 && !r.has("clean") }

// mayNotHear reports whether the run shows why a subscriber has not got a message.
func (v *verdict) mayNotHear(r *receiver, m *message) bool {
	way := v.outages(m.site, r.site, m.connection, r.connection)
	switch {
	case m.number("qos") > 0 && !m.acknowledged():
		return true // its publisher knows
	case v.overtaken(r, m):
		return false
	case r.ended != forever && (!way.calm(m.underWay()) || soonAfter(m.underWay()).to.After(r.ended) || v.mayWait(m, r.site, since(m.sent))):
		return true
	case m.has("will") && v.sessionsLackRoom(r.site, 0, soonAfter(m.underWay())):
		return v.except(publishersStop, true)
	case m.acknowledged() && r.persists():
		return v.except(messagesExpire, m.expires() && v.heldBack(m, r.site, way)) || v.lostOnTheWay(r, m, r.site)
	case v.except(coreIsLossy, way.broken(m.underWay())):
		return true
	case m.site != r.site && v.reached[limitAt{r.site, "mqtt_subscriptions"}] > 0:
		return true // the link has the same limit as the device that has reached it, and all of that device's subscriptions
	case m.fromMQTT() && r.verb == "device" && v.sessionsLackRoom(r.site, m.number("size"), soonAfter(m.underWay())):
		return v.except(publishersStop, true) // a full queue misses what its subscriber wants at QoS 0
	}
	// What has waited at a link, for a receiver without a session, is lost if the link breaks meanwhile.
	waited := m.acknowledged() && m.site != r.site && v.mayWait(m, r.site, soonAfter(m.underWay())) && way.broken(since(m.sent))
	return m.fromMQTT() && (v.except(coreIsLossy, waited) || v.lostOnTheWay(r, m, r.site))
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

// judgeHeard says how often, when and in which order a subscriber may get a message.
func (v *verdict) judgeHeard(r *receiver, m *message) {
	first := r.firstArrival(m)
	v.demand("selected", subject.Matches(r.arrivals[first].subject, r.pattern()), "%v has got %v, which it has not asked for", r.client, m)
	v.demand("unsubscribed", m.sent.Before(r.left), "%v has got %v after it has unsubscribed", r.client, m)

	allowed := m.sends
	if m.number("qos") == 2 && r.number("qos") == 2 {
		allowed = 1
	}
	v.demand("heard-once", r.got[m.id] <= allowed || v.mayRepeat(r, m), "%v has got %v %d times", r.client, m, r.got[m.id])

	if !m.acknowledged() || !r.persists() || r.has("share") {
		return
	}
	if m.previous != nil && r.got[m.previous.id] > 0 && v.listens(r, m.previous) {
		// A retained message that a queue has dropped still comes later, as the value of its topic.
		cameAsValue := m.has("retain") && v.droppedBehind(m.previous, r.site)
		v.demand("heard-in-order", r.firstArrival(m.previous) < first || cameAsValue || v.rebuiltOnTheWay(m.previous, r.site),
			"%s of %v has got %v before the one that was sent first", r.name, r.client, m)
	}
	if m.expires() && v.outages(m.site, r.site).calm(since(m.sent)) && !v.mayWait(m, r.site, soonAfter(m.underWay())) {
		lifetime := period{m.sent.Add(-transit), m.confirmed.Add(expiry + 2*transit)}
		offline := slices.ContainsFunc(r.connection.down, func(p period) bool { return p.contains(lifetime.from) && p.contains(lifetime.to) })
		v.demand("expired", !offline, "%s of %v has got %v after its lifetime", r.name, r.client, m)
	}
}

// expiry is the lifetime of a message with the option of that name.
const expiry = 2 * time.Second

// mayRepeat reports whether the run shows why a subscriber has got a message more often than it was sent. No outage of a link is a reason.
func (v *verdict) mayRepeat(r *receiver, m *message) bool {
	exactlyOnce := r.number("qos") == 2 && m.number("qos") == 2
	resumed := r.verb == "device" && !exactlyOnce && slices.ContainsFunc(r.connection.down, since(m.sent).overlaps)
	return resumed || v.willRepeats(m, r.site) || v.except(restoresGoBack, v.rebuiltOnTheWay(m, r.site)) ||
		v.except(winnersRepeat, r.verb == "device" && v.writtenOnBothSides(m))
}

// judgeShare says that a member of a queue group gets about as many messages as the others that its step has started.
func (v *verdict) judgeShare(r *receiver) {
	if len(r.pool) < 2 || !r.has("queue") || r.has("leave") || r.ended != forever {
		return
	}
	own, all := 0, 0
	for _, m := range v.messages {
		absent := func(member *receiver) bool {
			return !v.listens(member, m) || !v.outages(m.site, member.site, member.connection).calm(m.underWay())
		}
		if !slices.ContainsFunc(r.pool, absent) {
			own += r.got[m.id]
			for _, member := range r.pool {
				all += member.got[m.id]
			}
		}
	}
	// By chance, a share is six standard deviations from the mean about once in 500 million times.
	p := 1 / float64(len(r.pool))
	mean := p * float64(all)
	v.demand("shared-by-group", math.Abs(float64(own)-mean) <= 6*math.Sqrt(mean*(1-p))+1,
		"one of %d members at %s has got %d of their %d messages", len(r.pool), r.site, own, all)
}
