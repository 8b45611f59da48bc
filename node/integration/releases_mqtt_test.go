package integration

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"weir/node/auth"
	"weir/node/event"
	"weir/spec/ident"
	"weir/transport/mqttwire"
)

// releaseMQTT is what a release has promised to MQTT clients; see recordedMQTT of cmd/weir.
type releaseMQTT struct {
	Queued   map[string][]string
	Retained map[string]string
}

// compare lets the absent sessions return, and a new client ask for the retained messages. Each session also publishes to itself, which
// shows that it still has its subscription.
func (r *releaseMQTT) compare(t *testing.T, c *cluster) {
	t.Helper()
	for _, clientID := range slices.Sorted(maps.Keys(r.Queued)) {
		topic := clientID + "/new"
		got := c.visitByMQTT(clientID, mqttwire.Packet{Type: mqttwire.PUBLISH, ID: 1, QoS: 1, Topic: []byte(topic), Payload: []byte("today")})
		if diff := cmp.Diff(append(r.Queued[clientID], topic+" today"), got); diff != "" {
			t.Errorf("session %s (-promised +delivered):\n%s", clientID, diff)
		}
	}

	retained := map[string]string{}
	subscribe := mqttwire.Packet{Type: mqttwire.SUBSCRIBE, ID: 1, Filters: []mqttwire.Filter{{Topic: []byte("#"), QoS: 1}}}
	for _, message := range c.visitByMQTT("newcomer", subscribe) {
		topic, payload, _ := strings.Cut(message, " ")
		retained[topic] = payload
	}
	if diff := cmp.Diff(r.Retained, retained); diff != "" {
		t.Errorf("retained messages (-promised +delivered):\n%s", diff)
	}
}

// visitByMQTT connects a durable session to the first server and sends one packet. It returns the messages that arrive, as "TOPIC PAYLOAD".
func (c *cluster) visitByMQTT(clientID string, request mqttwire.Packet) (messages []string) {
	c.t.Helper()
	server := c.rigs[0]
	id := ident.Conn(1000 + len(server.out))
	server.out[id] = &strings.Builder{}
	server.node.Step(event.Input{Kind: event.Opened, Conn: id, Text: "127.0.0.1:5000", ConnType: auth.MQTT})

	connect := mqttwire.Packet{Type: mqttwire.CONNECT, Connect: &mqttwire.Connect{Version: mqttwire.V311, ClientID: []byte(clientID)}}
	for _, p := range []mqttwire.Packet{connect, request} {
		server.node.Step(event.Input{Kind: event.Packets, Conn: id, Packets: []mqttwire.Packet{p}})
		c.run(10)
	}

	parser := mqttwire.NewClientParser(mqttwire.V311, mqttwire.Limits{})
	for unread := []byte(server.read(id)); len(unread) > 0; {
		packets, used, failure := parser.Feed(unread, nil)
		if failure != nil {
			c.t.Fatal(failure)
		}
		unread = unread[used:]
		for _, p := range packets {
			if p.Type == mqttwire.PUBLISH {
				messages = append(messages, string(p.Topic)+" "+string(p.Payload))
			}
		}
	}
	return messages
}
