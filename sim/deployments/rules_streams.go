package deployments

import (
	"slices"
	"strings"
	"time"

	"weir/sim/internal/evidence"
)

// judgeStream says what a stream may store, what it must store, and what may or must remove it again.
func (v *verdict) judgeStream(s *stream) {
	for _, m := range v.messages {
		v.concernMessage(m, s.site, s)
		v.judgeArrival(s, m)
		if s.took(m) {
			v.judgeCopies(s, m)
			v.judgeHeaders(s, m)
		}
		for _, seq := range s.holds[m.id] {
			v.demand("stored-by-right", slices.ContainsFunc(s.copies[m.id], func(e *entry) bool { return e.seq == seq }),
				"a client finds %v in %s under the sequence %d, under which it was never stored", m, s.name, seq)
		}
		if m.duplicateIn[s.name] {
			hasOriginal := slices.ContainsFunc(v.twins(m), func(twin *message) bool { return len(v.ways(s, twin)) > 0 })
			v.demand("deduplicated", hasOriginal || m.sends*len(v.ways(s, m)) > 1, "%s takes %v for a duplicate of nothing", s.name, m)
		}
		for _, e := range s.copies[m.id] {
			v.judgeKeeping(s, e)
			v.judgeRemoval(s, e)
		}
	}
}

// What a stream must store.

// judgeArrival says that a message takes each way into a stream that is promised to it.
func (v *verdict) judgeArrival(s *stream, m *message) {
	if m.clears() {
		return // nothing tells one empty message from another
	}
	for _, w := range v.ways(s, m) {
		switch {
		case w.origin != nil:
			v.judgeCopying(s, w.origin, m)
		case w.republisher != nil:
			v.judgeRecapture(s, w.republisher, m)
		case m.ackedBy[s.name]:
			v.demand("stored", v.has(s, m) || v.unfired(s, m), "%s has acknowledged %v, and not stored it", s.name, m)
		case !v.addresses(s, m):
		case m.acknowledged():
			v.judgeAcknowledged(s, m)
		case m.number("qos") == 0:
			v.judgeUnacknowledged(s, m)
		}
	}
}

// addresses reports whether a message was meant for a stream that the servers on its way knew.
func (v *verdict) addresses(s *stream, m *message) bool {
	addressed := func(m *message) bool { return v.due(m, s.client) != "" && v.understands(s, m) }
	if m.has("batch") && slices.ContainsFunc(m.together, func(member *message) bool { return !addressed(member) }) {
		return false
	}
	alone := m.site == s.site && v.servers(s.site) == 1 && m.sent.After(s.since)
	proven := m.previous != nil && s.took(m.previous) && !s.hasInputs() && !m.has("retain")
	return addressed(m) && (alone || proven || m.sent.After(v.outages(m.site, s.site).learned(s.since)))
}

// has reports whether a stream has stored a message on its subjects, or need not have.
func (v *verdict) has(s *stream, m *message) bool {
	arriving := since(m.sent)
	if s.took(m) || !s.everRetains("interest") {
		return s.took(m)
	}
	if v.calm(m, s.site) && !s.hasInputs() && !m.scheduled() && !v.mayWait(m, s.site, soonAfter(m.underWay())) {
		arriving = m.underWay().widened(0, stepGap/2)
	}
	return v.unwanted(s, m, arriving)
}

// unwanted reports whether a message has come to an interest stream, in a period, when none of its readers waited for it. The stream need
// not store such a message.
func (v *verdict) unwanted(s *stream, m *message, arriving period) bool {
	waits := func(w *receiver) bool {
		return v.selected(w, m) && w.text("mode") != "ordered" && w.since.Before(arriving.from) && !w.ended.Before(arriving.to) &&
			!v.forgotConsumer(w, arriving.to)
	}
	copies := func(c *stream) bool {
		// Only a message that it has taken shows that it has reached a remote origin, or that it does not rest for lack of a reader.
		reached := (!c.isRemote(s) && !c.everRetains("interest") && !c.ever("from.consumer")) || slices.ContainsFunc(s.entries, func(e *entry) bool {
			copied := v.copiedIn(c, s, e)
			return copied.from.After(c.declaredBefore(arriving.from)) && copied.to.Before(arriving.from)
		})
		reached = reached && v.follows(c, s, arriving.from)
		return reached && v.mayCopy(c, s) && v.selectsThroughout(c, s, m, arriving) && !v.restoredDuring(s, arriving) &&
			!v.except(memoryForgets, c.isRemote(s) && s.inMemory() && v.restarted(s.site, arriving))
	}
	return slices.ContainsFunc(v.configsDuring(s, arriving), step.isInterest) && !slices.ContainsFunc(s.readers, waits) &&
		!slices.ContainsFunc(v.copiesOf(s), copies)
}

// judgeAcknowledged is promise 8: the stream gets what MQTT has acknowledged, however long it has to wait for a link or for room.
func (v *verdict) judgeAcknowledged(s *stream, m *message) {
	v.demand("stored", v.has(s, m) || v.mayLack(s, m), "MQTT has acknowledged %v, and %s has not stored it", m, s.name)
	if s.took(m) && m.site != s.site {
		soon := period{m.sent, m.confirmed.Add(promptness)}
		late := s.copies[m.id][0].life.from.After(soon.to)
		v.demand("stored-promptly", !late || !v.outages(m.site, s.site).calm(soon) || v.mayWait(m, s.site, soon),
			"%v has waited for %v, although its link worked and %s had room", m, s.copies[m.id][0].life.from.Sub(m.confirmed), s.name)
	}
}

