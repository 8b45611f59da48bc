package jetstream

import (
	"weir/disk/msgstore"
	"weir/model/command"
	"weir/model/consumer"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/jsapi/advisory"
	"weir/node/broker/bridge"
	"weir/node/internal/fairshare"
	"weir/node/internal/step"
	"weir/node/jetstream/internal/delivery"
	"weir/node/multiraft"
	"weir/spec/ident"
)

// This file provides package delivery with consumer state and stored messages, proposes its commands, and publishes its
// deliveries. It retries failed reads, so that a consumer never skips a message.

// supplyMirrors knows the consumers that feed mirrors and sources.
type supplyMirrors interface {
	// Feeds reports whether a push consumer feeds another stream.
	Feeds(group ident.Group, consumer uint64) bool
}

// SupplyDeps are the dependencies of a Supply.
type SupplyDeps struct {
	Step      *step.Context
	Tenants   *multiraft.Accounts
	Groups    *multiraft.Groups
	Callbacks *bridge.Callbacks
	Mirrors   supplyMirrors
	// Domain is the JetStream domain, or "".
	Domain string
	// ScopedReplies selects version 2 of the subjects for acks and flow control.
	ScopedReplies bool
}

// Supply implements delivery.World and holds the Desk that runs on it. It is not safe for concurrent use.
type Supply struct {
	SupplyDeps
	Desk *delivery.Desk

	unreadable []unreadable           // failed reads that consumers are waiting for
	watches    map[consumerKey]uint64 // tokens of the watches of deliver subjects
}

// NewSupply returns a Supply with an empty Desk.
func NewSupply(parts SupplyDeps, config delivery.Config) *Supply {
	s := &Supply{SupplyDeps: parts, watches: map[consumerKey]uint64{}}
	s.Desk = delivery.NewDesk(s, config)
	return s
}

// Consumer implements delivery.World.
func (s *Supply) Consumer(id ident.Group, consumer uint64) *consumer.State {
	g := s.Groups.Get(id)
	if g == nil || g.Stream == nil {
		return nil
	}
	return g.Stream.Consumer(consumer)
}

// Consumers implements delivery.World.
func (s *Supply) Consumers(id ident.Group) []*consumer.State {
	return s.Groups.Get(id).Stream.Consumers()
}

// Fetch implements delivery.World.
func (s *Supply) Fetch(id ident.Group, seq, ticket uint64) (delivery.Stored, delivery.Presence) {
	g := s.Groups.Get(id)
	if g == nil {
		return delivery.Stored{}, delivery.Missing
	}
	if m, ok := g.Index.Cached(seq); ok {
		return delivery.Stored{Subject: m.Subject, Header: m.Header, Payload: m.Payload}, delivery.Here
	}
	if _, ok := g.Index.Lookup(seq); !ok {
		return delivery.Stored{}, delivery.Missing
	}
	s.fetchFor(g, seq, ticket)
	return delivery.Stored{}, delivery.Coming
}

// readRetryNanos is the delay before a failed message read is retried.
const readRetryNanos = int64(1e9)

// fetchFor reads a message for delivery. A consumer must not skip an unreadable message, so the read is retried until it succeeds or the
// message is removed.
func (s *Supply) fetchFor(g *multiraft.Group, seq, ticket uint64) {
	s.Groups.Fetch(g, seq, func(m *msgstore.Msg, err error) {
		switch {
		case err != nil:
			if len(s.unreadable) == 0 { // one timer retries them all
				s.Step.Timers.Set(s.Step.Mono+readRetryNanos, step.TimerUnreadable, 0)
			}
			s.unreadable = append(s.unreadable, unreadable{g, seq, ticket})
		case m == nil:
			s.Desk.Fetched(s.Step.Mono, ticket, delivery.Stored{}, false)
		default:
			s.Desk.Fetched(s.Step.Mono, ticket, delivery.Stored{Subject: m.Subject, Header: m.Header, Payload: m.Payload}, true)
		}
	})
}

// unreadable is a message that a consumer waits for.
type unreadable struct {
	group       *multiraft.Group
	seq, ticket uint64
}

// RetryReads retries the failed reads that consumers are still waiting for.
func (s *Supply) RetryReads() {
	again := s.unreadable
	s.unreadable = nil
	for _, u := range again {
		if s.Desk.Awaits(u.ticket) && s.Groups.Get(u.group.ID) == u.group && u.group.Index != nil {
			s.fetchFor(u.group, u.seq, u.ticket)
		}
	}
}

