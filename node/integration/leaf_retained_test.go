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
)

// subscribeDevice connects an MQTT 5 client, subscribes it to the topic t at QoS 1, and returns what follows the CONNACK.
func (r *rig) subscribeDevice(conn ident.Conn, retainAsPublished bool) string {
	r.connectDeviceAs(conn, mqttwire.V5)
	filter := mqttwire.Filter{Topic: []byte("t"), QoS: 1, RetainAsPublished: retainAsPublished}
	r.node.Step(event.Input{Kind: event.Packets, Conn: conn, Packets: []mqttwire.Packet{{Type: mqttwire.SUBSCRIBE, ID: 1, Filters: []mqttwire.Filter{filter}}}})
	r.settle()
	return r.read(conn)
}

func (r *rig) connectDeviceAs(conn ident.Conn, version mqttwire.Version) {
	r.out[conn] = &strings.Builder{}
	r.node.Step(event.Input{Kind: event.Opened, Conn: conn, Text: "127.0.0.1:5000", ConnType: auth.MQTT})
	login := &mqttwire.Connect{Version: version, ClientID: fmt.Appendf(nil, "d%d", conn)}
	r.node.Step(event.Input{Kind: event.Packets, Conn: conn, Packets: []mqttwire.Packet{{Type: mqttwire.CONNECT, Connect: login}}})
	r.settle()
	if r.read(conn) == "" {
		r.t.Fatalf("device %d has no CONNACK", conn)
	}
}

func TestRetainedMessageOfNATSServerCrossesOnce(t *testing.T) {
	const first, link, subscriber, bridge, late = 5, 6, 7, 8, 9

	for _, test := range []struct {
		qos int
		// order names the forms: ordinary, retained and queued.
		order string
		// atBridge is the number of copies for a subscription that asks for the retain flag.
		atBridge int
	}{
		{qos: 1, order: "orq", atBridge: 2},
		{qos: 1, order: "roq", atBridge: 1},
		{qos: 1, order: "rq", atBridge: 1},
		{qos: 2, order: "orq", atBridge: 2},
		{qos: 0, order: "or", atBridge: 2},
		{qos: 0, order: "ro", atBridge: 1},
	} {
		t.Run(fmt.Sprint(test.order, test.qos), func(t *testing.T) {
			r := newRig(t, func(c *engine.Config) { c.Linked = true })
			r.openLeaf(link, `"headers":true`)
			r.connectDevice(first, nil)
			r.subscribeDevice(subscriber, false)
			r.subscribeDevice(bridge, true)

			const payload = "reading"
			plain := fmt.Sprintf("NATS/1.0\r\nNmqtt-Pub:%d\r\n\r\n", test.qos)
			retained := fmt.Sprintf("NATS/1.0\r\nNmqtt-RTopic:t\r\nNmqtt-RFlags:%x\r\n\r\n", test.qos<<1|1)
			forms := map[rune][2]string{'o': {"t", plain}, 'r': {"$MQTT.rmsgs.t", retained}, 'q': {"$MQTT.msgs.t $MQTT.JSA.1", plain}}
			for _, form := range test.order {
				to, hdr := forms[form][0], forms[form][1]
				r.send(link, fmt.Sprintf("HMSG %s %d %d\r\n%s%s\r\n", to, len(hdr), len(hdr)+len(payload), hdr, payload))
				r.sleep(int64(time.Millisecond))
			}
			r.pass(1)

			copies := [...]int{
				strings.Count(r.read(subscriber), payload), strings.Count(r.read(bridge), payload), strings.Count(r.subscribeDevice(late, false), payload),
			}
			if want := [...]int{1, test.atBridge, 1}; copies != want {
				t.Errorf("a subscriber, a bridge and a later subscriber get %v copies, want %v", copies, want)
			}
		})
	}
}
