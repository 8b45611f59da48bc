package session

import (
	"weir/model/jsapi"
	"weir/node/broker/subs"
	"weir/node/event"
)

// A machine that loses its power closes nothing, and pings notice that only after minutes. Until then, a push consumer with max_deliver uses
// up the attempts of its messages on the dead client. So the host is asked to close such a client as soon as its machine has been
// unreachable for a while (transport/tcp/vigil.go).
//
// But the machine may only be in a tunnel, and TCP would bring it everything afterwards. A close loses what was on the way. So no other
// client is closed early, and neither is one that has ever got a delivery which would not come again.

// vigil is what the deliveries so far say about closing a client early.
type vigil struct {
	// workers counts the subscriptions with subs.Sub.Worker. The vigil lasts while there are any.
	workers int
	// spared is set for good by a delivery without subs.Retried. There are no workers then.
	spared bool
}

// delivered takes note of a message with a reply subject that a subscription gets, and updates the order for the host.
func (v *vigil) delivered(sub *subs.Sub, m *subs.Message, order *event.Vigil) {
	switch traits := m.Delivery.Traits; {
	case v.spared:
	case !traits.Has(subs.Retried) && jsapi.IsAck(m.Reply):
		// That includes the deliveries of nats-server, of which nothing is known.
		if v.workers > 0 {
			*order = event.VigilEnds
		}
		*v = vigil{spared: true}
	case !traits.Has(subs.FewAttempts) || sub.Worker:
	case sub.Pattern == string(m.To): // a subscription with a wildcard only observes a push consumer
		sub.Worker = true
		v.workers++
		*order = event.VigilBegins
	}
}

// unsubscribed takes note of the end of a subscription, and updates the order for the host.
func (v *vigil) unsubscribed(sub *subs.Sub, order *event.Vigil) {
	if !sub.Worker || v.spared {
		return
	}
	v.workers--
	if v.workers == 0 {
		*order = event.VigilEnds
	}
}