// promptness is more than a message waits at a working link, even while the stream of another message is found to be full.
const promptness = 5 * time.Second

// mayLack reports whether the run shows why a stream lacks a message that MQTT has acknowledged.
func (v *verdict) mayLack(s *stream, m *message) bool {
	way, waiting := v.outages(m.site, s.site), since(m.sent)
	// A work queue makes room in a subject by itself. Under the policy limits, the subject can be full for ever.
	underLimits := slices.ContainsFunc(v.configsDuring(s, waiting), func(c step) bool { return !c.removesOnAck() })
	refuses := v.neverTakes(s, m, waiting) || (m.site != s.site && underLimits && v.subjectFull(s, m, waiting))
	// No ack covers a will or the stream of another account, so nothing waits for room there. Nor does a post wait for a stream with
	// no_ack, and no message does so before the upgrade is finalized.
	unanswered := s.ever("no_ack") && m.site == s.site && (m.has("post") || v.pinnedSince(s.site, m.sent))
	unrefusable := m.has("will") || unanswered || s.account() != m.account()
	heldBack, arriving := m.site != s.site && v.heldBack(m, s.site, way), soonAfter(m.underWay())
	if heldBack {
		arriving = waiting
	}
	noRoom := v.lacksRoom(s, m, arriving) || v.diskWasFull(s, m)
	// Reports name no messages, so a refused message may have used up the report of a dropped one.
	mayBeDropped := heldBack && v.droppedBehind(m, s.site)
	foundNoLeader := func() bool { return !way.calm(m.underWay()) && v.reported(s, limitAt{s.site, "forwarded_messages"}) }
	return (unrefusable && v.lacksRoom(s, m, waiting)) ||
		v.except(backlogIsNarrow, m.site != s.site && !v.queuedFor(s, m) && (way.broken(m.underWay()) || noRoom)) ||
		v.except(noAckIsLossy, unanswered && (way.broken(m.underWay()) || foundNoLeader())) ||
		v.except(linksNeedQueues, noRoom && v.amongFirstOfHub(m, s.site)) ||
		(heldBack && v.expiredOnTheWay(m, s.site, way)) ||
		v.lostOnTheWay(s, m, s.site) ||
		v.except(importsAreLossy, s.account() != m.account() && foundNoLeader()) ||
		v.except(refusalsAreAcked, (refuses || mayBeDropped) && v.reported(s, limitAt{s.site, "mqtt_refused"}))
}

// judgeUnacknowledged says that a publish without a promise still arrives, and gets its PubAck, unless the run shows why not.
func (v *verdict) judgeUnacknowledged(s *stream, m *message) {
	duplicate := m.duplicateIn[s.name] || slices.ContainsFunc(v.twins(m), func(twin *message) bool { return len(v.ways(s, twin)) > 0 })
	sending := period{m.sent, m.sent}
	if m.has("batch") {
		sending = period{m.first().sent, m.together[len(m.together)-1].sent}
	}
	way := v.outages(m.site, s.site, m.connection)
	excused := func() bool {
		return v.lacksRoom(s, m, soonAfter(sending)) || v.except(coreIsLossy, way.broken(sending)) || v.except(faultsFail, !way.calm(sending)) ||
			v.brokeWhileWaiting(m, s.site, way) ||
			v.except(limitsLoseCore, m.site != s.site && v.linkLacksSubscription(s.site, period{s.created, m.sent}))
	}
	// The way back needs the subscription to the publisher's inbox, and the way there does not.
	ackIsLost := func() bool {
		return v.except(limitsLoseCore, m.site != s.site && (duplicate || v.has(s, m)) && v.linkLacksSubscription(m.site, moment(m.first().sent)))
	}
	switch {
	case answers(s, m):
		v.demand("acknowledged", m.duplicateIn[s.name] || excused() || ackIsLost(), "%s has not acknowledged %v: %q", s.name, m, m.refusal)
	case !m.scheduled():
		v.demand("stored", v.has(s, m) || duplicate || excused() || (m.has("retain") && v.lostOnTheWay(s, m, s.site)),
			"%s has not stored %v", s.name, m)
	}
}

// answers reports whether the PubAck of a stream can reach a publisher. None returns through the import of a stream, which is how messages
// get into the account B, and only the first answer returns through the import of a service.
func answers(s *stream, m *message) bool {
	if m.fromMQTT() || s.ever("no_ack") {
		return false
	}
	answeredByAnother := len(m.ackedBy) > 0 || m.refusal != ""
	return m.account() == s.account() || (s.account() != "B" && !answeredByAnother)
}

// unfired reports whether the run shows why a schedule has not fired. Neither max_age nor the retention policy is such a reason.
func (v *verdict) unfired(s *stream, m *message) bool {
	removed := slices.ContainsFunc(s.entries, func(e *entry) bool {
		return e.schedule == m && (v.purged(s, e) || v.rolledUp(s, e) || v.displaced(s, e) || v.forgotten(s, e))
	})
	return m.scheduled() && (m.cancelled || removed || v.lacksRoom(s, m, since(m.sent)))
}

