package deployments

import (
	"slices"
	"time"

	"weir/sim/internal/evidence"
)

// judgeWorker is promise 4: it says what the worker of a consumer may get, and what it must get.
func (v *verdict) judgeWorker(w *receiver) {
	s := w.stream
	for _, m := range v.messages {
		v.concernMessage(m, w.site, s, w.step)
		v.judgeDelivery(w, m)
		if w.got[m.id] > 0 {
			v.judgeRead(w.client, w.asked, s, m)
			v.judgeRepetition(w, m)
		}
	}

	var last arrival
	for _, a := range w.arrivals {
		v.concernMessage(a.message, w.site, s, w.step)
		tooOld := w.text("deliver_policy") == "new" && w.text("mode") != "ordered" &&
			!slices.ContainsFunc(s.copies[a.id], func(e *entry) bool { return e.life.from.After(w.asked) })
		v.demand("selected", w.selects(a.subject) && !tooOld, "%s has got %v as %s, which it has not asked for", w.name, a.message, a.subject)
		if a.deliveries == 1 && !w.has("metadata.weir.order_per_subject") {
			v.demand("delivered-in-order", a.seq > last.seq || !v.undisturbed(w) || v.startedOver(w, last, a),
				"%s has got sequence %d after %d", w.name, a.seq, last.seq)
			last = a
		}
	}
}

// startedOver reports whether a worker's mirror has stored the message of an arrival only after the previous arrival, and so under a
// sequence that it had passed. A restore of an origin is the cause.
func (v *verdict) startedOver(w *receiver, previous, a arrival) bool {
	s := w.stream
	storedSince := slices.ContainsFunc(s.copies[a.id], func(e *entry) bool { return e.seq == a.seq && e.life.from.After(previous.read) })
	restored := slices.ContainsFunc(v.upstream(s), func(u *stream) bool { return v.restoredSince(u, w.asked) })
	return v.except(mirrorsStartOver, s.ever("mirror") && storedSince && restored)
}

// judgeDelivery says that a worker gets a message that its stream has stored, unless the run shows why not.
func (v *verdict) judgeDelivery(w *receiver, m *message) {
	if !w.stream.took(m) || !v.selected(w, m) {
		return
	}
	missed := func(e *entry) bool {
		if v.resumesBeyond(w, e) {
			return false
		}
		if refused := w.got[m.id] > 0; refused {
			// The worker has a right to the next attempt while there is one.
			wasLast := w.has("max_deliver") && (e.givenUp || w.got[m.id] >= w.number("max_deliver"))
			return !wasLast && v.served(w) && !v.mayMiss(w, e)
		}
		return v.passedOver(w, e) || (v.served(w) && !w.skips(e) && (v.hadTime(w, e) || !v.mayMiss(w, e)))
	}
	v.demand("delivered", w.done[m.id] || !slices.ContainsFunc(w.stream.copies[m.id], missed),
		"%s has not got %v from %s", w.name, m, w.stream.name)
}

// served reports whether no permission can have stopped a worker. Either it is entitled to all that it selects, or it has got a message,
// and its stream has never had one that it may not read.
func (v *verdict) served(w *receiver) bool {
	return v.mayRead(w.client, w.stream, w.filters()) || (len(w.arrivals) > 0 && v.mayTakeAll(w.client, w.stream))
}

// resumesBeyond reports whether an ordered consumer has got the sequence of an entry before a restart has made the stream use it again.
// Its library asks only for later sequences. A restore has that effect only at a site that is pinned to the previous cluster version.
func (v *verdict) resumesBeyond(w *receiver, e *entry) bool {
	return w.text("mode") == "ordered" && slices.ContainsFunc(w.arrivals, func(a arrival) bool {
		between := period{a.read.Add(-transit), e.life.from}
		return a.seq >= e.seq && a.read.Before(e.life.from) && (v.mayForget(w.stream, between) || v.restoredWithoutSkip(w.stream, between))
	})
}

