// Package consumers says what a JetStream consumer does, and checks what its clients have seen against that. The simulator, "weir check",
// "weir torture" and saved histories all use the rules in this file. history.go has the types of their input.
//
// A consumer delivers the messages of a stream to workers, and repeats each message until a worker acknowledges it. Every delivery has
// three numbers: the sequence of its message in the stream, the attempt (or delivery count) of that message, and the consumer sequence,
// which numbers all deliveries of the consumer from 1. The consumer sequence gives the order of the deliveries, whenever they arrive.
// In this history, the stream holds the messages 1, 2 and 3:
//
//	consumer sequence  message  attempt
//	1                  1        1
//	3                  3        1
//	4                  2        1
//
// No client has got the consumer sequence 2, so that delivery is unseen. An unseen delivery may have had any message. If it was lost
// on its way, it counts as an attempt, and if the server took it back, it does not. The rules accept both. Here it can have had message 2, so
// the history is right. With the consumer sequences 1, 2 and 3, the history would be wrong, because message 3 would have overtaken message 2.
//
// A request takes effect at some instant from its call to its return. An ack without a confirmation takes effect at any time after its
// call, or never. A history is wrong only if it breaks a rule however these doubts are resolved.
//
// # Names in the rules
//
//   - madeBy is the time by which a delivery was surely made: the first arrival of it, or of one with a higher consumer sequence.
//   - mayBeRemoved says that something other than this consumer's ack can have removed a message from the stream by a given time.
//   - Limited marks a message that a TTL, or a limit of the stream such as max_age, can remove some day.
//   - earlierFloor is the highest ack floor of the infos that had returned before an info was called. earlierDeliveredSeq is the highest
//     delivered sequence of those infos.
//
// # What is left out
//
//   - Progress. No rule says how soon a message must come.
//   - Consumers that are changed or reset, or that keep order only per subject.
//   - The delay that a nak or an in-progress ack asks for, and the limits of a single pull request.
//   - Whether a delivered message was still in the stream. Package specification describes streams.
package consumers

import (
	"maps"
	"math"
	"slices"

	"weir/linearizability/check"
	"weir/linearizability/history"
)

// Check returns the violations of rules 1 to 8 and 10, which hold for a consumer with acks.
func (h *History) Check() []check.Violation {
	c := newChecker(h)
	c.checkContents("consumer-invented")
	c.checkConsumerSeqs()
	c.checkAttempts()
	c.checkOrder()
	c.checkRedeliveries()
	c.checkMaxAckPending()
	c.checkInfos()
	if allEnded := c.checkDrained(); allEnded {
		c.checkArrivals() // otherwise it would report the same message again
	}
	return c.found
}

// owes reports whether the consumer must deliver a message that it reaches at a time. It may pass over a message that its filter or its
// deliver policy leaves out, or that a purge, a delete or a limit can have removed by then.
func (c *checker) owes(m *message, at int64) bool {
	wanted := len(m.deliveries) > 0 || c.selects(m.Subject) && m.Sent >= c.OwedFrom
	return wanted && !c.mayBeRemoved(m, at)
}

// isOpen reports whether a message still needs an ack at a time, when the consumer has reached a consumer sequence. That ends as
// soon as a worker has sent an ack, or a client has got the last attempt that max_deliver allows.
func (c *checker) isOpen(m *message, at int64, consumerSeq uint64) bool {
	return at < m.ackSent && c.attemptsLeft(m, at, consumerSeq) > 0 && c.owes(m, at)
}

// attemptsLeft returns how many unseen deliveries it takes to use up a message's max_deliver by a time and a consumer sequence. Rules 6
// and 7 excuse an open message that may be used up in this way, but each unseen delivery counts for only one message.
func (c *checker) attemptsLeft(m *message, at int64, consumerSeq uint64) uint64 {
	if !c.mayRunOut(m, at) {
		return math.MaxUint64
	}
	return uint64(c.MaxDeliver) - min(m.attemptUpTo(consumerSeq), uint64(c.MaxDeliver))
}

// repeatsAreFree reports whether the deliveries that a server's failure causes are exempt from max_deliver. That is promised under
// cumulative acks, except with a max_deliver of 1, which means at most once.
func (c *checker) repeatsAreFree() bool { return c.Cumulative && c.MaxDeliver > 1 }

