package broker

import (
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"weir/node/broker/subs"
)

// TestInterestStories runs the files of testdata/interest. Each command prints the deliveries that it causes. Commands:
//
//	servers NAME...             with JetStream; those of "plain" have none
//	plain NAME...
//	link A B | cut A B          a session between two servers begins, or ends
//	sub SERVER PATTERN [QUEUE]
//	unsub SERVER PATTERN
//	home SERVER PATTERN [led]   JetStream takes what clients publish there; the leader comes first
//	pub SERVER SUBJECT [REPLY]  a client publishes
func TestInterestStories(t *testing.T) {
	datadriven.Walk(t, "testdata/interest", func(t *testing.T, path string) {
		w := newInterestNetwork()
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			w.log = nil
			w.run(t, d)
			w.drain()
			return strings.Join(w.log, "\n")
		})
	})
}

func (w *interestNetwork) run(t *testing.T, d *datadriven.TestData) {
	word := func(i int) string {
		if i < len(d.CmdArgs) {
			return d.CmdArgs[i].Key
		}
		return ""
	}
	s := w.servers[word(0)]
	switch d.Cmd {
	case "servers", "plain":
		for i := range d.CmdArgs {
			w.open(word(i), d.Cmd == "servers")
		}
	case "link":
		w.link(s, w.servers[word(1)])
	case "cut":
		w.cut(s, w.servers[word(1)])
	case "sub":
		sub := &subs.Sub{Receiver: s, Pattern: word(1), Queue: word(2)}
		s.subs[word(1)] = sub
		s.routes.Subscribe(sub)
	case "unsub":
		s.routes.Unsubscribe(s.subs[word(1)])
	case "home":
		h := homeCount{Count: 1}
		if word(2) == "led" {
			h.Led = 1
		}
		s.routes.Subscribe(&subs.Sub{Receiver: s, Pattern: word(1), Home: true})
		s.homes[word(1)] = h
		s.exchange.changeHome("A", word(1), h)
	case "pub":
		s.routes.Route([]byte(word(1)), &subs.Message{Subject: []byte(word(1)), Reply: []byte(word(2)), From: 1})
	default:
		d.Fatalf(t, "unknown command %s", d.Cmd)
	}
}
