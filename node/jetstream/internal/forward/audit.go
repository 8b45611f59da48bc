package forward

import (
	"maps"
	"slices"

	"weir/spec/assert"
	"weir/spec/ident"
)

// Audit recounts the queued messages, and asserts that none can be overtaken or forgotten.
func (r *Relay) Audit() {
	want := Relay{accounts: map[string]int{}}
	for _, group := range slices.Sorted(maps.Keys(r.queues)) {
		l, id := r.queues[group], uint64(group)
		nothingWaits := len(l.queued)+len(l.formers) == 0 && !l.phase.failingOver()
		assert.True(r.busy[group] || nothingWaits, "new messages queue behind those that wait", id)
		assert.True(l.phase == draining || len(l.returned) == 0, "returned messages wait for a barrier", id)
		assert.True(l.former(l.last) == nil, "a former leader is sent nothing", id)

		assert.True(l.phase != inquiring || l.last == 0 && r.kept.unsettled[group], "an inquiry follows a drain, and is pursued", id)
		assert.True(l.sent.empty() || l.phase == inquiring || l.last == l.sent.leader, "what is kept is with the last server", id)
		assert.True(l.sent.commands.empty() || r.kept.unsettled[group], "kept commands get confirmed", id)

		l.auditOrder(id)
		l.sent.auditNumbers(id)
		want.recount(l, id)
		want.recountKept(&l.sent, id)
		for _, f := range l.formers {
			want.recount(f.detained, id)
		}
	}

	same := r.waiting == want.waiting && r.bytes == want.bytes && maps.Equal(r.accounts, want.accounts)
	assert.True(same, "the relay counts the messages of its queues", uint64(r.waiting), uint64(want.waiting))

	for group, o := range r.outages { // order-free: a sum
		assert.True(r.queues[group] != nil && o.bytes > 0 && o.bytes == o.pulls.cost(), "an outage counts its pull requests", uint64(group))
		want.kept.requestBytes += o.bytes
	}
	want.kept.requestBytes += r.kept.local.cost()
	same = r.kept.publishBytes == want.kept.publishBytes && r.kept.requestBytes == want.kept.requestBytes
	assert.True(same, "the relay counts what it keeps", uint64(r.kept.publishBytes), uint64(r.kept.requestBytes))
}

// auditOrder asserts that the publishes of each connection are queued in the order in which they came. A request that a former leader
// returns late joins the end of the queue; see takeBack.
func (l *queue) auditOrder(group uint64) {
	newest := map[ident.Conn]int64{}
	for i := range l.queued {
		if m := &l.queued[i]; !m.Request {
			assert.True(m.Until >= newest[m.From], "the queued publishes of a connection ascend by Until", group, uint64(m.From))
			newest[m.From] = m.Until
		}
	}
}

// auditNumbers asserts that the kept messages are in order, and that none of them has been repeated or answered from here.
func (o *outstanding) auditNumbers(group uint64) {
	assert.True(o.superseded <= o.endedPulls && o.endedPulls <= o.newest, "superseded <= endedPulls <= newest", o.superseded, o.endedPulls, o.newest)
	assert.True(o.commands.empty() || !o.commands.all()[0].done, "the oldest kept command is unanswered", group)

	previous := o.superseded
	for _, c := range o.commands.all() {
		assert.True(previous < c.number && c.number <= o.newest, "kept commands have ascending numbers", group, previous, c.number)
		previous = c.number
	}
	for _, number := range o.requests.numbers() {
		ended := number <= o.superseded || o.requests.byNumber[number].isPull && number <= o.endedPulls
		assert.True(!ended && number <= o.newest, "a kept request can still be answered", group, number)
	}
}

// recount adds the messages of another relay's queue to the counts of r, and asserts that the queue's own counts are right.
func (r *Relay) recount(l *queue, group uint64) {
	counted := queue{byConn: map[ident.Conn]int{}}
	for _, messages := range [...][]Message{l.returned, l.queued} {
		for i := range messages {
			r.count(&counted, &messages[i], 1)
		}
	}

	same := l.bytes == counted.bytes && l.awaited == counted.awaited && l.repeatedPulls == counted.repeatedPulls && maps.Equal(l.byConn, counted.byConn)
	assert.True(same, "a queue of the relay counts its messages", group, uint64(l.bytes), uint64(counted.bytes))
}

// recountKept is recount for what is kept for one group.
func (r *Relay) recountKept(o *outstanding, group uint64) {
	counted := outstanding{requestBytes: o.requests.cost()}
	r.kept.requestBytes += counted.requestBytes
	for _, c := range o.commands.all() {
		r.countCommand(&counted, &c, 1)
	}

	same := o.publishBytes == counted.publishBytes && o.requestBytes == counted.requestBytes
	assert.True(same, "a queue of the relay counts what it keeps", group, uint64(o.publishBytes), uint64(o.requestBytes))
}

func (q *requests) cost() (total int) {
	for _, k := range q.byNumber { // order-free: a sum
		total += k.cost()
	}
	return total
}
