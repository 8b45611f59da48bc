package delivery

import (
	"cmp"
	"math"
	"slices"
	"time"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/deadline"
	"weir/model/jsapi"
	"weir/spec/ident"
)

// A delivery is recorded before its message is sent, so its ack wait runs while the message waits for the commit, for the disk or for a
// congested client. The client must not pay for that time.
//
// After a short wait the ack wait is restarted when the message leaves. Before a wait gets long, all unsent deliveries are recalled: they
// are released in the log, so that they do not count under another leader either, and their requests wait and expire like any other.
// Recalled messages are read first and recorded afterwards.

const (
	// recallDelay is how long a recorded delivery waits for its read.
	recallDelay = 500 * time.Millisecond
	// A message may spend 1/negligibleShare of its ack wait in the server, or negligibleDelay if that is longer, without a restart.
	negligibleShare = 20
	negligibleDelay = 10 * time.Millisecond
)

// shortestWait returns the shortest time that a consumer gives a client to acknowledge, or 0 if its deliveries never time out.
func shortestWait(config *jsapi.ConsumerConfig) (wait int64) {
	// The clients of these consumers would also take the consumer sequence of a recalled delivery for a lost message.
	if config.AckPolicy == jsapi.AckNone || config.AckPolicy == jsapi.AckFlowControl {
		return 0
	}

	wait = max(int64(config.AckWait), 0)
	for _, d := range config.BackOff {
		wait = deadline.Earliest(wait, max(int64(d), 0))
	}
	return wait
}

// BeforeTimeouts must precede the proposals that let deliveries of a stream time out. It returns how far the timers of its consumers have
// to stay behind the present, to spare the deliveries that are still being committed. The largest duration stops these timers.
func (d *Dispatcher) BeforeTimeouts(now int64, group ident.Group) (lag time.Duration) {
	d.now = now
	g := d.groups[group]
	if g == nil {
		return 0
	}

	g.pruneBusy()
	for i := 0; i < len(g.busy); i++ { // a recall sends, which can lengthen the list
		c := g.busy[i]
		c.out.recallIfDue()
		c.out.retryReleases()
		if len(c.proposals) > 0 && c.ackWait > 0 {
			lag = max(lag, time.Duration(now-c.proposals[0].proposedAt-c.ackWait/2))
		}
		if c.precedesTimeouts() {
			lag = math.MaxInt64
		}
	}
	return lag
}

// restartAckWait gives a message that is about to leave the time back that it has spent in the server.
func (o *outbox) restartAckWait(it *item) {
	wait := o.consumer.ackWait
	if wait == 0 || o.now-it.proposedAt <= max(wait/negligibleShare, int64(negligibleDelay)) {
		return
	}

	o.command = command.Command{Kind: command.Progress, Consumer: o.consumer.key.id, StreamSeq: it.streamSeq,
		ConsumerSeq: it.consumerSeq, Deliveries: it.deliveries}
	o.env.Propose(o.consumer.key.group, &o.command) // a stream that refuses this would refuse the ack, too
}

// recallAt returns when the queued messages are recalled, or 0 for never.
func (o *outbox) recallAt() int64 {
	oldest := o.firstMessage()
	if oldest == nil || o.consumer.ackWait == 0 {
		return 0
	}

	at := after(oldest.proposedAt, o.consumer.ackWait/2)
	// Congestion is common and ends by itself. It calls for haste only if a change of leader would cost one of few deliveries.
	if o.heldUntil == 0 || o.consumer.config.MaxDeliver > 0 {
		at = min(at, after(oldest.handedAt, int64(recallDelay)))
	}
	return at
}

// recallIfDue empties the queue once its oldest message has waited for too long.
func (o *outbox) recallIfDue() {
	if at := o.recallAt(); at == 0 || at > o.now {
		return
	}
	o.recallAll()
}

// recallAll recalls the queued messages, and those of the proposals in flight.
func (o *outbox) recallAll() {
	c := o.consumer
	if len(o.recalled) == 0 {
		o.beforeRecall, _, _ = o.position()
	}
	for i := range c.proposals {
		c.proposals[i].recalled = true // their messages must not overtake these
	}

	queued := slices.Clone(o.items[o.head:])
	o.reset()
	for _, it := range queued {
		switch it.status {
		case statusNone:
			if it.request != nil {
				c.pull.giveTurnBack(it.request)
			}
			o.recall(it)
		case statusNoMessages, statusSizeExceeded: // neither is true any more
			c.pull.reopen(it.request)
		default:
			o.push(it)
		}
	}

	o.drain()
	c.rearm()
}

