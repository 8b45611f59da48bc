package oracle

import (
	"slices"

	"weir/model/jsapi"
)

// Seek puts a consumer without acks behind a delivery. It goes on with those of the chosen messages that are still there, and then with
// all from next on. With next 0 it goes on with all messages behind the delivery.
func (c *Consumer) Seek(delivered Position, chosen []uint64, next uint64) {
	s := c.stream
	end := s.Last
	if c.Config.DeliverPolicy == jsapi.DeliverByStartSequence {
		end = max(end, c.Delivered.Stream)
	}
	delivered.Stream = max(min(delivered.Stream, end), max(s.First, 1)-1)

	c.Delivered, c.Floor = delivered, delivered
	c.cursor, c.chosen, c.unsentFrom = delivered.Stream+1, nil, 0
	c.forgetUnconfirmed()
	if next <= c.cursor || next > s.Last+1 {
		return
	}

	c.cursor = next
	for _, m := range s.Messages {
		if slices.Contains(chosen, m.Seq) {
			c.chosen = append(c.chosen, m.Seq)
		}
	}
}

// InitialValues returns the messages after seq and below end that last_per_subject has chosen from all those below end. Where the
// consumer no longer knows that, they are the last message below end of each subject.
func (c *Consumer) InitialValues(seq, end uint64) (chosen []uint64) {
	lastOf := map[string]uint64{}
	for _, m := range c.stream.Messages {
		if m.Seq < end {
			lastOf[m.Subject] = m.Seq
		}
	}

	for _, m := range c.stream.Messages {
		isValue := lastOf[m.Subject] == m.Seq && selects(c.Config, m.Subject)
		if known := c.cursor == end && m.Seq > c.Delivered.Stream; known {
			isValue = slices.Contains(c.chosen, m.Seq)
		}
		if isValue && m.Seq > seq {
			chosen = append(chosen, m.Seq)
		}
	}
	return chosen
}
