package delivery

import (
	"slices"

	"weir/model/consumer"
	"weir/model/subject"
	"weir/spec/ident"
)

// A Deliver is normally proposed once its messages are applied, and so needs a sync after theirs. For a consumer that is waiting, it can
// follow the message in the same entry instead. The delivery then leaves with the PubAck, as clients of nats-server expect. If the stream
// refuses the message, the Deliver finds nothing.

// expectMax bounds the consumers of a stream, and the filters of a consumer, that Expect looks through.
const expectMax = 16

// Expect reports that a message has just been proposed to a stream that was idle.
func (d *Dispatcher) Expect(group ident.Group, to []byte) {
	g := d.groups[group]
	if g == nil || len(g.consumers) > expectMax {
		return
	}
	selects := func(filter string) bool { return subject.Matches(to, filter) }
	for _, c := range g.consumers {
		state := c.state()
		if state == nil || !c.waits(state) {
			continue
		}
		if filters := state.Filters(); len(filters) == 0 || len(filters) <= expectMax && slices.ContainsFunc(filters, selects) {
			c.expected = true
			c.mark()
		}
	}
}

// waits reports whether the consumer has sent everything, and would send a new message at once. Priority groups are left out, because they
// choose a request by the backlog.
func (c *activeConsumer) waits(state *consumer.State) bool {
	if len(c.proposals) > 0 || c.out.len() > 0 || !nothingLeft(state) || state.Paused() || state.AtMaxAckPending() {
		return false
	}
	if c.push != nil {
		return c.push.active
	}
	return c.pull.waiting.len() > 0 && !c.pull.grouped()
}
