package consumers

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"sort"

	"weir/linearizability/check"
	"weir/linearizability/history"
	"weir/linearizability/models"
)

// checker is a history, sorted and indexed for the rules.
type checker struct {
	*History
	deliveries []*delivery // by consumer sequence
	// messages are sorted by sequence. They include those that the consumer has delivered or may owe, and those that an ack names.
	messages []*message
	bySeq    map[uint64]*message
	infos    []info // by return
	// lastConsumerSeq and end are the highest consumer sequence and the latest return of any delivery or info.
	lastConsumerSeq uint64
	end             int64

	found []check.Violation
}

type delivery struct {
	*Delivery
	// madeBy is the first arrival of this delivery or of one with a higher consumer sequence.
	madeBy int64
}

type message struct {
	Message
	deliveries []*delivery // by consumer sequence
	// publishUnknown says that only deliveries show the message, so Sent means nothing.
	publishUnknown bool
	// These are the earliest such times, or history.Never.
	ackSent, ackConfirmed, nakSent int64
	// naks has the call of each nak.
	naks []int64
}

type info struct {
	Info
	// These are the highest values of the infos that had returned before this one was called.
	earlierFloor, earlierDeliveredSeq uint64
}

func newChecker(h *History) *checker {
	c := &checker{History: h, bySeq: map[uint64]*message{}}
	c.addMessages(h.Stream.Indexed().index)
	c.indexDeliveries()
	c.indexInfos()
	slices.SortFunc(c.messages, func(a, b *message) int { return cmp.Compare(a.Seq, b.Seq) })

	for _, a := range h.Acks {
		switch m := c.bySeq[a.Seq]; {
		case m == nil:
		case a.Nak:
			m.nakSent = min(m.nakSent, a.Call)
			m.naks = append(m.naks, a.Call)
		default:
			m.ackSent, m.ackConfirmed = min(m.ackSent, a.Call), min(m.ackConfirmed, a.Return)
		}
	}
	if h.Cumulative {
		for i := len(c.messages) - 1; i > 0; i-- {
			m, later := c.messages[i-1], c.messages[i]
			m.ackSent, m.ackConfirmed = min(m.ackSent, later.ackSent), min(m.ackConfirmed, later.ackConfirmed)
		}
	}
	return c
}

// addMessages adds the messages of the stream that a rule can ask about. A stream may have thousands of consumers that each get a few.
func (c *checker) addMessages(stream *streamIndex) {
	addKnown := func(seq uint64) {
		if m := stream.at(seq); m != nil {
			c.add(*m)
		}
	}
	reached, firstSeen := uint64(0), history.Never
	for _, d := range c.Deliveries {
		reached, firstSeen = max(reached, d.Seq), min(firstSeen, d.Return)
		addKnown(d.Seq)
	}
	for _, in := range c.Infos {
		reached, firstSeen = max(reached, in.Floor), min(firstSeen, in.Return)
	}
	for _, a := range c.Acks {
		addKnown(a.Seq) // A cumulative ack covers earlier messages even if the consumer does not owe this one.
	}

	if c.Drained {
		reached = math.MaxUint64
	}
	if len(c.Deliveries)+len(c.Infos) == 0 {
		firstSeen = c.end
	}
	for _, m := range stream.owable(c.Filter, reached, c.OwedFrom, firstSeen) {
		c.add(*m)
	}
}

// add returns the message with the sequence of m, which is m unless that sequence is known already.
func (c *checker) add(m Message) *message {
	if c.bySeq[m.Seq] == nil {
		c.bySeq[m.Seq] = &message{Message: m, ackSent: history.Never, ackConfirmed: history.Never, nakSent: history.Never}
		c.messages = append(c.messages, c.bySeq[m.Seq])
	}
	return c.bySeq[m.Seq]
}

