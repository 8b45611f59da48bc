package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"weir/node/auth"
	"weir/node/engine"
	"weir/node/event"
	"weir/spec/ident"
	"weir/transport/mqttwire"
	"weir/transport/wire"
)

var offlineWill = &mqttwire.Will{Topic: []byte("state"), Payload: []byte("offline")}

// connectDevice connects an MQTT client with a will, which may be nil.
func (r *rig) connectDevice(conn ident.Conn, will *mqttwire.Will) {
	login := &mqttwire.Connect{Version: mqttwire.V311, ClientID: fmt.Appendf(nil, "d%d", conn), Will: will}
	r.out[conn] = &strings.Builder{}
	r.node.Step(event.Input{Kind: event.Opened, Conn: conn, Text: "127.0.0.1:5000", ConnType: auth.MQTT})
	r.node.Step(event.Input{Kind: event.Packets, Conn: conn, Packets: []mqttwire.Packet{{Type: mqttwire.CONNECT, Connect: login}}})

	// The first client waits until the stream of sessions has been created, which takes several steps.
	for steps := 0; r.out[conn].Len() == 0 && steps < 100; steps++ {
		r.sleep(int64(time.Millisecond))
	}
	const accepted = "\x20\x02\x00\x00"
	if got := r.read(conn); got != accepted {
		r.t.Fatalf("device %d got %q instead of a CONNACK that accepts it", conn, got)
	}
}

// Neither link subscribes to the will. That must not matter, because streams and imports can pass a will on under any subject.
func TestStopForgetsWillsOnlyIfEveryLinkConfirms(t *testing.T) {
	const healthy, other, device, subscriber = 6, 7, 8, 9
	const tick, never = 100 * time.Millisecond, time.Hour

	for _, test := range []struct {
		name            string
		will            *mqttwire.Will
		answersAfter    time.Duration
		closes          bool
		takes           time.Duration
		atStop, atStart int // copies of the will
	}{
		{name: "healthy links", will: offlineWill, atStop: 1},
		{name: "a slow link", will: offlineWill, answersAfter: 4 * time.Second, takes: 4 * time.Second, atStop: 1},
		{name: "a dead link", will: offlineWill, answersAfter: never, takes: 5 * time.Second, atStop: 1, atStart: 1},
		{name: "a link that closes", will: offlineWill, answersAfter: never, closes: true, atStop: 1, atStart: 1},
		{name: "a dead link and no will", answersAfter: never},
	} {
		t.Run(test.name, func(t *testing.T) {
			r := newRig(t, func(c *engine.Config) { c.Linked = true }).withClient()
			r.openLeaf(healthy, `"name":"healthy"`)
			r.openLeaf(other, `"name":"other"`)
			r.connectDevice(device, test.will)
			r.send(1, "SUB state 99\r\n")
			answer := func(link ident.Conn) {
				for range strings.Count(r.read(link), "PING\r\n") {
					r.send(link, "PONG\r\n")
				}
			}

			stage := r.node.Engine().StopStages()[0]
			r.node.Step(event.Input{Kind: stage.Input})
			if test.closes {
				r.node.Step(event.Input{Kind: event.Closed, Conn: other, Reason: wire.ClientClosed})
			}
			var took time.Duration
			for ; !stage.Done(r.now) && took < 2*stage.Timeout; took += tick {
				r.node.Step(event.Input{Kind: stage.Input}) // lame duck mode repeats the stage
				answer(healthy)
				if took >= test.answersAfter {
					answer(other)
				}
				r.sleep(int64(tick))
			}
			if (took - test.takes).Abs() > 3*tick {
				t.Errorf("the stage takes %v, want about %v", took, test.takes)
			}
			r.node.Step(event.Input{Kind: event.Shutdown})
			r.settle()
			atStop := strings.Count(r.read(1), "offline")

			r.restart()
			r.openLeaf(subscriber, `"headers":true`)
			r.send(subscriber, "LS+ state\r\n")
			r.pass(15)
			atStart := strings.Count(r.read(subscriber), "offline")
			if atStop != test.atStop || atStart != test.atStart {
				t.Errorf("%d wills at the stop and %d after the restart, want %d and %d", atStop, atStart, test.atStop, test.atStart)
			}
		})
	}
}
