package embedded

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"weir/node/auth"
	"weir/spec/soak"
)

// startSites starts a hub and an edge that serve MQTT. remote are further options of the edge's link.
func startSites(hub, edge *testServer, remote string) {
	const site = `server_name: %[1]s, jetstream { store_dir: "@DIR@", domain: %[1]s }, mqtt { listen: "127.0.0.1:-1" }, leafnodes { %s }` + "\n"
	hub.start(fmt.Sprintf(site, "hub", `listen: "127.0.0.1:-1"`))
	edge.start(fmt.Sprintf(site, "edge", fmt.Sprintf("remotes: [{ url: \"nats://%s\"\n%s }]", hub.addresses[auth.LeafNode], remote)))
}

// awaitInterest returns when one server knows all that another has subscribed to. A push consumer delivers as soon as it learns of its
// subscriber. The first of two shows that the link is up, so the interest of the second follows all other.
func awaitInterest(at, of *testServer) {
	js, listener := must(at.connect().JetStream(nats.MaxWait(patience))), of.connect()
	must(js.AddStream(&nats.StreamConfig{Name: "PROBE", Storage: nats.MemoryStorage}))
	must(js.Publish("PROBE", nil))
	for range 2 {
		sub := must(listener.SubscribeSync(nats.NewInbox()))
		must(js.AddConsumer("PROBE", &nats.ConsumerConfig{DeliverSubject: sub.Subject, InactiveThreshold: patience}))
		must(sub.NextMsg(patience))
	}
}

func (s *testServer) subscriber(id, filter string) *device {
	d := s.device(s.deviceOptions(id).SetCleanSession(false))
	d.await(d.Subscribe(filter, 1, nil))
	return d
}

func TestMQTTIsQueuedAndRetainedAcrossALink(t *testing.T) {
	for _, way := range []string{"weir up weir", "weir down weir", "weir up nats", "weir down nats", "nats up weir", "nats down weir"} {
		t.Run(way, func(t *testing.T) {
			words := strings.Fields(way)
			if words[2] == "nats" {
				soak.Only(t, soak.Timing) // nats-server stores retained messages in the background
			}
			from, to := newTestServer(t, words[0] == "weir"), newTestServer(t, words[2] == "weir")
			if words[1] == "up" {
				startSites(to, from, "")
			} else {
				startSites(from, to, "")
			}
			live, publisher := to.subscriber("live", "live"), from.device(from.deviceOptions("publisher"))
			to.subscriber("away", "away").Disconnect(uint(patience.Milliseconds()))
			awaitInterest(from, to)

			publisher.await(publisher.Publish("state", 1, true, "kept"))
			publisher.await(publisher.Publish("away", 1, false, "queued"))
			for i, value := range []string{"same", "same", "same", "last"} {
				publisher.await(publisher.Publish("live", 1, i == 1, value))
				live.expect("live=" + value + " 1")
			}
			to.device(to.deviceOptions("away").SetCleanSession(false)).expect("away=queued 1")
			to.subscriber("new", "state").expect("state=kept 1")
		})
	}
}

func TestSessionCopiesObeyTheRulesOfTheirTopic(t *testing.T) {
	for _, rule := range []string{"deny_exports", "deny_imports"} {
		t.Run(rule, func(t *testing.T) {
			from, to := newTestServer(t, true), newTestServer(t, true)
			if remote := rule + `: ["t.secret", "$MQTT.*.t.uncopied"]`; rule == "deny_exports" {
				startSites(to, from, remote)
			} else {
				startSites(from, to, remote)
			}
			live, publisher := to.subscriber("live", "t/#"), from.device(from.deviceOptions("publisher"))
			awaitInterest(from, to)
			nc := to.connect()
			all := must(nc.SubscribeSync(">"))
			must(0, nc.FlushTimeout(patience))

			for _, topic := range []string{"t/secret", "t/open"} {
				publisher.await(publisher.Publish(topic, 1, true, "x"))
			}
			live.expect("t/open=x 1")
			// A message whose copy is denied does not wait in the link's queue, so it could overtake the others.
			publisher.await(publisher.Publish("t/uncopied", 1, true, "x"))
			live.expect("t/uncopied=x 1")
			for subject := ""; subject != "t.uncopied"; {
				if subject = must(all.NextMsg(patience)).Subject; strings.Contains(subject, "msgs.") {
					t.Errorf("a client sees %s", subject)
				}
			}
		})
	}
}
