package mqtt

import (
	"math"

	"weir/model/cost"
	"weir/model/rules"
)

// retained is the retained message of a topic, or the message that has removed it; see leafsync.go.
type retained struct {
	subject string
	seq     uint64
	qos     uint8
	// expiry has the end of its lifetime, if any.
	expiry timer
	slot   int
	provenance
}

func (r *retained) timer() *timer { return &r.expiry }

// isOwn reports whether no leaf queue has brought the message. It is false for nil.
func (r *retained) isOwn() bool {
	return r != nil && (r.origin == 0 || r.origin == unknownOrigin || r.origin&onlyCopy != 0)
}

// mayRetain reports whether there is room for a message with the retain flag.
func (t *Table) mayRetain(m *Message) bool {
	return len(m.Payload) == 0 || t.fits(retainedBytes+2*len(m.Subject)) || t.byTopic.Get(m.Subject) != nil
}

// makesRoom reports whether a message clears a retained one that is not much smaller. That is allowed at a storage limit.
func (t *Table) makesRoom(m *Message) bool {
	const spareBytes = 256 // for the properties of the message that clears
	if !m.Retain || len(m.Payload) > 0 {
		return false
	}
	slot := t.byTopic.Get(m.Subject)
	if slot == nil {
		return false
	}
	size, _ := t.stream.Size(t.retained.items[*slot].seq)
	return len(m.Header) <= size+spareBytes
}

// retain makes a stored message the retained one of a topic that has none.
func (t *Table) retain(subject string, m Queued, p provenance) {
	r := &retained{subject: subject, seq: m.Seq, qos: m.QoS, provenance: p}
	r.slot = t.retained.add(r)
	t.indexRetained(r, m.Expires)
	t.retainedStorage += int64(t.hold(r.seq).size)
	t.stream.Changed(retainedSection(r.slot))
	t.versions.trimRemovals(t.stream.Scaled(RemovalsMax))
}

func (t *Table) indexRetained(r *retained, expires int64) {
	if r.removal {
		t.versions.addRemoval(r)
	} else {
		t.byTopic.Put([]byte(r.subject), uint32(r.slot))
		t.byLevel.add(r)
	}
	t.retainedTimers.set(r, expires, r.seq)
	t.bytes += retainedBytes + 2*len(r.subject)
	t.sum += r.hash()
}

// clearRetained removes the retained message of a topic, if it has one.
func (t *Table) clearRetained(to []byte) {
	if r := t.versions.current(to); r != nil {
		t.dropRetained(r)
	}
}

// supersede handles a message that is refused. At QoS 0 it reaches its subscribers all the same and is not repeated, so the retained
// message that it was to replace is out of date (MQTT-3.3.1-7 of 3.1.1).
func (t *Table) supersede(m *Message) {
	if m.Retain && m.QoS == 0 && t.stream.Rules().Has(rules.MQTTOrder) {
		t.clearRetained(m.Subject)
	}
}

func (t *Table) dropRetained(r *retained) {
	t.sum -= r.hash()
	t.bytes -= retainedBytes + 2*len(r.subject)
	t.retainedStorage -= int64(t.held[r.seq].size)
	t.release(r.seq)
	t.retainedTimers.set(r, 0, 0)
	if r.removal {
		t.versions.dropRemoval(r)
	} else {
		t.byTopic.Delete([]byte(r.subject))
		t.byLevel.remove(r)
	}
	t.retained.remove(r.slot)
	t.stream.Changed(retainedSection(r.slot))
}

// sendRetained queues the retained messages that a subscription matches, in the order of their topics.
func (t *Table) sendRetained(sub *Subscription) {
	send := func(r *retained) bool {
		t.work += cost.Visit
		t.scratchTopic = append(t.scratchTopic[:0], r.subject...)
		if to := t.scratchTopic; !Hidden(to, sub.Filter.Pattern) {
			if t.held[r.seq].holders == 1 { // one from before rules.MQTTKeyedOrder would hold up all that follows it
				t.setKeys(r.seq, to, formerPublisher)
			}
			t.enqueue(sub, Queued{Seq: r.seq, Expires: r.expiry.at, QoS: r.qos, Retain: true, initial: t.has(rules.MQTTQueuesLeaveRoom)})
		}
		return true
	}
	misses := 0
	if parent, ok := sub.Filter.Parent(); ok {
		misses += t.searchRetained(parent, math.MaxInt, send)
	}
	misses += t.searchRetained(sub.Filter.Pattern, math.MaxInt, send)
	t.work += cost.Of(misses, cost.Visit)
}

// estimateRetained returns roughly what sendRetained would cost, as far as that is less than a slice. It is itself cheap, because the
// leader estimates all filters of a packet in one step.
func (t *Table) estimateRetained(f Filter) cost.Work {
	const patience = 2 * ordinaryMisses
	matches, misses := 0, 0
	count := func(*retained) bool {
		matches++
		return cost.Of(matches, cost.Wake) < cost.Slice
	}
	if parent, ok := f.Parent(); ok {
		misses += t.searchRetained(parent, patience, count)
	}
	misses += t.searchRetained(f.Pattern, patience, count)
	return cost.Of(matches, cost.Wake) + min(cost.Of(misses, cost.Visit), cost.Slice)
}
