package session

import (
	"fmt"
	"strings"
	"testing"

	"weir/node/broker/subs"
)

// TestClientWithManySubscriptionsEndsInParts has a client with more subscriptions than one sweep removes send a second CONNECT, and then
// close. Each time, its earlier subscriptions get no more messages and are swept from the table.
func TestClientWithManySubscriptionsEndsInParts(t *testing.T) {
	b := newBroker()
	many, other := b.open(1, testConfig()), b.open(2, testConfig())
	var lines strings.Builder
	for i := range 2*subs.RemovedMax + 1 {
		fmt.Fprintf(&lines, "SUB a %d\r\n", i+1)
	}
	const connect, publish = `CONNECT {"verbose":false}` + "\r\n", "PUB a 1\r\nx\r\n"
	b.send(many, []byte(connect+lines.String()+connect+"SUB a new\r\n"))
	b.send(other, []byte(connect+publish))
	if got := string(many.received); strings.Count(got, "MSG ") != 1 || !strings.Contains(got, "MSG a new 1") {
		t.Errorf("received %d messages, want that of the new subscription", strings.Count(got, "MSG "))
	}
	b.send(many, []byte(lines.String()))
	many.received = nil
	many.session.Disconnected(1)
	b.send(other, []byte(publish))
	if n := b.Table(many.session.Identity().Account).Len(); n != 0 || len(many.received) > 0 || b.sweeps != 4 {
		t.Errorf("%d subscriptions are left after %d sweeps, %d bytes were sent", n, b.sweeps, len(many.received))
	}
	if got, want := len(many.session.LastSubs()), 2*subs.RemovedMax+2; got != want {
		t.Errorf("%d subscriptions are remembered, want %d", got, want)
	}
}
