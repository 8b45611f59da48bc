package runbook_test

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"
	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/model/rules"
	"weir/sim/internal/runbook"
	"weir/sim/weirtest"
)

// settling is long enough, in virtual time, for clients and links to reconnect and for copies to catch up.
const settling = 5 * time.Second

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// client stays connected to a hub or site through all that the operator does.
type client struct {
	jetstream.JetStream
	t *testing.T
}

func connect(t *testing.T, c *weirtest.Cluster) client {
	return client{must(jetstream.New(c.Connect(nats.ReconnectWait(time.Second)))), t}
}

// create creates a stream that listens on its name, and publishes to it.
func (c client) create(stream string, replicas int, letters string) {
	must(c.CreateStream(c.t.Context(), jetstream.StreamConfig{Name: stream, Replicas: replicas}))
	c.publish(stream, letters)
}

// publish stores each letter as a message.
func (c client) publish(subject, letters string) {
	for _, letter := range letters {
		must(c.Publish(c.t.Context(), subject, []byte{byte(letter)}))
	}
}

// want compares the payloads of a stream with letters, which is "missing" if the stream must not exist.
func (c client) want(stream, letters string) {
	c.t.Helper()
	time.Sleep(settling)
	got := "missing"
	if s, err := c.Stream(c.t.Context(), stream); !errors.Is(err, jetstream.ErrStreamNotFound) {
		check(err)
		got = ""
		next := uint64(1)
		for range s.CachedInfo().State.Msgs {
			m := must(s.GetMsg(c.t.Context(), next, jetstream.WithGetMsgSubject(">")))
			got, next = got+string(m.Data), m.Sequence+1
		}
	}
	if got != letters {
		c.t.Errorf("%s is %q, want %q", stream, got, letters)
	}
}

func wantLinked(t *testing.T, site *weirtest.Cluster, want bool) {
	t.Helper()
	time.Sleep(settling)
	if why := runbook.Unlinked(site); (why == "") != want {
		t.Errorf("the site lacks a link because %q; want a link: %v", why, want)
	}
}

func configFile(t *testing.T, text string) string {
	file := filepath.Join(t.TempDir(), "weir.conf")
	check(os.WriteFile(file, []byte(text), 0o600))
	return file
}

// forEachSize runs a test on a hub and the sites shop and spare, which all have one server, and then all three.
func forEachSize(t *testing.T, test func(t *testing.T, hub *weirtest.Cluster, servers int), more ...weirtest.Option) {
	for _, servers := range []int{1, 3} {
		t.Run(fmt.Sprint("servers=", servers), func(t *testing.T) {
			size := weirtest.Servers(servers)
			options := append([]weirtest.Option{size, weirtest.Site("shop", "", size), weirtest.Site("spare", "", size, runbook.Spare())}, more...)
			weirtest.Simulate(t, 1, func(t *testing.T, hub *weirtest.Cluster) { test(t, hub, servers) }, options...)
		})
	}
}

func TestAStreamIsRestoredFromTheChosenPoint(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, hub *weirtest.Cluster) {
		c, b := connect(t, hub), runbook.Backup(t.TempDir())
		c.create("LOG", 1, "ab")
		first := must(b.Save(t.Context(), c.Conn()))
		c.publish("LOG", "c")
		must(b.Save(t.Context(), c.Conn()))

		check(c.DeleteStream(t.Context(), "LOG"))
		must(b.Restore(t.Context(), c.Conn(), first.Number, "LOG"))
		c.want("LOG", "ab")
		if _, err := b.Restore(t.Context(), c.Conn(), 0, "OTHER"); err == nil {
			t.Error("a stream that the backup lacks is restored")
		}
	})
}

func TestPinnedClusterRestoresWithoutASkipAndSaysSo(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, hub *weirtest.Cluster) {
		c, b := connect(t, hub), runbook.Backup(t.TempDir())
		c.create("LOG", 3, "ab")
		must(b.Save(t.Context(), c.Conn()))
		restore := func() (printed string, next uint64) {
			check(c.DeleteStream(t.Context(), "LOG"))
			return must(b.Restore(t.Context(), c.Conn(), 0)), must(c.Publish(t.Context(), "LOG", nil)).Sequence
		}

		if printed, next := restore(); next != 3 || !strings.Contains(printed, "LOG: COULD NOT SKIP") {
			t.Errorf("while the cluster is pinned, the stream goes on at %d after:\n%s", next, printed)
		}
		runbook.Finalize(hub)
		time.Sleep(settling)
		if printed, next := restore(); next < 1e6 || !strings.Contains(printed, fmt.Sprintf("gets the sequence %d\n", next)) {
			t.Errorf("after the upgrade, the stream goes on at %d after:\n%s", next, printed)
		}
	}, weirtest.Servers(3), runbook.With(runbook.Pinned))
}