func (c *checker) indexDeliveries() {
	for i := range c.Deliveries {
		c.deliveries = append(c.deliveries, &delivery{Delivery: &c.Deliveries[i]})
	}
	slices.SortStableFunc(c.deliveries, func(a, b *delivery) int { return cmp.Compare(a.ConsumerSeq, b.ConsumerSeq) })

	for _, d := range c.deliveries {
		m := c.bySeq[d.Seq]
		if m == nil {
			m = c.add(Message{Seq: d.Seq, Subject: d.Subject})
			m.publishUnknown = true
		}
		m.deliveries = append(m.deliveries, d)
		c.lastConsumerSeq, c.end = d.ConsumerSeq, max(c.end, d.Return)
	}
	first := history.Never
	for _, d := range slices.Backward(c.deliveries) {
		first = min(first, d.Return)
		d.madeBy = first
	}
}

func (c *checker) indexInfos() {
	sorted := slices.SortedStableFunc(slices.Values(c.Infos), func(a, b Info) int { return cmp.Compare(a.Return, b.Return) })
	// Element n has the highest value among the first n infos.
	floors, delivered := make([]uint64, len(sorted)+1), make([]uint64, len(sorted)+1)
	for i, in := range sorted {
		floors[i+1], delivered[i+1] = max(floors[i], in.Floor), delivered[i]
		if in.DeliveredSeq != history.NotRecorded {
			delivered[i+1] = max(delivered[i], in.DeliveredSeq)
		}

		earlier := sort.Search(i, func(n int) bool { return sorted[n].Return >= in.Call })
		c.infos = append(c.infos, info{Info: in, earlierFloor: floors[earlier], earlierDeliveredSeq: delivered[earlier]})
		c.lastConsumerSeq, c.end = max(c.lastConsumerSeq, in.ConsumerSeq), max(c.end, in.Return)
	}
}

func (c *checker) fail(class check.Class, at int64, format string, args ...any) {
	c.found = append(c.found, check.Violation{Class: class, At: at, Detail: c.Name + ": " + fmt.Sprintf(format, args...)})
}

func (c *checker) selects(subject string) bool {
	return c.Filter == "" || models.Covers(c.Filter, subject)
}

func (c *checker) mayBeRemoved(m *message, by int64) bool {
	return c.Stream.RemovableFrom != nil && c.Stream.RemovableFrom(m.Seq) <= by
}

// between returns the messages between two sequences, both excluded.
func (c *checker) between(after, before uint64) []*message {
	rest := c.messages[sort.Search(len(c.messages), func(i int) bool { return c.messages[i].Seq > after }):]
	return rest[:sort.Search(len(rest), func(i int) bool { return rest[i].Seq >= before })]
}

// unseenUpTo counts the unseen deliveries up to a consumer sequence.
func (c *checker) unseenUpTo(consumerSeq uint64) uint64 {
	return consumerSeq - min(uint64(countUpTo(c.deliveries, consumerSeq)), consumerSeq)
}

// attemptUpTo returns the last attempt that a client has got up to a consumer sequence, or 0.
func (m *message) attemptUpTo(consumerSeq uint64) uint64 {
	if n := countUpTo(m.deliveries, consumerSeq); n > 0 {
		return m.deliveries[n-1].Attempt
	}
	return 0
}

func countUpTo(deliveries []*delivery, consumerSeq uint64) int {
	return sort.Search(len(deliveries), func(i int) bool { return deliveries[i].ConsumerSeq > consumerSeq })
}

// ackWaits returns the sum of the waits between two attempts.
func (c *checker) ackWaits(from, to uint64) (sum int64) {
	for i, wait := range c.AckWaits {
		attempt := uint64(i + 1)
		if i == len(c.AckWaits)-1 {
			sum += wait * int64(to-min(max(from, attempt), to))
		} else if from <= attempt && attempt < to {
			sum += wait
		}
	}
	return sum
}

// differ reports whether two values are both known, and are not the same.
func differ[T comparable](a, b T) bool {
	var unknown T
	return a != unknown && b != unknown && a != b
}