// mayRunOut reports whether enough deliveries can have used up a message's max_deliver by a time. Where repeats are free, deliveries alone
// use up nothing: each of the max_deliver attempts must have ended with a nak or with a whole ack wait.
func (c *checker) mayRunOut(m *message, at int64) bool {
	if !c.repeatsAreFree() {
		return c.MaxDeliver > 0
	}
	if len(c.AckWaits) == 0 || m.publishUnknown {
		return true // any number of ack waits may have passed
	}

	failed := max(at-m.Sent, 0) / max(slices.Min(c.AckWaits), 1)
	for _, sent := range m.naks {
		if sent <= at {
			failed++
		}
	}
	return failed >= int64(c.MaxDeliver)
}

// Rule 1: A delivery has the subject and the payload that were published under its sequence, and the subject matches the filter.
func (c *checker) checkContents(class check.Class) {
	for _, d := range c.deliveries {
		switch m := c.bySeq[d.Seq]; {
		case d.Value == history.Corrupt || differ(d.Value, m.Value) || differ(d.Subject, m.Subject):
			c.fail(class, d.Return, "message %d came with another subject or payload than it was published with", d.Seq)
		case m.Subject != "" && !c.selects(m.Subject):
			c.fail(class, d.Return, "message %d on %s does not match the filter %s", d.Seq, m.Subject, c.Filter)
		}
	}
}

// Rule 2: No consumer sequence is used twice.
func (c *checker) checkConsumerSeqs() {
	for i := 1; i < len(c.deliveries); i++ {
		before, d := c.deliveries[i-1], c.deliveries[i]
		if d.ConsumerSeq == before.ConsumerSeq {
			c.fail("consumer-order", d.Return, "consumer sequence %d was used twice, for messages %d and %d", d.ConsumerSeq, before.Seq, d.Seq)
		}
	}
}

// Rule 3: The attempts of a message rise, and never exceed max_deliver. Where repeats are free, the rises that a failure may have caused
// are not counted.
func (c *checker) checkAttempts() {
	for _, m := range c.messages {
		var previous, free uint64
		for _, d := range m.deliveries {
			if d.Attempt <= previous {
				c.fail("consumer-count", d.Return, "delivery %d of message %d came after delivery %d", d.Attempt, d.Seq, previous)
			}
			if c.repeatsAreFree() && d.MayBeRepeat && d.Attempt > previous {
				free += d.Attempt - max(previous, 1) // the first attempt repeats nothing
			}
			if c.MaxDeliver > 0 && d.Attempt > uint64(c.MaxDeliver)+free {
				c.fail("consumer-max-deliver", d.Return, "message %d was delivered %d times, and max_deliver is %d", d.Seq, d.Attempt, c.MaxDeliver)
			}
			previous = d.Attempt
		}
	}
}

// Rule 4: The consumer moves through the stream in order. If a delivery passes over messages that the consumer owes, or that it delivers
// later, then each of those messages needs an unseen delivery of its own, with a lower consumer sequence.
func (c *checker) checkOrder() {
	var reached, passedOver uint64
	for _, d := range c.deliveries {
		for _, m := range c.between(reached, d.Seq) {
			comesLater := len(m.deliveries) > 0
			if comesLater || c.owes(m, d.madeBy) {
				passedOver++
			}

			switch {
			case passedOver <= c.unseenUpTo(d.ConsumerSeq):
			case comesLater:
				c.fail("consumer-order", d.Return, "message %d has overtaken the first delivery of message %d", d.Seq, m.Seq)
				return
			default:
				c.fail("consumer-lost", d.Return, "message %d is stored, and was skipped on the way to message %d", m.Seq, d.Seq)
				return
			}
		}
		reached = max(reached, d.Seq)
	}
}