// judgeCopying is promise 5: a mirror or source takes what its origin has stored, unless the origin has lost it too early.
func (v *verdict) judgeCopying(s, origin *stream, m *message) {
	if !origin.took(m) {
		return
	}
	promised := v.mayCopy(s, origin) && (!s.ever("allow_msg_counter") || (m.has("increment") && origin.ever("allow_msg_counter")))
	missed := func(e *entry) bool {
		turn := v.turnToCopy(s, origin, e)
		due := v.passedOverByCopy(s, origin, e, turn) || (promised && (v.hadTimeToCopy(s, origin, e) || !v.mayNotCopy(s, origin, e)))
		return due && !v.unwanted(s, m, turn)
	}
	v.demand("copied", s.took(m) || !slices.ContainsFunc(origin.copies[m.id], missed) ||
		v.except(limitsLoseCore, s.site != origin.site && v.linkLacksSubscription(s.site, period{s.created, v.now})), "%s has not copied %v from %s", s.name, m, origin.name)
}

// mayCopy reports whether no rule of a link stands between a mirror or source and its origin. Either the link is denied none of the
// origin's subjects, or the origin has never had a message that the link is denied, and one has got through under the only filter
// that the mirror or source has had.
func (v *verdict) mayCopy(s, origin *stream) bool {
	copied := func(e *entry) bool { return v.copiedIn(s, origin, e).to != forever }
	refiltered := slices.ContainsFunc(s.configs, func(c step) bool { return !slices.Equal(filtersOfCopy(c), filtersOfCopy(s.config())) })
	return v.adjoin(origin.site, s.site) &&
		(!v.hindered(s.site, origin) || (!refiltered && v.mayTakeAll(s.client, origin) && slices.ContainsFunc(origin.entries, copied)))
}

// copiedIn returns the time in which a mirror or source has stored an entry of an origin. A message can come in several ways, so that time is
// forever unless the message has come in all of them.
func (v *verdict) copiedIn(s, origin *stream, e *entry) period {
	m := e.message
	if m == nil || !s.took(m) || len(origin.copies[m.id]) != 1 {
		return moment(forever)
	}
	offers, fromOrigin := 0, false
	for _, w := range v.ways(s, m) {
		if w.origin == nil && v.willRepeats(m, s.site) {
			return moment(forever) // all copies may have come this way
		}
		if fromOrigin = fromOrigin || w.origin == origin; w.origin == nil {
			offers += m.sends
		} else {
			offers += len(w.origin.copies[m.id])
		}
	}
	if copies := s.copies[m.id]; fromOrigin && len(copies) == offers {
		return period{copies[0].life.from, copies[offers-1].life.from}
	}
	return moment(forever)
}

// selectsThroughout reports whether each configuration that a mirror or source has had in a period selects a message of an origin.
func (v *verdict) selectsThroughout(s, origin *stream, m *message, p period) bool {
	configs := v.configsDuring(s, period{latest(p.from, s.since), latest(p.to, s.since)})
	return !slices.ContainsFunc(configs, func(c step) bool { return !v.selects(s, c, origin, m) })
}

// follows reports whether an origin has known at a time that a mirror or source reads it. A restart or a restore can make it forget that.
func (v *verdict) follows(s, origin *stream, t time.Time) bool {
	idle := period{v.lastCopied(s, origin, t), t}
	known := v.outages(origin.site, s.site).learned(s.declaredBefore(t))
	if s.isRemote(origin) {
		known = v.outages(origin.site, s.site).learned(known.Add(renewalTime))
	}
	return known.Before(t) && !v.restoredDuring(origin, idle) && !v.mayForget(origin, idle)
}

// renewalTime is more than a mirror or source needs to replace its consumer at a remote origin, when its filter has changed.
const renewalTime = 2 * transit

func (s *stream) isRemote(origin *stream) bool {
	return s.site != origin.site || s.account() != origin.account()
}

// declaredBefore returns when the last declaration of a stream was confirmed that was asked for before a time, or else the first.
func (s *stream) declaredBefore(t time.Time) time.Time {
	confirmed := s.since
	for _, declared := range s.declared {
		if declared.from.Before(t) {
			confirmed = declared.to
		}
	}
	return confirmed
}

// lastStored returns when a stream has last stored a message before a time, or when it was created.
func (s *stream) lastStored(before time.Time) time.Time {
	for _, e := range slices.Backward(s.entries) {
		if e.life.from.Before(before) && !e.undone {
			return e.life.from
		}
	}
	return s.created
}

// lastCopied is lastStored for the messages of one origin. What has come from another shows nothing about this one.
func (v *verdict) lastCopied(s, origin *stream, before time.Time) time.Time {
	if len(originsOf(s.config())) == 1 && !s.ever("subjects") {
		return s.lastStored(before)
	}
	for _, e := range slices.Backward(origin.entries) {
		if copied := v.copiedIn(s, origin, e).from; copied.Before(before) {
			return copied
		}
	}
	return s.created
}

