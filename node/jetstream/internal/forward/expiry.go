package forward

import (
	"maps"
	"math"
	"slices"

	"weir/spec/ident"
)

// RelayWaitNanos is how long a message waits for a leader. It covers an election or two and is shorter than clients wait. A leader or a
// route that is merely slow is waited for without a limit.
const RelayWaitNanos = int64(4e9)

// barrierNanos is the time after which a server that has not answered a barrier is overdue, unless the barrier is behind much traffic.
const barrierNanos = int64(500e6)

// lastFramesNanos is how long frames may still arrive from a server that has gone.
const lastFramesNanos = barrierNanos / 5

// Tick retries queued messages and rejects expired ones. Call it several times a second while messages or barriers are waiting.
func (r *Relay) Tick(now int64) {
	r.tickOutstanding(now)
	for _, group := range slices.Sorted(maps.Keys(r.busy)) {
		l := r.queues[group]
		if l == nil {
			continue // an earlier rejection removed the group
		}
		l.backoff = 0
		r.tickSlowClock(now, l)

		l.loaded = l.loaded || l.phase == draining && r.env.Backlogged(l.last)
		drainsSlowly := l.phase == draining && l.loaded && r.env.Alive(l.last)
		if l.phase == paced || drainsSlowly {
			l.extendedUntil = now + RelayWaitNanos
		}

		// Giving up on a silent server only helps if another one leads.
		leader := r.env.Leader(group)
		replaced := l.phase == draining && leader != 0 && leader != l.last
		// A route counts as backlogged for a while after its server has gone. But one that is only slow has brought frames since the barrier.
		answerIsComing := drainsSlowly && r.env.Heard(l.last) > l.barrierAt+lastFramesNanos
		if replaced && !answerIsComing && now-l.barrierAt >= barrierNanos {
			r.Overdue(l.last, group)
		}

		if r.env.Down(group) {
			l.leaderless = true
			r.RefusePublishes(group)
			r.refuseRepeatedPulls(group, l)
		}
		r.expire(now, group, l)
		r.suspendQueued(group, l)
		for _, f := range l.formers {
			r.endDetention(l, f, now)
		}
		r.forward(group, l)
	}
	r.tickOutages()
}

// RefusePublishes rejects the queued publishes of a stream that is down, if their senders wait for an answer. The others lose nothing by
// waiting on.
func (r *Relay) RefusePublishes(group ident.Group) {
	l := r.queues[group]
	if l == nil {
		return
	}

	// Repeats are expected in the order of the refusals, and a connection's detained publishes are its oldest.
	var refused []Message
	for _, f := range l.formers {
		if f.detained.awaited > 0 {
			refused = append(refused, r.remove(f.detained, (*Message).awaitsPubAck)...)
		}
	}
	if l.awaited > 0 {
		refused = append(refused, r.remove(l, (*Message).awaitsPubAck)...)
	}

	for i := range refused {
		if m := &refused[i]; m.repeatable() {
			r.env.Refuse(group, m, groupDown)
		} else {
			r.env.Refuse(group, m, tooLate)
		}
	}
}

// refuseRepeatedPulls ends or suspends the pull requests that have lost their leader, since no other can be elected.
func (r *Relay) refuseRepeatedPulls(group ident.Group, l *queue) {
	if l.repeatedPulls == 0 {
		return
	}
	for _, m := range r.remove(l, (*Message).isRepeatedPull) {
		r.refuseOrSuspend(group, &m, groupDown)
	}
}

// refuseOrSuspend refuses a message that has been queued in vain, unless it is a pull request that outlasts an outage.
func (r *Relay) refuseOrSuspend(group ident.Group, m *Message, why refusal) {
	suspended := r.suspend(group, m, m.queuedAt)
	if !suspended {
		r.env.Refuse(group, m, why)
	}
}

// expire rejects the messages whose time is over. With a publish go the later ones of its connection, which would overtake a second attempt.
func (r *Relay) expire(now int64, group ident.Group, l *queue) {
	beginsLate := func(messages []Message) bool { return len(messages) > 0 && messages[0].Until <= now }
	anyLate := beginsLate(l.returned) || beginsLate(l.queued)
	if !anyLate || now < l.extendedUntil {
		return
	}

	l.leaderless = true
	failed := map[ident.Conn]int{}
	late := r.remove(l, func(m *Message) bool {
		if !m.awaitsPubAck() || m.From == 0 {
			return m.Until <= now
		}
		if m.Until <= now || failed[m.From] > 0 {
			failed[m.From]++
		}
		return failed[m.From] > 0
	})

	// A leader may be elected at any moment, so only a client that sends one message at a time is invited to repeat it.
	leaderless := r.env.Leader(group) == 0
	for i := range late {
		if m := &late[i]; leaderless && failed[m.From] == 1 && m.repeatable() {
			r.refuseOrSuspend(group, m, groupDown)
		} else {
			r.refuseOrSuspend(group, m, tooLate)
		}
	}
}

// Forget rejects the queued messages of a deleted group.
func (r *Relay) Forget(group ident.Group) {
	delete(r.senders, group)
	l := r.queues[group]
	if l == nil {
		return
	}

	// These go before the first answer, which can re-enter Send and so make new entries for the group.
	delete(r.queues, group)
	delete(r.busy, group)
	delete(r.kept.unsettled, group)
	r.forgetSuspended(group)
	r.forgetOutstanding(group, l)
	for _, f := range l.formers {
		r.endDetention(l, f, math.MaxInt64)
	}
	for _, m := range r.remove(l, func(*Message) bool { return true }) {
		r.env.Refuse(group, &m, groupDeleted)
	}
}

// remove takes the chosen messages out of a queue, in order. That must precede their refusal, which can re-enter Send: a reply subject may
// belong to the same stream.
func (r *Relay) remove(l *queue, chosen func(*Message) bool) (removed []Message) {
	for _, list := range [...]*[]Message{&l.returned, &l.queued} {
		all := *list
		*list = all[:0]
		for i := range all {
			if m := &all[i]; chosen(m) {
				r.count(l, m, -1)
				removed = append(removed, *m)
			} else {
				*list = append(*list, *m)
			}
		}
		clear(all[len(*list):])
	}
	return removed
}
