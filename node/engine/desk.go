package engine

import (
	"weir/disk/msgstore"
	"weir/model/command"
	"weir/model/consumer"
	"weir/model/effect"
	"weir/model/jsapi/jsevent"
	"weir/node/delivery"
	"weir/node/groups"
	"weir/node/route"
	"weir/node/timers"
	"weir/node/turns"
	"weir/spec/ident"
)

// desk adapts the engine to delivery.World.
type desk struct{ e *Engine }

// Consumer implements delivery.World.
func (d desk) Consumer(id ident.Group, consumer uint64) *consumer.State {
	g := d.e.groups.Get(id)
	if g == nil || g.Stream == nil {
		return nil
	}
	return g.Stream.Consumer(consumer)
}

// Consumers implements delivery.World.
func (d desk) Consumers(id ident.Group) []*consumer.State {
	return d.e.groups.Get(id).Stream.Consumers()
}

// Fetch implements delivery.World.
func (d desk) Fetch(id ident.Group, seq, ticket uint64) (delivery.Stored, delivery.Presence) {
	e := d.e
	g := d.e.groups.Get(id)
	if g == nil {
		return delivery.Stored{}, delivery.Missing
	}
	if m, ok := g.Index.Cached(seq); ok {
		return delivery.Stored{Subject: m.Subject, Header: m.Header, Payload: m.Payload}, delivery.Here
	}
	if _, ok := g.Index.Lookup(seq); !ok {
		return delivery.Stored{}, delivery.Missing
	}
	e.fetchFor(g, seq, ticket)
	return delivery.Stored{}, delivery.Coming
}

// readRetryNanos is the delay before a failed message read is retried.
const readRetryNanos = int64(1e9)

// fetchFor reads a message for delivery. A consumer must not skip an unreadable message, so the read is retried until it succeeds or the
// message is removed.
func (e *Engine) fetchFor(g *groups.Group, seq, ticket uint64) {
	e.groups.Fetch(g, seq, func(m *msgstore.Msg, err error) {
		switch {
		case err != nil:
			e.unreadable = append(e.unreadable, unreadable{g, seq, ticket})
			e.timers.Set(e.now.Mono+readRetryNanos, timers.Unreadable, 0)
		case m == nil:
			e.desk.Fetched(e.now.Mono, ticket, delivery.Stored{}, false)
		default:
			e.desk.Fetched(e.now.Mono, ticket, delivery.Stored{Subject: m.Subject, Header: m.Header, Payload: m.Payload}, true)
		}
	})
}

// unreadable is a message that a consumer waits for.
type unreadable struct {
	group       *groups.Group
	seq, ticket uint64
}

// readAgain retries the failed reads of streams that still have a replica here.
func (e *Engine) readAgain() {
	again := e.unreadable
	e.unreadable = nil
	for _, u := range again {
		if e.groups.Get(u.group.ID) == u.group && u.group.Index != nil {
			e.fetchFor(u.group, u.seq, u.ticket)
		}
	}
}

// Propose implements delivery.World.
func (d desk) Propose(id ident.Group, c *command.Command) bool {
	e := d.e
	g := d.e.groups.Get(id)
	if g == nil || !g.Leads() || e.groups.Refuses(g) != nil {
		return false
	}
	var done func(*effect.Effect)
	if c.Kind == command.Deliver {
		consumer, token := c.Consumer, c.Token
		done = func(result *effect.Effect) {
			if result == nil {
				e.desk.Dropped(e.now.Mono, id, consumer, token)
			}
		}
	}
	e.groups.Propose(g, c, done)
	return true
}

// Feeds implements delivery.World.
func (d desk) Feeds(group ident.Group, id uint64) bool { return d.e.mirrors.Feeds(group, id) }

// HasInterest implements delivery.World.
func (d desk) HasInterest(id ident.Group, subject []byte) bool {
	g := d.e.groups.Get(id)
	return g != nil && g.Account.HasInterest(subject)
}

// Congested implements delivery.World.
func (d desk) Congested(id ident.Group, subject []byte) bool {
	g := d.e.groups.Get(id)
	return g != nil && g.Account.Congested(subject)
}

// Send implements delivery.World.
func (d desk) Send(id ident.Group, subject []byte, m *delivery.Message) int {
	g := d.e.groups.Get(id)
	if g == nil {
		return 0
	}
	d.e.workFor(g.Account)
	if d.e.shared {
		d.e.turns.Charge(g.Account.Name(), d.e.now.Mono, turns.DeliveryNanos)
	}
	return g.Account.Publish(subject, route.Message{
		Subject: m.Subject, Reply: m.Reply, Header: m.Header, Payload: m.Payload, Stream: id,
	})
}

// Watch implements delivery.World.
func (d desk) Watch(group ident.Group, id uint64, subject, queue string) (interested bool) {
	e, key := d.e, consumerKey{group, id}
	e.unwatch(e.watches[key])
	delete(e.watches, key)
	if subject == "" {
		return false
	}
	w := &route.Watch{Subject: subject, Group: queue, Except: uint64(group)}
	e.watches[key], interested = e.watch(d.e.groups.Get(group).Account, w, func(interested bool) {
		e.desk.Interest(e.now.Mono, group, id, interested)
	})
	return interested
}

type consumerKey struct {
	group    ident.Group
	consumer uint64
}

// Random implements delivery.World.
func (d desk) Random() uint64 { return d.e.random.Uint64() }

// Pinned implements delivery.World.
func (d desk) Pinned(id ident.Group, consumer uint64, priorityGroup, pinID string) {
	d.advisePin(id, consumer, jsevent.SubjectConsumerPinned, jsevent.PinEvent{
		Event: jsevent.Event{Type: jsevent.TypePinned}, Group: priorityGroup, PinnedID: pinID,
	})
}

// Unpinned implements delivery.World.
func (d desk) Unpinned(id ident.Group, consumer uint64, priorityGroup, reason string) {
	d.advisePin(id, consumer, jsevent.SubjectConsumerUnpinned, jsevent.PinEvent{
		Event: jsevent.Event{Type: jsevent.TypeUnpinned}, Group: priorityGroup, Reason: reason,
	})
}

func (d desk) advisePin(id ident.Group, consumer uint64, subject string, pin jsevent.PinEvent) {
	e := d.e
	g, state := d.e.groups.Get(id), d.Consumer(id, consumer)
	if g == nil || state == nil {
		return
	}
	pin.Account, pin.Stream, pin.Consumer = g.Account.Name(), g.Entry.Name, state.Name()
	pin.Domain = e.config.JetStream.Domain
	e.publishEvent(g.Account, subject+pin.Stream+"."+pin.Consumer, func(event jsevent.Event) any {
		event.Type = pin.Type
		pin.Event = event
		return pin
	})
}

// consumerEffect passes a consumer effect to the desk and publishes its advisory. Deliveries are passed on only if this process proposed them
// (ours); otherwise no request is waiting here.
func (e *Engine) consumerEffect(g *groups.Group, ours bool, f *effect.Effect) {
	switch f.Kind {
	case effect.Handoff, effect.Delivered:
		if ours {
			e.desk.Apply(e.now.Mono, g.ID, f)
		}
	default:
		if !g.Serving() || g.Stream.Config().Restoring() {
			return
		}
		if ours {
			e.advise(g, f)
		}
		if f.Kind == effect.Wake || f.Kind == effect.ConsumerUpdated || f.Kind == effect.ConsumerDeleted {
			e.mirrors.Stored(g.ID) // the consumer may feed a mirror or source
		}
		e.desk.Apply(e.now.Mono, g.ID, f)
	}
}
