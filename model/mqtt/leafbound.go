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

// hardLengthLimit is the length that no leaf queue may exceed: LeafQueueMax, except in tests and simulations. While its
// link is down, a queue may have a lower limit, from the option max_queued.
func (set *leafQueues) hardLengthLimit() int {
	t := set.table
	return min(t.stream.Scaled(LeafQueueMax), t.queues.LengthMax)
}

// enforceLength is called after a message has entered the queue, and makes room for it if the queue is too long.
func (q *leafQueue) enforceLength() {
	limit := q.kind.currentLengthLimit()
	if q.session.queue.Len() <= limit {
		return
	}

	q.session.sweep() // removes expired messages
	q.dropBestEffort()
	if q.session.queue.Len() > limit {
		q.session.dropOldest(QueueFull)
	}
}

// dropBestEffort searches a queue once 1/bestEffortShare of its messages may be best-effort.
const bestEffortShare = 8

// dropBestEffort takes the messages that are not durable out of the queue, and reports whether it has searched for any.
func (q *leafQueue) dropBestEffort() (searched bool) {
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

// isWorthSearchingForBestEffort keeps the cost of dropBestEffort linear, although each search visits the whole queue. A
// queue of 8,000 messages is searched only once it has taken 1,000 best-effort messages since the last search.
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

// giveUpIfBestEffort gives up a message unless it is durable. If it reports true, the caller has to remove the message.
func (q *leafQueue) giveUpIfBestEffort(m Queued) (givenUp bool) {
	if q.isDurable(&m) {
		return false
	}
	q.noteGivenUp(m)
	return true
}

// noteGivenUp is called for each message that the queue gives up. The far end still has to end up with the
// right retained message, so the queue notes that it must send the topic's value later (leafresend.go).
func (q *leafQueue) noteGivenUp(m Queued) {
	if m.Retain {
		q.resend.planResendFrom(m.Seq)
	}
}
