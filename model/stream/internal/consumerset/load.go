package consumerset

import (
	"weir/model/command"
	"weir/model/jsapi"
)

// The size of a log entry says little about its cost if the stream has many consumers: each stored or removed message visits those that
// select it, and a short Deliver may send hundreds of messages. The leader therefore ends an entry by its estimated load, and a replica
// leaves further entries to the next step by the load that it has counted. Neither affects the replicated state.

// The unit of load is the visit of one consumer.
const (
	// viewLoad is the load of adding a message to a view or removing it.
	viewLoad = 3
	// bulkLoad is the load of taking a message from a consumer as part of a larger removal.
	bulkLoad = 8
	// reportLoad is the load of an effect of a visit, such as waking the consumer.
	reportLoad = 32
	// terminateLoad is the load of taking a pending message from a consumer with an advisory. One that has a subscriber costs several times
	// that, but most removed messages are not pending at all.
	terminateLoad = 64
	// handoffLoad is the load of delivering a message.
	handoffLoad = 160
	// markerLoad is the load of replacing a message by a delete marker in the stream itself.
	markerLoad = 150
	// SliceLoad is about a millisecond of work.
	SliceLoad = 100_000
	// fewConsumers is the number of consumers up to which their load is not limited.
	fewConsumers = 4
)

// Many reports whether there are so many consumers that their load is limited.
func (s *Set) Many() bool { return len(s.byID) > fewConsumers }

// Spent reports whether the entries since the last Rest have used up a slice.
func (s *Set) Spent() bool { return s.Views.load > SliceLoad/2 && s.Many() }

// ResetLoad begins a new slice.
func (s *Set) ResetLoad() { s.Views.load = 0 }

// StoreLoad estimates the load of a new message, as if all consumers selected it. evicts is set if it may displace
// another message, which all consumers with acks may have pending.
func (s *Set) StoreLoad(evicts bool) int {
	load := s.visitAllLoad()
	if evicts {
		load += s.visitAllLoad() + s.acking*terminateLoad
	}
	return load
}

// BulkLoad estimates the load of removing that many messages at once, as if all consumers with acks had them pending.
func (s *Set) BulkLoad(messages uint64) int {
	return int(min(messages, SliceLoad)) * s.acking * bulkLoad
}

// Acking returns the number of consumers that can have messages pending.
func (s *Set) Acking() int { return s.acking }

// MarkerLoad estimates the load of replacing a message by a delete marker. The message is from the time stored or earlier.
func (s *Set) MarkerLoad(stored int64) int {
	// Deliveries in flight can make the message pending for any consumer with acks.
	load := markerLoad + 2*s.visitAllLoad() + s.acking*terminateLoad/4
	for _, m := range s.byID {
		if seq, ok := s.index.Live().Next(m.state.FirstPending()); ok && s.index.Time(seq) <= stored {
			load += terminateLoad
		}
	}
	return load
}

// DeliverLoad estimates the load of a Deliver. coming is the number of messages that may be stored before it.
func (s *Set) DeliverLoad(id, count, coming uint64) int {
	m := s.find(id)
	if m == nil {
		return 0
	}
	// One more, for the command itself.
	return int(1+min(count, m.state.NumPending()+uint64(m.state.NumQueued())+coming)) * handoffLoad
}

// RemovalLoad estimates the load of a command that may remove one message, or returns 0 for any other.
func (s *Set) RemovalLoad(kind command.Kind) int {
	switch kind {
	case command.DeleteMsg:
		return s.visitAllLoad() + s.acking*terminateLoad
	case command.Ack, command.Term, command.AckCopied:
		if s.config.Retention == jsapi.InterestRetention { // all may be asked whether they owe the message, and then be told that it is gone
			return 2 * s.visitAllLoad()
		}
	}
	return 0
}

func (s *Set) visitAllLoad() int { return len(s.byID) + len(s.Views.byKey)*viewLoad }

// countAcking adds a consumer to acking, or takes it away. Its ack policy never changes.
func (s *Set) countAcking(m *member, by int) {
	if m.state.Config().AckPolicy != jsapi.AckNone {
		s.acking += by
	}
}
