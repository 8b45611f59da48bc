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
//
// Older releases did not refuse such a publish. Their log entries still have to replay with the same result, so the
// code asks whether an entry has the rule MQTTStoresOrRefuses.

// LeafQueueBytes adds up the storage of all leaf queues, with their messages in flight. A message counts once for each
// queue that has it. Replicas may differ in the result.
func (t *Table) LeafQueueBytes() (bytes int64) {
	set := &t.leafQueues
	for _, queues := range [...][]*leafQueue{set.hubs, set.leafNodes, set.parked} {
		for _, q := range queues {
			bytes += q.unackedBytes()
		}
	}
	return bytes
}

// PlanLeafEviction chooses the oldest messages of leaf queues whose removal frees a number of bytes. Those are bytes of
// memory if ofMemory is set, and otherwise of storage. The plan stops once the queues together hold no more than spared
// bytes. The table does not change.
func (t *Table) PlanLeafEviction(bytes, spared int64, ofMemory bool) Eviction {
	p, candidateOf := &planner{table: t, control: controlEvict}, (*leafQueue).storageCandidate
	if ofMemory {
		p.control, candidateOf = controlShorten, (*leafQueue).memoryCandidate
	}
	for _, q := range t.leafQueues.all() {
		p.add(candidateOf(q))
	}
	return p.plan(bytes, spared)
}

// storageCandidate tells the planner how much storage the queue could free.
func (q *leafQueue) storageCandidate() *candidate {
	s := &q.session
	c := &candidate{box: &s.mailbox, cursor: s.queue.Cursor(), queuedBytes: s.queue.Bytes()}
	// Messages that have been sent count only while the connection is down. Otherwise they are about to be acknowledged.
	if !s.Connected() {
		c.flight, c.flightBytes = s.window.Deliveries(), s.window.Usage().Bytes
	}
	return c
}

// memoryCandidate tells the planner how much memory the queue could free. Each waiting message takes the same amount.
func (q *leafQueue) memoryCandidate() *candidate {
	s := &q.session
	return &candidate{
		box:         &s.mailbox,
		cursor:      s.queue.Cursor(),
		queuedBytes: int64(s.queue.Len()) * BytesPerMessage,
		weighed:     true, // queuedBytes is final, so the planner need not visit the messages
	}
}

// escapesEviction is called just before a planned eviction, and reports whether to cancel it. It first tries to drop
// the best-effort messages, which nobody at the far end needs after an outage.
//
// A search for those may have changed the queue, so the plan is cancelled, and the leader makes another if too little
// was freed. That plan is carried out unless many new best-effort messages have made another search due.
//
// Unlike the session of a client, a queue is not spared for being connected, because its link may be too slow ever to
// empty it.
func (q *leafQueue) escapesEviction(DropReason) bool {
	searched := q.dropBestEffortIfDue()
	if searched {
		q.advance() // sends what now fits the window
	}
	return searched
}

// The next three predicates build on each other: there is no storage, a queue wants the message all the same, and so
// the publish is refused.

// lacksStorage reports whether the storage limits forbid storing a message. A last will is exempt, because nobody could
// publish it again.
func (set *leafQueues) lacksStorage(m *Message, src *source) bool {
	if src.isWill {
		return false
	}
	return set.storageFull || !set.table.stream.HasRoom(m)
}

// isWantedButUnstorable reports whether a leaf queue wants a message for which there is no storage. A message that
// clears a retained value is stored in any case, because it frees more than it takes.
func (set *leafQueues) isWantedButUnstorable(m *Message, src *source) bool {
	if !set.hasLinkQueues() || !set.lacksStorage(m, src) {
		return false
	}
	return !set.table.makesRoom(m) && set.hasRecipients(m, src)
}

// mustRefuseForStorage reports whether a publish has to be refused. That is the case if isWantedButUnstorable holds,
// except in the log entries of older releases.
func (set *leafQueues) mustRefuseForStorage(m *Message, src *source) bool {
	return set.isWantedButUnstorable(m, src) && set.table.has(rules.MQTTStoresOrRefuses)
}

// countMissedMessage counts the losses when leaf queues do not get a message for lack of storage, and nobody will
// publish it again.
func (set *leafQueues) countMissedMessage(recipients []recipient, src *source) {
	set.missedMessage = true // the outcome of the operation then says that the message was not queued
	for _, r := range recipients {
		if r.durable && !r.queue.isBypassedByOlderRelease(src) {
			r.queue.session.noteDrop(StorageShort)
		}
	}
}

// isBypassedByOlderRelease reports whether a message that has missed the queue is not lost after all. In older
// releases, the publisher's server sent such a message over the connection itself. It did so only if the queue was
// empty, so that the order was kept.
func (q *leafQueue) isBypassedByOlderRelease(src *source) bool {
	s := &q.session
	if s.table.has(rules.MQTTStoresOrRefuses) {
		return false
	}
	hasServerToSendIt := src.from != nil || src.isImport // the message is from a session or from another account
	return hasServerToSendIt && s.Connected() && s.messageCount() == 0
}
