package deployments

import (
	"math"
	"slices"
	"time"

	"weir/model/subject"
	"weir/sim/internal/evidence"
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
	listens := v.listens(r, m)
	if !listens && (r.verb != "device" || v.inheritsShare(r) || !(r.hasNeighbours(m) || v.reachedSession(r, m))) {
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
	if !listens && slices.ContainsFunc(v.namesakes(r), func(other *receiver) bool { return other.got[m.id] > 0 }) {
		got++ // an earlier device has got it for the session
	}
	mayMiss := func(member *receiver) bool {
		denied := len(members) > 1 && !v.always(member.user, func(p permissions) bool { return p.mayGet(v.due(m, r.client)) })
		absent := member != r && (member.since.IsZero() || member.left.Before(m.sent) || v.hasLeftGroup(member, m))
		return !absent && (denied || v.mayNotHear(member, m))
	}
	v.demand(rule, got > 0 || slices.ContainsFunc(members, mayMiss), "%s of %v has not got %v", r.name, r.client, m)

	if len(members) > 1 {
		mayRepeat := func(member *receiver) bool { return v.mayRepeat(member, m) || v.sharesSession(member) }
		v.demand("heard-once-by-group", got <= m.sends || slices.ContainsFunc(members, mayRepeat),
			"the group of %v has got %v %d times", r.client, m, got)
	}
}

// mayNotHear reports whether the run shows why a subscriber has not got a message.
func (v *verdict) mayNotHear(r *receiver, m *message) bool {
	way := v.outages(m.site, r.site, m.connection, r.connection)
	for _, former := range v.subscriptionsOf(r)[1:] {
		if m.sent.Before(r.since) {
			way = way.with(former.connection) // the session was that device's then
		}
	}
	switch {
	case m.number("qos") > 0 && !m.acknowledged():
		return true // its publisher knows
	case v.overtaken(r, m):
		return false
	case r.ended != forever && !v.hadTimeToHear(r, m) &&
		(!way.calm(m.underWay()) || soonAfter(m.underWay()).to.After(r.ended) || v.mayWait(m, r.site, since(m.sent))):
		return true
	case m.has("will") && v.sessionsLackRoom(r.site, 0, soonAfter(m.underWay())):
		return v.except(publishersStop, true)
	case v.expiredOnTheWay(m, r.site, way):
		return true
	case m.acknowledged() && r.persists():
		return v.lostOnTheWay(r, m, r.site)
	case v.except(coreIsLossy, way.broken(m.underWay())), v.except(limitsLoseCore, v.crowdedOut(m, r.site) || (m.site != r.site && v.linkLacksSubscription(r.site, period{r.asked, m.sent}))):
		return true
	case v.except(coreIsLossy, m.acknowledged() && v.linkAwaitsLeader(m.site, r.site, m.sent)):
		return true // the message is part of the backlog, which only streams and persistent sessions get
	case m.fromMQTT() && r.verb == "device" && v.sessionsLackRoom(r.site, m.number("size"), soonAfter(m.underWay())):
		return v.except(publishersStop, true) // a full queue misses what its subscriber wants at QoS 0
	}
	return m.fromMQTT() && (v.brokeWhileWaiting(m, r.site, way) || v.lostOnTheWay(r, m, r.site))
}

// linkLacksSubscription reports whether the hub may have refused the link of a leaf node a subscription, which was made at the start of a
// period and needed at its end. The link has the limit max_subscriptions too, so a device that has reached that limit uses it up for
// whatever the link subscribes to afterwards. A new link makes all subscriptions again.
func (v *verdict) linkLacksSubscription(site string, p period) bool {
	usesUp := func(device *receiver) bool {
		relinked := slices.ContainsFunc(v.connection(site, evidence.Link).down, period{device.asked, p.to}.overlaps)
		return device.site == site && v.hasTooManyFilters(device) && device.asked.Before(p.to) && (!p.from.Before(device.asked) || relinked)
	}
	return site != "hub" && v.reached[limitAt{site, "mqtt_subscriptions"}] > 0 && slices.ContainsFunc(v.receivers, usesUp)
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
