package mqtt

import "weir/model/rules"

// This file decides what happens to leaf queues when storage or memory runs short. A leaf queue keeps MQTT messages for
// the system at the far end of a leaf connection, and grows for as long as that connection is down. There are two
// defences:
//
//   - When the queues take more than their share, the Raft leader plans an eviction of their oldest messages
//     (PlanLeafEviction), and proposes the plan to the log. This normally keeps the storage from filling up.
//   - If the storage is full all the same, a publish that a queue wants is refused. The publisher then still has the
//     message, whereas it would forget a message that was acknowledged and dropped.
//
// For example, a site with 30 GB of storage is offline for a month. Once its queue holds 10 GB, the oldest readings
// give way to new ones, and the loss is reported. If another stream then fills the storage faster than evictions free
// it, the devices' publishes are refused until there is room again.

// PlanLeafEviction chooses the oldest messages of leaf queues whose removal frees a number of bytes: bytes of storage,
// or of QueueMemory if ofMemory is set. spared is as in PlanEviction, which does the same for clients. The table does
// not change.
func (t *Table) PlanLeafEviction(bytes, spared int64, ofMemory bool) Eviction {
	p := &planner{table: t, control: controlEvict}
	for _, q := range t.leafQueues.all() {
		c := &candidate{box: &q.session.mailbox, cursor: q.session.queue.Cursor(), queuedBytes: q.session.queue.Bytes()}
		if ofMemory {
			// Each waiting message takes the same memory, so the planner need not weigh the messages.
			p.control = controlShorten
			c.queuedBytes = int64(q.session.queue.Len()) * BytesPerMessage
			c.weighed = true
		} else if !q.session.Connected() {
			// As in dropBestEffort, messages in flight may be dropped only while the link is down.
			c.flight, c.flightBytes = q.session.window.Deliveries(), q.session.window.Usage().Bytes
		}
		p.add(c)
	}
	return p.plan(bytes, spared)
}

// escapesEviction implements owner. It is called just before a planned eviction, and gives the queue a chance to drop
// messages that nobody needs after an outage instead. If the queue has searched for such messages, the eviction is
// cancelled, and the leader plans another if too little was freed.
//
// Unlike the session of a client, a queue is not spared for being connected, because its link may be too slow ever to
// empty it.
func (q *leafQueue) escapesEviction(DropReason) bool {
	searched := q.dropBestEffort()
	if searched {
		q.advance()
	}
	return searched
}

// lacksStorage reports whether the storage limits forbid storing a message. A last will is exempt, because nobody could
// publish it again.
func (set *leafQueues) lacksStorage(m *Message, src *source) bool {
	if src.isWill {
		return false
	}
	return set.storageFull || !set.table.stream.HasRoom(m)
}

// cannotStore reports whether a leaf queue wants a message for which there is no storage. A message that clears a
// retained value is stored in any case, because it frees more than it takes.
func (set *leafQueues) cannotStore(m *Message, src *source) bool {
	if !set.hasLinkQueues() || !set.lacksStorage(m, src) {
		return false
	}
	return !set.table.makesRoom(m) && set.hasRecipients(m, src)
}

// refusesForStorage reports whether a publish has to be refused because of cannotStore. Before
// rules.MQTTStoresOrRefuses, the publish succeeded, and the queues missed the message (countMissedMessage).
func (set *leafQueues) refusesForStorage(m *Message, src *source) bool {
	return set.cannotStore(m, src) && set.table.has(rules.MQTTStoresOrRefuses)
}

// countMissedMessage counts the losses when leaf queues do not get a message for lack of storage, and nobody will
// publish it again.
func (set *leafQueues) countMissedMessage(recipients []recipient, src *source) {
	set.missedMessage = true
	for _, r := range recipients {
		if r.durable && !r.queue.isBypassedByOlderRelease(src) {
			r.queue.session.noteDrop(StorageShort)
		}
	}
}

// isBypassedByOlderRelease reports whether a message that has missed the queue still crosses the link. Before
// rules.MQTTStoresOrRefuses, the publisher's server sent such a message itself, if that could not overtake the queue.
func (q *leafQueue) isBypassedByOlderRelease(src *source) bool {
	s := &q.session
	if s.table.has(rules.MQTTStoresOrRefuses) {
		return false
	}
	hasServerToSendIt := src.from != nil || src.isImport
	return hasServerToSendIt && s.Connected() && s.messageCount() == 0
}
