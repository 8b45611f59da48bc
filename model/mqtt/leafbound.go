package mqtt

// This file bounds the length of a leaf queue, which keeps MQTT messages for the system at the far end of a leaf
// connection.
//
// When the queue of an ordinary client is full, publishes are refused until the client catches up. That would be wrong
// here: a site may never return, and must not stop the publishers of its hub for ever. So a leaf queue that is too long
// gives up messages instead, the least valuable first:
//
//  1. Messages that have expired.
//  2. Best-effort messages. Nobody at the far end would have got these after an outage anyway.
//  3. The oldest message, even if it is durable, which means that a stream or a persistent session at the far end has
//     asked for it. This is a real loss, and is counted and reported.
//
// The first two steps search the whole queue, so each is skipped until enough messages have come in to make a search
// worth its cost. leafstorage.go has the limits on bytes.

// LeafQueueMax bounds the messages that wait in a leaf queue. Beyond it, the oldest are dropped.
const LeafQueueMax = 1 << 20

// lengthMax is LeafQueueMax, except in tests and simulations.
func (set *leafQueues) lengthMax() int {
	return min(set.table.stream.Scaled(LeafQueueMax), set.table.queues.LengthMax)
}

// applyLimits implements owner (mailbox.go). It does nothing, because linkQueue.lengthMax reads max_queued by itself,
// and the other Limits are for the sessions of clients.
func (q *leafQueue) applyLimits(Limits) {}

// enforceLength is called after a message has entered the queue, and makes room for it if the queue is too long.
func (q *leafQueue) enforceLength() {
	lengthMax := q.kind.lengthMax()
	if q.session.queue.Len() <= lengthMax {
		return
	}

	q.session.sweep() // removes expired messages
	q.dropBestEffort()
	if q.session.queue.Len() > lengthMax {
		q.session.dropOldest(QueueFull)
	}
}

// dropBestEffort searches a queue once 1/bestEffortShare of its messages may be best-effort.
const bestEffortShare = 8

// dropBestEffort takes the messages that are not durable out of the queue, and reports whether it has searched for any.
//
// A search visits the whole queue. To keep the cost linear, it takes place only if an eighth of the queue may be
// best-effort. A queue of 8,000 messages is thus searched once it has taken 1,000 best-effort messages since the last
// search.
func (q *leafQueue) dropBestEffort() (searched bool) {
	worthSearching := q.bestEffort > 0 && bestEffortShare*q.bestEffort >= uint64(q.session.queue.Len())
	// Until the far end has said what it wants, any message may turn out to be durable.
	if !worthSearching || !q.hasFilters {
		return false
	}
	q.session.touch()
	q.bestEffort = 0

	dropUnlessDurable := func(m Queued) (dropped bool) {
		if q.isDurable(&m) {
			return false
		}
		q.noteLost(m)
		return true
	}
	// While the link is up, the messages that have been sent are about to be acknowledged, so they stay. While it is
	// down, they may go too, except for a retained message that has replaced a durable one (leafsuccessors.go).
	if !q.session.Connected() {
		successors := q.successorsInFlight()
		q.session.window.EndWhere(func(d Delivery) bool { return !successors[d.Number] && dropUnlessDurable(d.Queued) })
	}
	q.session.extract(dropUnlessDurable)
	return true
}

// noteLost is called for each message that the queue gives up. The far end still has to end up with the right retained
// message, so the queue notes that it must send the topic's value later (leafresend.go).
func (q *leafQueue) noteLost(m Queued) {
	if m.Retain {
		q.resend.resendValuesFrom(m.Seq)
	}
}
