package deployments

import (
	"maps"
	"slices"
	"strings"
	"time"

	"weir/model/mqtt"
	"weir/model/subject"
	"weir/sim/internal/evidence"
)

// judgeMQTT has the rules for MQTT's publishers, for retained values, and for the queues of links.
func (v *verdict) judgeMQTT() {
	topics := map[string][]*message{}
	for _, m := range v.messages {
		if !m.fromMQTT() || m.sent.IsZero() {
			continue
		}
		v.concernMessage(m, m.site, nil)
		v.judgePublisher(m)
		for _, site := range m.carriedTo {
			v.concernMessage(m, site, nil)
			// A new queue takes everything until the other end has said what it wants, and so does a link that has only just come up.
			justUp := v.linkAwaitsLeader(m.site, site, m.sent) ||
				slices.ContainsFunc(v.connection(site, evidence.Link).down, func(down period) bool { return soonAfter(moment(down.to)).contains(m.sent) })
			v.demand("carried-for-receiver", v.wantedBeyond(m, site) || v.precedesQueue(m, site) || justUp || v.rebuiltOnTheWay(m, site),
				"%v has crossed the link to %s, where nobody wants it", m, site)
		}
		if m.has("retain") {
			topics[m.subject] = append(topics[m.subject], m)
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(topics)) {
		v.judgeTopic(topic, topics[topic])
	}
	for _, d := range v.drops {
		v.judgeDrop(d)
	}
	for _, site := range v.sites() {
		v.judgeLeftovers(site)
		if _, surveyed := v.retained[site]; v.retained != nil && !v.site(site).has("no_mqtt") {
			v.concern(v.site(site))
			v.demand("available", surveyed || v.sessionsLackRoom(site, 0, moment(v.now)) || v.atStreamLimit(site, sessionStream, v.now),
				"nobody can subscribe to the retained messages of %s", site)
		}
	}
}

// judgePublisher says that a publish at QoS 1 or 2 gets its ack, unless the run shows why not.
func (v *verdict) judgePublisher(m *message) {
	if m.number("qos") == 0 || m.has("will") || v.due(m, m.client) == "" || m.text("expiry") == malformedExpiry {
		return
	}
	trying := soonAfter(period{m.sent, m.lastSent})
	refuses := func(s *stream) bool { return len(v.ways(s, m)) > 0 && s.site == m.site && v.lacksRoom(s, m, trying) }
	// The ledger has forgotten the streams of a hub that a standby has replaced, so only the answer shows that one has refused the message.
	byFormerHub := m.refusal != "" && m.site == "hub" && slices.ContainsFunc(v.restores, func(r restore) bool { return r.empty && m.sent.Before(r.from) })
	v.demand("acknowledged", m.acknowledged() || byFormerHub || slices.ContainsFunc(v.streams, refuses) ||
		v.except(publishersStop, v.sessionsLackRoom(m.site, m.number("size"), trying) || v.atStreamLimit(m.site, sessionStream, trying.to)) ||
		v.except(faultsFail, !v.outages(m.site, m.site, m.connection).calm(trying)), "the publisher has no ack for %v: %q", m, m.refusal)
}

// The queues of links.

// sitesBetween returns the sites that a message passes on its way from one to another, with both ends.
func sitesBetween(a, b string) []string {
	if betweenLeaves(a, b) {
		return []string{a, "hub", b}
	}
	return slices.Compact([]string{a, b})
}

// lostOnTheWay reports whether the run shows why a stream or a subscriber at a site lacks a message that MQTT has acknowledged. Each
// reported drop excuses one message at each receiver.
func (v *verdict) lostOnTheWay(destination any, m *message, site string) bool {
	passed := sitesBetween(m.site, site)
	own := func(d *drop) bool {
		switch to := destination.(type) {
		case *stream:
			return d.ofStream() && strings.Contains(d.queue, to.name)
		case *receiver:
			return d.ofSession(to)
		}
		return false
	}
	// Reports name no messages, so a message that has another excuse must not use one up.
	if v.except(linksNeedQueues, v.keepsNothing(m, site)) || v.except(restoresGoBack, v.lostInRestore(destination, m, site)) {
		return true
	}
	if v.except(calloutsStrand, site != m.site && v.rebuiltOnTheWay(m, site) && v.stranded(m, site)) {
		return true
	}
	for _, d := range v.drops {
		leadsThere := d.site != site && (d.leadsTo(site) || (d.site != "hub" && d.leadsTo("hub")))
		if slices.Contains(passed, d.site) && !d.at.Before(m.sent) && (leadsThere || (d.site == site && own(d))) && v.spend(destination, d, d.count) {
			return v.except(queuesOverflow, true)
		}
	}
	return false
}

// stranded reports whether the hub ends with a message for a leaf node that has got a new data directory and a new user at once, because
// the callout of the stories names no user. The hub takes the leaf node for another one, so its former queue also gets what it sends later.
func (v *verdict) stranded(m *message, site string) bool {
	rebuilt := func(r restore) bool {
		return r.site == site && r.stream == nil && (site != m.site || r.from.Before(m.sent))
	}
	kept := func(e *entry) bool { return e.life.to == forever }
	return v.site("hub").has("callout") && site != "hub" && slices.ContainsFunc(v.restores, rebuilt) &&
		v.wantedBeyond(m, site) && slices.ContainsFunc(v.sessionsAt("hub").copies[m.id], kept)
}

// droppedBehind reports whether a site on the way of a message to another has reported any drop since the message was sent.
func (l *ledger) droppedBehind(m *message, to string) bool {
	return slices.ContainsFunc(l.drops, func(d *drop) bool { return slices.Contains(sitesBetween(m.site, to), d.site) && !d.at.Before(m.sent) })
}

// amongFirstOfHub reports whether a message for a leaf node without MQTT was sent so soon after the hub's first use of MQTT that their link
// had no queue yet. Nothing then keeps the message for a stream that has no room.
func (v *verdict) amongFirstOfHub(m *message, to string) bool {
	if m.site != "hub" || to == "hub" || !v.site(to).has("no_mqtt") {
		return false
	}
	// The first condition keeps a queue that begins late from excusing itself.
	announced := v.outages("hub", to).learned(v.sessionsAt("hub").began)
	return m.sent.Before(announced) && m.sent.Before(v.sessionsAt(to).began)
}

// keepsNothing reports whether a link has broken under a message, and had no queue. Either one of its ends had no storage for that, or
// the leaf node has no MQTT, and the hub's first MQTT client has come in this outage, or neither end has MQTT, and one has no sessions.
func (v *verdict) keepsNothing(m *message, to string) bool {
	sinceFirstClient := period{v.sessionsAt("hub").began.Add(transit), m.sent}
	spans := func(down period) bool {
		return !down.from.After(sinceFirstClient.from) && !down.to.Add(election).Before(sinceFirstClient.to)
	}
	if m.site != to && v.site(to).has("no_mqtt") && slices.ContainsFunc(v.outages("hub", to).breaks, spans) {
		return true
	}
	withoutMQTT := func(site string) bool {
		return site != "hub" && v.site(site).has("no_mqtt") && v.site("hub").has("no_mqtt")
	}
	return m.site != to && v.outages(m.site, to).broken(m.underWay()) && slices.ContainsFunc(sitesBetween(m.site, to), func(site string) bool {
		return v.cannotHaveSessions(site, m.underWay().widened(recovery, 0)) || (withoutMQTT(site) && v.precedesQueue(m, to))
	})
}

// reported reports whether a site has counted a limit often enough to excuse one more message at a stream or a subscriber.
func (v *verdict) reported(destination any, l limitAt) bool {
	return v.spend(destination, l, v.reached[l])
}

// expiredOnTheWay reports whether something has kept a message waiting on its way to a site, and a site has still had it when its lifetime
// was ending. Lifetimes count in whole seconds.
func (v *verdict) expiredOnTheWay(m *message, to string, way outages) bool {
	outlived := func(site string) bool {
		return slices.ContainsFunc(v.sessionsAt(site).copies[m.id], func(e *entry) bool { return e.life.to.Sub(m.sent) >= expiry-time.Second })
	}
	return v.except(messagesExpire, m.expires() && v.heldBack(m, to, way) && slices.ContainsFunc(sitesBetween(m.site, to), outlived))
}

// brokeWhileWaiting reports whether a message has had to wait at a link, and a connection has broken later. That loses what no queue keeps
// for its receiver. A message at QoS 0 waits only behind the acknowledged messages of its site.
func (v *verdict) brokeWhileWaiting(m *message, to string, way outages) bool {
	queued := func(other *message) bool {
		return other.acknowledged() && other.site == m.site && !other.sent.After(m.sent)
	}
	return v.except(coreIsLossy, m.fromMQTT() && m.site != to && way.broken(since(m.sent)) && slices.ContainsFunc(v.messages, queued) &&
		v.mayWait(m, to, soonAfter(m.underWay())))
}

// crowdedOut reports whether a message has waited for a link while the queues of its site were at the bound of a link. The link then first
// gives up what no stream and no persistent session needs, and does not report that.
func (v *verdict) crowdedOut(m *message, to string) bool {
	passed := sitesBetween(m.site, to)
	return slices.ContainsFunc(passed[:len(passed)-1], func(site string) bool {
		return slices.ContainsFunc(v.sessionsAt(site).copies[m.id], func(e *entry) bool {
			full := v.storage(site, false, e.life).queuesHave(3, v.largestMessage()) ||
				v.sessionsAt(site).loadDuring(e.life, nil).messages > v.linkQueueMax(site)
			return full && v.heldBack(m, to, v.outages(m.site, to))
		})
	})
}

func (l *ledger) largestMessage() (bytes int) {
	for _, s := range l.story.all("send") {
		bytes = max(bytes, s.number("size"))
	}
	return bytes + headerBytes
}

// mayWait reports whether a message had to wait at a link in a period: for a stream that wants it and has no room, for the storage of a
// site, or because a full stream had taken half of what a site may keep for it.
func (v *verdict) mayWait(m *message, to string, p period) bool {
	passed := sitesBetween(m.site, to)[1:]
	return slices.ContainsFunc(v.streams, func(s *stream) bool {
		if !slices.Contains(passed, s.site) {
			return false
		}
		st := v.storage(s.site, s.inMemory(), p)
		// MQTT has a reserve of its own, and a stream that discards old messages needs no more than it has reserved.
		others := st.streams - s.loadDuring(p, nil).bytes
		if !s.inMemory() {
			others += v.retainedBeyondReserve(s.site, m)
		}
		turns := s.config().has("max_bytes") && !s.discardsNew() && others+s.config().number("max_bytes") <= st.quota
		blocked := v.full(s, m, p) || v.waitsForSubject(s, m, p) || (st.lacks(v.largestMessage()) && !turns)
		crowds := 2*v.sessionsAt(s.site).loadDuring(p, nil).messages >= v.linkQueueMax(s.site) || v.storage(s.site, false, p).queuesHave(12, 0)
		return blocked && (len(v.ways(s, m)) > 0 || crowds)
	})
}

// retainedBeyondReserve returns the bytes of retained messages that count towards the storage limit of a site when a message gets there.
func (l *ledger) retainedBeyondReserve(site string, m *message) int {
	bytes := l.sessionsAt(site).loadDuring(moment(m.sent), func(e *entry) bool { return e.message != nil && e.message.has("retain") }).bytes
	if m.has("retain") {
		bytes += m.need().bytes
	}
	return max(bytes-l.scaled(site, linkReserveBytes), 0)
}

// waitsForSubject reports whether an earlier message from a link has found its subject full in a stream, and has not been stored before a
// period. A stream takes the messages of links in their order.
func (v *verdict) waitsForSubject(s *stream, m *message, p period) bool {
	return s.ever("discard_new_per_subject") && slices.ContainsFunc(v.messages, func(earlier *message) bool {
		stored := s.took(earlier) && s.copies[earlier.id][0].life.from.Before(p.from)
		return earlier.fromMQTT() && earlier.site != s.site && !earlier.sent.After(m.sent) && !stored && v.subjectFull(s, earlier, p)
	})
}

// heldBack reports whether an outage or a lack of room has kept a message waiting on its way to a site.
func (v *verdict) heldBack(m *message, to string, way outages) bool {
	return way.met(m.underWay().widened(election, transit)) || v.mayWait(m, to, soonAfter(m.underWay()))
}

// wantedBeyond reports whether a message has had a reason to cross the link that leads to a site. A hub that has MQTT, or may pass messages
// on, takes them all. A leaf node with MQTT takes those of the hub, and all retained ones.
func (v *verdict) wantedBeyond(m *message, site string) bool {
	hasMQTT := !v.site(site).has("no_mqtt")
	if v.site(site).has("remote.hub") || site == "hub" && (hasMQTT || len(v.sites()) > 2 || v.servers("hub") > 1) {
		return true
	}
	isolated := v.site("hub").has("leafnodes.isolate_leafnode_interest") || v.site(m.site).has("remote.request_isolation")
	if site == "hub" && v.servers(m.site) > 1 && (m.has("retain") || !isolated) {
		return true // each server of a leaf cluster has a link, and even an isolated link with MQTT wants all retained messages
	}
	if site != "hub" && hasMQTT && (m.site == "hub" || v.site(m.site).has("remote.hub") || m.has("retain")) {
		return true
	}
	// Whoever reads a stream or a whole account from beyond the link can get any message, and a leaf cluster passes messages around.
	return site == m.site || slices.ContainsFunc(v.story, func(s step) bool {
		there := v.clientOf(s).site == site
		switch s.verb {
		case "listen":
			return there && (s.name == ">" || subject.Matches(m.subject, s.name))
		case "device":
			return there && s.has("subject") && subject.Matches(m.subject, s.text("subject"))
		case "stream":
			return there && (s.has("from") || s.isArchive() || matchesAny(m.subject, s.list("subjects")))
		case "account":
			return site == "hub" && s.has("stream_import", "mapping")
		}
		return there && (s.verb == "consume" || s.verb == "get")
	})
}

// judgeLeftovers says that a site ends without queued messages, once every session is back and has had the time to take its own.
func (v *verdict) judgeLeftovers(site string) {
	abandoned := slices.ContainsFunc(v.receivers, func(r *receiver) bool {
		return r.verb == "device" && (!r.connection.isUp() || r.ended != forever || r.user != "admin" || r.since.IsZero())
	})
	if abandoned || v.site(site).has("volume") {
		return
	}
	for _, e := range v.sessionsAt(site).entries {
		if m := e.message; m != nil && !m.has("retain") && !e.undone && v.now.Sub(e.life.from) > recovery {
			v.concernMessage(m, site, nil)
			stranded := site == "hub" && slices.ContainsFunc(v.sites(), func(leaf string) bool { return v.stranded(m, leaf) })
			v.demand("drained", e.life.to != forever || v.except(calloutsStrand, stranded), "%s still keeps %v", site, m)
		}
	}
}

// willRepeats reports whether a message is a will that an outage may have published a second time.
func (v *verdict) willRepeats(m *message, site string) bool { return m.has("will") && !v.calm(m, site) }

// Retained values.

// judgeTopic says on which value of a topic each site, each persistent subscriber and each stream ends.
func (v *verdict) judgeTopic(topic string, values []*message) {
	for _, site := range v.sites() {
		retained, surveyed := v.retained[site]
		if !surveyed {
			continue
		}
		last := retained[topic]
		if last != nil {
			v.concernMessage(last, site, nil)
			v.demand("retained-by-right", v.arrives(last, client{site: site}) != "", "%s retains %v, which nothing allows to get there", site, last)
		}
		for _, m := range values {
			if v.concernMessage(m, site, nil); v.mustRetain(m, site) {
				v.demand("retained", v.endsOn(last, m, values) || v.replacedOnTheWay(m, site, values) || v.outlivedRemoval(last, m, site, values),
					"%s retains %v in place of %v", site, last, m)
			}
		}
		for _, r := range v.receivers {
			if r.verb == "device" && r.site == site {
				v.judgeLastHeard(r, topic, last)
			}
		}
	}
	for _, s := range v.streams {
		v.judgeLastStored(s, values)
	}
}

// mustRetain reports whether a message has certainly become the value of its topic at its own site, and may go on to another.
func (v *verdict) mustRetain(m *message, site string) bool {
	stored := m.acknowledged() || (m.number("qos") == 0 && v.calm(m, m.site))
	if m.number("qos") == 0 || m.has("will") {
		stored = stored && !v.sessionsLackRoom(m.site, m.number("size"), soonAfter(m.underWay())) && !v.atStreamLimit(m.site, sessionStream, m.sent)
	}
	return stored && v.due(m, client{site: site}) != "" && !v.rebuiltOnTheWay(m, site)
}

// endsOn reports whether the last value of a topic is a message, or may have replaced it. last is nil if the topic has no value.
func (v *verdict) endsOn(last, m *message, values []*message) bool {
	return slices.ContainsFunc(values, func(other *message) bool {
		// A site that has no room for a value at QoS 0 does not keep the outdated one either.
		unretained := func(site string) bool {
			return v.sessionsLackRoom(site, other.number("size"), soonAfter(other.underWay()))
		}
		removes := other.clears() || (other != m && other.number("qos") == 0 && slices.ContainsFunc(v.sites(), unretained))
		return (other == last || (last == nil && removes)) && (other == m || v.mayFollow(other, m))
	})
}

// replacedOnTheWay reports whether a value that may not get to a site can have replaced a message before it got there.
func (v *verdict) replacedOnTheWay(m *message, site string, values []*message) bool {
	return m.site != site && slices.ContainsFunc(values, func(other *message) bool {
		return v.due(other, client{site: site}) == "" && v.mayFollow(other, m)
	})
}

// mayFollow reports whether a site may have stored one MQTT message after another.
func (v *verdict) mayFollow(later, earlier *message) bool {
	if later.first() == earlier.first() && (later.acknowledged() || v.calm(later, later.site)) {
		return later.id > earlier.id
	}
	storedBy := later.underWay().to
	if !later.acknowledged() || later.has("will") {
		storedBy = v.outages(later.site, later.site).learned(storedBy)
		if !v.calm(later, later.site) {
			storedBy = forever
		}
	}
	return !storedBy.Before(earlier.sent)
}

// outlivedRemoval reports whether a site ends on a value because a removal is forgotten, which is the message or may have replaced it. Either
// that site has missed the removal, or the value's own site has, and an outage has held the value back.
func (v *verdict) outlivedRemoval(last, m *message, site string, values []*message) bool {
	return last != nil && slices.ContainsFunc(values, func(removal *message) bool {
		return (removal == m || v.mayFollow(removal, m)) &&
			(v.lostRemoval(removal, site) || (last.site != site && !v.calm(last, site) && v.lostRemoval(removal, last.site)))
	})
}

// lostRemoval reports whether a message has removed a value during an outage, and so many removals have followed that it is forgotten. A
// queue that holds the message for a stream or a persistent session does not forget it.
func (v *verdict) lostRemoval(m *message, site string) bool {
	removals := len(slices.DeleteFunc(slices.Clone(v.messages), func(other *message) bool { return !other.clears() || other.sent.IsZero() }))
	tooMany := slices.ContainsFunc(sitesBetween(m.site, site), func(passed string) bool { return removals > v.scaled(passed, mqtt.RemovalsMax) })
	queued := m.acknowledged() && !v.droppedBehind(m, site) && slices.ContainsFunc(v.receivers, func(r *receiver) bool {
		return r.site == site && r.persists() && r.ended == forever && v.subscribed(r, m)
	})
	return v.except(removalsAreLost, m.clears() && tooMany && !queued && !v.outages(m.site, site).calm(since(m.sent)))
}

// judgeLastHeard says that a persistent subscriber that has stayed connected ends on the value that its site retains.
func (v *verdict) judgeLastHeard(r *receiver, topic string, last *message) {
	stayed := len(r.connection.down) == 0 && r.ended == forever && !v.sharesSession(r)
	if last == nil || !r.persists() || r.has("share") || !stayed || !v.listens(r, last) {
		return
	}
	for _, a := range slices.Backward(r.arrivals) {
		if a.subject == topic && a.has("retain") {
			v.concernMessage(last, r.site, nil, r.step)
			lost := func() bool {
				return v.sessionsLackRoom(r.site, last.number("size"), since(last.sent)) || v.lostOnTheWay(r, last, r.site)
			}
			v.demand("ends-on-retained", a.message == last || lost(), "%s of %v ends on %v, and its site retains %v", r.name, r.client, a.message, last)
			return
		}
	}
}

// judgeLastStored says that a stream that has got a value from the queue of a link also gets the one that had replaced it meanwhile.
func (v *verdict) judgeLastStored(s *stream, values []*message) {
	last := values[0]
	for _, m := range values {
		if m.site != last.site {
			return // if both sides have changed a topic, a stream can end on the value that has lost
		}
		if m.sent.After(last.sent) {
			last = m
		}
	}
	for _, m := range values {
		replaced := m != last && !v.mayFollow(m, last) && s.took(m) && v.queuedFor(s, m) && !s.hasInputs()
		// The rule "stored" covers a successor that was acknowledged.
		if !replaced || last.clears() || last.acknowledged() || !v.mustRetain(last, s.site) || !v.addresses(s, last) {
			continue
		}
		arrived := s.copies[m.id][0].life.from
		if v.linkWasDown(m.site, s.site, period{last.sent, last.sent.Add(transit)}) && arrived.Sub(last.sent) > transit {
			v.concernMessage(last, s.site, s)
			v.demand("ends-on-retained", v.has(s, last) || v.lacksRoom(s, last, since(last.sent)) || v.lostOnTheWay(s, last, s.site),
				"%s ends on %v, which %v had replaced", s.name, m, last)
		}
	}
}

// writtenOnBothSides reports whether a message is retained, and another site has written its topic without knowing of it.
func (v *verdict) writtenOnBothSides(m *message) bool {
	return m.has("retain") && slices.ContainsFunc(v.messages, func(other *message) bool {
		if !other.has("retain") || other.subject != m.subject || other.site == m.site {
			return false
		}
		first := earliest(m.sent, other.sent)
		waited := v.mayWait(m, other.site, since(first)) || v.mayWait(other, m.site, since(first))
		return other.sent.Sub(m.sent).Abs() <= transit+time.Second || !v.calm(other, m.site) || !v.calm(m, other.site) || waited
	})
}
