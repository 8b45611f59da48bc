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
func (d *Desk) Expect(group ident.Group, to []byte) {
	g := d.groups[group]
	if g == nil || len(g.lines) > expectMax {
		return
	}
	selects := func(filter string) bool { return subject.Matches(to, filter) }
	for _, l := range g.lines {
		state := l.state()
		if state == nil || !l.waits(state) {
			continue
		}
		if filters := state.Filters(); len(filters) == 0 || len(filters) <= expectMax && slices.ContainsFunc(filters, selects) {
			l.expected = true
			l.mark()
		}
	}
}

// waits reports whether the consumer has sent everything, and would send a new message at once. Priority groups are left out, because they
// choose a request by the backlog.
func (l *line) waits(state *consumer.State) bool {
	if len(l.proposals) > 0 || l.out.len() > 0 || !nothingLeft(state) || state.Paused() || state.AtMaxAckPending() {
		return false
	}
	if l.push != nil {
		return l.push.active
	}
	return l.pull.waiting.len() > 0 && !l.pull.grouped()
}
