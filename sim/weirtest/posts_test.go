package weirtest_test

import (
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
