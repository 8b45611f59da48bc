package weirtest_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nkeys"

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

func TestHubPlaysTheFaultsOfItsSitesInOneTimeline(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
		sub := listen(t, c, "sales")
		till, other := c.Site("shop").Connect(nats.Name("till")), c.Site("depot").Connect()
		c.Play(weirtest.Schedule{{Kind: weirtest.CutLink, Site: "shop", Aim: weirtest.Aim{Message: weirtest.Request, Skip: 1, Lasts: 5 * time.Second}}})
		for _, payload := range []string{"a", "b"} {
			noError(t, till.Publish("sales", []byte(payload)))
			time.Sleep(time.Second)
			noError(t, other.Publish("sales", []byte("-")))
			time.Sleep(time.Second)
		}
		wantHeard(t, sub, "a--")
		time.Sleep(10 * time.Second)

		if met, begun := c.FaultsMet(), c.FaultsBegun(); met != 1 || begun != 1 {
			t.Errorf("the hub counts %d faults that met a message and %d that began, want 1 and 1", met, begun)
		}
		wantInOrder(t, c,
			`shop   till      publish "a" to sales`,
			`hub    client 1  receive "a" on sales`,
			`shop   cut link of all servers`,
			`hub    the link from shop-server-0 to server-0 is down`,
			`shop   end of cut link`,
			`shop   the link from shop-server-0 to server-0 is up`)
	}, weirtest.Site("shop", ""), weirtest.Site("depot", ""))
}

// The files are those of production: the sites share one file, and the certificates and directories do not exist here.
func TestSitesStartFromFilesAsPeopleWriteThem(t *testing.T) {
	pair, err := nkeys.CreateUser(nkeys.AlgEd25519)
	noError(t, err)
	public, err := pair.PublicKey()
	noError(t, err)
	seed, err := pair.Seed()
	noError(t, err)

	options := []weirtest.Option{weirtest.Servers(3), weirtest.Config("testdata/fleet/hub.conf"), weirtest.Env("KIOSK_NKEY", public),
		weirtest.Site("kiosk", "testdata/fleet/kiosk.conf", weirtest.Servers(2), weirtest.Env("KIOSK_SEED", string(seed)))}
	for site, url := range map[string]string{ // order-free: any order must work
		"shop": "tls://shop:shop-k7-sesame@hub.example.com:7422", "depot": "wss://depot:depot-k7-sesame@hub.example.com/leaf",
		"plant": "tls://plant@hub.example.com",
	} {
		options = append(options, weirtest.Site(site, "testdata/fleet/site.conf", weirtest.Env("SITE", site), weirtest.Env("HUB_URL", strconv.Quote(url))))
	}
	weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
		office := c.Connect(nats.UserInfo("office", "office-k7-sesame"))
		for _, site := range []string{"shop", "depot", "plant"} {
			js, err := jetstream.NewWithDomain(office, site)
			noError(t, err)
			info, err := js.AccountInfo(t.Context())
			noError(t, err)
			if info.Domain != site {
				t.Errorf("the domain %s has answered for %s", info.Domain, site)
			}
		}

		// The kiosk has no JetStream in production, and uses that of the hub.
		c.Site("kiosk").Shutdown()
		c.Heal()
		js, err := jetstream.New(c.Site("kiosk").Connect())
		noError(t, err)
		info, err := js.AccountInfo(t.Context())
		noError(t, err)
		if info.Domain != "hub" {
			t.Errorf("the domain %q has answered a client of the kiosk", info.Domain)
		}

		noError(t, c.Site("shop").Connect().Publish("gossip", []byte("depot-k7-sesame")))
		time.Sleep(time.Second)
		if timeline := c.Timeline(); strings.Contains(timeline, "-k7") {
			t.Errorf("the timeline shows a secret:\n%s", timeline)
		}
	}, options...)
}

// stoppedTest keeps the reason for which weirtest has ended it.
type stoppedTest struct {
	*testing.T
	reason string
}

func (s *stoppedTest) Fatalf(format string, args ...any) {
	s.reason = fmt.Sprintf(format, args...)
	panic(s)
}