// recall releases a delivery, and keeps its read for the next one.
func (o *outbox) recall(it item) {
	o.release(&it)

	it.request = nil
	at, _ := slices.BinarySearchFunc(o.recalled, it.streamSeq, func(other item, seq uint64) int { return cmp.Compare(other.streamSeq, seq) })
	o.recalled = slices.Insert(o.recalled, at, it)
}

// readRecalled reads the first recalled messages, and returns how many of them could be sent at once. If there are none, the consumer
// is pumped again when that may have changed.
func (o *outbox) readRecalled() (ready int) {
	c := o.consumer
	if len(c.proposals) > 0 || o.len() > 0 {
		return 0
	}
	if o.allCongested() {
		c.retryAt = after(o.now, CongestedNanos)
		c.arm(c.retryAt)
		return 0
	}

	for i := range min(len(o.recalled), FetchesMax) {
		it := &o.recalled[i]
		if it.phase == itemNew {
			if o.reading >= FetchesMax {
				break
			}
			o.prefetch(it)
		}
		if it.phase != itemReading && ready == i {
			ready++
		}
	}
	return ready
}

// allCongested reports whether none of the consumer's clients can take a message.
func (o *outbox) allCongested() bool {
	if push := o.consumer.push; push != nil {
		return o.env.Congested(o.consumer.key.group, push.subject)
	}

	waiting := o.consumer.pull.waiting.all()
	keepsUp := func(r *request) bool { return !o.congested(r) }
	return !slices.ContainsFunc(waiting[:min(len(waiting), standInsMax)], keepsUp)
}

// adoptRecalled passes the read of a recalled message on to its new delivery. Released messages ascend, so earlier ones will not come.
func (o *outbox) adoptRecalled(it *item) {
	for len(o.recalled) > 0 && o.recalled[0].streamSeq <= it.streamSeq {
		first := &o.recalled[0]
		same := first.streamSeq == it.streamSeq && first.timeNanos == it.timeNanos // a stream may start over
		if same && it.phase == itemNew && first.phase != itemDeleted {
			it.phase, it.ticket, it.stored = first.phase, first.ticket, first.stored
			first.phase = itemNew
			it.raisePending(first.pending)
		}
		o.popRecalled()
		o.beforeRecall = it.consumerSeq
	}
}

// announceInherited is raisePending for the first delivery of a message that an earlier leader has recorded and never sent. This leader has
// no list of those messages, so it counts all that are due.
func (o *outbox) announceInherited(it *item) {
	c := o.consumer
	if it.deliveries > 1 || it.streamSeq > o.inherited || c.ackWait == 0 || c.config.OrdersPerSubject() {
		return
	}
	if state := c.state(); state != nil && state.Delivered().Consumer >= it.consumerSeq {
		inSameEntry := state.Delivered().Consumer - it.consumerSeq
		it.raisePending(inSameEntry + uint64(state.NumQueued()) + state.NumPending())
	}
}

// raisePending makes a message announce the recalled ones behind it, which the consumer no longer counts as pending. Clients take 0 for
// the end of the stream.
func (it *item) raisePending(to uint64) {
	if it.request != nil && it.request.bounded {
		// The reply subject has been measured for max_bytes, so the number must not get longer.
		largest := uint64(9)
		for largest < it.pending {
			largest = 10*largest + 9
		}
		to = min(to, largest)
	}
	it.pending = max(it.pending, to)
}

// pruneRecalled forgets the first recalled messages if they were acknowledged or removed meanwhile.
func (o *outbox) pruneRecalled(state consumer.Ahead) {
	for len(o.recalled) > 0 {
		first := &o.recalled[0]
		// The Release, which lowers the count, may not be applied yet.
		if state.Outstanding(first.streamSeq, first.deliveries) || state.Outstanding(first.streamSeq, first.deliveries-1) {
			return
		}
		o.popRecalled()
	}
}

// popRecalled forgets the first recalled message and its read.
func (o *outbox) popRecalled() {
	if first := &o.recalled[0]; first.phase == itemReading {
		delete(o.tickets, first.ticket)
		o.reading--
	}

	o.recalled[0] = item{}
	o.recalled = o.recalled[1:]
	if len(o.recalled) == 0 {
		o.recalled = nil
	}
}
