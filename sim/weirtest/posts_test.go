package weirtest_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/sim/weirtest"
)

// sleepingLamp leaves a persistent session with a subscription to commands at a site.
func sleepingLamp(t *testing.T, site *weirtest.Cluster) {
	t.Helper()
	lamp := device(t, site, "lamp", 0, nil)
	succeed(t, lamp.Subscribe("commands", 1, nil))
	lamp.Disconnect(1000)
	site.Advance(5 * time.Second)
}

// wakeLamp returns the commands that the session of sleepingLamp has got.
func wakeLamp(t *testing.T, site *weirtest.Cluster) (all string) {
	t.Helper()
	received := make(chan string, 10)
	device(t, site, "lamp", 0, received)
	site.Advance(10 * time.Second)
	for len(received) > 0 {
		all += <-received
	}
	return all
}

func command(t *testing.T, nc *nats.Conn, text string) {
	t.Helper()
	js, err := jetstream.New(nc)
	noError(t, err)
	_, err = js.Publish(t.Context(), "$MQTT.msgs.commands", []byte(text), jetstream.WithMsgID(text))
	noError(t, err)
}

func TestServiceReachesASleepingDeviceThroughAnOutage(t *testing.T) {
	weirtest.Simulate(t, 2, func(t *testing.T, c *weirtest.Cluster) {
		shop := c.Site("shop")
		sleepingLamp(t, shop)
		service := c.Connect()
		command(t, service, "a")

		shop.CutLink()
		c.Advance(time.Second)
		command(t, service, "b")
		c.PowerCut()
		c.Advance(20 * time.Second)
		command(t, service, "b")
		command(t, service, "c")

		c.Heal()
		if got := wakeLamp(t, shop); got != "abc" {
			t.Errorf("the device has got %q, want abc", got)
		}
	}, weirtest.Servers(3), weirtest.Site("shop", ""))
}

func TestHubTakesThePostsOfALeafNodeWithoutJetStream(t *testing.T) {
	plain := configFile(t, `leafnodes { remotes: [{url: "nats://hub"}] }, default_js_domain { "$G": hub }`)
	for isolate, want := range map[string]string{"false": "ab", "true": "b"} {
		hub := configFile(t, `jetstream { domain: hub }, leafnodes { port: 7422, isolate_leafnode_interest: `+isolate+` }`)
		weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
			shop := c.Site("shop")
			sleepingLamp(t, shop)
			shop.CutLink()
			c.Advance(time.Second)
			command(t, c.Site("office").Connect(), "a")
			command(t, c.Connect(), "b")

			c.Heal()
			if got := wakeLamp(t, shop); got != want {
				t.Errorf("with isolation %s, the device has got %q, want %q", isolate, got, want)
			}
		}, weirtest.Config(hub), weirtest.Site("shop", ""), weirtest.Site("office", plain))
	}
}

func TestPostThatALeafQueueCannotStoreIsRefused(t *testing.T) {
	hub := configFile(t, `jetstream { domain: hub, max_file_store: 100000 }, leafnodes { port: 7422 }`)
	weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
		shop, service := c.Site("shop"), c.Connect()
		sleepingLamp(t, shop)
		js, err := jetstream.New(service)
		noError(t, err)
		_, err = js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "FILLER", Subjects: []string{"filler"}})
		noError(t, err)
		for _, size := range []int{10000, 100, 0} {
			for err = nil; err == nil; {
				_, err = js.Publish(t.Context(), "filler", make([]byte, size))
			}
		}

		// The queues of links have a reserve beside the limit, which retained messages can use up.
		topics := 0
		for _, size := range []int{500_000, 10_000, 100, 1} {
			for err = nil; err == nil; topics++ {
				_, err = js.Publish(t.Context(), fmt.Sprint("$MQTT.rmsgs.f", topics), make([]byte, size))
				if topics == 0 && err != nil {
					t.Fatalf("a message that fits the reserve is refused: %v", err)
				}
			}
		}

		if _, err := js.Publish(t.Context(), "$MQTT.msgs.commands", []byte("a"), jetstream.WithMsgID("a")); err == nil {
			t.Error("a message that the hub cannot store is acknowledged")
		}
		noError(t, js.DeleteStream(t.Context(), "FILLER"))
		c.Advance(time.Second)
		command(t, service, "a")
		if got := wakeLamp(t, shop); got != "a" {
			t.Errorf("the device has got %q, want the repetition", got)
		}
	}, weirtest.Config(hub), weirtest.Site("shop", ""))
}

// The destination of republish has not been held to the permissions for the subject within it.
func TestRepublishedMessageIsNoPostAtTheHub(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
		sleepingLamp(t, c)
		js, err := jetstream.New(c.Site("shop").Connect())
		noError(t, err)
		_, err = js.CreateStream(t.Context(), jetstream.StreamConfig{
			Name: "S", Subjects: []string{"s"}, RePublish: &jetstream.RePublish{Source: "s", Destination: "$MQTT.msgs.commands"},
		})
		noError(t, err)
		_, err = js.Publish(t.Context(), "s", []byte("a"))
		noError(t, err)

		if got := wakeLamp(t, c); got != "" {
			t.Errorf("the device has got %q", got)
		}
	}, weirtest.Site("shop", ""))
}