// inLineWith returns the other entries of an origin that a mirror or source must keep in order with an entry.
func (v *verdict) inLineWith(s, origin *stream, e *entry) (before, after []*entry) {
	takesAll := !s.ever("from.filter_subject") && (v.mayCopy(s, origin) || v.passes(origin, e, s.site))
	at := slices.Index(origin.entries, e)
	for i, other := range origin.entries {
		switch {
		case !takesAll && other.subject != e.subject:
		case i < at && other.seq < e.seq:
			before = append(before, other)
		case i > at && other.seq > e.seq:
			after = append(after, other)
		}
	}
	return before, after
}

// turnToCopy returns the time in which a mirror or source has come to an entry: between its neighbours that the mirror or source has taken.
func (v *verdict) turnToCopy(s, origin *stream, e *entry) period {
	turn := since(latest(e.life.from, s.created))
	before, after := v.inLineWith(s, origin, e)
	for _, later := range after {
		turn.to = earliest(turn.to, v.copiedIn(s, origin, later).to)
	}
	for _, earlier := range before {
		copied := v.copiedIn(s, origin, earlier).from
		// After a restore has taken the entry, a mirror can start over, and copy an earlier one that it had no reader for at first.
		afterRestore := e.undone && copied.After(e.life.to)
		if copied != forever && !copied.After(turn.to) && !afterRestore {
			turn.from = latest(turn.from, copied)
		}
	}
	return turn
}

// passedOverByCopy reports whether an entry was still there at the end of its turn. No outage excuses that, because a mirror or source keeps
// the order of its origin.
func (v *verdict) passedOverByCopy(s, origin *stream, e *entry, turn period) bool {
	startsLater := s.ever("from.opt_start_seq", "from.opt_start_time") && !v.selects(s, s.configs[0], origin, e.message)
	waiting := period{e.life.from, turn.to}
	return e.life.to.After(turn.to) && !startsLater && !v.restoredDuring(origin, waiting) && !v.mayForget(origin, waiting) &&
		!v.neverCopies(s, e.message, turn)
}

// copyTime is more than a mirror or source that has room needs for a message in calm times.
const copyTime = stepGap / 2

// hadTimeToCopy reports whether an entry was there for a calm moment in which a mirror or source selected it, and had room.
func (v *verdict) hadTimeToCopy(s, origin *stream, e *entry) bool {
	for i, config := range s.configs {
		from := latest(e.life.from, s.declared[i].to)
		if i > 0 && s.isRemote(origin) {
			from = latest(from, s.declared[i].to.Add(renewalTime))
		}
		if i > 0 && s.configs[i-1].isInterest() {
			from = latest(from, soonAfter(s.declared[i]).to) // it may have been resting until this update
		}
		if s.isRemote(origin) {
			from = origin.afterRenewal(from)
		}
		copying := period{from, from.Add(copyTime)}
		if config.isInterest() {
			copying = soonAfter(copying) // it rests while it has no reader, and takes a moment to notice one
		}
		replaced := i+1 < len(s.configs) && s.declared[i+1].from.Before(copying.to)
		if !replaced && e.life.contains(copying.to) && v.selects(s, config, origin, e.message) && !origin.everRetains("workqueue") &&
			v.keepsUp(s, origin, e, copying) && !v.mayHaveStopped(s, origin, copying.to) && !v.wasFull(s, origin, e, copying.to) {
			return true
		}
	}
	return false
}

// afterRenewal returns a time, or the end of a renewal that is due then. A remote origin replaces the consumer of a mirror or source when
// the origin's retention changes, and the mirror or source learns of that only because the heartbeats stop.
func (origin *stream) afterRenewal(t time.Time) time.Time {
	for i, config := range origin.configs[1:] {
		if changed := origin.declared[i+1]; config.text("retention") != origin.configs[i].text("retention") && changed.from.Before(t) {
			t = latest(t, changed.to.Add(recovery))
		}
	}
	return t
}

// keepsUp reports whether a mirror or source was in touch with its origin throughout a period in which an entry was due.
func (v *verdict) keepsUp(s, origin *stream, e *entry, p period) bool {
	var proven time.Time
	before, _ := v.inLineWith(s, origin, e)
	for _, earlier := range before {
		if v.copiedIn(s, origin, earlier).to.Before(p.from) {
			proven = latest(proven, latest(earlier.life.from, s.created))
		}
	}
	return v.outages(origin.site, s.site).quiet(p, proven)
}

// wasFull reports whether a mirror or source had no room for an entry of its origin by a time, or has recently had none for another.
func (v *verdict) wasFull(s, origin *stream, e *entry, t time.Time) bool {
	recently := period{e.life.from.Add(-recovery), t}
	stoppedAt := func(earlier *entry) bool {
		return earlier.seq < e.seq && earlier.message != nil && v.subjectFull(s, earlier.message, recently)
	}
	return v.cannotCopy(s, e.message, recently) || v.stoppedAtOversized(s, origin, e, recently) || slices.ContainsFunc(origin.entries, stoppedAt)
}

