package consumerset

import (
	"weir/model/command"
	"weir/model/consumer"
	"weir/model/cost"
	"weir/model/jsapi"
)

// The size of a log entry says little about its cost if the stream has many consumers: each stored or removed message visits those that
// select it, and a short Deliver may send hundreds of messages. The leader therefore ends an entry by its estimated load, and a replica
// leaves further entries to the next step by the load that it has counted. Neither affects the replicated state.

// fewConsumers is the number of consumers up to which their load is not limited.
const fewConsumers = 4

// Many reports whether there are so many consumers that their load is limited.
func (s *Set) Many() bool { return len(s.byID)+s.Locals.unrecorded > fewConsumers }

// Spent reports whether the entries since the last ResetLoad have used up a slice.
func (s *Set) Spent() bool { return s.Views.load > cost.Slice/2 && s.Many() }

// ResetLoad begins a new slice.
func (s *Set) ResetLoad() { s.Views.load = 0 }

// StoreLoad estimates the load of a new message, as if all consumers selected it. evicts is set if it may displace
// another message, which all consumers with acks may have pending.
func (s *Set) StoreLoad(evicts bool) cost.Work {
	load := s.visitAllLoad()
	if evicts {
		load += s.visitAllLoad() + cost.Of(s.acking, cost.Terminate)
	}
	return load
}

// BulkLoad estimates the load of removing that many messages at once, as if all consumers with acks had them pending.
func (s *Set) BulkLoad(messages uint64) cost.Work {
	return cost.Of(min(messages, uint64(cost.Slice/cost.Notify)), cost.Of(s.acking, cost.Forget))
}

// Acking returns the number of consumers that can have messages pending.
func (s *Set) Acking() int { return s.acking }

// MarkerLoad estimates the load of replacing a message by a delete marker. The message is from the time stored or earlier.
func (s *Set) MarkerLoad(stored int64) cost.Work {
	// Deliveries in flight can make the message pending for any consumer with acks.
	load := cost.Marker + 2*s.visitAllLoad() + cost.Of(s.acking, cost.Terminate)/4
	for _, m := range s.byID {
		if seq, ok := s.index.Live().Next(m.state.FirstPending()); ok && s.index.EffectiveTime(seq) <= stored {
			load += cost.Terminate
		}
	}
	return load
}

// DeliverLoad estimates the load of a Deliver. coming is the number of messages that may be stored before it.
func (s *Set) DeliverLoad(id, count, coming uint64) cost.Work {
	m := s.find(id)
	if m == nil {
		return 0
	}
	// One more, for the command itself.
	return cost.Of(1+min(count, m.state.NumPending()+uint64(m.state.NumQueued())+coming), cost.Send)
}

// ExpediteLoad estimates the load of an Expedite, which concerns many messages under the ack policies "all" and "none".
func (s *Set) ExpediteLoad(id uint64) cost.Work {
	m := s.find(id)
	if m != nil && m.state.NumUnconfirmed() > 0 {
		return cost.Of(m.state.NumUnconfirmed()+m.state.NumSelected(), cost.Visit)
	}
	if m == nil || m.state.Config().AckPolicy != jsapi.AckAll {
		return 0
	}
	return cost.Of(min(m.state.NumAckPending(), consumer.RepeatMax), cost.Visit)
}

// RemovalLoad estimates the load of a command that may remove one message or begin a sweep, or returns 0 for any other.
func (s *Set) RemovalLoad(kind command.Kind) cost.Work {
	switch kind {
	case command.DeleteMsg:
		return s.visitAllLoad() + cost.Of(s.acking, cost.Terminate)
	case command.Ack, command.Term, command.AckCopied:
		if s.config.Retention == jsapi.InterestRetention { // all may be asked whether they owe the message, and then be told that it is gone
			return 2 * s.visitAllLoad()
		}
	case command.DeleteConsumer:
		if s.config.Retention == jsapi.InterestRetention { // its messages are examined, and the cursors of the others compared
			return cost.Of(min(s.index.Len(), cost.SliceVisits), cost.View) + cost.Of(len(s.byID), cost.Notify)
		}
	}
	return 0
}

func (s *Set) visitAllLoad() cost.Work {
	return cost.Of(len(s.byID), cost.Notify) + cost.Of(len(s.Views.byKey), cost.View)
}

// countAcking adds a consumer to acking, or takes it away. Its ack policy never changes.
func (s *Set) countAcking(m *member, by int) {
	if m.state.Config().AckPolicy != jsapi.AckNone {
		s.acking += by
	}
}
