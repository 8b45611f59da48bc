package broker

import (
	"slices"

	"weir/node/internal/limits"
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

// Reached implements subs.BacklogOwner.
func (o *backlogOwner) Reached(l limits.Limit) { o.broker.step.Reached(l, o.name) }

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
