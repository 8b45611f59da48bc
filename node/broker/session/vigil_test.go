package session

import (
	"testing"

	"weir/node/broker/subs"
	"weir/node/event"
)

func TestVigilIsKeptOnlyOverWorkersThatLoseNothingByIt(t *testing.T) {
	const job, ack = subs.Retried | subs.FewAttempts, "$JS.ACK.S.C.1.1.1.1.0"
	type message struct {
		pattern, reply string
		traits         subs.Traits
	}
	cases := []struct {
		name     string
		messages []message
		want     event.Vigil
	}{
		{name: "a worker", messages: []message{{"to", ack, job}}, want: event.VigilBegins},
		{name: "a worker that also serves requests", messages: []message{{"to", ack, job}, {"to", "inbox", 0}}, want: event.VigilBegins},
		{name: "a worker that also fetches", messages: []message{{"to", ack, subs.Retried}, {"to", ack, job}}, want: event.VigilBegins},
		{name: "a worker without max_deliver", messages: []message{{"to", ack, subs.Retried}}},
		{name: "an observer", messages: []message{{">", ack, job}}},
		{name: "a reader that becomes a worker", messages: []message{{"to", ack, subs.InOrder}, {"to", ack, job}}},
		{name: "a worker that becomes a watcher", messages: []message{{"to", ack, job}, {"to", ack, 0}}, want: event.VigilEnds},
	}
	for _, tc := range cases {
		var v vigil
		var order event.Vigil
		var all []*subs.Sub
		for _, m := range tc.messages {
			sub := &subs.Sub{Pattern: m.pattern}
			all = append(all, sub)
			v.delivered(sub, &subs.Message{To: []byte("to"), Reply: []byte(m.reply), Delivery: subs.Delivery{Traits: m.traits}}, &order)
		}
		if order != tc.want {
			t.Errorf("%s: the order is %v, want %v", tc.name, order, tc.want)
		}

		for _, sub := range all {
			v.unsubscribed(sub, &order)
		}
		if order == event.VigilBegins {
			t.Errorf("%s: the vigil outlasts the subscriptions", tc.name)
		}
	}
}
