package weirtest_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/sim/weirtest"
)

func configFile(t *testing.T, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "weir.conf")
	noError(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

// listen subscribes at the hub, and returns when the sites know the subscription.
func listen(t *testing.T, c *weirtest.Cluster, subject string, options ...nats.Option) *nats.Subscription {
	t.Helper()
	sub, err := c.Connect(options...).SubscribeSync(subject)
	noError(t, err)
	c.Advance(time.Second)
	return sub
}

// wantHeard fails unless exactly these payloads arrive within the next virtual second.
func wantHeard(t *testing.T, sub *nats.Subscription, want string) {
	t.Helper()
	got := ""
	for m, err := sub.NextMsg(time.Second); !errors.Is(err, nats.ErrTimeout); m, err = sub.NextMsg(time.Second) {
		noError(t, err)
		got += string(m.Data)
	}
	if got != want {
		t.Errorf("the subscriber has got %q, want %q", got, want)
	}
}

func TestStalledLinkDelaysAndCutLinkLoses(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
		shop, sub := c.Site("shop"), listen(t, c, "sales")
		till, other := shop.Connect(), c.Site("depot").Connect()

		shop.StallLink()
		noError(t, till.Publish("sales", []byte("a")))
		noError(t, other.Publish("sales", []byte("b")))
		wantHeard(t, sub, "b")
		shop.HealLink()
		wantHeard(t, sub, "a")

		shop.CutLink()
		noError(t, till.Publish("sales", []byte("c")))
		wantHeard(t, sub, "")
		c.Heal()
		succeed(t, device(t, shop, "sensor", 0, nil).Publish("sales", 1, false, "d"))
		wantHeard(t, sub, "d")
	}, weirtest.Site("shop", ""), weirtest.Site("depot", ""))
}

func TestSourceCatchesUpAfterFaultsOfBothSides(t *testing.T) {
	both(t, func(t *testing.T) {
		c := weirtest.Start(t, weirtest.Site("shop", ""))
		shop := c.Site("shop")
		local, err := jetstream.New(shop.Connect())
		noError(t, err)
		_, err = local.CreateStream(t.Context(), jetstream.StreamConfig{Name: "SALES", Subjects: []string{"sales"}})
		noError(t, err)
		shop.CutLink()
		_, err = local.Publish(t.Context(), "sales", []byte("m"))
		noError(t, err)
		shop.Shutdown()
		c.PowerCut()
		c.Heal()

		central, err := jetstream.New(c.Connect())
		noError(t, err)
		_, err = central.CreateStream(t.Context(), jetstream.StreamConfig{Name: "ALL", Sources: []*jetstream.StreamSource{{Name: "SALES", Domain: "shop"}}})
		noError(t, err)
		consumer, err := central.CreateConsumer(t.Context(), "ALL", jetstream.ConsumerConfig{Durable: "c"})
		noError(t, err)
		_, err = consumer.Next(jetstream.FetchMaxWait(time.Minute))
		noError(t, err)
	})
}

func TestShutdownKeepsWhatPowerOffLoses(t *testing.T) {
	for want, stop := range []func(*weirtest.Cluster, ...int){(*weirtest.Cluster).PowerOff, (*weirtest.Cluster).Shutdown} {
		weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
			js, err := jetstream.New(c.Connect())
			noError(t, err)
			stream, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S"})
			noError(t, err)
			c.Advance(2 * time.Minute)
			_, err = js.Publish(t.Context(), "S", nil)
			noError(t, err)
			stop(c)
			c.PowerOn()
			info, err := stream.Info(t.Context())
			noError(t, err)
			if info.State.Msgs != uint64(want) {
				t.Errorf("the stream has %d messages, want %d", info.State.Msgs, want)
			}
		}, weirtest.LazySync(50*time.Second))
	}
}

func TestLinksFollowTheFilesAndTheirReloads(t *testing.T) {
	hub := func(denied string) string {
		return configFile(t, fmt.Sprintf(`leafnodes { port: 7422 }
			authorization { users: [{user: office, password: p}, {user: shop, password: k7-sesame, permissions {publish {deny: %s}}}] }`, denied))
	}
	site := func(denied string) string {
		return configFile(t, fmt.Sprintf(`leafnodes { remotes: [{url: "tls://shop:k7-sesame@hub.example", deny_exports: %s}] }`, denied))
	}
	weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
		shop, sub := c.Site("shop"), listen(t, c, "*", nats.UserInfo("office", "p"))
		till := shop.Connect()
		publish := func() {
			c.Advance(5 * time.Second)
			for _, subject := range []string{"a", "b", "c"} {
				noError(t, till.Publish(subject, []byte(subject)))
			}
		}
		publish()
		wantHeard(t, sub, "c")
		c.Reload(hub("c"))
		publish()
		wantHeard(t, sub, "a")
		shop.Reload(site("a"))
		publish()
		wantHeard(t, sub, "b")
	}, weirtest.Servers(3), weirtest.Config(hub("a")), weirtest.Site("shop", site("b"), weirtest.Servers(3)))
}

func TestVolumeBoundsStreams(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
		js, err := jetstream.New(c.Connect())
		noError(t, err)
		if _, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", MaxBytes: 49 << 20}); err == nil {
			t.Error("a stream may take more than three quarters of the volume")
		}
		_, err = js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", MaxBytes: 47 << 20})
		noError(t, err)
	}, weirtest.Volume(64<<20))
}