// skips reports whether the deliver policy of a consumer may leave out an entry.
func (w *receiver) skips(e *entry) bool {
	replaces := func(later *entry) bool {
		return later.seq > e.seq && later.subject == e.subject && !later.life.from.After(w.since)
	}
	isLast := w.text("deliver_policy") == "last_per_subject" && !slices.ContainsFunc(w.stream.entries, replaces)
	return w.startsLate() && !e.life.from.After(w.since) && !isLast
}

// passedOver reports whether a worker has got a later message while an entry was there, and no outage has met
// the entry's turn.
func (v *verdict) passedOver(w *receiver, e *entry) bool {
	entitled := v.mayRead(w.client, w.stream, w.filters()) || v.mayTake(w.client, w.stream, e)
	inOneLine := entitled && !w.has("metadata.weir.order_per_subject")
	i := slices.IndexFunc(w.arrivals, func(a arrival) bool {
		return w.comesAfter(a, e) && (inOneLine || a.subject == e.subject) && e.stays(period{e.life.from, a.read})
	})
	if i < 0 || w.skips(e) {
		return false
	}
	turn := period{v.turn(w, e).from, w.arrivals[i].read}
	if v.gaveUp(w, turn) {
		return false
	}
	return turn.isInstant() || (!v.way(w).met(turn) && !v.moved(w.stream, turn) && (entitled || !v.rightsChange()))
}

// gaveUp reports whether a fetch can have been served in a period although its worker had given it up, and so had unsubscribed without
// draining. The worker's server learns that when any outage has ended. Beyond a link, the fetch can then still wait beside the next one.
func (v *verdict) gaveUp(w *receiver, p period) bool {
	way := v.way(w)
	return slices.ContainsFunc(w.timeouts, func(fetch period) bool {
		open := period{fetch.from, way.outlasting(fetch)}
		if w.site != w.stream.site && way.met(fetch) {
			open = open.widened(0, 2*fetchWait)
		} else if !slices.ContainsFunc(way.breaks, open.overlaps) && v.onlyDisksFail(w.site, open) {
			open = moment(fetch.to) // a server that waits for its disk still reads its connections
		}
		return open.widened(stepGap/2, stepGap/2).overlaps(p)
	})
}

// comesAfter reports whether an arrival is that of a message which the stream has stored after an entry. Sequences alone cannot tell, because
// a stream that has gone back uses them again.
func (w *receiver) comesAfter(a arrival, e *entry) bool {
	return a.seq > e.seq && slices.ContainsFunc(w.stream.copies[a.id], func(later *entry) bool {
		return later.seq == a.seq && !later.life.from.Before(e.life.from) && later.undone == e.undone
	})
}

// turn returns the time in which a consumer has first sent an entry, if it has: between its neighbours that have reached the worker.
func (v *verdict) turn(w *receiver, e *entry) period {
	stored := e.life.from
	// An entry that a crash has interrupted appears only at the restart, and the record of its delivery can have survived with it.
	for _, down := range slices.Backward(v.connection(w.stream.site, evidence.Servers).down) {
		if !e.message.sent.After(down.from) && down.widened(0, election).contains(stored) {
			stored = down.from
		}
	}
	turn := since(latest(stored, w.asked))
	for _, a := range w.arrivals {
		switch {
		case a.read.Before(turn.from) || w.has("metadata.weir.order_per_subject") && a.subject != e.subject:
		case w.comesAfter(a, e):
			return period{turn.from, a.read}
		case a.deliveries == 1:
			turn.from = a.read
		}
	}
	return turn
}

