package delivery

import (
	"slices"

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
	// unanswered counts the outlets that have yet to tell. passed is the highest answer of the others.
	unanswered int
	passed     uint64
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
		c.inquiry = inquiry{open: true, unanswered: len(state.Outlets())}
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

// Passed takes the answer of an outlet to a question: it has passed on no consumer sequence above passed, and will pass on no further
// delivery of an earlier leader. known is false if the outlet has not told.
func (d *Dispatcher) Passed(q Question, passed uint64, known bool) {
	c := q.consumer
	if c.closed || !c.inquiry.open {
		return
	}

	c.inquiry.unanswered--
	c.inquiry.passed = max(c.inquiry.passed, passed)
	if !known {
		c.inquiry = inquiry{}
	}
	c.mark()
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

	for _, d := range state.AppendUnreceived(nil, c.inquiry.passed) {
		c.out.release(&item{streamSeq: d.StreamSeq, consumerSeq: d.ConsumerSeq, deliveries: d.Deliveries})
		c.unblocked.due++ // the Deliver for these messages can share their sync
	}
	c.inquiry = inquiry{}
	return len(c.out.releases) == 0
}
