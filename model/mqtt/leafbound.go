package mqtt

import "weir/model/rules"

// A leaf queue (leafqueue.go) keeps messages for the system at the far end of a link. That system may never return, and must not stop the
// publishers of this system for ever. So, unlike the queue of a client, a leaf queue has no publish refused because of its length.
//
// A message is durable if a stream or a persistent session at the far end needs it even after an outage, and is best-effort otherwise. A
// queue that is too long gives up messages in this order:
//
//  1. messages that have expired,
//  2. best-effort messages, which nobody at the far end would have got after an outage anyway,
//  3. its oldest message, even if that is durable. That is a loss, and is counted and reported.
//
// The first two steps search the whole queue, so each is skipped until enough messages have come in to make a search worth its cost.
//
// Storage is different. If a queue wants a message for which there is no storage, the publish is refused, so the publisher still has it.
// If the queues take more than their share of storage or memory, the leader evicts their oldest messages (PlanLeafEviction).
// That spares the messages that are parked for a stream of this account (leafparked.go).

// LeafQueueMax bounds the messages that wait in a leaf queue. Beyond it, the oldest are dropped.
const LeafQueueMax = 1 << 20

// lengthMax is LeafQueueMax, except in tests and simulations.
func (set *leafQueues) lengthMax() int {
	return min(set.table.stream.Scaled(LeafQueueMax), set.table.queues.LengthMax)
}

// applyLimits implements owner (mailbox.go). It does nothing, because linkQueue.lengthMax reads max_queued by itself, and the other Limits
// are for the sessions of clients.
func (q *leafQueue) applyLimits(Limits) {}

// enforceLength is called after a message has entered the queue, and makes room for it if the queue is too long.
func (q *leafQueue) enforceLength() {
	lengthMax := q.kind.lengthMax()
	if q.queue.Len() <= lengthMax {
		return
	}

	q.sweep() // removes expired messages
	q.dropBestEffort()
	if q.queue.Len() > lengthMax {
		q.dropOldest(QueueFull)
	}
}

// bestEffortShare is the inverse of the share of best-effort messages from which a search of the queue is worth its cost.
const bestEffortShare = 8

// dropBestEffort takes the messages that are not durable out of the queue, and reports whether it has searched for any.
//
// A search visits the whole queue. To keep the cost linear, it takes place only if an eighth of the queue may be best-effort. A queue of
// 8,000 messages is thus searched once it has taken 1,000 best-effort messages since the last search.
func (q *leafQueue) dropBestEffort() (searched bool) {
	worthSearching := q.bestEffort > 0 && bestEffortShare*q.bestEffort >= uint64(q.queue.Len())
	if !worthSearching || !q.hasFilters { // without the filters, any message may turn out to be durable
		return false
	}
	q.touch()
	q.bestEffort = 0

	dropUnlessDurable := func(m Queued) (dropped bool) {
		if q.isDurable(&m) {
			return false
		}
		q.noteLost(m)
		return true
	}
	// Messages in flight are dropped only while the link is down. Otherwise the far end is about to acknowledge them.
	if !q.Connected() {
		successors := q.successorsInFlight()
		q.window.EndWhere(func(d Delivery) bool { return !successors[d.Number] && dropUnlessDurable(d.Queued) })
	}
	q.extract(dropUnlessDurable)
	return true
}

// noteLost is called for a message that the queue gives up. If the message is retained, the value has to be resent later (leafsync.go).
func (q *leafQueue) noteLost(m Queued) {
	if m.Retain {
		q.sync.resendValuesFrom(m.Seq)
	}
}

// escapesEviction implements owner. It is called before a planned eviction, and cancels it if the queue has been searched for best-effort
// messages instead. If that has freed too little, the leader plans another eviction. Unlike a client, a queue is not spared for being
// connected, because its link may be too slow ever to empty it.
func (q *leafQueue) escapesEviction(DropReason) bool {
	searched := q.dropBestEffort()
	if searched {
		q.advance()
	}
	return searched
}

// PlanLeafEviction is PlanEviction (evict.go) for the leaf queues alone, including the connected ones. It plans to free bytes of storage,
// or with memory, bytes of QueueMemory. spared is as in PlanEviction.
func (t *Table) PlanLeafEviction(bytes, spared int64, memory bool) Eviction {
	p := &planner{table: t, control: controlEvict}
	for _, q := range t.leafs.all() {
		c := &candidate{box: &q.mailbox, cursor: q.queue.Cursor(), queuedBytes: q.queue.Bytes()}
		if memory {
			// Each waiting message takes the same memory, so the planner need not weigh the messages.
			p.control = controlShorten
			c.queuedBytes = int64(q.queue.Len()) * BytesPerMessage
			c.weighed = true
		} else if !q.Connected() {
			// As in dropBestEffort, messages in flight may be dropped only while the link is down.
			c.flight, c.flightBytes = q.window.Deliveries(), q.window.Usage().Bytes
		}
		p.add(c)
	}
	return p.plan(bytes, spared)
}

// lacksStorage reports whether the storage limits forbid storing a message, whether or not a queue wants it. A last will is exempt.
func (set *leafQueues) lacksStorage(m *Message, src *source) bool {
	return !src.isWill && (set.storageFull || !set.table.stream.HasRoom(m))
}

// cannotStore reports whether a leaf queue wants a message for which there is no storage. A message that clears a retained value is stored
// in any case, because it frees more than it takes.
func (set *leafQueues) cannotStore(m *Message, src *source) bool {
	return set.hasLinkQueues() && set.lacksStorage(m, src) && !set.table.makesRoom(m) && set.hasRecipients(m, src)
}

// refuses reports whether a publish has to be refused because of cannotStore. Before rules.MQTTStoresOrRefuses, the publish succeeded, and
// the queues missed the message (noteMissed).
func (set *leafQueues) refuses(m *Message, src *source) bool {
	return set.cannotStore(m, src) && set.table.has(rules.MQTTStoresOrRefuses)
}

// noteMissed counts the losses when leaf queues do not get a message for lack of storage, and nobody will publish it again.
func (set *leafQueues) noteMissed(recipients []recipient, src *source) {
	set.missedMessage = true
	for _, r := range recipients {
		// Before rules.MQTTStoresOrRefuses, a gateway sent such a message over the link itself, if that could not overtake the queue.
		hasGateway := src.from != nil || src.isImport
		linkIsIdle := r.queue.Connected() && r.queue.messages() == 0
		sentWithoutQueue := !set.table.has(rules.MQTTStoresOrRefuses) && hasGateway && linkIsIdle
		if r.durable && !sentWithoutQueue {
			r.queue.noteDrop(StorageShort)
		}
	}
}