// hadTime reports whether a worker has been idle for a calm moment while an entry was there for it.
func (v *verdict) hadTime(w *receiver, e *entry) bool {
	// These options make a consumer wait although its worker is idle.
	if w.has("replay_policy", "cancel", "priority_policy", "metadata.weir.nak_backoff") {
		return false
	}
	wait := stepGap / 2
	if w.text("mode") == "nowait" || w.has("work", "pause_until") {
		wait = 2*fetchWait + batchSize*w.duration("work")
	}
	from := latest(e.life.from, w.since)
	idleUntil := from.Add(wait)
	for _, a := range w.arrivals {
		if a.at.After(from) && a.at.Before(idleUntil) {
			idleUntil = a.at.Add(wait)
		}
	}
	// The arrivals do not show how long a slow worker has spent on schedules and markers.
	comesFirst := func(other *entry) bool {
		return other.message == nil && other.seq < e.seq && w.selects(other.subject) && other.life.overlaps(period{w.since, idleUntil})
	}
	if w.has("work") && slices.ContainsFunc(w.stream.entries, comesFirst) {
		return false
	}
	life := period{w.asked, idleUntil}
	forgot := (w.has("mem_storage") || w.stream.ever("storage", "persist_mode")) && slices.ContainsFunc(v.way(w).breaks, life.overlaps)
	// A consumer cannot record its deliveries on a full disk.
	diskFull := v.fillsVolume(w.stream.site, period{from, idleUntil})
	return e.stays(period{from, idleUntil}) && idleUntil.Before(w.ended) && v.asking(w, period{from, idleUntil}) && !forgot && !diskFull &&
		!v.stalled(w, life)
}

// fillsVolume reports whether the streams of a site can have filled the disks of its servers in a period.
func (v *verdict) fillsVolume(site string, p period) bool {
	return v.site(site).has("volume") && v.storage(site, false, p).lacks(0)
}

// heartbeatWait is how long Consume of nats.go hears nothing before it sends its pull again.
const heartbeatWait = 30 * time.Second

// asking reports whether a worker was in touch with one leader of its stream throughout a period.
func (v *verdict) asking(w *receiver, p period) bool {
	var proven time.Time
	for _, a := range w.arrivals {
		if copies := w.stream.copies[a.id]; len(copies) > 0 && a.read.Before(p.from) {
			proven = latest(proven, copies[0].life.from)
		}
	}
	// A pull can be lost with a link, or find no responder at a server that is starting. The library then waits for heartbeats.
	unanswered := period{latest(p.from.Add(-heartbeatWait-transit), proven), p.to}
	if !w.fetches() && w.text("mode") != "push" && slices.ContainsFunc(v.way(w).breaks, unanswered.overlaps) {
		return false
	}
	// These consumers wait for acks that an outage has lost, whatever else they have delivered.
	if w.has("max_ack_pending", "metadata.weir.order_per_subject") || w.stream.ever("consumer_limits.max_ack_pending") ||
		v.story.find("account", "A").has("jetstream.max_ack_pending") {
		proven = time.Time{}
	}
	return v.way(w).quiet(p, proven) && !v.moved(w.stream, p)
}

// stalled reports whether an ordered consumer has needed a replacement in a period, which the configuration of its stream can refuse.
func (v *verdict) stalled(w *receiver, p period) bool {
	if w.text("mode") != "ordered" || v.steady(w, p) && !v.restoredDuring(w.stream, p) {
		return false
	}
	needsAllReplicas := func(config step) bool {
		return config.text("retention") == "interest" && config.number("num_replicas") > 1
	}
	return v.except(watchersStall, v.limitsConsumers(w.stream) && !v.steady(w, p)) ||
		v.except(interestRefuses, slices.ContainsFunc(v.configsDuring(w.stream, moment(earliest(p.to, v.now))), needsAllReplicas))
}

// steady reports whether a worker was served by one leader and without an outage in a period.
func (v *verdict) steady(w *receiver, p period) bool {
	return v.way(w).calm(p) && !v.moved(w.stream, p)
}

// moved reports whether an operator has given a stream another leader or other replicas in a period, or shortly before.
func (l *ledger) moved(s *stream, p period) bool {
	return l.servers(s.site) > 1 && slices.ContainsFunc(l.requests, func(q *request) bool {
		return q.stream == s && (q.verb == "stepdown" || (q.verb == "update" && q.has("num_replicas"))) && p.widened(election, 0).contains(q.asked)
	})
}

