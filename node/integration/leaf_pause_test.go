package integration

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"weir/node/auth"
	"weir/node/event"
	"weir/node/mqtt"
	"weir/transport/mqttwire"
	"weir/transport/peerwire"
)

// commandsWhileQueuesBegin begins the queues of a linked site while a client of the other hub server publishes commands, one for each
// trip over the routes. It returns the commands that were sent and those that a device at the site has got, and the servers' log. The
// commands must be held up for about as long as stall.
func commandsWhileQueuesBegin(t *testing.T, linkServer int, stall time.Duration, drops func(int, int, *peerwire.Frame) bool) (sent, got []string, log string) {
	const office, valve = 7, 8
	users := usersNamed(t, nil)
	f := newLinkedSites(t, users, 0)
	f.withoutQueues()
	site := f.addSite(linkServer, users, event.Uplink{User: "admin"})
	site.connectDevice(valve, nil)
	subscribe := mqttwire.Packet{Type: mqttwire.SUBSCRIBE, ID: 1, Filters: []mqttwire.Filter{{Topic: []byte("t"), QoS: 1}}}
	site.node.Step(event.Input{Kind: event.Packets, Conn: valve, Packets: []mqttwire.Packet{subscribe}})

	hub := f.hub.rigs[1-linkServer]
	send := func(p mqttwire.Packet) {
		hub.node.Step(event.Input{Kind: event.Packets, Conn: office, Packets: []mqttwire.Packet{p}})
	}
	hub.out[office] = &strings.Builder{}
	hub.node.Step(event.Input{Kind: event.Opened, Conn: office, Text: "127.0.0.1:5000", ConnType: auth.MQTT})
	send(mqttwire.Packet{Type: mqttwire.CONNECT, Connect: &mqttwire.Connect{Version: mqttwire.V311, ClientID: []byte("office")}})
	f.runFor(5 * time.Second)

	f.beginQueues(site)
	f.hub.drops = drops
	for trip := range 60 {
		sent = append(sent, fmt.Sprintf("<%d>", trip))
		send(mqttwire.Packet{Type: mqttwire.PUBLISH, ID: uint16(trip + 1), QoS: 1, Topic: []byte("t"), Payload: []byte(sent[trip])})
		for _, r := range f.hub.rigs {
			r.sleep(int64(time.Millisecond))
		}
		f.hub.deliver()
		if trip >= 10 {
			f.carry()
		}
	}

	const margin = 500 * time.Millisecond
	if stall > 0 {
		f.runFor(stall - margin)
		if strings.Contains(site.out[valve].String(), sent[len(sent)-1]) {
			t.Errorf("the publisher has gone on before %v", stall)
		}
	}
	f.runFor(2 * margin)

	return sent, regexp.MustCompile(`<\d+>`).FindAllString(site.read(valve), -1), f.log.String()
}

func TestCommandsCrossOnceWhileAHubClusterCreatesAQueue(t *testing.T) {
	for linkServer := range 2 { // one of the two leads the sessions
		if sent, got, log := commandsWhileQueuesBegin(t, linkServer, 0, nil); !slices.Equal(got, sent) {
			t.Errorf("with the link at server %d, the device has got %v\n%s", linkServer, got, log)
		}
	}
}

func TestPublishersGoOnIfAPauseForAQueueDoesNotEnd(t *testing.T) {
	for _, lost := range []struct {
		name string
		// kind is that of node/mqtt/internal/gatewaywire.
		kind  uint64
		stall time.Duration
		warns bool
	}{{"Paused", 13, mqtt.PauseStepMax, true}, {"Resume", 14, mqtt.PauseMax, false}} {
		t.Run(lost.name, func(t *testing.T) {
			dropped := 0
			sent, got, log := commandsWhileQueuesBegin(t, 0, lost.stall, func(_, _ int, f *peerwire.Frame) bool {
				drops := f.Kind == peerwire.MQTT && f.Hops == lost.kind
				if drops {
					dropped++
				}
				return drops
			})
			if dropped != 1 || !slices.Equal(got, sent) || strings.Contains(log, "has not paused in time") != lost.warns {
				t.Errorf("%d frames were dropped, and the device has got %v\n%s", dropped, got, log)
			}
		})
	}
}