// Rule 5: A request that is sent after the confirmation of an ack does not get that message. And each attempt is followed by its ack wait
// before the message comes again, unless a worker has sent a nak for the message by then. Clients cannot see when a wait begins. So they know
// only that attempt n must not arrive until n-1 ack waits after the call of the publish. The rule therefore misses an early redelivery of
// a message that has waited in a backlog, or whose publish is not known.
func (c *checker) checkRedeliveries() {
	for _, d := range c.deliveries {
		m := c.bySeq[d.Seq]
		if d.Call > m.ackConfirmed {
			c.fail("consumer-redelivered", d.Return, "message %d was delivered after its ack had been confirmed", d.Seq)
		}

		waits := c.ackWaits(1, d.Attempt)
		if c.mayHaveBeenReserved(d) {
			waits = c.ackWaits(2, d.Attempt)
		}
		mustWait := waits > 0 && !m.publishUnknown && d.Return < m.nakSent && !c.mayFollowRepeat(d)
		if early := m.Sent + waits - d.Return; mustWait && early > d.ClockError {
			c.fail("consumer-early", d.Return, "delivery %d of message %d came %d ns before the end of its ack wait", d.Attempt, d.Seq, early)
		}
	}
}

// mayFollowRepeat is one exception to the ack wait. Under cumulative acks, a failure makes the unacknowledged messages come again at once.
func (c *checker) mayFollowRepeat(d *delivery) bool {
	upToHere := func(other *delivery) bool { return other.MayBeRepeat && other.ConsumerSeq <= d.ConsumerSeq }
	return c.Cumulative && slices.ContainsFunc(c.bySeq[d.Seq].deliveries, upToHere)
}

// mayHaveBeenReserved is the other exception. A leader may reserve first attempts in advance, unless the consumer has a
// max_deliver, or a max_ack_pending of 1. If that leader fails, and a limit of the stream could remove a reserved message, the second attempt
// comes at once ("Busy workers" in docs/consumers.md). Later attempts wait as usual.
func (c *checker) mayHaveBeenReserved(d *delivery) bool {
	reserves := c.MaxDeliver <= 0 && c.MaxAckPending != 1
	return reserves && d.AfterFailure && c.bySeq[d.Seq].Limited
}

// Rule 6: After each delivery, at most max_ack_pending of the messages that clients have got so far are open and not excused.
func (c *checker) checkMaxAckPending() {
	if c.MaxAckPending <= 0 {
		return
	}
	pending := map[uint64]*message{}
	for _, d := range c.deliveries {
		pending[d.Seq] = c.bySeq[d.Seq]
		if len(pending) > c.MaxAckPending {
			maps.DeleteFunc(pending, func(_ uint64, m *message) bool { return !c.isOpen(m, d.madeBy, d.ConsumerSeq) })
		}
		if len(pending) <= c.MaxAckPending {
			continue
		}
		if waiting := len(pending) - c.mostExcused(pending, d.madeBy, d.ConsumerSeq); waiting > c.MaxAckPending {
			c.fail("consumer-max-ack-pending", d.Return, "with message %d, %d messages wait for an ack, and max_ack_pending is %d",
				d.Seq, waiting, c.MaxAckPending)
			return
		}
	}
}

// mostExcused returns how many of the open messages can have been used up by the unseen deliveries up to a consumer sequence.
func (c *checker) mostExcused(open map[uint64]*message, at int64, consumerSeq uint64) int {
	var needs []uint64
	for _, seq := range slices.Sorted(maps.Keys(open)) {
		needs = append(needs, c.attemptsLeft(open[seq], at, consumerSeq))
	}
	slices.Sort(needs)

	unseen := c.unseenUpTo(consumerSeq)
	for excused, need := range needs {
		if need > unseen {
			return excused
		}
		unseen -= need
	}
	return len(needs)
}

// Rule 7: In a consumer info, every open message at or below the ack floor is excused, the floor is not beyond the last delivery, and the
// count of pending acks keeps to max_ack_pending. If one info is called after another has returned, neither its floor nor its highest
// delivered message is lower than in the other.
func (c *checker) checkInfos() {
	var reached, spent uint64
	for _, info := range c.infos {
		unseen := c.unseenUpTo(info.ConsumerSeq)
		for _, m := range c.between(reached, info.Floor+1) {
			if !c.isOpen(m, info.Return, info.ConsumerSeq) {
				continue
			}
			need := c.attemptsLeft(m, info.Return, info.ConsumerSeq)
			if need > unseen-min(spent, unseen) {
				c.fail("consumer-floor", info.Return, "the ack floor %d covers message %d, which nobody had acknowledged", info.Floor, m.Seq)
				break
			}
			spent += need
		}
		reached = max(reached, info.Floor)

		if info.Floor > info.DeliveredSeq || info.FloorConsumerSeq > info.ConsumerSeq {
			c.fail("consumer-floor", info.Return, "the ack floor %d is beyond the last delivery", info.Floor)
		}
		if c.MaxAckPending > 0 && info.AckPending > uint64(c.MaxAckPending) {
			c.fail("consumer-max-ack-pending", info.Return, "num_ack_pending is %d, and max_ack_pending is %d", info.AckPending, c.MaxAckPending)
		}
		if info.Floor < info.earlierFloor || info.DeliveredSeq < info.earlierDeliveredSeq {
			c.fail("consumer-floor", info.Return, "the consumer has fallen back behind the ack floor %d or the delivered message %d",
				info.earlierFloor, info.earlierDeliveredSeq)
		}
	}
}

