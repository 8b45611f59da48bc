package integration

import (
	"strings"
	"testing"

	"weir/node/auth"
	"weir/node/engine"
	"weir/node/event"
	"weir/transport/mqttwire"
	"weir/transport/wire"
)

// A will that is still unconfirmed when the server exits is published again after the restart, to every subscriber.
func TestStopAwaitsOnlyLeafNodesThatWantTheWills(t *testing.T) {
	const leaf, device = 7, 8
	for _, test := range []struct {
		name, interest             string
		answers, closes, confirmed bool
	}{
		{name: "a dead leaf node with other interests", interest: "commands", confirmed: true},
		{name: "a dead leaf node", interest: "state"},
		{name: "a healthy leaf node", interest: "state", answers: true, confirmed: true},
		{name: "a link that breaks before the will", interest: "state", closes: true},
	} {
		r := newRig(t, func(c *engine.Config) { c.Linked = true }).withClient()
		r.openLeaf(leaf, `"headers":true`)
		r.send(leaf, "LS+ "+test.interest+"\r\n")

		will := &mqttwire.Will{Topic: []byte("state"), Payload: []byte("offline")}
		connect := mqttwire.Packet{Type: mqttwire.CONNECT, Connect: &mqttwire.Connect{Version: mqttwire.V311, ClientID: []byte("d"), Will: will}}
		r.out[device] = &strings.Builder{}
		r.node.Step(event.Input{Kind: event.Opened, Conn: device, Text: "127.0.0.1:5000", ConnType: auth.MQTT})
		r.node.Step(event.Input{Kind: event.Packets, Conn: device, Packets: []mqttwire.Packet{connect}})
		r.pass(1)
		r.pub(1, test.interest, "", "long before the stop")

		stage := r.node.Engine().StopStages()[0]
		r.node.Step(event.Input{Kind: stage.Input})
		if test.closes {
			r.node.Step(event.Input{Kind: event.Closed, Conn: leaf, Reason: wire.ClientClosed})
		}
		r.pass(1)
		if test.answers {
			r.send(leaf, strings.Repeat("PONG\r\n", strings.Count(r.read(leaf), "PING\r\n")))
			r.pass(1)
		}
		if got := stage.Done(r.now); got != test.confirmed {
			t.Errorf("%s: the will is confirmed: %t", test.name, got)
		}
	}
}
