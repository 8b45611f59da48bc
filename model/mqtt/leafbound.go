package mqtt

import "weir/model/rules"

// A far end may never return, and must not stop the publishers of this system for ever. So, unlike the queue of a client, a leaf queue
// has no publish refused because of its length. A queue that is too long gives up messages in this order:
//
//  1. messages that have expired,
//  2. best-effort messages, which nobody at the far end would have got after an outage anyway,
//  3. its oldest message, even if that is durable. That is a loss, and is counted and reported.
//
// Storage is different. If a queue wants a message for which there is no storage, the publish is refused, so the publisher still has it.

// LeafQueueMax bounds the messages that wait in a leaf queue. Beyond it, the oldest are dropped.
const LeafQueueMax = 1 << 20

// lengthMax is LeafQueueMax, except in tests and simulations.
func (set *leafQueues) lengthMax() int {
	return min(set.table.stream.Scaled(LeafQueueMax), set.table.queues.LengthMax)
}

// applyLimits does nothing, because the limits are for the sessions of clients. linkQueue.lengthMax heeds max_queued by itself.
func (q *leafQueue) applyLimits(Limits) {}

// enforceLength follows a message that has entered the queue, and makes room for it if the queue is too long.
func (q *leafQueue) enforceLength() {
	lengthMax := q.kind.lengthMax()
	if q.queue.Len() <= lengthMax {
		return
	}

	q.sweep()
	q.dropBestEffort()
	if q.queue.Len() > lengthMax {
		q.dropOldest(QueueFull)
	}
}

// dropBestEffort takes the messages that are not durable out of the queue, and reports whether it has searched for any.
//
// A search visits the whole queue. To keep the cost linear, it takes place only if an eighth of the queue may be best-effort. A queue of
// 8,000 messages is thus searched once it has taken 1,000 best-effort messages since the last search.
func (q *leafQueue) dropBestEffort() (searched bool) {
	worthSearching := q.bestEffort > 0 && 8*q.bestEffort >= uint64(q.queue.Len())
	if !worthSearching || !q.hasFilters { // without the filters, any message may turn out to be durable
		return false
	}
	q.touch()
	q.bestEffort = 0

	drops := func(m Queued) bool {
		if q.isDurable(&m) {
			return false
		}
		q.noteLost(m)
		return true
	}
	// While the link is up, the deliveries are on their way, and the far end is about to acknowledge them.
	if !q.Connected() {
		q.window.EndWhere(func(d Delivery) bool { return drops(d.Queued) })
	}
	q.extract(drops)
	return true
}

// noteLost follows a message that leaves the queue without having crossed. If it is a retained value, it has to be sent again later.
func (q *leafQueue) noteLost(m Queued) {
	if m.Retain {
		q.sync.resendValuesFrom(m.Seq)
	}
}

// escapesEviction lets best-effort messages pay first. The leader's next plan shows whether that was enough. A link that is up is no reason
// to escape, because the link may be too slow ever to empty the queue.
func (q *leafQueue) escapesEviction(DropReason) bool {
	searched := q.dropBestEffort()
	if searched {
		q.advance()
	}
	return searched
}

// PlanLeafEviction is PlanEviction for the leaf queues alone, which pay even while they are connected. With memory, the bytes are those of
// QueueMemory.
func (t *Table) PlanLeafEviction(bytes, spared int64, memory bool) Eviction {
	p := &planner{table: t, control: controlEvict}
	for _, q := range t.leafs.all() {
		c := &candidate{box: &q.mailbox, cursor: q.queue.Cursor(), queuedBytes: q.queue.Bytes()}
		if memory {
			p.control = controlShorten
			c.queuedBytes, c.weighed = int64(q.queue.Len())*BytesPerMessage, true
		} else if !q.Connected() {
			c.flight, c.flightBytes = q.window.Deliveries(), q.window.Usage().Bytes
		}
		p.add(c)
	}
	return p.plan(bytes, spared)
}

// lacksStorage reports whether the storage limits forbid storing a message for leaf queues.
func (set *leafQueues) lacksStorage(m *Message, src *source) bool {
	return !src.isWill && (set.storageFull || !set.table.stream.HasRoom(m))
}

// cannotStore reports whether a leaf queue wants a message for which there is no storage. A message that clears a retained value is stored
// in any case, because it frees more than it takes.
func (set *leafQueues) cannotStore(m *Message, src *source) bool {
	return set.hasLinkQueues() && set.lacksStorage(m, src) && !set.table.makesRoom(m) && set.hasRecipients(m, src)
}

// refuses reports whether a publish has to be refused for the leaf queues. Before rules.MQTTStoresOrRefuses, they missed the message instead.
func (set *leafQueues) refuses(m *Message, src *source) bool {
	return set.cannotStore(m, src) && set.table.has(rules.MQTTStoresOrRefuses)
}

// noteMissed follows a message that its recipients do not get for lack of storage, and that nobody repeats. It counts the losses.
func (set *leafQueues) noteMissed(recipients []recipient, src *source) {
	set.missedMessage = true
	for _, r := range recipients {
		// Before rules.MQTTStoresOrRefuses, a gateway sent such a message over the link itself, if that could not overtake the queue.
		hasGateway := src.from != nil || src.isExported
		sentWithoutQueue := hasGateway && r.queue.Connected() && r.queue.messages() == 0 && !set.table.has(rules.MQTTStoresOrRefuses)
		if r.durable && !sentWithoutQueue {
			r.queue.noteDrop(StorageShort)
		}
	}
}
