package deployments

import (
	"slices"
	"time"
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
			v.demand("delivered-in-order", a.seq > last.seq || !v.undisturbed(w), "%s has got sequence %d after %d", w.name, a.seq, last.seq)
			last = a
		}
	}
}

// judgeDelivery says that a worker gets a message that its stream has stored, unless the run shows why not.
func (v *verdict) judgeDelivery(w *receiver, m *message) {
	if !w.stream.took(m) || !v.selected(w, m) {
		return
	}
	missed := func(e *entry) bool {
		if refused := w.got[m.id] > 0; refused {
			// The worker has a right to the next attempt while there is one.
			wasLast := w.has("max_deliver") && (e.givenUp || w.got[m.id] >= w.number("max_deliver"))
			return !wasLast && v.mayRead(w.client, w.stream, w.filters()) && !v.mayMiss(w, e)
		}
		return v.passedOver(w, e) || (v.mayRead(w.client, w.stream, w.filters()) && !w.skips(e) && (v.hadTime(w, e) || !v.mayMiss(w, e)))
	}
	v.demand("delivered", w.done[m.id] || !slices.ContainsFunc(w.stream.copies[m.id], missed),
		"%s has not got %v from %s", w.name, m, w.stream.name)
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
	entitled := v.mayRead(w.client, w.stream, w.filters())
	inOneLine := entitled && !w.has("metadata.weir.order_per_subject")
	i := slices.IndexFunc(w.arrivals, func(a arrival) bool {
		return w.comesAfter(a, e) && (inOneLine || a.subject == e.subject) && e.life.contains(a.at)
	})
	if i < 0 || w.skips(e) || w.has("cancel") {
		return false
	}
	turn := period{w.turn(e).from, w.arrivals[i].at}
	if w.gaveUp(turn) {
		return false
	}
	return turn.isInstant() || (!v.way(w).met(turn) && !v.moved(w.stream, turn) && (entitled || !v.rightsChange()))
}

// gaveUp reports whether a fetch can have been served in a period although its library had given it up, and so had unsubscribed without
// draining. Such a fetch can still wait beside the next one when an outage ends.
func (w *receiver) gaveUp(p period) bool {
	return slices.ContainsFunc(w.timeouts, p.widened(2*fetchWait, 0).overlaps)
}

// comesAfter reports whether an arrival is that of a message which the stream has stored after an entry. Sequences alone cannot tell, because
// a stream that has gone back uses them again.
func (w *receiver) comesAfter(a arrival, e *entry) bool {
	return a.seq > e.seq && slices.ContainsFunc(w.stream.copies[a.id], func(later *entry) bool {
		return later.seq == a.seq && !later.life.from.Before(e.life.from) && later.undone == e.undone
	})
}

// turn returns the time in which a consumer has first sent an entry, if it has: between its neighbours that have reached the worker.
func (w *receiver) turn(e *entry) period {
	turn := since(latest(e.life.from, w.asked))
	// A slow worker takes its messages from a buffer, long after they were sent.
	buffered := 0
	if w.has("work") && !w.fetches() {
		buffered = 2 * batchSize
	}
	for i, a := range w.arrivals {
		switch {
		case a.at.Before(turn.from) || w.has("metadata.weir.order_per_subject") && a.subject != e.subject:
		case w.comesAfter(a, e):
			return period{turn.from, a.at}
		case a.deliveries == 1 && i >= buffered && (buffered == 0 || (w.text("mode") != "push" && w.text("mode") != "ordered")):
			turn.from = latest(turn.from, w.arrivals[i-buffered].at)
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
	life := period{w.asked, idleUntil}
	forgot := (w.has("mem_storage") || w.stream.ever("storage", "persist_mode")) && slices.ContainsFunc(v.way(w).breaks, life.overlaps)
	// A consumer cannot record its deliveries on a full disk.
	diskFull := v.site(w.stream.site).has("volume") && v.storage(w.stream.site, false, period{from, idleUntil}).lacks(0)
	return e.life.contains(idleUntil) && idleUntil.Before(w.ended) && v.steady(w, period{from, idleUntil}) && !forgot && !diskFull && !v.stalled(w, life)
}

// stalled reports whether an ordered consumer has needed a replacement in a period, which a limit on consumers can refuse.
func (v *verdict) stalled(w *receiver, p period) bool {
	return v.except(watchersStall, w.text("mode") == "ordered" && v.limitsConsumers(w.stream) && !v.steady(w, p))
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
	case v.forgotConsumer(w), v.lostInDelivery(w, e), !s.stillHolds(e) && (v.forgotten(s, e) || v.removedEarly(s, e)):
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
	way, turn := v.way(w), w.turn(e)
	broken := func(o outages) bool { return slices.ContainsFunc(o.breaks, turn.widened(stepGap, 0).overlaps) }
	gaveUp := w.gaveUp(turn)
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
	v.demand("ack-is-final", !w.revived[m.id] || v.mayForget(s, since(m.sent)) || v.forgotConsumer(w) ||
		v.except(restoresGoBack, v.restoredSince(s, m.sent)),
		"%s got %v again after its confirmed ack", w.name, m)
	if !w.has("nak", "work", "cancel") && v.mayRead(w.client, s, w.filters()) {
		v.demand("delivered-once", w.got[m.id] <= copies || !v.undisturbed(w), "%s has got %v %d times", w.name, m, w.got[m.id])
	}
	if w.has("once") {
		// What a restore has taken away and the stream has then stored again is still one input.
		inputs, results := min(copies, len(v.ways(s, m))*m.sends), v.results(w, m)
		v.demand("processed-once", results <= inputs || v.willRepeats(m, s.site) || v.rebuiltOnTheWay(m, s.site) || v.wentBack(s),
			"%s has %d results for %v", w.name, results, m)
	}
}

// judgeRead is promise 9: a stored message is read only by those whose link and whose own rules allow its subject.
func (v *verdict) judgeRead(who client, asked time.Time, s *stream, m *message) {
	ways, link, user, silent, revoked := v.ways(s, m), false, false, false, true
	for _, w := range ways {
		link = link || who.site == s.site || !v.linkDenies(who.site, "subscribe", w.guarded, latest(asked, m.sent))
		for _, p := range v.rightsSince(who.user, latest(asked, m.sent)) {
			allowed := p.mayGet(w.guarded)
			user, silent = user || allowed, silent || (!p.mentions(w.guarded) && !p.checked())
			revoked = revoked && !allowed && v.onceListed(who.user, p, w.guarded)
		}
	}
	if v.demand("stored-by-right", len(ways) > 0, "%s had %v, which nothing allows to get there", s.name, m) {
		user = user || v.except(rulesAreSilent, silent)
		v.demand("read-by-right-of-link", link, "%v has read %v from %s, although its link is denied that subject", who, m, s.name)
		v.demand("read-by-right", user, "%v has read %v from %s, although it is denied that subject", who, m, s.name)
		v.demand("revoked", !user || !revoked, "%v has read %v from %s because it has lost an entry of its allow list", who, m, s.name)
	}
}

// forgotConsumer reports whether a restart has deleted the consumer of a worker, or its state.
func (v *verdict) forgotConsumer(w *receiver) bool {
	return v.except(consumersForget, w.has("mem_storage") && v.restarted(w.stream.site, since(w.asked))) || v.lostConsumers(w.stream, w.asked)
}

// lostConsumers reports whether a restart has deleted the consumers that were created on a stream at a time.
func (v *verdict) lostConsumers(s *stream, created time.Time) bool {
	return v.except(memoryForgets, s.inMemory() && v.restarted(s.site, since(created)))
}