func TestRebuildRestoresWhileLinksAndDevicesAreKeptAway(t *testing.T) {
	forEachSize(t, func(t *testing.T, hub *weirtest.Cluster, servers int) {
		shop := hub.Site("shop")
		for stream, lost := range map[string]*weirtest.Cluster{"CENTRAL": hub, "LOCAL": shop} {
			c, b := connect(t, lost), runbook.Backup(t.TempDir())
			c.create(stream, servers, "ab")
			must(b.Save(t.Context(), c.Conn()))
			c.publish(stream, "c")

			check(runbook.Rebuild(lost, func() error {
				c.want(stream, "missing")
				wantLinked(t, shop, false)
				if _, err := lost.MQTTDialer()(lost.MQTTAddress(0)); err == nil {
					t.Error("a device can connect during the restore")
				}
				_, err := b.Restore(t.Context(), c.Conn(), 0)
				return err
			}))
			c.want(stream, "ab")
			wantLinked(t, shop, true)
		}
	})
}

func TestUndoPurge(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, hub *weirtest.Cluster) {
		ctx, c, b := t.Context(), connect(t, hub), runbook.Backup(t.TempDir())
		transform := &jetstream.SubjectTransformConfig{Source: ">", Destination: "stored.>"}
		log := must(c.CreateStream(ctx, jetstream.StreamConfig{Name: "LOG", Subjects: []string{"log"}, SubjectTransform: transform}))
		must(c.CreateStream(ctx, jetstream.StreamConfig{Name: "COPY", Mirror: &jetstream.StreamSource{Name: "LOG"}}))
		c.publish("log", "ab")
		c.want("COPY", "ab")
		point := must(b.Save(ctx, c.Conn()))
		check(log.Purge(ctx, jetstream.WithPurgeKeep(1)))
		c.publish("log", "cd")
		c.want("LOG", "bcd")

		for step := 1; step < runbook.UndoSteps; step++ {
			if printed, err := b.UndoPurge(ctx, hub.Connect(), point.Number, "LOG", step); err == nil {
				t.Errorf("the command has survived its kill at step %d:\n%s", step, printed)
			}
			c.want("LOG", "bcd")
		}
		must(b.UndoPurge(ctx, c.Conn(), point.Number, "LOG", 0))
		c.publish("log", "e")
		for stream, letters := range map[string]string{"LOG": "abcde", "COPY": "abcde"} {
			c.want(stream, letters)
		}
		if subjects := must(log.Info(ctx, jetstream.WithSubjectFilter(">"))).State.Subjects; subjects["stored.log"] != 5 {
			t.Errorf("the transform was not applied once to each message: %v", subjects)
		}
	})
}

func TestPinnedClusterUndoesAPurgeOnlyAfterItsUpgrade(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, hub *weirtest.Cluster) {
		c, b := connect(t, hub), runbook.Backup(t.TempDir())
		c.create("LOG", 3, "ab")
		point := must(b.Save(t.Context(), c.Conn()))
		check(must(c.Stream(t.Context(), "LOG")).Purge(t.Context()))

		if _, err := b.UndoPurge(t.Context(), c.Conn(), point.Number, "LOG", 0); err == nil || !strings.Contains(err.Error(), "version 18") {
			t.Errorf("while the cluster is pinned, the result is %v", err)
		}
		c.publish("LOG", "c")
		runbook.Finalize(hub)
		time.Sleep(settling)
		must(b.UndoPurge(t.Context(), c.Conn(), point.Number, "LOG", 0))
		c.want("LOG", "abc")
	}, weirtest.Servers(3), runbook.With(runbook.Pinned))
}

func TestACloneHasTheMessagesAndThenGoesItsOwnWay(t *testing.T) {
	forEachSize(t, func(t *testing.T, hub *weirtest.Cluster, servers int) {
		shop, spare := hub.Site("shop"), hub.Site("spare")
		hub.Heal()
		if runbook.Version(spare) != 0 {
			t.Error("the spare site runs before it is cloned")
		}
		original := connect(t, shop)
		original.create("LOG", servers, "ab")

		runbook.Clone(shop, spare)
		clone := connect(t, spare)
		shop.CutLink() // or both streams would store each message
		original.publish("LOG", "c")
		clone.publish("LOG", "d")
		original.want("LOG", "abc")
		clone.want("LOG", "abd")
		if name := clone.Conn().ConnectedServerName(); !strings.HasPrefix(name, "spare-") {
			t.Errorf("the clone is named %q", name)
		}
	})
}

func TestAnImageCanBeMountedTwice(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, hub *weirtest.Cluster) {
		c := connect(t, hub)
		c.create("LOG", 1, "a")
		image := runbook.Snapshot(hub)
		for range 2 {
			c.publish("LOG", "b")
			runbook.Mount(hub, image)
			runbook.Start(hub)
			c.want("LOG", "a")
		}
	})
}

func TestNames(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, hub *weirtest.Cluster) {
		shop := hub.Site("shop")
		if nc := shop.Connect(); nc.ConnectedServerName() != nc.ConnectedServerId() {
			t.Errorf("a server without a name is named %q", nc.ConnectedServerName())
		}
		runbook.Restart(shop, "", runbook.Named("depot"))
		if name := shop.Connect().ConnectedServerName(); name != "depot-server-0" {
			t.Errorf("the renamed server is named %q", name)
		}
	}, weirtest.Site("shop", "", runbook.With(runbook.Unnamed)))
}

