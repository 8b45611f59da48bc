package mqtt_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"weir/node/engine"
	"weir/node/event"
	"weir/node/mqtt"
	"weir/spec/gate"
	"weir/transport/wire"
)

func TestPostsBeginWithTheUpgrade(t *testing.T) {
	c, _, gateway := heldCluster(t)
	n := newNative(gateway, "")
	n.send("SUB > 1")
	post := func() []string {
		n.got = nil
		n.send("PUB $MQTT.msgs.a r|x")
		c.wait(time.Second)
		return n.got
	}

	if got := post(); len(got) != 1 || !strings.HasPrefix(got[0], "$MQTT.msgs.a ") {
		t.Errorf("before the upgrade the client gets %q, want its own message as it was", got)
	}
	c.releaseVersion()
	c.wait(5 * time.Second)
	if got := post(); !slices.Contains(got, `r {"stream":"$MQTT_weir","seq":0}`) {
		t.Errorf("after the upgrade the client gets %q, want a PubAck", got)
	}
}

func TestPostsThatWaitAreBounded(t *testing.T) {
	gate.Only(t, "sends many messages")

	const bytes = 512 << 10
	const fitting = mqtt.PostBytesMax / bytes
	c := newCluster(t, 1, func(*engine.Config) {})
	s := c.servers[0]
	n := newNative(s, "")
	n.send("SUB r 1")
	n.send("PUB $MQTT.msgs.a|creates the stream")
	c.wait(time.Second)
	count := func(text string) (found int) {
		for _, got := range n.got {
			if strings.Contains(got, text) {
				found++
			}
		}
		return found
	}

	s.stalled = true
	large := wire.Op{Kind: wire.KindPub, Subject: []byte("$MQTT.msgs.a"), Reply: []byte("r"), Payload: make([]byte, bytes)}
	for range fitting + 2 {
		s.node.Step(event.Input{Kind: event.Ops, Conn: n.id, Ops: []wire.Op{large}})
		c.settle()
	}
	if refused := count("too many messages wait"); refused != 2 || len(n.got) != 2 || !c.logged("mqtt_posts") {
		t.Fatalf("%d of %d answers are refusals, want 2 of 2; the log has %q", refused, len(n.got), c.logs)
	}

	s.stalled = false
	c.wait(time.Second)
	if acknowledged := len(n.got) - count("error"); acknowledged != fitting {
		t.Fatalf("%d messages are acknowledged, want %d", acknowledged, fitting)
	}
}
