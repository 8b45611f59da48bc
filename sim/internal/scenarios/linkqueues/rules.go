package linkqueues

import (
	"slices"
	"time"
)

// These are the promises about MQTT messages and leaf links. They are judged at the end of each round, long after everything has healed.
//
//   - An acknowledged message, will or post reaches each lasting session and each stream that selects it, once and in the order of its sensor.
//   - A backlog goes to no clean session, to no stream that has a source at the backlog's site, and not from a site to the stream of a site
//     that is neither above nor below it. These get only what crosses while the links are up.
//   - All sites retain the same message for a topic, also after a restore. Of an outage, a clean session gets only the latest value.
//   - A queue drops a message only at its bound, and reports the drop. If that was the latest value of a topic, a session can still get it late.
//   - A message comes again only if a site on its path was restored.
//   - No link makes a site refuse a sensor. Nothing crosses a link against a rule of that link, or between isolated sites;
//     identify checks that.

// noticeTime is how long the end of a link may take to act on a closed connection, and to pass on a message that it has.
const noticeTime = 2 * time.Second

// judge checks the arrivals of a round, and forgets them.
func (r *run) judge(v *receiver) {
	var firsts []*message
	copies := map[*message]int{}
	for _, m := range v.arrivals {
		if copies[m]++; m.round != r.round {
			r.judgeRepeat(v, m)
		} else if copies[m] == 1 {
			firsts = append(firsts, m)
		}
	}
	v.arrivals = nil

	for i, m := range firsts {
		if copies[m] > 1+m.resends {
			r.Fail("mqtt-doubled", "%s got %s %d times", v.name, m.payload, copies[m])
		}
		if other := r.overtakerOf(v, m, firsts[:i]); other != nil {
			r.Fail("mqtt-order", "%s got %s after %s", v.name, m.payload, other.payload)
		}
		if !v.takesBacklog(m) && m.waitsOnPathTo(v.place) && (v.isStream() || !r.isLatestRetained(m, v.place)) {
			r.Fail("mqtt-backlog", "%s got %s, which has waited for a link that was down", v.name, m.payload)
		}
	}

	missing := slices.DeleteFunc(slices.Clone(r.round.messages), func(m *message) bool { return copies[m] > 0 || !r.isOwed(v, m) })
	r.judgeLosses(v, missing)
}

// judgeRepeat checks the arrival of a message of an earlier round. A backup has the messages of its own round, and their repeats of the
// round before, so every round since must have begun with a restore on the message's path.
func (r *run) judgeRepeat(v *receiver, m *message) {
	for later := r.round; later != m.round; later = later.previous {
		if !slices.Contains(m.origin().sitesTo(v.place), later.restored) {
			r.Fail("mqtt-doubled", "%s got %s of an earlier round, although no site on its path was restored", v.name, m.payload)
		}
	}
}

// isOwed reports whether a receiver must get a message of the present round, unless a queue is at its bound.
func (r *run) isOwed(v *receiver, m *message) bool {
	reachable := m.acked != 0 && !m.removes() && v.selects(m) && !m.isDenied(v.place)
	return reachable && (v.takesBacklog(m) || r.round.calm && !v.fills)
}

// takesBacklog reports whether links keep a message for a receiver.
func (v *receiver) takesBacklog(m *message) bool {
	return v.kind == lastingSession || v.kind == plainStream && !m.origin().isBeside(v.place)
}

// precedes reports whether a message must arrive before another one.
func (m *message) precedes(other *message) bool {
	// A server can read a CONNECT or a PUBLISH long after the sensor has given up the connection. Only an answer shows that it has not.
	known := m.acked != 0 && (other.kind != wills || m.acked <= other.ended)
	return m.sensor == other.sensor && m.number < other.number && known
}

// replaces reports whether a message is a later value of the retained topic of another.
func (m *message) replaces(other *message) bool {
	return m.retain && m.topic == other.topic && other.precedes(m)
}

// overtakerOf returns one of a receiver's earlier arrivals that had to come after a message, or nil.
func (r *run) overtakerOf(v *receiver, m *message, earlier []*message) *message {
	for _, other := range earlier {
		if m.precedes(other) && (other.replaces(m) || !r.mayComeAsValue(v, m)) {
			return other
		}
	}
	return nil
}

