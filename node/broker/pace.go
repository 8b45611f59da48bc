package broker

import (
	"fmt"
	"slices"

	"weir/node/event"
	"weir/node/route"
)

// pacer is an account as the route.Pacer of its table.
type pacer Account

// Step implements route.Pacer.
func (p *pacer) Step() uint64 { return p.broker.steps }

// Backlogged implements route.Pacer.
func (p *pacer) Backlogged() {
	b := p.broker
	if b.backlogged = append(b.backlogged, (*Account)(p)); b.timers.drain == 0 {
		b.timers.drain = b.now() + 1
	}
}

// Overflowed implements route.Pacer.
func (p *pacer) Overflowed() {
	p.broker.world.Log(event.Warn, fmt.Sprintf("Dropping messages of account %q: %d MiB wait to be handed to very many subscriptions",
		p.name, route.BacklogBytesMax>>20))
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
