package mqtt

import (
	"cmp"
	"iter"
	"math"

	"weir/model/cost"
	"weir/model/mqtt/internal/held"
	"weir/model/mqtt/internal/retained"
	"weir/model/rules"
)

// RemovalsMax bounds the removed values that a table remembers for the systems at the far ends of its links.
const RemovalsMax = retained.RemovalsMax

// isOwnValue reports whether no leaf queue has brought a retained message. It is false for nil.
func isOwnValue(v *retained.Value) bool {
	if v == nil {
		return false
	}
	origin := Origin(v.Origin)
	return origin == 0 || origin == unknownOrigin || origin&onlyCopy != 0
}

// mayRetain reports whether there is room for a message with the retain flag.
func (t *Table) mayRetain(m *Message) bool {
	return len(m.Payload) == 0 || t.fits(retained.Memory(len(m.Subject))) || t.retained.Get(m.Subject) != nil
}

// makesRoom reports whether a message clears a retained one that is not much smaller. That is allowed at a storage limit.
func (t *Table) makesRoom(m *Message) bool {
	const spareBytes = 256 // for the properties of the message that clears
	if !m.Retain || len(m.Payload) > 0 {
		return false
	}
	v := t.retained.Get(m.Subject)
	if v == nil {
		return false
	}
	size, _ := t.stream.Size(v.Seq)
	return len(m.Header) <= size+spareBytes
}

// supersede handles a message that is refused. At QoS 0 it reaches its subscribers all the same and is not repeated, so the retained
// message that it was to replace is out of date (MQTT-3.3.1-7 of 3.1.1).
func (t *Table) supersede(m *Message) {
	if m.Retain && m.QoS == 0 && t.stream.Rules().Has(rules.MQTTOrder) {
		t.retained.Clear(m.Subject)
	}
}

// sendRetained queues the retained messages that a subscription matches, in the order of their topics.
func (t *Table) sendRetained(sub *Subscription) {
	send := func(r *retained.Value) bool {
		t.meter.Work += cost.Visit
		t.scratchTopic = append(t.scratchTopic[:0], r.Subject...)
		if to := t.scratchTopic; !Hidden(to, sub.Filter.Pattern) {
			t.ensureKeys(r.Seq, to)
			sub.enqueue(Queued{Seq: r.Seq, Expires: r.Deadline(), QoS: r.QoS, Retain: true, Initial: t.has(rules.MQTTQueuesLeaveRoom)})
		}
		return true
	}
	misses := 0
	if parent, ok := sub.Filter.Parent(); ok {
		misses += t.retained.Search(parent, math.MaxInt, send)
	}
	misses += t.retained.Search(sub.Filter.Pattern, math.MaxInt, send)
	t.meter.Work += cost.Of(misses, cost.Visit)
}

// estimateRetained returns roughly what sendRetained would cost, as far as that is less than a slice. It is itself cheap, because the
// leader estimates all filters of a packet in one step.
func (t *Table) estimateRetained(f Filter) cost.Work {
	const patience = 2 * retained.OrdinaryMisses
	matches, misses := 0, 0
	count := func(*retained.Value) bool {
		matches++
		return cost.Of(matches, cost.Wake) < cost.Slice
	}
	if parent, ok := f.Parent(); ok {
		misses += t.retained.Search(parent, patience, count)
	}
	misses += t.retained.Search(f.Pattern, patience, count)
	return cost.Of(matches, cost.Wake) + min(cost.Of(misses, cost.Visit), cost.Slice)
}

// ensureKeys gives keys to a retained message that is about to be queued. One from before rules.MQTTKeyedOrder has none, and would hold up
// all messages that follow it. If another queue has the message already, that queue has counted it without keys, so it gets none.
func (t *Table) ensureKeys(seq uint64, to []byte) {
	if t.held.Get(seq).Holders == 1 && t.held.Keys(seq)[0] == held.AnyKey {
		t.held.SetKeys(seq, Keys{TopicKey(to), held.FormerPublisher})
	}
}

// matchRetained yields the retained messages that a subscription to a filter would get. The zero filter stands for all.
func (t *Table) matchRetained(f Filter) iter.Seq[*retained.Value] {
	return func(yield func(*retained.Value) bool) {
		more := true
		visit := func(to []byte, v *retained.Value) bool {
			if f.Pattern == "" || !Hidden(to, f.Pattern) {
				more = yield(v)
			}
			return more
		}

		if parent, ok := f.Parent(); ok {
			t.retained.Walk(parent, visit)
		}
		if more {
			t.retained.Walk(cmp.Or(f.Pattern, ">"), visit)
		}
	}
}