// mayComeAsValue reports whether a session can get a message only because it is the retained value of its topic when a link returns. Like
// the values that a new subscription finds, it then has its place only among the retained messages of its topic.
func (r *run) mayComeAsValue(v *receiver, m *message) bool {
	notQueued := v.kind == cleanSession && !r.round.calm || v.kind == lastingSession && r.mayBeDropped(m, v.place)
	return m.retain && notQueued
}

// isDenied reports whether a rule of a link, or the isolation of leaf nodes, keeps a message from a site.
func (m *message) isDenied(to *place) bool {
	if m.sensor.run.isolates && m.origin().isBeside(to) {
		return true
	}
	return m.kind == secrets && slices.ContainsFunc(m.origin().pathTo(to), func(h hop) bool { return h.withholding == h.from })
}

// waitsOnPathTo reports whether a message is certain to have met a link that was down on its way to a site.
func (m *message) waitsOnPathTo(to *place) bool {
	return slices.ContainsFunc(m.origin().pathTo(to), func(h hop) bool { return m.outageAt(h) != nil })
}

// outageAt returns the outage in which a message has certainly come to a hop, or nil.
func (m *message) outageAt(h hop) *outage {
	seen, found := m.seen[h.from]
	for i, o := range h.outages {
		if found && o.from+noticeTime <= m.sent && seen+noticeTime <= o.until {
			return &h.outages[i]
		}
	}
	return nil
}

// isLatestRetained reports whether a message is retained, and no later one has replaced it while both waited for a link to a site.
func (r *run) isLatestRetained(m *message, to *place) bool {
	replacesInOutage := func(later *message) bool {
		waitsBeside := func(h hop) bool { return m.outageAt(h) != nil && m.outageAt(h) == later.outageAt(h) }
		return later.replaces(m) && slices.ContainsFunc(m.origin().pathTo(to), waitsBeside)
	}
	return m.retain && !slices.ContainsFunc(m.round.messages, replacesInOutage)
}

// judgeDrops notes what each site has reported as dropped in the round.
func (r *run) judgeDrops() {
	for _, p := range r.places {
		p.droppedSince = p.dropped() - p.droppedBefore
		if p.droppedSince > 0 && r.maxQueued == 0 {
			r.Fail("mqtt-dropped", "the %s has dropped %d messages, far from any bound", p.Name, p.droppedSince)
		}
	}
}

// judgeLosses checks that each message that a receiver misses may have been dropped, and that so many drops were reported.
func (r *run) judgeLosses(v *receiver, missing []*message) {
	var passed []*place
	for _, m := range missing {
		if !r.mayBeDropped(m, v.place) && !r.mayOverflow(v, m) {
			r.Fail("mqtt-lost", "%s never got %s, and %d more", v.name, m.payload, len(missing)-1)
		}
		passed = append(passed, m.origin().sitesTo(v.place)...)
	}

	reported := 0
	for _, p := range r.places {
		if slices.Contains(passed, p) {
			reported += p.droppedSince
		}
	}
	if reported < len(missing) {
		r.Fail("mqtt-lost", "%s never got %d messages, such as %s, but only %d drops were reported", v.name, len(missing), missing[0].payload, reported)
	}
}

// mayBeDropped reports whether a message can have been the oldest of a full queue on its path to a site.
func (r *run) mayBeDropped(m *message, to *place) bool {
	isFull := func(h hop) bool { return r.queuedBehind(m, h) >= r.maxQueued }
	return r.maxQueued > 0 && slices.ContainsFunc(m.origin().pathTo(to), isFull)
}

// mayOverflow reports whether a message can have been the oldest of a lasting session's own full queue. That takes a fault which has ended
// the session's connection, and enough other messages before the next one.
func (r *run) mayOverflow(v *receiver, m *message) bool {
	waits := func(m *message) bool { return v.selects(m) && max(m.sent, m.ended) < v.returned }
	others := 0
	for _, other := range r.round.messages {
		if other != m && waits(other) && !other.precedes(m) {
			others += 1 + other.resends
		}
	}
	return v.kind == lastingSession && r.maxQueued > 0 && waits(m) && others >= r.maxQueued
}

