package mqtt

import (
	"slices"

	"weir/model/cost"
	"weir/model/rules"
)

// A queue cannot grow for ever. If the configuration sets max_queued, a session has that bound, and its oldest message gives way to a new
// one. Any other session keeps its messages, and a publish that would lengthen its full queue is refused.
//
// Wills, imports, the retained messages of a new subscription and the messages that a member of a group hands over cannot be refused. They
// use the room between FullQueue and QueuedMax. Beyond that, a will is left out of the queue, and the others displace the oldest message.

const (
	// FullQueue is the length from which a queue without max_queued takes no publish.
	FullQueue = 8_000_000
	// NoMaxQueued is the bound of a Login and of Limits if the configuration does not set max_queued. Any lower bound is that option.
	NoMaxQueued = QueuedMax
	// formerDefault is the bound that servers gave to sessions without the option before rules.MQTTKeepsAcknowledged.
	formerDefault = 1_000_000
)

// The estimates behind QueueMemory. They decide what is refused, so they are part of the rules.
const (
	// BytesPerMessage is the memory of a stored message that waits: its holders, its keys and its entry in the index of the stream.
	BytesPerMessage = 150
	// bytesPerPlace is what the message takes in each queue that has it.
	bytesPerPlace = 2
)

// MemoryBound is the part of the leader's memory limit that is left for the queues of an account. The zero value is no bound.
type MemoryBound struct {
	// Bytes is the QueueMemory from which queues count as full, if they have at least Spared messages. So a forgotten session stops only the
	// publishers of its own topics.
	Bytes  int64
	Spared int
}

// QueueMemory estimates the bytes of memory that the queued messages take.
func (t *Table) QueueMemory() int64 {
	// Retained messages are held too, and count towards StateBytes instead.
	return int64(min(len(t.held), t.queued))*BytesPerMessage + int64(t.queued)*bytesPerPlace
}

// KeepsAcknowledged reports whether rules.MQTTKeepsAcknowledged is in force, without which a Batch must not have a MemoryBound.
func (t *Table) KeepsAcknowledged() bool { return t.has(rules.MQTTKeepsAcknowledged) }

// Drops reports whether the limits have max_queued, with which an operator chooses to lose messages rather than to refuse publishes.
func (l Limits) Drops() bool { return l.Queued != 0 && l.Queued < NoMaxQueued }

// keeps reports whether the session of a subscription is without max_queued.
func (s *Subscription) keeps() bool { return s.session.queueMax >= NoMaxQueued }

// keepsAt reports whether a message at a QoS would wait for the subscription in a queue without max_queued.
func (s *Subscription) keepsAt(qos uint8) bool {
	return s.keeps() && (s.present() || min(qos, s.Options.QoS) > 0)
}

// fullLength returns the length from which a queue is full at present.
func (t *Table) fullLength() int {
	length := int(int64(t.queuedMax) * FullQueue / QueuedMax)
	if ofAccount := length * (PackedQueuedMax / QueuedMax); t.queued >= ofAccount {
		length = min(length, ofAccount/len(t.byClientID))
	}
	if t.memory.Bytes != 0 && t.QueueMemory() >= t.memory.Bytes {
		length = min(length, t.memory.Spared)
	}
	return max(length, 1)
}

// meetsFullQueue reports whether a publish has to be refused, because it would lengthen a full queue that keeps its messages.
func (t *Table) meetsFullQueue(from *Session, m *Message, matches []*route) bool {
	full := t.fullLength()
	if t.queued < full || !t.KeepsAcknowledged() {
		return false
	}

	queues := func(sub *Subscription) bool { return sub.keepsAt(m.QoS) }
	overfills := func(sub *Subscription) bool {
		return sub.session.queue.length >= full && queues(sub) && (!sub.Options.NoLocal || sub.session != from)
	}
	return slices.ContainsFunc(matches, func(r *route) bool {
		if r.filter.Group != "" {
			return r.backlog != nil && r.backlog.queue.length >= full && slices.ContainsFunc(r.members, queues)
		}
		t.work += cost.Of(len(r.members), cost.Examine)
		return slices.ContainsFunc(r.members, overfills)
	})
}

// omitsWill reports whether a queue has no room left for a will, and counts the will as dropped if so. subs are those whom the queue serves.
//
// Each refusal closes a client of 3.1.1, which publishes its will. So a full queue can cause any number of wills, and they must neither
// displace acknowledged messages nor exhaust the memory. Under a MemoryBound, they may take half as much again as publishes.
func (t *Table) omitsWill(s *Session, qos uint8, subs ...*Subscription) bool {
	if s == nil || s.queue.length == 0 || !t.KeepsAcknowledged() {
		return false
	}

	var reason DropReason
	switch length, ofAccount := s.queue.length, t.queuedMax*(PackedQueuedMax/QueuedMax); {
	case length >= t.queuedMax, t.queued >= ofAccount && length >= ofAccount/len(t.byClientID):
		reason = QueueFull
	case t.memory.Bytes != 0 && t.QueueMemory() >= t.memory.Bytes+t.memory.Bytes/2 && length >= t.memory.Spared && t.absent(s):
		reason = MemoryShort
	}
	if reason == "" || !slices.ContainsFunc(subs, func(sub *Subscription) bool { return sub.keepsAt(qos) }) {
		return false
	}

	t.touch(s)
	t.noteDrop(s, reason)
	return true
}

// currentBound translates a bound that an earlier release may have stored. If its operator had chosen the very number of the default, the
// leader sets that bound again, because the Limits then differ from its own.
func (t *Table) currentBound(stored uint32) uint32 {
	if stored == formerDefault && t.KeepsAcknowledged() {
		return NoMaxQueued
	}
	return stored
}

// LiftDefaultBound takes the former default of max_queued from the sessions, in the command that puts rules.MQTTKeepsAcknowledged in force.
// It returns the work done. A backlog gets its bound from a member with each message.
func (t *Table) LiftDefaultBound() cost.Work {
	t.limits.Queued = t.currentBound(t.limits.Queued)
	t.stream.Changed(headSection)
	for _, s := range t.sessionsByAge() {
		if bound := t.currentBound(s.queueMax); bound != s.queueMax && s.backlogFor == 0 {
			t.touch(s)
			s.queueMax = bound
		}
	}
	return t.endCommand()
}
