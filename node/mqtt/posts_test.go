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
	"weir/transport/mqttwire"
	"weir/transport/wire"
)

func TestServerWithoutJetStreamRelaysPosts(t *testing.T) {
	c := newCluster(t, 4, func(config *engine.Config) {
		config.Cluster.Expected = 3
		config.JetStream.Enabled = config.Seed < 3
	})
	d := connected(c.servers[0], "lamp", mqttwire.V311, "a", 1)
	n, observer := newNative(c.servers[3], ""), newNative(c.servers[1], "")
	n.send("SUB r 1")
	observer.send("SUB $MQTT.> 1")
	c.wait(time.Second)

	d.got = nil
	n.send("PUB $MQTT.msgs.a r|first")
	n.send("PUB $MQTT.msgs.a r|second")
	c.wait(time.Second)
	if want := []string{`r {"stream":"$MQTT_weir","seq":1}`, `r {"stream":"$MQTT_weir","seq":2}`}; !slices.Equal(n.got, want) || len(observer.got) > 0 {
		t.Errorf("the publisher gets %q, want %q; a subscriber to $MQTT.> gets %q", n.got, want, observer.got)
	}

	// A client cannot get around the check of its permissions by naming the subject of the relay.
	n.send("PUB $MQTT.relay.$MQTT.msgs.a|direct")
	c.wait(time.Second)
	if want := []string{`PUBLISH a "first" qos=1 id=1`, `PUBLISH a "second" qos=1 id=2`}; !slices.Equal(d.got, want) {
		t.Errorf("the device gets %q, want %q", d.got, want)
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
