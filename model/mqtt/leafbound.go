package mqtt

// This file bounds the length of a leaf queue, which keeps MQTT messages for the system at the far end of a leaf
// connection.
//
// When the queue of an ordinary client is full, publishes are refused until the client catches up. That would be wrong
// here: a site may never return, and must not stop the publishers of its hub for ever. So a leaf queue that is too long
// gives up messages instead.
//
// A message is durable if it has QoS 1 or 2, and a stream or a persistent session at the far end has asked for it. All
// other messages are best-effort: they are promised only while the connection is up. The least valuable go first:
//
//  1. Messages that have expired.
//  2. Best-effort messages.
//  3. The oldest message, even if it is durable. This is a real loss, and is counted and reported.
//
// The first two steps search the whole queue, so each is skipped until enough messages have come in to make a search
// worth its cost. leafstorage.go has the limits on bytes.

// LeafQueueMax bounds the messages that wait in a leaf queue. Beyond it, the oldest are dropped.
const LeafQueueMax = 1 << 20

// currentLengthLimit returns how many messages may wait in the queue at present.
func (q *leafQueue) currentLengthLimit() int {
	t := q.session.table
	limit := min(t.stream.Scaled(LeafQueueMax), t.queues.LengthMax) // LeafQueueMax, unless a test has lowered either term
	if q.isParked() {
		return limit // these messages wait for a local stream, and their sender has deleted them
	}
	// The option max_queued is meant for receivers that are offline. A burst on a working connection must not be cut to
	// that length.
	if hasMaxQueued := t.limits.Drops(); hasMaxQueued && !q.session.Connected() {
		return min(limit, int(t.limits.Queued))
	}
	return limit
}

// enforceLength is called after a message has entered the queue, and makes room for it if the queue is too long.
func (q *leafQueue) enforceLength() {
	limit := q.currentLengthLimit()
	if q.session.queue.Len() <= limit {
		return
	}

	q.session.sweep() // removes expired messages, if a search for them is due
	q.dropBestEffortIfDue()
	if q.session.queue.Len() > limit {
		q.session.dropOldest(QueueFull)
	}
}

// bestEffortShare sets when a search for best-effort messages is due: once they may be an eighth of the queue.
const bestEffortShare = 8

// dropBestEffortIfDue removes the best-effort messages if a search for them is due, and reports whether it was.
func (q *leafQueue) dropBestEffortIfDue() (searched bool) {
	if !q.isWorthSearchingForBestEffort() {
		return false
	}
	q.session.markChanged()
	q.bestEffortCount = 0

	// While the link is up, the messages that have been sent are about to be acknowledged, so they stay.
	if !q.session.Connected() {
		q.dropBestEffortInFlight()
	}
	q.session.removeWaitingIf(q.giveUpIfBestEffort)
	return true
}

// isWorthSearchingForBestEffort keeps the total cost of searches linear, although each visits the whole queue.
// bestEffortCount rises with each best-effort message that is queued, and a search resets it. So a queue of 8,000
// messages is searched only once it has taken 1,000 best-effort messages since the last search.
func (q *leafQueue) isWorthSearchingForBestEffort() bool {
	if !q.hasFilters {
		return false // until the far end has said what it wants, any message may turn out to be durable
	}
	waiting := uint64(q.session.queue.Len())
	return q.bestEffortCount > 0 && bestEffortShare*q.bestEffortCount >= waiting
}

// dropBestEffortInFlight drops the best-effort messages that were sent, and not acknowledged, before the link failed.
//
// One kind of them stays. Suppose that a durable retained "Offline" was sent, and then a best-effort retained "Online"
// on the same topic. Without "Online", the far end would be left with "Offline" (leafsuccessors.go).
func (q *leafQueue) dropBestEffortInFlight() {
	replacesDurable := q.retainedSuccessorsInFlight()
	q.session.window.EndWhere(func(d Delivery) bool {
		if replacesDurable[d.Number] {
			return false
		}
		return q.giveUpIfBestEffort(d.Queued)
	})
}

// giveUpIfBestEffort is the callback by which a search removes messages. It reports whether a message is best-effort,
// and if so, notes that the message is given up.
func (q *leafQueue) giveUpIfBestEffort(m Queued) (givenUp bool) {
	if q.isDurable(&m) {
		return false
	}
	q.noteGivenUp(m)
	return true
}

// noteGivenUp is called for each message that the queue gives up. The far end still has to end up with the
// right retained message, so the queue notes that it must send the topic's latest one (leafresend.go).
func (q *leafQueue) noteGivenUp(m Queued) {
	if m.Retain {
		q.resend.planResendFrom(m.Seq)
	}
}