// mayMiss reports whether the run shows why a worker has not got an entry of its stream by the end.
func (v *verdict) mayMiss(w *receiver, e *entry) bool {
	s := w.stream
	switch {
	case w.ended.Before(e.life.to), e.life.to.Before(w.since), e.life.from.After(s.surveyed):
		return true
	case v.forgotConsumer(w, e.life.to), v.lostInDelivery(w, e), !s.stillHolds(e) && (v.forgotten(s, e) || v.removedEarly(s, e)):
		return true
	case w.text("mode") == "ordered":
		// It holds nothing back, and its library replaces it after an outage.
		return !s.stillHolds(e) || v.stalled(w, since(w.asked))
	}
	return false
}

// way returns the outages between a worker and its stream.
func (v *verdict) way(w *receiver) outages { return v.outages(w.site, w.stream.site, w.connection) }

// lostInDelivery reports whether an outage has met the delivery of an entry that the consumer need not repeat.
func (v *verdict) lostInDelivery(w *receiver, e *entry) bool {
	way, turn := v.way(w), v.turn(w, e)
	broken := func(o outages) bool { return slices.ContainsFunc(o.breaks, turn.widened(stepGap, 0).overlaps) }
	gaveUp := v.gaveUp(w, turn)
	ownFailure := broken(outages{holdUps: way.holdUps}.with(w.connection)) && !v.stoppedWithServer(w, turn)
	switch policy := w.ackPolicy(); {
	case w.text("mode") == "ordered" || (turn.isInstant() && !gaveUp):
		return false
	case policy != "explicit" && w.has("deliver_group") && (way.met(turn) || v.moved(w.stream, turn)):
		return v.except(groupsAreLossy, true)
	case policy == "none":
		return v.except(noneIsLossy, broken(way) || gaveUp)
	case policy == "all" && v.except(allIsLossy, ownFailure || gaveUp || (w.site != w.stream.site && broken(way))):
		return true
	}
	return v.except(attemptsAreLost, w.has("max_deliver") && e.givenUp && (broken(way) || gaveUp))
}

// stoppedWithServer reports whether nothing but the end of its server has broken the connection of a worker in a period.
func (v *verdict) stoppedWithServer(w *receiver, p period) bool {
	return !slices.ContainsFunc(v.faults, func(f fault) bool {
		return f.site == w.site && (f.name == "disconnect" || f.name == "thin-link") && f.widened(transit, recovery).overlaps(p)
	})
}

// undisturbed reports whether a worker has never had a reason to get a message again, or out of order.
func (v *verdict) undisturbed(w *receiver) bool {
	return v.steady(w, since(w.asked)) && !v.rightsChange() && !v.restoredSince(w.stream, w.asked) && !v.wentBack(w.stream)
}

// rightsChange reports whether a story gives a user or a link other permissions.
func (l *ledger) rightsChange() bool {
	return slices.ContainsFunc(l.story, func(s step) bool { return s.verb == "reload" || s.name == "reload-link" })
}

// wentBack reports whether a stream may have used a sequence twice.
func (v *verdict) wentBack(s *stream) bool {
	return slices.ContainsFunc(v.upstream(s), func(u *stream) bool {
		return u.ever("storage", "persist_mode") && v.restarted(u.site, since(s.created))
	})
}

// judgeRepetition says when a message may come again, and that its result is stored once nevertheless.
func (v *verdict) judgeRepetition(w *receiver, m *message) {
	s, copies := w.stream, len(w.stream.copies[m.id])
	v.demand("ack-is-final", !w.revived[m.id] || v.mayForget(s, since(m.sent)) || v.forgotConsumer(w, forever) ||
		v.except(restoresGoBack, v.restoredSince(s, m.sent)) || (copies > 1 && v.wentBackUpstream(s, m)),
		"%s got %v again after its confirmed ack", w.name, m)
	if !w.has("nak", "work", "cancel") && v.mayRead(w.client, s, w.filters()) {
		v.demand("delivered-once", w.got[m.id] <= copies || !v.undisturbed(w) || w.got[m.id] == copies+1 && v.metFullDisk(w, m),
			"%s has got %v %d times", w.name, m, w.got[m.id])
	}
	if w.has("once") {
		inputs, results := min(copies, len(v.ways(s, m))*m.sends), v.results(w, m)
		v.demand("processed-once", results <= inputs || v.willRepeats(m, s.site) || v.rebuiltOnTheWay(m, s.site) || v.wentBack(s) ||
			v.except(inputsAreNew, results <= min(copies, inputs+v.producedAgain(s, m))),
			"%s has %d results for %v", w.name, results, m)
	}
}

