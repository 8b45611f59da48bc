package delivery

import (
	"math"
	"slices"

	"weir/model/command"
	"weir/model/consumer"
	"weir/spec/ident"
)

// An earlier leader may have recorded deliveries, or have had credit for deliveries, that no worker has got. Their messages would wait for
// the ack wait, and with a max_ack_pending of 1 so would the whole consumer. So a new leader asks the consumer's outlets (outlets.go) for
// the last consumer sequence that each has passed on, and releases the deliveries above the highest. If any outlet does not tell, a worker
// may hold any of these messages, and nothing is released.
//
// The consumer delivers nothing meanwhile. That keeps its messages in order, and lets the next leader ask the same question if this one
// fails too.

// Question asks an outlet about one consumer.
type Question struct {
	// Name is the name of the consumer.
	Name string

	consumer *activeConsumer
}

// inquiry is what a new leader has learned from the outlets of a consumer.
type inquiry struct {
	// open is set until the deliveries are released, or an outlet has failed to tell.
	open bool
	// unanswered counts the outlets that have yet to tell.
	unanswered int
	// passed is the highest consumer sequence among the answers, and passedByAll has the lowest sequence of each kind.
	passed      uint64
	passedByAll consumer.Position
	// recorded is the last consumer sequence before this leader's settlement.
	recorded uint64
	// next is a stream sequence below which no unrecorded delivery lies.
	next uint64
	// refused has the messages for which a worker has sent a NAK meanwhile, which may not be applied yet.
	refused []uint64
}

// askOutlets begins the inquiries of a stream. Each outlet is asked once, about all of its consumers.
func (d *Dispatcher) askOutlets(group ident.Group) {
	if !d.env.NamesOutlets(group) {
		return
	}

	var asked []consumer.Outlet
	questions := map[consumer.Outlet][]Question{}
	for _, c := range d.groups[group].consumers {
		state := c.state()
		if !state.MayHaveUnreceived() {
			continue
		}
		c.inquiry = inquiry{open: true, unanswered: len(state.Outlets()), recorded: state.Delivered().Consumer}
		c.inquiry.next = firstUnrecorded(state)
		c.inquiry.passedByAll = consumer.Position{Consumer: math.MaxUint64, Stream: math.MaxUint64}
		for _, o := range state.Outlets() {
			if !slices.Contains(asked, o) {
				asked = append(asked, o)
			}
			questions[o] = append(questions[o], Question{Name: c.name, consumer: c})
		}
	}

	for _, o := range asked {
		d.env.AskOutlet(group, o, questions[o])
	}
}

// Passed takes the answer of an outlet to a question: it has passed on no consumer sequence above passed.Consumer, and will pass on no
// further delivery of an earlier leader. passed.Stream is the message of that last delivery, 0 if the outlet cannot name it, or
// consumer.Unreported. known is false if the outlet has not told.
func (d *Dispatcher) Passed(q Question, passed consumer.Position, known bool) {
	c := q.consumer
	if c.closed || !c.inquiry.open {
		return
	}

	c.inquiry.unanswered--
	c.inquiry.passed = max(c.inquiry.passed, passed.Consumer)
	byAll := &c.inquiry.passedByAll
	byAll.Consumer = min(byAll.Consumer, passed.Consumer)
	byAll.Stream = min(byAll.Stream, c.inquiry.reached(passed))
	if !known {
		c.inquiry = inquiry{}
	}
	c.mark()
}

// firstUnrecorded returns a lower bound for the stream sequences that the earlier leader has delivered on credit.
func firstUnrecorded(state *consumer.State) uint64 {
	// A purge may have moved the consumer past such deliveries, but then it has also removed every pending message.
	if state.NumAckPending() == 0 {
		return 1
	}
	return consumer.Ahead{State: state}.Next()
}

// reached returns a stream sequence that the last delivery of an outlet has certainly reached.
func (q *inquiry) reached(passed consumer.Position) uint64 {
	if passed.Stream != consumer.Unreported {
		return passed.Stream
	}
	// Each delivery on credit has taken a new message, and so has advanced by at least one stream sequence.
	onCredit := passed.Consumer - min(q.recorded, passed.Consumer)
	return q.next + onCredit - 1
}

// releaseUnreceived ends the inquiry if it can, and reports whether the consumer may deliver.
func (c *activeConsumer) releaseUnreceived(state *consumer.State) bool {
	if !c.inquiry.open {
		return true
	}
	// The messages that the earlier leader's credit covered are pending only once the settlement is applied.
	if c.inquiry.unanswered > 0 || state.Credit() > 0 {
		return false
	}

	c.confirmReceived(state)
	for _, d := range state.AppendUnreceived(nil, c.inquiry.passed) {
		c.out.release(&item{streamSeq: d.StreamSeq, consumerSeq: d.ConsumerSeq, deliveries: d.Deliveries})
		c.unblocked.due++ // the Deliver for these messages can share their sync
	}
	c.inquiry = inquiry{}
	return len(c.out.releases) == 0
}

// confirmReceived reports progress on behalf of the workers that have certainly got reserved messages. These messages are then no longer
// reserved, and so wait for their ack wait under any later leader too.
//
// An outlet gets its deliveries in order, so a delivery has been passed on if every outlet has got at least that far. That holds only among
// the deliveries of one leader: an outlet may have skipped the messages of an earlier settlement.
func (c *activeConsumer) confirmReceived(state *consumer.State) {
	q := &c.inquiry
	if q.passed > state.Delivered().Consumer {
		return // the outlet has answered with a mere upper bound, or about an earlier consumer of this name
	}

	slices.Sort(q.refused)
	settled := state.AppendUnreceived(nil, q.recorded)
	for _, d := range settled {
		// If sent messages were removed before the settlement, it has given their consumer sequences to later messages.
		received := d.ConsumerSeq <= q.passedByAll.Consumer && d.StreamSeq <= q.passedByAll.Stream
		_, refused := slices.BinarySearch(q.refused, d.StreamSeq) // progress would replace the delay of the NAK
		if !received || refused || !state.Reserved(d.StreamSeq) {
			continue
		}
		c.command = command.Command{Kind: command.Progress, Consumer: c.key.id, StreamSeq: d.StreamSeq, ConsumerSeq: d.ConsumerSeq,
			Deliveries: d.Deliveries}
		c.env.Propose(c.key.group, &c.command) // if the stream takes no commands, the message stays reserved, which loses nothing
	}
}

// noteAck takes note of an ack of any kind that is about to be proposed.
func (q *inquiry) noteAck(ack *command.Command) {
	settled := q.open && ack.ConsumerSeq > q.recorded
	if settled && ack.Kind == command.Nak && len(q.refused) < consumer.CreditMax {
		q.refused = append(q.refused, ack.StreamSeq)
	}
}
