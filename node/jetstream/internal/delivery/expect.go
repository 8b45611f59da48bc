package delivery

import (
	"slices"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/stream"
	"weir/model/subject"
	"weir/spec/assert"
	"weir/spec/ident"
)

// A Deliver is normally proposed once its messages are applied, and so needs a sync after theirs. For a consumer that is waiting, it can
// follow the message in the same entry instead. The delivery then leaves with the PubAck, as clients of nats-server expect. If the stream
// refuses the message, the Deliver finds nothing.

// expectMax bounds the consumers of a stream, the filters of a consumer and the messages of an entry that Closing looks through.
const expectMax = 16

// Closing ends a batch that publishes that many messages with a Deliver for each consumer that waits for them.
func (d *Dispatcher) Closing(now int64, group ident.Group, batch []byte, messages int) {
	d.now = now
	g := d.groups[group]
	if g == nil || len(g.consumers) > expectMax {
		return
	}

	waiting := make([]*activeConsumer, 0, expectMax)
	for _, c := range g.consumers {
		if state, exists := c.ahead(); exists && !stream.IsLocal(state.ID()) && c.waits(state) && d.selectsAny(state.Filters(), batch) {
			waiting = append(waiting, c)
		}
	}
	clear(d.subjects)
	d.subjects = d.subjects[:0]

	for _, c := range waiting {
		c.pump(messages)
	}
}

// selectsAny reports whether filters select one of the first messages of a batch, whose subjects it leaves in d.subjects for the next call.
func (d *Dispatcher) selectsAny(filters []string, batch []byte) bool {
	if len(filters) == 0 || len(filters) > expectMax {
		return len(filters) == 0
	}

	if len(d.subjects) == 0 {
		commands, err := command.Read(batch)
		assert.True(err == nil, "the open batch is well-formed")
		for len(d.subjects) < expectMax && commands.Next(&d.command) {
			if d.command.Kind == command.Publish {
				d.subjects = append(d.subjects, d.command.Subject)
			}
		}
	}
	return slices.ContainsFunc(d.subjects, func(to []byte) bool {
		return slices.ContainsFunc(filters, func(filter string) bool { return subject.Matches(to, filter) })
	})
}

// waits reports whether the consumer has sent everything, and would send a new message at once. Priority groups are left out, because they
// choose a request by the backlog.
func (c *activeConsumer) waits(state consumer.Ahead) bool {
	if c.out.len() > 0 || !nothingLeft(state) || c.paused(state.State) || state.AtMaxAckPending() {
		return false
	}
	if c.push != nil {
		return c.push.active
	}
	return c.pull.waiting.len() > 0 && !c.pull.grouped() && !c.pull.impatient
}

// unblocked estimates what a Deliver will find behind acks that may not be applied yet. The state machine enforces all limits, so a wrong
// estimate costs one Deliver that finds nothing.
type unblocked struct {
	// room is the number of places under max_ack_pending, and due that of pending messages that become deliverable.
	room, due int
}

// use deducts a Deliver of count messages.
func (u *unblocked) use(count int) {
	u.room = max(u.room-count, 0)
	u.due = max(u.due-count, 0)
}

// expectDue reports that the leader has proposed to make pending messages deliverable. A Deliver then shares the sync of these commands,
// and keeps the waiting requests from ending. The messages are not counted: if a limit removed them, their count would rule out credit
// for as many deliveries.
func (u *unblocked) expectDue() { u.due = max(u.due, 1) }

// ExpectAck reports that an ack of any kind is about to be proposed. The Deliver that it makes possible then follows it without waiting
// for its commit, and both share one sync. urgent is set if a client may be waiting for that commit all the same.
func (d *Dispatcher) ExpectAck(group ident.Group, ack *command.Command) (urgent bool) {
	c := d.find(group, ack.Consumer)
	if c == nil {
		return true
	}
	c.survey.noteAck(ack)
	state, _ := c.ahead()
	if c.pull.grouped() || !state.Outstanding(ack.StreamSeq, ack.Deliveries) {
		return state.AtMaxAckPending()
	}

	ends := ack.Kind == command.Ack || ack.Kind == command.Term
	comesAgain := ack.Kind == command.Nak && ack.Delay == 0 && state.RedeliversAtOnce(ack.StreamSeq)
	if ends {
		c.unblocked.room++
	}
	if comesAgain || ends && state.HoldsBack(ack.StreamSeq) {
		c.unblocked.due++
	}
	if c.unblocked.due > 0 || state.AtMaxAckPending() {
		c.mark()
	}

	// A worker that acks and then fetches has no request waiting yet. Its ack waits for that.
	return state.AtMaxAckPending() && (c.push != nil || c.pull.waiting.len() > 0)
}

// MayAwaitAcks reports whether a message of a consumer may be waiting for an ack once the entries in flight are applied. Later Delivers do
// not matter, because they follow the ack in the log.
func (d *Dispatcher) MayAwaitAcks(group ident.Group, id uint64) bool {
	c := d.find(group, id)
	if c == nil {
		return true
	}
	state, _ := c.ahead()
	return state.Room() <= uint64(c.promised()) || c.config.OrdersPerSubject()
}

// available returns how many messages a Deliver may find.
func (c *activeConsumer) available(state consumer.Ahead) uint64 {
	coming := c.unblocked
	if c.pull.grouped() || state.AtServerLimit() || state.NumAckPending() == 0 {
		coming = unblocked{}
	}

	available := uint64(max(state.NumQueued(), coming.due))
	if !state.AtMaxAckPending() || coming.room > 0 {
		available += state.NumPending()
	}
	return available
}
