package integration

import (
	"strings"
	"testing"

	"weir/node/engine"
)

// Other servers let a client publish to $MQTT.msgs.t although it may not publish to t.
func TestOnlyALeafNodeThatChecksPostsMayBringThem(t *testing.T) {
	const first, link, subscriber = 5, 6, 7

	for connect, want := range map[string]int{`"headers":true`: 0, `"headers":true,"weir_guards":true`: 1} {
		r := newRig(t, func(c *engine.Config) { c.Linked = true })
		r.openLeaf(link, connect)
		r.connectDevice(first, nil)
		r.subscribeDevice(subscriber, false)

		r.send(link, "LS+ _INBOX.1\r\nLMSG $MQTT.msgs.t _INBOX.1 4\r\nopen\r\n")
		r.pass(1)
		copies, acks := strings.Count(r.read(subscriber), "open"), strings.Count(r.read(link), `{"stream":"$MQTT_weir"`)
		if copies != want || acks != want {
			t.Errorf("a link with %s: %d copies and %d PubAcks, want %d of each", connect, copies, acks, want)
		}
	}
}
