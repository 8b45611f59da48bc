package delivery

import (
	"slices"

	"weir/model/command"
	"weir/model/consumer"
	"weir/spec/ident"
)

// An earlier leader may have recorded deliveries, or have had credit for deliveries, that no worker has got. Their messages would wait for
// the ack wait, and with a max_ack_pending of 1 so would the whole consumer. So a new leader asks the consumer's outlets (outlets.go) for
// the last consumer sequence that each has passed on, and releases the deliveries above the highest. If any outlet does not tell, a worker
// may hold any of these messages, and nothing is released. The other answers still show which reserved messages have reached a worker.
//
// The consumer delivers nothing meanwhile. That keeps its messages in order, and lets the next leader ask the same question if this one
// fails too.

// Question asks an outlet about one consumer.
type Question struct {
	// Name is the name of the consumer.
	Name string

	consumer *activeConsumer
}

// survey is what a new leader has learned from the outlets of a consumer.
type survey struct {
	// open is set until the leader has acted on the answers.
	open bool
	// incomplete says that an outlet has failed to tell, or that there is none to ask.
	incomplete bool
	// reserves says that the consumer has reserved messages, or credit to settle.
	reserves bool
	// unanswered counts the outlets that have yet to tell, and answers has what the others have told.
	unanswered int
	answers    []consumer.Passed
	// recorded is the last consumer sequence before this leader's settlement.
	recorded uint64
	// refused has the messages for which a worker has sent a NAK meanwhile, which may not be applied yet.
	refused []uint64
}

// askOutlets begins the surveys of a stream. Each outlet is asked once, about all of its consumers.
func (d *Dispatcher) askOutlets(group ident.Group) {
	named := d.env.NamesOutlets(group)
	var asked []consumer.Outlet
	questions := map[consumer.Outlet][]Question{}
	for _, c := range d.groups[group].consumers {
		state := c.state()
		if !named || c.push != nil || !state.MayHaveUnreceived() {
			// New messages still wait for the settlement, so that they do not overtake reserved ones that a limit can remove.
			c.survey = survey{open: state.Credit() > 0, incomplete: true}
			continue
		}
		c.survey = survey{open: true, unanswered: len(state.Outlets()), recorded: state.Delivered().Consumer}
		c.survey.reserves = state.Credit() > 0 || state.NumReserved() > 0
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

// Passed takes the answer of an outlet to a question, and keeps its ranges. The outlet will pass on no further delivery of an earlier
// leader. known is false if it has not told.
func (d *Dispatcher) Passed(q Question, passed consumer.Passed, known bool) {
	c := q.consumer
	if c.closed || !c.survey.open {
		return
	}

	c.survey.unanswered--
	switch {
	case known:
		c.survey.answers = append(c.survey.answers, passed)
	case c.survey.reserves:
		c.survey.incomplete = true
	default:
		c.survey = survey{} // the other answers cannot change anything
	}
	c.mark()
}

// releaseUnreceived ends the survey if it can, and reports whether the consumer may deliver.
func (c *activeConsumer) releaseUnreceived(state *consumer.State) bool {
	if !c.survey.open {
		return true
	}
	// The messages that the earlier leader's credit covered are pending only once the settlement is applied.
	if c.survey.unanswered > 0 || state.Credit() > 0 {
		return false
	}

	confirmed := c.confirmReceived(state)
	if !confirmed {
		c.backOff()
		return false
	}
	for _, d := range c.survey.unreceived(state) {
		c.out.release(&item{streamSeq: d.StreamSeq, consumerSeq: d.ConsumerSeq, deliveries: d.Deliveries})
		c.unblocked.expectDue()
	}
	c.survey = survey{}
	return len(c.out.releases) == 0
}

// unreceived returns the deliveries that have certainly reached no worker.
func (q *survey) unreceived(state *consumer.State) []consumer.Delivery {
	if q.incomplete {
		return nil
	}

	var highest uint64
	for _, passed := range q.answers {
		highest = max(highest, passed.Last.Consumer)
	}
	return state.AppendUnreceived(nil, highest)
}

// confirmReceived reports progress on behalf of the workers that have certainly got reserved messages, and returns false if the stream
// refuses that. These messages are then no longer reserved, and so wait for their ack wait under any later leader too.
func (c *activeConsumer) confirmReceived(state *consumer.State) bool {
	q := &c.survey
	slices.Sort(q.refused)
	for _, seq := range state.AppendReserved(nil) {
		d, _ := state.Reservation(seq)
		_, refused := slices.BinarySearch(q.refused, seq) // progress would replace the delay of the NAK
		if refused || !q.received(state, d) {
			continue
		}
		c.command = command.Command{Kind: command.Progress, Consumer: c.key.id, StreamSeq: d.StreamSeq, ConsumerSeq: d.ConsumerSeq,
			Deliveries: d.Deliveries}
		accepted := c.env.Propose(c.key.group, &c.command)
		if !accepted {
			return false
		}
	}
	return true
}

// received reports whether the answers show that an outlet has passed on a reserved message.
//
// Consumer sequences alone cannot show that. If sent messages were removed before a settlement, it has given their consumer sequences to
// later messages, so d may have been sent with a higher one or not at all.
func (q *survey) received(state *consumer.State, d consumer.Delivery) bool {
	// Deliveries on credit skip no message. But the deliveries that follow an earlier settlement skip the messages that it has reserved.
	justSettled := d.ConsumerSeq > q.recorded

	beyond := 0
	for _, passed := range q.answers {
		if passed.Last.Consumer > state.Delivered().Consumer {
			continue // the outlet has answered with a mere upper bound, or about an earlier consumer of this name
		}
		r, found := passed.RangeAround(d.StreamSeq)
		mayHaveSkipped := !justSettled && d.ConsumerSeq < r.FirstConsumer
		if found && d.ConsumerSeq <= r.LastConsumer && !mayHaveSkipped {
			return true
		}
		if d.ConsumerSeq <= passed.Last.Consumer && d.StreamSeq <= passed.Last.Stream {
			beyond++
		}
	}

	// A former leader names no ranges. But each outlet gets its deliveries in order, so a delivery has been passed on
	// if all of them have got at least that far.
	return justSettled && !q.incomplete && beyond == len(q.answers)
}

// noteAck takes note of an ack of any kind that is about to be proposed.
func (q *survey) noteAck(ack *command.Command) {
	settled := q.open && ack.ConsumerSeq > q.recorded
	if settled && ack.Kind == command.Nak && len(q.refused) < consumer.CreditMax {
		q.refused = append(q.refused, ack.StreamSeq)
	}
}