// mayHaveStopped reports whether an origin has gone back or lost its consumers by a time, which stops a mirror, and a source with a
// consumer of the client's making.
func (v *verdict) mayHaveStopped(s, origin *stream, t time.Time) bool {
	// It was still running when it last stored a message, unless a restart has just found that message in its log.
	idle := period{s.lastStored(forever), t}.widened(stepGap, 0)
	// A mirror that was full can store what it had fetched long before, and only then find that the origin has lost it.
	holdsLost := func(e *entry) bool { return e.undone && e.life.to.Before(t) && v.copiedIn(s, origin, e).to != forever }
	if s.ever("mirror") && origin.restored && v.except(restoresGoBack, slices.ContainsFunc(origin.entries, holdsLost)) {
		return true
	}
	return s.ever("mirror", "from.consumer") && idle.from.Before(t) &&
		(v.mayForget(origin, idle) || v.except(restoresGoBack, v.restoredDuring(origin, idle) || v.restoredDuring(s, idle)))
}

// mayNotCopy reports whether the run shows why a mirror or source lacks an entry of its origin at the end.
func (v *verdict) mayNotCopy(s, origin *stream, e *entry) bool {
	m := e.message
	switch {
	case v.mayHaveStopped(s, origin, e.life.to):
		return true
	case origin.stillHolds(e):
		return !v.selects(s, s.config(), origin, m) || v.cannotCopy(s, m, moment(v.now)) || v.stoppedAtOversized(s, origin, e, moment(v.now))
	case v.forgotten(origin, e), v.removedEarly(origin, e), !v.selectsThroughout(s, origin, m, e.life), v.neverCopies(s, m, e.life):
		return true
	case v.except(interestRemoves, v.removedByNewInterest(s, origin, e)), v.except(restoresGoBack, v.restoredDuring(s, e.life)):
		return true
	}
	// Only acks can have removed it, and the origin waits for a mirror or source once that has reached it.
	return !v.follows(s, origin, e.life.from) && (!origin.everRetains("workqueue") || v.except(queuesCompete, v.takenByAnother(origin, e, s)))
}

// removedByNewInterest reports whether a remote origin has removed an entry as it changed to interest retention, when a mirror or source
// was not reading it: because of an outage, or for lack of room.
func (v *verdict) removedByNewInterest(s, origin *stream, e *entry) bool {
	configs, removal := v.configsDuring(origin, moment(e.life.to)), moment(e.life.to)
	changing := len(configs) > 1 && !configs[0].isInterest() && slices.ContainsFunc(configs, step.isInterest)
	return changing && s.isRemote(origin) && (!v.keepsUp(s, origin, e, removal) || v.wasFull(s, origin, e, e.life.to))
}

// stoppedAtOversized reports whether a copy has stopped before an entry, at a message that it can never take. It keeps the origin's order.
func (v *verdict) stoppedAtOversized(s, origin *stream, e *entry, p period) bool {
	return s.ever("max_bytes") && slices.ContainsFunc(origin.entries, func(earlier *entry) bool {
		return earlier.seq < e.seq && earlier.message != nil && v.neverCopies(s, earlier.message, p)
	})
}

// judgeRecapture says that a stream captures what another has stored and republished.
func (v *verdict) judgeRecapture(s, from *stream, m *message) {
	// Without their payloads, an MQTT message cannot be recognized, and twins are duplicates.
	anonymous := from.ever("republish.headers_only") && (m.fromMQTT() || len(v.twins(m)) > 0)
	if !from.took(m) || anonymous || !v.adjoin(from.site, s.site) || v.narrow(from.site, s.site) {
		return
	}
	way, stored := v.outages(from.site, s.site), moment(from.copies[m.id][0].life.from)
	if stored.from.Before(way.learned(s.since)) {
		return
	}
	refused := func() bool {
		return (v.lacksRoom(s, m, soonAfter(stored)) || s.ever("allow_msg_counter")) && v.reached[limitAt{s.site, "capture_refused"}] > 0
	}
	v.demand("recaptured", v.has(s, m) || refused() || v.except(coreIsLossy, !way.calm(stored)), "%s lacks the republished %v", s.name, m)
}

// What a stream may store.

// judgeCopies says how often and where a stream may have stored a message.
func (v *verdict) judgeCopies(s *stream, m *message) {
	ways, copies := v.ways(s, m), s.copies[m.id]
	if !v.demand("stored-by-right", len(ways) > 0, "%s has %v, which nothing allows to get there", s.name, m) {
		return
	}
	allowed := len(ways) * m.sends
	if m.number("qos") == 2 && !s.ever("duplicate_window", "max_age") && len(v.upstream(s)) == 1 {
		allowed = len(ways) // the stream recognizes the repetition
	}
	v.demand("stored-once", len(copies) <= allowed || v.willRepeats(m, s.site) || v.wentBackUpstream(s, m),
		"%s has stored %v %d times", s.name, m, len(copies))

	if m.previous == nil || m.scheduled() || len(ways) > 1 || ways[0].republisher != nil || !s.took(m.previous) {
		return
	}
	if slices.ContainsFunc(v.ways(s, m.previous), func(w way) bool { return w.origin != ways[0].origin }) {
		return // nothing orders the messages of a source among those of other sources, or among the stream's own publishes
	}
	inOrder := slices.Index(s.entries, s.copies[m.previous.id][0]) < slices.Index(s.entries, copies[0])
	reconnected := !m.acknowledged() && slices.ContainsFunc(m.connection.down, period{m.previous.sent, m.sent}.overlaps)
	v.demand("stored-in-order", inOrder || reconnected || v.wentBackUpstream(s, m.previous) || v.except(qos0Passes, v.passedQueued(s, m)),
		"%s has stored %v before the one that was sent first", s.name, m)
}