// Propose implements delivery.World.
func (s *Supply) Propose(id ident.Group, c *command.Command) bool {
	g := s.Groups.Get(id)
	if g == nil || !g.Leads() || s.Groups.CheckWritable(g) != nil {
		return false
	}
	var done func(*effect.Effect)
	if c.Kind == command.Deliver {
		consumer, token := c.Consumer, c.Token
		done = func(result *effect.Effect) {
			if result == nil {
				s.Desk.Dropped(s.Step.Mono, id, consumer, token)
			}
		}
	}
	s.Groups.Propose(g, c, done)
	return true
}

// ReplyScope implements delivery.World.
func (s *Supply) ReplyScope(id ident.Group) string {
	if !s.ScopedReplies {
		return ""
	}
	return jsapi.ReplyScope(s.Domain, s.Groups.Get(id).Account.Name())
}

// Feeds implements delivery.World.
func (s *Supply) Feeds(group ident.Group, id uint64) bool { return s.Mirrors.Feeds(group, id) }

// HasInterest implements delivery.World.
func (s *Supply) HasInterest(id ident.Group, subject []byte) bool {
	g := s.Groups.Get(id)
	return g != nil && g.Account.HasInterest(subject)
}

// Congested implements delivery.World.
func (s *Supply) Congested(id ident.Group, subject []byte) bool {
	g := s.Groups.Get(id)
	return g != nil && g.Account.Congested(subject)
}

// Rest implements delivery.World.
func (s *Supply) Rest(id ident.Group) int64 {
	if g := s.Groups.Get(id); g != nil {
		return s.Tenants.Turns.Rest(g.Account.Name(), s.Step.Mono)
	}
	return 0
}

// Send implements delivery.World.
func (s *Supply) Send(id ident.Group, subject []byte, m *delivery.Message) int {
	g := s.Groups.Get(id)
	if g == nil {
		return 0
	}
	s.Tenants.WorkFor(g.Account)
	if s.Tenants.Shared() {
		s.Tenants.Turns.Charge(g.Account.Name(), s.Step.Mono, fairshare.DeliveryNanos)
	}
	return g.Account.Publish(subject, bridge.Message{
		Subject: m.Subject, Reply: m.Reply, Header: m.Header, Payload: m.Payload, Stream: id,
	})
}

// Watch implements delivery.World.
func (s *Supply) Watch(group ident.Group, id uint64, subject, queue string) (interested bool) {
	key := consumerKey{group, id}
	s.Callbacks.Unwatch(s.watches[key])
	delete(s.watches, key)
	if subject == "" {
		return false
	}
	w := &bridge.Watch{Subject: subject, Group: queue, Except: uint64(group)}
	s.watches[key], interested = s.Callbacks.Watch(s.Groups.Get(group).Account, w, func(interested bool) {
		s.Desk.Interest(s.Step.Mono, group, id, interested)
	})
	return interested
}

type consumerKey struct {
	group    ident.Group
	consumer uint64
}

// Random implements delivery.World.
func (s *Supply) Random() uint64 { return s.Step.Random.Uint64() }

// Pinned implements delivery.World.
func (s *Supply) Pinned(id ident.Group, consumer uint64, priorityGroup, pinID string) {
	s.advisePin(id, consumer, advisory.SubjectConsumerPinned, advisory.PinEvent{
		Event: advisory.Event{Type: advisory.TypePinned}, Group: priorityGroup, PinnedID: pinID,
	})
}

// Unpinned implements delivery.World.
func (s *Supply) Unpinned(id ident.Group, consumer uint64, priorityGroup, reason string) {
	s.advisePin(id, consumer, advisory.SubjectConsumerUnpinned, advisory.PinEvent{
		Event: advisory.Event{Type: advisory.TypeUnpinned}, Group: priorityGroup, Reason: reason,
	})
}

func (s *Supply) advisePin(id ident.Group, consumer uint64, subject string, pin advisory.PinEvent) {
	g, state := s.Groups.Get(id), s.Consumer(id, consumer)
	if g == nil || state == nil {
		return
	}
	pin.Account, pin.Stream, pin.Consumer = g.Account.Name(), g.Entry.Name, state.Name()
	pin.Domain = s.Domain
	s.Tenants.PublishEvent(g.Account, subject+pin.Stream+"."+pin.Consumer, func(event advisory.Event) any {
		event.Type = pin.Type
		pin.Event = event
		return pin
	})
}
