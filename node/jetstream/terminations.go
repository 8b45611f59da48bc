package jetstream

import (
	"weir/model/cost"
	"weir/model/jsapi/advisory"
	"weir/node/internal/limits"
	"weir/node/multiraft"
)

// One entry, such as an atomic batch of rollups, can terminate thousands of unacknowledged messages. Their advisories cost far more than
// the removals, so most are published in later steps.

const (
	// terminationsPerSlice advisories are published in one step.
	terminationsPerSlice = int(cost.Slice / cost.Advisory)
	// terminationBytes is about the memory of an advisory that waits.
	terminationBytes = 256
)

// termination is the advisory for a terminated message, without its ID and time.
type termination struct {
	subject string
	event   advisory.DeliveryEvent
}

// adviseTerminated publishes an advisory of the present entry, or holds it for a later step.
func (o *observer) adviseTerminated(a *multiraft.Account, t termination) {
	o.terminated++
	if o.terminated <= terminationsPerSlice {
		o.publishTerminations(a, t)
		return
	}
	if !a.HasInterest([]byte(t.subject)) {
		return
	}
	if o.held == nil {
		o.held = make([]termination, 0, terminationsPerSlice)
	}
	o.held = append(o.held, t)
	if len(o.held) == terminationsPerSlice {
		o.postponeHeld(a)
	}
}

// postponeHeld publishes the held advisories in a turn of the account. They are dropped if too much waits already.
func (o *observer) postponeHeld(a *multiraft.Account) {
	held := o.held
	o.held = nil
	queued := o.accounts.Defer(a.Name(), terminationsPerSlice*terminationBytes, func() {
		o.accounts.Turns.Charge(a.Name(), o.step.Mono, cost.Of(len(held), cost.Advisory))
		o.publishTerminations(a, held...)
	})
	if !queued {
		o.step.Reached(limits.TerminatedAdvisories, a.Name())
	}
}

func (o *observer) publishTerminations(a *multiraft.Account, all ...termination) {
	for _, t := range all {
		o.accounts.PublishEvent(a, t.subject, func(event advisory.Event) any {
			body := t.event
			body.Event = event
			body.Type = advisory.TypeTerminated
			return body
		})
	}
}