// Rule 8: When a consumer is drained, each message that it owes has been acknowledged, or has had all attempts that max_deliver allows.
// Each such attempt that no client has got needs an unseen delivery of its own.
func (c *checker) checkDrained() (holds bool) {
	if !c.Drained {
		return true
	}
	unseen := c.unseenUpTo(c.lastConsumerSeq)
	for _, m := range c.messages {
		if m.ackSent != history.Never || m.MayBeLate || !c.owes(m, c.end) {
			continue
		}
		lacking := uint64(max(c.MaxDeliver-len(m.deliveries), 0))
		if !c.mayRunOut(m, c.end) || lacking > unseen {
			c.fail("consumer-lost", c.end, "nothing is left to do, but message %d has had %d deliveries and no ack", m.Seq, len(m.deliveries))
			return false
		}
		unseen -= lacking
	}
	return true
}

// CheckWatch returns the violations of a watch, which is a consumer with one client and without acks. Rules 1 and 9 hold for a watch.
//
// Rule 9: Each message of a watch has a higher sequence than the previous one. When it arrives, the watch owes no message between the two.
func (h *History) CheckWatch() []check.Violation {
	c := newChecker(h)
	c.checkContents("watch")
	for _, d := range c.deliveries {
		if d.Seq <= d.Previous {
			c.fail("watch", d.Return, "message %d came after message %d", d.Seq, d.Previous)
		}
		for _, m := range c.between(d.Previous, d.Seq) {
			if c.owes(m, d.Return) {
				c.fail("watch", d.Return, "message %d on %s is stored, and was skipped on the way to message %d", m.Seq, m.Subject, d.Seq)
				return c.found
			}
		}
	}
	return c.found
}

// Unreceived returns the first message that a drained consumer owes, and that no client has got or acknowledged. It needs no consumer
// sequences. Without those it proves no violation, because the consumer may have made deliveries that were lost.
func (h *History) Unreceived() (seq uint64, found bool) {
	if !h.Drained {
		return 0, false
	}
	c := newChecker(h)
	for _, m := range c.messages {
		if len(m.deliveries) == 0 && m.ackSent == history.Never && !m.MayBeLate && c.owes(m, c.end) {
			return m.Seq, true
		}
	}
	return 0, false
}

// Rule 10: When a consumer is drained, each message that it owes has reached a client. An ack proves nothing here, because a cumulative
// ack also covers messages that no client has got. A message is excused in two cases:
//
//   - It has used up max_deliver, for which it needs unseen deliveries of its own, and the server has reported that. Under cumulative
//     acks with a max_deliver of 1 no report is needed, because a later ack can cover the only attempt before that times out.
//   - Acks are cumulative, and the client's own connection has broken under the message, while its server went on running.
func (c *checker) checkArrivals() {
	if !c.Drained {
		return
	}
	unseen := c.unseenUpTo(c.lastConsumerSeq)
	for _, m := range c.messages {
		if len(m.deliveries) > 0 || m.MayBeLate || !c.owes(m, c.end) {
			continue
		}
		ackedByItself := !c.Cumulative && m.ackSent != history.Never // so a client has got it, although the history lacks that delivery
		switch attempts := c.attemptsLeft(m, c.end, c.lastConsumerSeq); {
		case ackedByItself:
		case c.Cumulative && c.LostInBreak != nil && c.LostInBreak(m.Seq):
		case attempts <= unseen && (c.Cumulative && c.MaxDeliver == 1 || c.GivenUp == nil || c.GivenUp(m.Seq)):
			unseen -= attempts
		default:
			c.fail("consumer-lost", c.end, "nothing is left to do, but message %d has reached no client", m.Seq)
			return
		}
	}
}