// queuesAt returns the names of the MQTT sessions at a hub, which include the queues of its links.
func queuesAt(c client) string {
	time.Sleep(settling)
	return string(must(c.Conn().Request("$JS.API.MQTT.SESSION.LIST", nil, time.Second)).Data)
}

// subscribeDevice leaves a persistent MQTT session at a hub or site.
func subscribeDevice(c *weirtest.Cluster) {
	dial := c.MQTTDialer()
	device := paho.NewClient(paho.NewClientOptions().AddBroker("tcp://" + c.MQTTAddress(0)).SetClientID("valve").SetCleanSession(false).
		SetCustomOpenConnectionFn(func(u *url.URL, _ paho.ClientOptions) (net.Conn, error) { return dial(u.Host) }))
	defer device.Disconnect(100)
	await := func(token paho.Token) {
		token.Wait()
		check(token.Error())
	}
	await(device.Connect())
	await(device.Subscribe("commands/#", 1, nil))
}

func TestTheHubTakesAWipedSiteForANewOne(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, hub *weirtest.Cluster) {
		c, shop := connect(t, hub), hub.Site("shop")
		for want := 1; want <= 2; want++ {
			subscribeDevice(shop)
			if sessions := queuesAt(c); strings.Count(sessions, `"$leaf/`) != want {
				t.Errorf("want %d queues in %s", want, sessions)
			}
			runbook.Wipe(shop)
			runbook.Start(shop)
		}
	}, weirtest.Site("shop", ""))
}

func TestFailOverAndBack(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, hub *weirtest.Cluster) {
		shop, standby := hub.Site("shop"), hub.Site("standby")
		first, second, till := connect(t, hub), connect(t, standby), connect(t, shop)
		first.create("LOG", 1, "")
		second.create("LOG", 1, "")
		if a, b := first.Conn().ConnectedServerName(), second.Conn().ConnectedServerName(); a != b {
			t.Errorf("the hubs are named %q and %q", a, b)
		}

		runbook.Kill(hub)
		wantLinked(t, shop, false)
		runbook.FailOver(shop, standby)
		wantLinked(t, shop, true)
		till.publish("LOG", "a")

		runbook.Start(hub)
		runbook.FailOver(shop, hub)
		wantLinked(t, shop, true)
		till.publish("LOG", "b")
		first.want("LOG", "b")
		second.want("LOG", "a")
	}, weirtest.Site("shop", ""), weirtest.Site("standby", "", runbook.Standby(), runbook.With(runbook.Named("hub"))))
}

func TestALinkGetsAnotherLogin(t *testing.T) {
	hubFile := func(moreUsers string) string {
		return configFile(t, `leafnodes { port: 7422 }, accounts { A { users: [{user: office, password: secret}`+moreUsers+`] } }`)
	}
	siteFile := func(login string) string {
		return configFile(t, `leafnodes { remotes: [{url: "nats://`+login+`@hub"}] }`)
	}
	var asked atomic.Bool
	service := func(_, password string) *jwt.UserClaims {
		asked.Store(true)
		if password != "secret" {
			return nil
		}
		return &jwt.UserClaims{ClaimsData: jwt.ClaimsData{Audience: "A"}}
	}

	weirtest.Simulate(t, 1, func(t *testing.T, hub *weirtest.Cluster) {
		shop := hub.Site("shop")
		sub := must(hub.Connect(nats.UserInfo("office", "secret")).SubscribeSync("sales"))
		if asked.Load() {
			t.Error("the service is asked about a listed user")
		}

		// The service takes over a user that the file no longer lists, and the link stays up.
		hub.Reload(hubFile(""))
		time.Sleep(100 * time.Millisecond) // too short for a new link
		check(shop.Connect().Publish("sales", nil))
		must(sub.NextMsg(time.Second))

		shop.Reload(siteFile("guest:wrong"))
		wantLinked(t, shop, false)
		runbook.Restart(shop, siteFile("guest:secret"))
		wantLinked(t, shop, true)
	}, weirtest.Config(hubFile(", {user: shop, password: secret}")), runbook.With(runbook.Callout(service)),
		weirtest.Site("shop", siteFile("shop:secret")))
}

func TestAPinLastsUntilTheUpgradeIsFinalized(t *testing.T) {
	file := configFile(t, `leafnodes { port: 7422 }, jetstream { domain: hub }`)
	forEachSize(t, func(t *testing.T, hub *weirtest.Cluster, _ int) {
		want := func(version rules.Version) {
			t.Helper()
			time.Sleep(settling)
			if got := runbook.Version(hub); got != version {
				t.Errorf("the cluster version is %d, want %d", got, version)
			}
		}
		hub.Reload(file)
		want(rules.Previous)
		runbook.Restart(hub, "")
		want(rules.Previous)
		runbook.Finalize(hub)
		want(rules.Latest)
	}, weirtest.Config(file), runbook.With(runbook.Pinned))
}