// passedQueued reports whether a message at QoS 0 has crossed a link outside its queue, while the one before it was in that queue, and a
// stream at the other end has had no room for that one. The stream is s or one of its origins.
func (v *verdict) passedQueued(s *stream, m *message) bool {
	queued := v.sessionsAt(m.site).copies
	return m.fromMQTT() && m.number("qos") == 0 && len(queued[m.id]) == 0 && len(queued[m.previous.id]) > 0 &&
		slices.ContainsFunc(v.upstream(s), func(u *stream) bool {
			waiting := soonAfter(m.previous.underWay())
			return u.site != m.site && len(v.ways(u, m)) > 0 && (v.lacksRoom(u, m.previous, waiting) || v.mayWait(m.previous, u.site, waiting))
		})
}

// wentBackUpstream reports whether a restart or a restore has set back a stream or a queue on the way of a message, which then comes again.
func (v *verdict) wentBackUpstream(s *stream, m *message) bool {
	return slices.ContainsFunc(v.upstream(s), func(u *stream) bool {
		return v.mayForget(u, since(m.sent)) || v.except(restoresGoBack, v.restoredSince(u, m.sent) || v.rebuiltOnTheWay(m, u.site))
	})
}

// shortestWindow is the shortest duplicate window that a story has.
const shortestWindow = 5 * time.Second

// storedRetries returns the later entries with the id of a message that a stream should have taken for duplicates of the message.
func (v *verdict) storedRetries(s *stream, m *message) (retries []*entry) {
	e := s.copies[m.id][0]
	deadline := e.stamp.Add(shortestWindow - transit)
	for _, twin := range append(v.twins(m), m) {
		for _, other := range s.copies[twin.id] {
			// A retry that waits for a disk gets a late timestamp. It has then been sent in time, and is stored soon after the message.
			waited := twin.lastSent.Before(deadline) && other.life.from.Sub(e.life.from) < shortestWindow-transit
			if slices.Index(s.entries, other) > slices.Index(s.entries, e) && (other.stamp.Before(deadline) || waited) {
				retries = append(retries, other)
			}
		}
	}
	return retries
}

// windowEndedInOutage reports whether a stream has stored retries of a message, and all of them only after the duplicate window had ended
// in an outage of its servers, or in the election after that outage.
func (v *verdict) windowEndedInOutage(s *stream, m *message) bool {
	if !m.has("id") || !s.took(m) {
		return false
	}
	end := s.copies[m.id][0].stamp.Add(shortestWindow)
	outages := slices.Clone(v.connection(s.site, evidence.Servers).down)
	for _, f := range v.faults {
		if f.name == "pause" && f.site == s.site { // a paused server keeps its connections
			outages = append(outages, f.period)
		}
	}
	unexplained := func(retry *entry) bool {
		return retry.stamp.Before(end) || !slices.ContainsFunc(outages, func(down period) bool {
			return down.widened(0, election).contains(end) && down.widened(0, election).contains(retry.stamp)
		})
	}
	retries := v.storedRetries(s, m)
	return len(retries) > 0 && !slices.ContainsFunc(retries, unexplained)
}

// judgeHeaders says what a stream does for the id, the batch or the increment of a client's publish.
func (v *verdict) judgeHeaders(s *stream, m *message) {
	e := s.copies[m.id][0]
	switch {
	case s.hasInputs() || len(v.ways(s, m)) == 0 || v.restoredSince(s, s.created):
	case m.has("id"):
		v.demand("deduplicated", len(v.storedRetries(s, m)) == 0 || v.mayForget(s, since(s.created)), "%s has the id of %v twice", s.name, m)
	case m.text("batch") == "atomic":
		v.demand("atomic", !slices.ContainsFunc(m.together, func(member *message) bool { return !v.has(s, member) }),
			"%s has %v, but not the rest of its batch", s.name, m)
	case m.has("increment") && s.stillHolds(e):
		// A counter starts again when its last message is removed.
		sum, complete := 0, true
		for _, other := range s.entries {
			if other.subject == e.subject && other.seq <= e.seq && other.message != nil {
				sum, complete = sum+increment, complete && s.stillHolds(other)
			}
		}
		if complete {
			v.demand("counted", s.totals[m.id] == sum, "%s has the total %d for %v, and not %d", s.name, s.totals[m.id], m, sum)
		}
	}
}

// What may remove a message.

// judgeKeeping is promise 1: an entry stays until a client, the retention policy or a limit removes it.
func (v *verdict) judgeKeeping(s *stream, e *entry) {
	if e.life.from.After(s.surveyed) {
		return
	}
	sealed := s.config().has("sealed") && s.declared[slices.IndexFunc(s.configs, step.isSealed)].to.Before(e.life.to)
	if sealed && !s.everRetains("workqueue") {
		// Acks go on removing messages, but not from a stream that has got interest retention only once it was sealed.
		wasInterest := slices.ContainsFunc(s.configs, func(c step) bool { return c.isInterest() && !c.isSealed() })
		byAck := wasInterest && e.life.to != forever && len(s.readers)+len(v.copiesOf(s)) > 0
		v.demand("sealed", s.stillHolds(e) || v.forgotten(s, e) || byAck, "%s has lost %v after it was sealed", s.name, e.message)
		return
	}
	kept := s.stillHolds(e) || v.forgotten(s, e) || (e.life.to != forever && (v.consumed(s, e) || v.removedEarly(s, e)))
	v.demand("kept", kept, "%s has stored %v, and has lost it", s.name, e.message)
}