// queuedBehind returns how many messages can have followed a message into the queue of a hop.
func (r *run) queuedBehind(m *message, h hop) (count int) {
	candidates := r.round.messages
	if r.round.restored != nil {
		candidates = slices.Concat(r.round.previous.messages, candidates)
	}

	to := h.otherEnd(h.from)
	for _, other := range candidates {
		seen, found := other.seen[h.from]
		isOlder := other.round == m.round && other.resends == 0 && (other.precedes(m) || found && seen < m.sent)
		crosses := slices.Contains(other.origin().pathTo(to), h) && !other.isDenied(to)
		if other != m && !isOlder && crosses && (other.outageAt(h) == nil || r.isLatestRetained(other, to) || r.isWantedBeyond(other, h)) {
			count += 1 + other.resends
		}
	}
	return count
}

// isWantedBeyond reports whether a lasting session or a stream beyond a hop selects a message.
func (r *run) isWantedBeyond(m *message, h hop) bool {
	wants := func(v *receiver) bool {
		return v.kind != cleanSession && v.selects(m) && slices.Contains(m.origin().pathTo(v.place), h)
	}
	return slices.ContainsFunc(r.subscribers, func(s *subscriber) bool { return wants(&s.receiver) }) ||
		slices.ContainsFunc(r.streams, func(s *stream) bool { return wants(&s.receiver) })
}

// judgeSensors checks that every publish has its answer, whatever the links do.
func (r *run) judgeSensors() {
	for _, s := range r.sensors {
		if !s.accepted || len(s.flight) > 0 {
			r.Fail("mqtt-refused", "%s is not served at the %s, with %d messages in flight", s.id, s.place.Name, len(s.flight))
		}
	}
}

// judgeStreams first judges the streams that had room all the time, and then gives room to the others.
func (r *run) judgeStreams() {
	for _, s := range r.streams {
		if !s.fills {
			r.read(s)
			r.judge(&s.receiver)
		}
	}
	for _, s := range r.streams {
		if s.fills {
			s.declare("UPDATE", unlimited)
			r.pass(settleTime)
			r.read(s)
			r.judge(&s.receiver)
			s.declare("UPDATE", small)
		}
	}
}

// judgeRetained checks what a new subscription finds at each site that has devices. With everywhere, it becomes the first MQTT
// client of the other sites.
func (r *run) judgeRetained(everywhere bool) {
	var surveys []*subscriber
	for _, p := range r.places {
		if p.hasDevices || everywhere {
			s := r.newUnjudgedSubscriber(p, clean, append(r.sensorTopics(), door)...)
			s.switchOn()
			surveys = append(surveys, s)
		}
	}
	r.pass(quietTime)
	for _, s := range surveys {
		s.switchOff()
	}
	r.devices = r.devices[:len(r.devices)-len(surveys)]

	judged := map[string]bool{}
	for _, m := range slices.Backward(r.messages) {
		if m.retain && !judged[m.topic] {
			judged[m.topic] = true
			r.judgeTopic(m, surveys)
		}
	}
}

// judgeTopic checks what the sites retain for the topic of a message, which is the last that was sent there with the retain flag.
func (r *run) judgeTopic(last *message, surveys []*subscriber) {
	want := last
	switch first := surveys[0].retained[door]; {
	case last.removes():
		want = nil
	case last.topic == door && first != nil && first.round == last.round:
		want = first // Sites that write at about the same time need only agree.
	}

	// Isolated sites do not see each other's writes, so they need not agree on a topic that all of them write.
	hasSibling := func(p *place) bool { return slices.ContainsFunc(r.places, p.isBeside) }
	if r.isolates && last.topic == door && slices.ContainsFunc(r.places, hasSibling) {
		return
	}

	for _, s := range surveys {
		at, got := s.receiver.place, s.retained[last.topic]
		if got != want && !last.isDenied(at) && !r.mayBeUndone(last, at) {
			r.Fail("mqtt-last-value", "the %s retains %v on %s, and should retain %v", at.Name, got, last.topic, want)
		}
	}
}

// mayBeUndone reports whether a site may disagree with the others about the last retained message of a topic, because a site that has
// written the topic was then restored. A restored site gets the values of the others again, but not always its own.
func (r *run) mayBeUndone(last *message, at *place) bool {
	var restored *place
	for later := r.round; later != last.round; later = later.previous {
		restored = later.restored
	}

	if last.topic == door {
		return restored != nil && restored.hasDevices
	}
	return restored == at && at == last.origin()
}

func (m *message) String() string {
	if m == nil {
		return "nothing"
	}
	return m.payload
}
