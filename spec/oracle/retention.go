package oracle

import (
	"slices"

	"weir/model/jsapi"
	"weir/model/rules"
)

// owes says whether the consumer has yet to deliver the message, to get it acknowledged, or to keep it because it reached
// max_deliver. What was handed out without acks being asked for is owed until it has been sent.
func (c *Consumer) owes(m Message) bool {
	if !selects(c.Config, m.Subject) || c.passesOver(&m) {
		return false
	}
	unsent := c.unsentFrom > 0 && m.Seq >= c.unsentFrom && m.Seq <= c.Delivered.Stream
	return m.Seq >= c.cursor || unsent || c.find(m.Seq) != nil || slices.Contains(c.chosen, m.Seq) || slices.Contains(c.exhausted, m.Seq)
}

// LowestOwed is a sequence below which the consumer owes nothing: its position, or the first message that it keeps.
func (c *Consumer) LowestOwed() uint64 {
	lowest := c.cursor
	for _, p := range c.Pending {
		lowest = min(lowest, p.Seq)
	}
	for _, seq := range slices.Concat(c.chosen, c.exhausted) {
		lowest = min(lowest, seq)
	}
	if c.unsentFrom > 0 {
		lowest = min(lowest, c.unsentFrom)
	}
	return lowest
}

// wanted says whether a consumer owes the message.
func (s *Stream) wanted(m Message) bool {
	return slices.ContainsFunc(s.Consumers, func(c *Consumer) bool { return c.owes(m) })
}

// removeUnwanted removes what no consumer owes from a stream with interest retention.
func (s *Stream) removeUnwanted() {
	if s.Config.Retention == jsapi.InterestRetention && !s.frozen() {
		s.remove(func(m Message) bool { return !s.wanted(m) && !s.spares(m) })
	}
}

// removeUnread purges an interest stream without consumers, unless some of its messages must stay.
func (s *Stream) removeUnread() {
	if !s.frozen() && len(s.sparedSeqs()) == 0 {
		s.removeBelow(s.Last + 1)
	}
}

// ackUnsent acknowledges the unsent messages from first to last that a consumer without acks selects. It may still owe some of them.
func (c *Consumer) ackUnsent(first, last uint64) {
	for _, m := range c.stream.Messages {
		if first > 0 && m.Seq >= first && m.Seq <= last && selects(c.Config, m.Subject) {
			c.acked(m.Seq)
		}
	}
}

// acked removes a message that was acknowledged, unless another consumer owes it. Only the ack of a worker removes a pending schedule.
func (c *Consumer) acked(seq uint64) {
	s, byWorker := c.stream, c.Config.AckPolicy == jsapi.AckExplicit || c.Config.AckPolicy == jsapi.AckAll
	if s.Config.Retention != jsapi.LimitsRetention {
		s.remove(func(m Message) bool { return m.Seq == seq && !s.wanted(m) && (byWorker || !s.spares(m)) })
	}

	if m := s.at(seq); m != nil && c.isWorker() && s.Config.Retention == jsapi.WorkQueueRetention && s.Version.Has(rules.FinishedJobsStayFinished) {
		m.finished = !slices.ContainsFunc(s.Consumers, func(other *Consumer) bool { return other.isWorker() && other.owes(*m) })
	}
}

// isWorker says whether a client acknowledges the messages of the consumer, and not a mirror or source.
func (c *Consumer) isWorker() bool {
	return !c.Config.Direct && !c.Config.Sourcing && (c.Config.AckPolicy == jsapi.AckExplicit || c.Config.AckPolicy == jsapi.AckAll)
}

// passesOver says whether the consumer treats a stored message as removed. No worker gets a job that a worker has finished.
func (c *Consumer) passesOver(m *Message) bool { return m.finished && c.isWorker() }

// sent ends what a consumer without acks owes, up to a message.
func (c *Consumer) sent(seq uint64) {
	defer c.ackUnsent(c.unsentFrom, min(seq, c.Delivered.Stream))
	if c.unsentFrom > 0 && seq >= c.unsentFrom {
		c.unsentFrom = seq + 1
	}
	if c.unsentFrom > c.Delivered.Stream {
		c.unsentFrom = 0
	}
	c.stream.removeUnwanted()
}

// CheckConsumer reports why a stream with work queue retention can not have the consumer: each message belongs to one. The consumers of
// mirrors and sources do not count.
func (s *Stream) CheckConsumer(name string, config *jsapi.ConsumerConfig) *jsapi.Error {
	if s.Config.Retention != jsapi.WorkQueueRetention || config.Direct || config.Sourcing {
		return nil
	}
	workers := slices.DeleteFunc(slices.Clone(s.Consumers), func(c *Consumer) bool { return c.Config.Direct || c.Config.Sourcing })
	if s.Consumer(name) == nil {
		others := len(workers) > 0
		switch {
		case config.AckPolicy != jsapi.AckExplicit && config.AckPolicy != jsapi.AckFlowControl:
			return jsapi.CodeConsumerWQRequiresExplicitAck.Err()
		case config.DeliverPolicy != jsapi.DeliverAll:
			return jsapi.CodeConsumerWQConsumerNotDeliverAll.Err()
		case others && config.FilterSubject == "" && len(config.FilterSubjects) == 0:
			return jsapi.CodeConsumerWQMultipleUnfiltered.Err()
		}
	} else if slices.Equal(config.Filters(), s.Consumer(name).Config.Filters()) {
		return nil // any overlap is from before the stream became a work queue
	}
	for _, c := range workers {
		if c.Name != name && collide(c.Config.Filters(), config.Filters()) {
			return jsapi.CodeConsumerWQConsumerNotUnique.Err()
		}
	}
	return nil
}

// collide says whether some subject is selected by both lists of filters. It tries subjects made of the tokens that the
// filters have, and one that none has, in every order up to the longest filter.
func collide(a, b []string) bool {
	tokens := []string{"other"}
	depth := 1
	for _, filter := range append(slices.Clone(a), b...) {
		parts := split(filter)
		tokens, depth = append(tokens, parts...), max(depth, len(parts))
	}
	slices.Sort(tokens)
	tokens = slices.Compact(tokens)
	subjects := []string{""}
	for range depth {
		var longer []string
		for _, subject := range subjects {
			for _, token := range tokens {
				next := subject + token
				if matchesAny(next, a) && matchesAny(next, b) {
					return true
				}
				longer = append(longer, next+".")
			}
		}
		subjects = longer
	}
	return false
}