// consumed reports whether the retention policy may have removed an entry. For an interest stream, the rules of its readers say who had
// to get the message first.
func (v *verdict) consumed(s *stream, e *entry) bool {
	return slices.ContainsFunc(v.configsDuring(s, moment(e.life.to)), step.isInterest) || (s.everRetains("workqueue") && v.takenByAnother(s, e, nil))
}

// takenByAnother reports whether a worker has taken a job from a work queue, or a mirror or source other than the given one.
func (v *verdict) takenByAnother(queue *stream, e *entry, copying *stream) bool {
	m := e.message
	return slices.ContainsFunc(queue.readers, func(w *receiver) bool {
		unrecognized := w.has("headers_only") && m.fromMQTT() // only its payload says which message it is
		unseen := w.ackPolicy() != "explicit" && (w.ended != forever || !v.mayRead(w.client, queue, w.filters()))
		return w.got[m.id] > 0 || (!w.refused && w.selects(e.subject) && (unrecognized || unseen || v.lostInDelivery(w, e)))
	}) || slices.ContainsFunc(v.copiesOf(queue), func(c *stream) bool {
		return c != copying && len(v.ways(c, m)) > 0 && (c.ever("allow_msg_counter") || v.keepsJob(c, m))
	})
}

// keepsJob reports whether a copy of a work queue has made use of a job. An interest stream has lost the job if nobody has asked for it.
func (v *verdict) keepsJob(s *stream, m *message) bool {
	if !s.everRetains("interest") {
		return s.took(m)
	}
	declines := func(w *receiver) bool {
		return !w.refused && (!v.selected(w, m) || w.ended != forever || w.startsLate())
	}
	if !s.took(m) {
		return len(v.copiesOf(s)) > 0 || slices.ContainsFunc(s.readers, declines)
	}
	return len(s.holds[m.id]) > 0 || len(s.readers)+len(v.copiesOf(s)) > 0 || len(s.configs) > 1
}

// removedEarly reports whether a client or a limit had a reason to remove an entry at the time of its removal, whoever had read it.
func (v *verdict) removedEarly(s *stream, e *entry) bool {
	return v.purged(s, e) || v.rolledUp(s, e) || v.rolledUpUnstored(s, e) || v.except(limitsRemove, v.expired(s, e) || v.displaced(s, e))
}

func (v *verdict) purged(s *stream, e *entry) bool {
	return slices.ContainsFunc(s.purges, func(p purge) bool { return p.contains(e.life.to) })
}

func (v *verdict) expired(s *stream, e *entry) bool {
	m := e.message
	age := e.life.to.Sub(m.sent) + time.Millisecond
	return slices.ContainsFunc(v.configsDuring(s, moment(e.life.to)), func(c step) bool {
		hasTTL := m.has("ttl") && c.has("allow_msg_ttl", "subject_delete_marker_ttl", "allow_msg_schedules")
		return (hasTTL && age >= m.duration("ttl")) || (c.has("max_age") && age >= c.duration("max_age"))
	})
}

// displaced reports whether a stream was above a limit when it removed an entry. One that discards new messages removes old ones only when
// an update has lowered its limit.
func (v *verdict) displaced(s *stream, e *entry) bool {
	return slices.ContainsFunc(v.configsDuring(s, moment(e.life.to)), func(c step) bool {
		updated := c.String() != s.configs[0].String()
		tooMany := above(c, "max_msgs", e.crowd.messages) || above(c, "max_bytes", e.crowd.bytes)
		return (tooMany && (updated || !c.has("discard"))) ||
			(above(c, "max_msgs_per_subject", e.alike) && (updated || !c.has("discard_new_per_subject")))
	})
}

// rolledUp reports whether a later entry has replaced an entry. A rollup of all subjects that comes from another stream spares the other
// subjects of other inputs.
func (v *verdict) rolledUp(s *stream, e *entry) bool {
	return s.rollsUp() && slices.ContainsFunc(s.entries, func(later *entry) bool {
		rollup := later.message
		if later.seq <= e.seq || later.life.from.After(e.life.to) || !(later.rollsUp || (rollup != nil && rollup.has("rollup"))) {
			return false
		}
		if later.subject == e.subject || rollup == nil || rollup.text("rollup") != "all" {
			return later.subject == e.subject
		}
		return slices.ContainsFunc(v.ways(s, rollup), func(by way) bool {
			sameInput := func(w way) bool { return by.origin == w.origin && by.republisher == w.republisher }
			return by.direct() || (e.message != nil && slices.ContainsFunc(v.ways(s, e.message), sameInput))
		})
	})
}

