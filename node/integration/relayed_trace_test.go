package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/node/event"
)

// A server without JetStream holds a publish back while an earlier one may still return from the former leader.
func TestTracedPublishKeepsItsPlaceOnAServerWithoutJetStream(t *testing.T) {
	l := newMovingLeaf(t)
	r := l.rigs[serverWithoutJetStream]
	r.open(1, `"headers":true`)
	r.send(1, "SUB _INBOX.q.1 1\r\nSUB trace 2\r\n")
	l.settle()

	send := r.peers
	var held []event.PeerOut
	r.peers = func(out []event.PeerOut) { held = append(held, out...) }
	r.send(1, publishText("S", "", "first"))
	l.stepDown("S", fmt.Sprintf("n%d", (l.leader+1)%3+1))
	r.send(1, publishText("S", "Nats-Trace-Dest: trace", "second"))
	r.peers = send
	send(held)
	l.run(10)

	got := r.read(1)
	if strings.Count(got, `"stream":"S","seq"`) != 2 || strings.Count(got, "MSG trace ") != 2 || strings.Count(got, `"type":"js"`) != 1 {
		t.Errorf("want two PubAcks, and two reports of which one names the stream, got %q", got)
	}
	l.expect(0, "$JS.API.STREAM.MSG.GET.S", `{"seq":1}`, `"data":"Zmlyc3Q="`)

	r.send(1, publishText("S", "Nats-Trace-Dest: trace\r\nNats-Trace-Only: true", "third"))
	l.run(10)
	if got := r.read(1); strings.Count(got, `"type":"js"`) != 1 {
		t.Errorf("a message that is only traced gets %q", got)
	}
	l.expect(0, "$JS.API.STREAM.INFO.S", "", `"messages":2,`)
}