// metFullDisk reports whether the disks of a cluster can have filled just as a worker first got a message, and no ack of that delivery has
// been confirmed.
func (v *verdict) metFullDisk(w *receiver, m *message) bool {
	first := w.arrivals[slices.IndexFunc(w.arrivals, func(a arrival) bool { return a.id == m.id })]
	unconfirmed := !w.revived[m.id] && w.confirmed[storedMessage{m, first.seq}] != first.deliveries
	return v.except(fullDisksRepeat, unconfirmed && v.servers(w.stream.site) > 1 && v.fillsVolume(w.stream.site, soonAfter(moment(first.at))))
}

// producedAgain counts the entries of a message that restores have taken from a stream, or from one before it, and that a source or a
// schedule could then store anew. What a mirror copies again has its former sequence and timestamp, and so is the same input.
func (v *verdict) producedAgain(s *stream, m *message) (count int) {
	for _, u := range v.upstream(s) {
		for _, e := range u.copies[m.id] {
			if e.undone && u.ever("from", "allow_msg_schedules") && !u.ever("mirror") {
				count++
			}
		}
	}
	return count
}

// judgeRead is promise 9: a stored message is read only by those whose link and whose own rules allow its subject.
func (v *verdict) judgeRead(who client, asked time.Time, s *stream, m *message) {
	ways, link, user, silent, unlisted := v.ways(s, m), false, false, false, false
	for _, w := range ways {
		link = link || who.site == s.site || !v.linkDenies(who.site, "subscribe", w.guarded, latest(asked, m.sent))
		for _, p := range v.rightsSince(who.user, latest(asked, m.sent)) {
			user, silent = user || p.mayGet(w.guarded), silent || !p.binds(w.guarded)
			unlisted = unlisted || !p.checked() && !matchesAny(w.guarded, p.list("subscribe.deny"))
		}
	}
	if v.demand("stored-by-right", len(ways) > 0, "%s had %v, which nothing allows to get there", s.name, m) {
		// At a pinned site, an allow list still binds in a stream of that site which captures subjects that the list mentions.
		pinned := v.pinnedSince(s.site, latest(asked, m.sent)) || v.pinnedSince(who.site, latest(asked, m.sent))
		formerRule := pinned && (who.site != s.site || s.hasInputs() || !v.alwaysMentions(who.user, s))
		user = user || v.except(rulesAreSilent, silent) || v.except(promisesWait, unlisted && formerRule)
		v.demand("read-by-right-of-link", link, "%v has read %v from %s, although its link is denied that subject", who, m, s.name)
		v.demand("read-by-right", user, "%v has read %v from %s, although it is denied that subject", who, m, s.name)
	}
}

// alwaysMentions reports whether each allow list of a user has had an entry that overlaps the subjects of a stream.
func (v *verdict) alwaysMentions(user string, s *stream) bool {
	return v.always(user, func(p permissions) bool {
		return slices.ContainsFunc(p.list("subscribe.allow"), func(entry string) bool { return overlapsAny(entry, s.config().list("subjects")) })
	})
}

// forgotConsumer reports whether a restart has deleted the consumer of a worker, or its state, by a time.
func (v *verdict) forgotConsumer(w *receiver, t time.Time) bool {
	life := period{w.asked, t.Add(transit)}
	return v.except(consumersForget, w.has("mem_storage") && v.restarted(w.stream.site, life)) || v.lostConsumers(w.stream, life)
}

// lostConsumers reports whether a restart has deleted the consumers of a stream in a period.
func (v *verdict) lostConsumers(s *stream, p period) bool {
	return v.except(memoryForgets, s.inMemory() && v.restarted(s.site, p))
}
