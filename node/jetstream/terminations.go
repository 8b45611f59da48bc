package jetstream

import (
	"weir/model/jsapi/advisory"
	"weir/node/multiraft"
)

// One entry, such as an atomic batch of rollups, can terminate thousands of unacknowledged messages. Their advisories cost far more than
// the removals, so most are published in later steps.

const (
	// terminationsPerSlice advisories take about a millisecond.
	terminationsPerSlice = 200
	terminationNanos     = 5000
	// terminationBytes is about the memory of an advisory that waits.
	terminationBytes = 256
)

// termination is the advisory for a terminated message, without its ID and time.
type termination struct {
	subject string
	event   advisory.DeliveryEvent
}

// adviseTerminated publishes an advisory of the present entry, or holds it for a later step.
func (d *EffectDispatcher) adviseTerminated(a *multiraft.Account, t termination) {
	if d.terminated++; d.terminated <= terminationsPerSlice {
		d.publishTerminations(a, t)
		return
	}
	if !a.HasInterest([]byte(t.subject)) {
		return
	}
	if d.held == nil {
		d.held = make([]termination, 0, terminationsPerSlice)
	}
	if d.held = append(d.held, t); len(d.held) == terminationsPerSlice {
		d.postponeHeld(a)
	}
}

// postponeHeld publishes the held advisories in a turn of the account. They are dropped if too much waits already.
func (d *EffectDispatcher) postponeHeld(a *multiraft.Account) {
	held := d.held
	d.held = nil
	d.Tenants.Defer(a.Name(), terminationsPerSlice*terminationBytes, func() {
		d.Tenants.Turns.Charge(a.Name(), d.Step.Mono, int64(len(held))*terminationNanos)
		d.publishTerminations(a, held...)
	})
}

func (d *EffectDispatcher) publishTerminations(a *multiraft.Account, all ...termination) {
	for _, t := range all {
		d.Tenants.PublishEvent(a, t.subject, func(event advisory.Event) any {
			body := t.event
			body.Event = event
			body.Type = advisory.TypeTerminated
			return body
		})
	}
}
