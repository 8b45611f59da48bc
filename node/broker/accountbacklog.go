package broker

import (
	"fmt"
	"slices"

	"weir/node/broker/subs"
	"weir/node/event"
)

// backlogOwner is an account as the subs.BacklogOwner of its table.
type backlogOwner Account

// Step implements subs.BacklogOwner.
func (o *backlogOwner) Step() uint64 { return o.broker.steps }

// Backlogged implements subs.BacklogOwner.
func (o *backlogOwner) Backlogged() {
	b := o.broker
	b.backlogged = append(b.backlogged, (*Account)(o))
	if b.timers.drain == 0 {
		b.timers.drain = b.step.Mono + 1
	}
}

// Overflowed implements subs.BacklogOwner.
func (o *backlogOwner) Overflowed() {
	o.broker.step.Log(event.Warn, fmt.Sprintf("Dropping messages of account %q: %d MiB wait to be handed to very many subscriptions",
		o.name, subs.BacklogBytesMax>>20))
}

// drainAccount hands out a slice of the messages that wait in one account's table. Accounts take turns.
func (b *Broker) drainAccount() {
	b.timers.drain = 0
	a := b.backlogged[0]
	b.backlogged = slices.Delete(b.backlogged, 0, 1)
	b.handlers.Scheduler.Admit(a.name)
	if a.routes.Drain() {
		b.backlogged = append(b.backlogged, a)
	}
	if len(b.backlogged) > 0 {
		b.timers.drain = b.step.Mono + 1
	}
}
