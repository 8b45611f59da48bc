package backup

import (
	"cmp"
	"fmt"
	"slices"

	"weir/model/archive"
	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/model/subject"
	"weir/node/admin/points"
)

// rejoin adds the returning messages to u.result. All else stays as it is now, except for the inputs of Weir-Once, which a purge forgets,
// and the consumers that the purge has moved past messages which they had not acknowledged.
func (u *undoing) rejoin() {
	u.wentBack = nil
	first, returns := u.returning.seqs.First()
	if !returns {
		return
	}

	head := u.result.head
	head.Addition = &points.Addition{From: u.before.Stream, Seqs: &u.returning.seqs}
	head.State.FirstSeq = min(head.State.FirstSeq, first)
	head.State.Msgs += u.returning.seqs.Len()
	head.State.Bytes += u.returning.bytes
	// A stream keeps the first record of an input, and the present one names the later write.
	head.State.Once = slices.Concat(head.State.Once, u.before.head.State.Once)

	// If the stream has been restored since the point, the later sequences that the point's consumers have passed are other messages now.
	end := ending{limit: u.returning.shared, lastSeq: u.returning.shared}
	end.trim(new(u.before.head.State), u.before.head.Consumers)

	earlier := map[string]*consumer.Progress{}
	for i, c := range u.before.head.Consumers {
		earlier[c.Name] = &u.before.head.Consumers[i].Progress
	}
	for i := range head.Consumers {
		u.takeBack(&head.Consumers[i], earlier[head.Consumers[i].Name])
	}
}

// takeBack gives a consumer its progress at the selected point, if it would otherwise miss a returning message. before is nil for a
// consumer that is younger than the point.
func (u *undoing) takeBack(c *archive.Consumer, before *consumer.Progress) {
	// A reader keeps its position in its client, and a mirror or source in its own stream. Both would pass over older messages.
	if isWatcher(c.Config) || c.Config.Sourcing {
		return
	}
	if before == nil {
		// A younger consumer may have been meant to begin where it did. But in a work queue no other can take its jobs.
		if u.result.config.Retention != jsapi.WorkQueueRetention {
			return
		}
		before = &consumer.Progress{}
	}

	// Only the messages between its two positions can matter.
	from := cursor(before)
	if len(before.Pending)+len(before.Selected) > 0 {
		from = min(from, before.AckFloor.Stream+1)
	}
	start, _ := slices.BinarySearchFunc(u.returning.messages, from, candidate.compare)
	filters := subject.NewPatterns(c.Config.Filters())
	for _, m := range u.returning.messages[start:] {
		if m.seq >= cursor(&c.Progress) {
			return
		}
		if owes(before, m.seq) && (filters.Len() == 0 || filters.Matches([]byte(m.subject))) {
			deliveries := max(c.Progress.Delivered.Consumer, before.Delivered.Consumer) // clients expect that number to grow
			c.Progress = *before
			c.Progress.Delivered.Consumer = deliveries
			u.wentBack = append(u.wentBack, fmt.Sprintf("the consumer %s goes back, because it had not acknowledged message %d; "+
				"it also gets again what it has acknowledged since the point, if the stream still has that", c.Name, m.seq))
			return
		}
	}
}

// cursor returns the first sequence that a consumer has not passed.
func cursor(p *consumer.Progress) uint64 { return max(p.Delivered.Stream+1, p.Next) }

// owes reports whether a consumer has yet to deliver a message, or waits for its ack, provided that its filters select the message.
func owes(p *consumer.Progress, seq uint64) bool {
	_, pending := slices.BinarySearchFunc(p.Pending, seq, func(o consumer.Outstanding, seq uint64) int { return cmp.Compare(o.Seq, seq) })
	_, selected := slices.BinarySearch(p.Selected, seq)
	return seq >= cursor(p) || pending || selected
}

// isWatcher reports whether a consumer is one with which a client library reads or watches, and which it creates again by itself.
func isWatcher(c *jsapi.ConsumerConfig) bool { return c.Ordered() || c.IsStoredReader() }
