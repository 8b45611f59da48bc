package delivery

import (
	"weir/model/consumer"
	"weir/spec/ident"
)

// Hold pauses all consumers of a stream that is served here, or lets them go on. A held stream is about to be exchanged for a copy of its
// present state (see jsapi.ExchangeRequest), which would repeat each delivery that is made from now on.
func (d *Dispatcher) Hold(group ident.Group, held bool) {
	g := d.groups[group]
	if g == nil || g.held == held {
		return
	}
	g.held = held
	for _, c := range g.consumers {
		c.held = held
		c.mark()
	}
}

// StreamExchanged stops serving a stream whose consumers live on in its successor. The waiting requests end as if they had expired, because
// that is the only status after which every library asks again at once.
func (d *Dispatcher) StreamExchanged(now int64, group ident.Group) {
	d.closeStream(now, group, statusRequestTimeout)
}

// paused reports whether the consumer makes no deliveries, by its own configuration or because its stream is held.
func (c *activeConsumer) paused(state *consumer.State) bool { return c.held || state.Paused() }