func TestSiteThatCannotBeLinkedSaysWhy(t *testing.T) {
	const hub = `leafnodes { port: 7422 }, authorization { users: [{user: shop, password: k7-sesame}] }`
	remotes := func(list string) string { return "leafnodes { remotes: [" + list + "] }" }
	good := `{url: "nats://shop:k7-sesame@hub"}`
	for _, c := range []struct{ name, hub, site, want string }{
		{name: "shop", hub: "port: 4222", site: remotes(good), want: "its configuration accepts no leaf nodes"},
		{name: "shop", hub: hub, site: "port: 4222", want: "at the site shop, the configuration names no hub"},
		{name: "shop", hub: hub, site: "include missing.conf", want: "missing.conf"},
		{name: "shop", hub: hub, site: remotes(`{url: $NO_SUCH_URL}`), want: "NO_SUCH_URL"},
		{name: "shop", hub: hub, site: remotes(`{url: "nats://hub", credentials: "/etc/shop.creds"}`), want: "at the site shop, a remote has a credentials file"},
		{name: "shop", hub: hub, site: remotes(good + `, {url: "nats://shop:k7-sesame@other"}`), want: "two remotes link the same account"},
		{name: "shop", hub: hub, site: remotes(`{url: "nats://shop:wrong@hub"}`), want: "the hub has closed it: Authentication Failure"},
		{
			name: "shop", hub: `leafnodes { port: 7422, tls { cert_file: c, key_file: k, verify_and_map: true } }, authorization { users: [{user: shop}] }`,
			site: remotes(`{url: "tls://hub", tls { cert_file: c, key_file: k }}`), want: "write the certificate's user into the URL",
		},
		{name: "my.shop", hub: hub, site: remotes(good), want: "must consist of letters"},
		{name: "hub", hub: hub, site: remotes(good), want: "is taken"},
	} {
		options := []weirtest.Option{weirtest.Config(configFile(t, c.hub)), weirtest.Site(c.name, configFile(t, c.site))}
		synctest.Test(t, func(t *testing.T) {
			stopped := &stoppedTest{T: t}
			defer func() {
				if value := recover(); value != stopped || !strings.Contains(stopped.reason, c.want) {
					t.Errorf("the site %s\nends with %q (%v), want %q", c.site, stopped.reason, value, c.want)
				}
			}()
			weirtest.Start(stopped, options...)
		})
	}
	weirtest.DropTimers()
}

func TestFailedTestListsWhatTheLinkHasStopped(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	defer weirtest.DropTimers()
	hub := configFile(t, `leafnodes { port: 7422 }, jetstream { domain: hub }
		authorization { users: [{user: office, password: p}, {user: shop, password: p, permissions {publish: "sales.>", subscribe: "prices.>"}}] }`)
	site := configFile(t, `leafnodes { remotes: [{url: "nats://shop:p@hub"}] }, jetstream { domain: shop }`)

	var failed *failedTest
	synctest.Test(t, func(t *testing.T) {
		failed = &failedTest{T: t}
		c := weirtest.Start(failed, weirtest.Config(hub), weirtest.Site("shop", site))
		office := c.Connect(nats.UserInfo("office", "p"))
		js, err := jetstream.New(office)
		noError(t, err)
		_, err = js.CreateStream(t.Context(), jetstream.StreamConfig{
			Name: "ALL", Subjects: []string{"sales.>", "readings.>"}, Sources: []*jetstream.StreamSource{{Name: "LOG", Domain: "shop"}},
		})
		noError(t, err)

		valve := device(t, c.Site("shop"), "valve", 0, make(chan string, 10))
		succeed(t, valve.Subscribe("+/valve", 1, nil))
		for _, topic := range []string{"sales/1", "readings/1", "local/1"} {
			succeed(t, valve.Publish(topic, 1, false, "m"))
		}
		for _, subject := range []string{"prices.valve", "$MQTT.msgs.commands.valve", "private.1"} {
			noError(t, office.Publish(subject, nil))
		}
		time.Sleep(time.Minute)
	})

	_, report, _ := strings.Cut(failed.log.String(), "missing permissions:")
	for _, want := range []string{
		"hub   the link has not let commands.valve pass to the site shop, where MQTT client \"valve\" wants it",
		"shop  the link has not let readings.1 pass to the hub, where the stream ALL wants it",
		"shop  the link from shop-server-0 to server-0 queues no MQTT messages: ",
		"hub   the link from shop-server-0 to server-0 queues no MQTT messages: ",
		"server-0 > ALL: source_failing: ",
	} {
		if !strings.Contains(report, want) {
			t.Errorf("the report lacks %q", want)
		}
	}
	if n := strings.Count(report, "has not let"); n != 2 || t.Failed() {
		t.Errorf("the report names %d subjects, want 2:%s", n, report)
	}
}
