package broker

import (
	"fmt"
	"slices"

	"weir/node/broker/subs"
	"weir/node/event"
)

// pacer is an account as the subs.Pacer of its table.
type pacer Account

// Step implements subs.Pacer.
func (p *pacer) Step() uint64 { return p.broker.steps }

// Backlogged implements subs.Pacer.
func (p *pacer) Backlogged() {
	b := p.broker
	if b.backlogged = append(b.backlogged, (*Account)(p)); b.timers.drain == 0 {
		b.timers.drain = b.now() + 1
	}
}

// Overflowed implements subs.Pacer.
func (p *pacer) Overflowed() {
	p.broker.world.Log(event.Warn, fmt.Sprintf("Dropping messages of account %q: %d MiB wait to be handed to very many subscriptions",
		p.name, subs.BacklogBytesMax>>20))
}

// drainTable hands out a slice of the messages that wait in one account's table. Accounts take turns.
func drainTable(b *Broker) {
	b.timers.drain = 0
	a := b.backlogged[0]
	b.backlogged = slices.Delete(b.backlogged, 0, 1)
	b.world.Admit(a.name)
	if a.routes.Drain() {
		b.backlogged = append(b.backlogged, a)
	}
	if len(b.backlogged) > 0 {
		b.timers.drain = b.now() + 1
	}
}
