package deployments

import (
	"slices"
	"strings"

	"weir/sim/internal/evidence"
)

// judgeDrop says that a queue drops messages only at its documented bound, or because their receiver has lost the right to them.
func (v *verdict) judgeDrop(d *drop) {
	about := step{"drop", d.reason, nil}.marked("of-link", d.ofLink() && !d.ofStream()).marked("of-stream", d.ofStream())
	v.concern(v.site(d.site), about.marked("crowded", v.haveThird(d, func(evidence.Queue) bool { return true })))
	v.demand("dropped-for-cause", v.necessary(d), "the queue %s at %s has dropped %d messages (%s) without need", d.queue, d.site, d.count, d.reason)
}

func (v *verdict) necessary(d *drop) bool {
	ofImporter := slices.ContainsFunc(v.streams, func(s *stream) bool { return s.account() == "B" && strings.Contains(d.queue, s.name) })
	held, site := v.heldBefore(d), v.site(d.site)
	switch {
	case d.ofStream() && !ofImporter:
		return false // the senders can keep what a stream does not take
	case d.reason == "permissions":
		return d.count <= v.forbiddenAt(d)
	case d.reason == "storage" && d.ofLink():
		return v.haveThird(d, isOfLink)
	case d.reason == "storage" || d.reason == "slow_consumer":
		// A session loses messages only when all queues together have more than a link may, and the largest offline session goes first.
		// A server plans its drops while messages go on coming, so a queue that is nearly the largest can be among them.
		larger := func(q evidence.Queue) bool { return !isOfLink(q) && !q.Connected && q.Bytes*3/4 > held.bytes }
		return v.haveThird(d, func(evidence.Queue) bool { return true }) && (d.reason != "storage" || !slices.ContainsFunc(d.left, larger))
	case !d.ofLink():
		return above(site, "mqtt.max_queued", held.messages)
	}
	// max_queued bounds the queue of a link only while that link is down.
	down := slices.ContainsFunc(v.sites(), func(other string) bool {
		return d.leadsTo(other) && v.outages(d.site, other).broken(moment(d.at).widened(transit, 0))
	})
	return (down && above(site, "mqtt.max_queued", held.messages)) || held.messages > v.linkQueueMax(d.site)
}

func isOfLink(q evidence.Queue) bool { return strings.HasPrefix(q.Name, linkQueuePrefix) }

// heldBefore returns the most that a queue can have held just before it dropped messages.
func (l *ledger) heldBefore(d *drop) load {
	var left load
	for _, q := range d.left {
		if q.Name == d.queue { // shared subscriptions have no names, so the largest stands for all
			left = load{max(left.messages, q.Messages), max(left.bytes, q.Bytes)}
		}
	}
	return load{left.messages + d.count, left.bytes + d.count*l.largestMessage()}
}

// linkReserveBytes is what the queues of links may hold beside any quota.
const linkReserveBytes = 4 << 20

// haveThird reports whether some queues of a site together had a third of the free storage just before a drop. Retained messages take from
// that storage as streams do, and links have a reserve beside it.
func (v *verdict) haveThird(d *drop, counts func(evidence.Queue) bool) bool {
	st := v.storage(d.site, false, moment(d.at).widened(transit, 0))
	if d.ofLink() && st.quota > 0 {
		st.quota = max(st.quota, st.streams) + v.scaled(d.site, linkReserveBytes)
	}
	st.streams += v.sessionsAt(d.site).loadDuring(moment(d.at), func(e *entry) bool { return e.message == nil || e.message.has("retain") }).bytes
	st.sessions = d.count * v.largestMessage()
	for _, q := range d.left {
		if counts(q) {
			st.sessions += q.Bytes
		}
	}
	return st.queuesHave(3, v.largestMessage())
}

// forbiddenAt returns how many of the messages that a site has held just before a drop were denied to the receiver of that queue.
func (v *verdict) forbiddenAt(d *drop) int {
	forbidden := func(m *message) bool {
		ofLink := slices.ContainsFunc(v.sites(), func(other string) bool { return d.leadsTo(other) && matchesAny(m.subject, v.everDenied(d.site, other)) })
		return ofLink || slices.ContainsFunc(v.receivers, func(r *receiver) bool {
			denied := func(p permissions) bool { return !p.allows(r.pattern()) || !p.mayGet(m.subject) }
			return r.site == d.site && d.ofSession(r) && slices.ContainsFunc(v.rightsSince(r.user, m.sent), denied)
		})
	}
	n := 0
	for _, e := range v.sessionsAt(d.site).entries {
		// An empty message has no payload that names it, so only its subject tells which it can be.
		isForbidden := func(m *message) bool {
			return (e.message == m || (e.message == nil && m.clears() && strings.HasSuffix(e.subject, m.subject))) && forbidden(m)
		}
		if e.life.overlaps(moment(d.at).widened(transit, 0)) && slices.ContainsFunc(v.messages, isForbidden) {
			n++
		}
	}
	return n
}

// ofSession reports whether the queue is that of a subscriber. A user that gets a session of its own has a suffix in the session's name.
func (d *drop) ofSession(r *receiver) bool {
	id, _, _ := strings.Cut(d.queue, "@")
	return r.verb == "device" && (id == r.name || (d.queue == "" && r.has("share")))
}