// rolledUpUnstored reports whether an interest stream has acknowledged or copied a rollup as it removed an entry. It carries out a rollup
// that no reader wants, and does not store it.
func (v *verdict) rolledUpUnstored(s *stream, e *entry) bool {
	return s.everRetains("interest") && s.rollsUp() && slices.ContainsFunc(v.messages, func(m *message) bool {
		if !m.has("rollup") || s.took(m) {
			return false
		}
		arriving := period{m.sent, v.outages(m.site, s.site, m.connection).learned(m.sent)}
		sameSubject := slices.ContainsFunc(v.ways(s, m), func(w way) bool { return w.name == e.subject })
		arrived := (m.ackedBy[s.name] && arriving.contains(e.life.to)) || v.followsInOrigin(s, m, e)
		return arrived && (sameSubject || m.text("rollup") == "all")
	})
}

// followsInOrigin reports whether an origin of a stream has stored a message after that of an entry, and before the entry was removed.
func (v *verdict) followsInOrigin(s *stream, m *message, e *entry) bool {
	return e.message != nil && e.life.to != forever && slices.ContainsFunc(v.ways(s, m), func(w way) bool {
		if w.origin == nil || !w.origin.took(m) || !w.origin.took(e.message) {
			return false
		}
		later := w.origin.copies[m.id][0]
		return later.seq > w.origin.copies[e.message.id][0].seq && later.life.from.Before(e.life.to)
	})
}

// forgotten reports whether a restore or a restart has taken an entry away. Under persist_mode, a restart takes only the newest entries.
func (v *verdict) forgotten(s *stream, e *entry) bool {
	outlived := slices.ContainsFunc(s.entries, func(newer *entry) bool {
		return newer.seq > e.seq && newer.life.from.After(e.life.from) && s.stillHolds(newer) && !v.storedAgain(s, newer) &&
			v.outages(s.site, s.site).calm(period{e.life.from, newer.life.from})
	})
	return v.except(restoresGoBack, e.undone) || (!outlived && v.mayForget(s, e.life))
}

// storedAgain reports whether a stream has stored the message of an entry under the same sequence twice: after a restart that has made it
// forget, or as a mirror whose origin has started over. Neither an ack nor the survey tells the two entries apart.
func (v *verdict) storedAgain(s *stream, e *entry) bool {
	return slices.ContainsFunc(s.copies[e.message.id], func(other *entry) bool {
		between := period{earliest(e.life.from, other.life.from), latest(e.life.from, other.life.from)}
		return other != e && other.seq == e.seq && (v.mayForget(s, between) || s.ever("mirror") && v.wentBackUpstream(s, e.message))
	})
}

// mayForget reports whether a stream in memory has been through a restart in a period, or one that does not sync has stopped
// without power or with a full disk.
func (v *verdict) mayForget(s *stream, p period) bool {
	preventsSync := func(f fault) bool {
		return f.site == s.site && (strings.HasSuffix(f.name, "power-off") || f.name == "disk-full") && f.widened(0, transit).overlaps(p)
	}
	stopped := slices.ContainsFunc(v.connection(s.site, evidence.Servers).down, p.overlaps) && slices.ContainsFunc(v.faults, preventsSync)
	return v.except(memoryForgets, s.inMemory() && v.restarted(s.site, p)) || v.except(asyncForgets, s.ever("persist_mode") && stopped)
}

// What must remove a message.

// judgeRemoval says which entries a stream may no longer hold at the end.
func (v *verdict) judgeRemoval(s *stream, e *entry) {
	if !s.stillHolds(e) || s.ever("sealed") || v.restoredSince(s, e.life.from) {
		return
	}
	m, config := e.message, s.config()
	age := s.surveyed.Sub(latest(e.life.from, s.declared[len(s.declared)-1].to)) - transit
	var newer load
	newerAlike, replaced := 0, false
	for _, later := range s.entries {
		if later.seq > e.seq && later.message != nil && later.life.to == forever && s.stillHolds(later) {
			newer.messages, newer.bytes = newer.messages+1, newer.bytes+later.message.number("size")
			if later.subject == e.subject {
				newerAlike++
				replaced = replaced || (later.message.has("rollup") && !s.hasInputs() && !v.losesRollup(s, later.message))
			}
		}
	}
	purged := slices.ContainsFunc(s.purges, func(p purge) bool { return p.confirmed && p.from.After(e.life.from) })
	// A job stays until each mirror and source of its queue has it too.
	finished := s.everRetains("workqueue") && len(v.copiesOf(s))+len(s.feeds) == 0 && !v.storedAgain(s, e) &&
		slices.ContainsFunc(s.readers, func(w *receiver) bool { return w.confirmed[storedMessage{m, e.seq}] > 0 })

	gone := func(why string, applies bool) {
		v.demand("removed", !applies || v.mayForget(s, e.life), "%s still has %v despite %s", s.name, m, why)
	}
	gone("a purge", purged && (e.life.to == forever || !v.storedAgain(s, e))) // a purge lets a stopped mirror copy its origin again
	gone("a rollup", replaced)
	gone("its ack", finished)
	gone("its TTL", m.has("ttl") && !m.scheduled() && !s.hasInputs() && config.has("allow_msg_ttl") && age > m.duration("ttl"))
	gone("max_age", !m.has("ttl") && config.has("max_age") && age > config.duration("max_age"))
	gone("max_msgs", above(config, "max_msgs", newer.messages+1))
	gone("max_bytes", above(config, "max_bytes", newer.bytes))
	gone("max_msgs_per_subject", above(config, "max_msgs_per_subject", newerAlike+1))
}
