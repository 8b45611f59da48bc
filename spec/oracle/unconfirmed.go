package oracle

import (
	"slices"

	"weir/model/jsapi"
	"weir/model/rules"
)

// noteUnconfirmed keeps a delivery without acks until the leader says that it has left. The readers that recover by themselves need none of that.
func (c *Consumer) noteUnconfirmed(h Handoff) {
	recovers := c.Config.Ordered() || c.Config.Direct || c.Config.IsStoredReader()
	if recovers || !c.stream.Version.Has(rules.UnconfirmedComeAgain) {
		c.forgetUnconfirmed()
		return
	}
	c.Unconfirmed = append(c.Unconfirmed, Position{Consumer: h.ConsumerSeq, Stream: h.Seq})
}

func (c *Consumer) forgetUnconfirmed() { c.Unconfirmed, c.doubtedThrough, c.doubts = nil, 0, 0 }

// confirmWhile confirms the oldest deliveries, as long as they meet a condition.
func (c *Consumer) confirmWhile(condition func(Position) bool) {
	for len(c.Unconfirmed) > 0 && condition(c.Unconfirmed[0]) {
		seq := c.Unconfirmed[0].Stream
		c.Unconfirmed = c.Unconfirmed[1:]
		if seq >= c.doubtedThrough {
			c.doubtedThrough, c.doubts = 0, 0
		}
		c.sent(seq)
	}
}

// ReleaseDelivery is Release, except that without acks it undoes the unconfirmed deliveries from a consumer sequence on.
func (c *Consumer) ReleaseDelivery(seq, consumerSeq, deliveries uint64) {
	if c.Config.AckPolicy != jsapi.AckNone {
		c.Release(seq, deliveries)
		return
	}
	c.undoFrom(consumerSeq)
}

func (c *Consumer) undoFrom(consumerSeq uint64) {
	defer c.ackUnsent(c.unsentFrom, c.Delivered.Stream)
	for n := len(c.Unconfirmed); n > 0 && c.Unconfirmed[n-1].Consumer >= consumerSeq; n-- {
		seq := c.Unconfirmed[n-1].Stream
		c.Unconfirmed = c.Unconfirmed[:n-1]
		c.Delivered.Consumer--
		if slices.ContainsFunc(c.stream.Messages, func(m Message) bool { return m.Seq == seq && selects(c.Config, m.Subject) }) {
			c.chosen = slices.Insert(c.chosen, 0, seq)
			c.Delivered.Stream = seq - 1
		}
		c.Floor = c.Delivered
	}
	if c.unsentFrom > c.Delivered.Stream {
		c.unsentFrom = 0
	}
	c.stream.removeUnwanted()
}

// attempt is the delivery count of a message that is not pending.
func (c *Consumer) attempt(seq uint64) uint64 {
	if seq <= c.doubtedThrough {
		return c.doubts + 1
	}
	return 1
}

// undoDoubtful undoes the unconfirmed deliveries, except those that may have been the last attempt of their message. Their consumer
// sequences stay used.
func (c *Consumer) undoDoubtful() {
	c.confirmWhile(func(d Position) bool {
		attempts := c.attempt(d.Stream)
		return c.spent(&Pending{Deliveries: attempts, Attempts: attempts})
	})
	if n := len(c.Unconfirmed); n > 0 {
		last := c.Unconfirmed[n-1]
		c.doubts = c.attempt(c.Unconfirmed[0].Stream)
		c.doubtedThrough = max(c.doubtedThrough, last.Stream)
		c.undoFrom(0)
		c.Delivered.Consumer, c.Floor.Consumer = last.Consumer, last.Consumer
	}
}
