package fleet

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"net"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"pgregory.net/rapid"

	"weir/sim/weirtest"
	"weir/sim/weirtest/faultgen"
	"weir/spec/gate"
	_ "weir/spec/testseed"
)

func TestMain(m *testing.M) {
	// To try more cases, pass for example -rapid.checks=500.
	if err := flag.Set("rapid.checks", "20"); err != nil {
		log.Fatal(err)
	}
	m.Run()
}

var (
	sites  = []string{"shop", "depot"}
	office = nats.UserInfo("office", "change-me")
	// options start the fleet from the files of the manual.
	options = []weirtest.Option{
		weirtest.Config("hub.conf"),
		weirtest.Site("shop", "site.conf", weirtest.Env("SITE", "shop"), weirtest.Env("HUB_URL", "nats://shop:change-me-1@hub.example.com")),
		weirtest.Site("depot", "site.conf", weirtest.Env("SITE", "depot"), weirtest.Env("HUB_URL", "nats://depot:change-me-2@hub.example.com")),
	}
)

const (
	// faultsLast is the time in which faults happen, and pace the time between two readings of a meter, or two commands.
	faultsLast = 10 * time.Second
	pace       = 500 * time.Millisecond
	// patience is how long a device waits for an answer.
	patience = 5 * time.Second
)

func TestReadingsGoUpAndCommandsComeDown(t *testing.T) {
	gate.Only(t, "simulates many runs")
	faultgen.Check(t, 3, faultsLast, rapid.IntRange(1, 20), func(t faultgen.T, c *weirtest.Cluster, faults weirtest.Schedule, count int) {
		f := open(t, c)
		c.Play(faults)
		f.work(count)
		c.Heal()
		f.check(count)
	}, options...)
}

func TestNothingIsLostOrStoredTwiceInALongOutage(t *testing.T) {
	gate.Only(t, "simulates ten minutes")
	const count = 20
	weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
		f := open(t, c)
		c.Site("shop").CutLink()
		f.work(count)
		c.Site("shop").PowerCut()
		time.Sleep(10 * time.Minute)
		c.Heal()
		f.check(count)

		if stored := must(f.js.Stream(t.Context(), "READINGS")).CachedInfo().State.Msgs; stored != uint64(count*len(sites)) {
			t.Errorf("the hub has stored %d readings of %d", stored, count*len(sites))
		}
	}, append(slices.Clip(options), weirtest.Servers(3))...)
}

func TestTheFirstDeviceOfTheFleetMayArriveDuringAnOutage(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
		js := must(jetstream.New(c.Connect(office)))
		readings := must(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "READINGS", Subjects: []string{"readings.>"}}))
		time.Sleep(5 * time.Second)
		c.Site("shop").CutLink()
		meter(t.Context(), c.Site("shop"), "readings/shop/meter", 3)
		c.Heal()
		time.Sleep(time.Minute)
		if stored := must(readings.Info(t.Context())).State.Msgs; stored != 3 {
			t.Errorf("the hub has stored %d readings of 3", stored)
		}
	}, options...)
}

func TestASiteCanNeitherReadNorForgeTheMessagesOfAnother(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
		f := open(t, c)
		const forged = "{}"
		spy := must(connect(c.Site("depot"), "spy", func(_ mqtt.Client, m mqtt.Message) {
			if string(m.Payload()) != forged {
				t.Errorf("the depot has received %q on %s", m.Payload(), m.Topic())
			}
		}))
		defer spy.Disconnect(1000)
		check(await(spy.Subscribe("+/shop/#", 1, nil)))
		time.Sleep(time.Second)
		check(await(spy.Publish("readings/shop/meter", 1, true, forged)))
		check(await(spy.Publish("commands/shop/valve", 1, false, forged)))
		f.work(3)
		f.check(3)

		if stored := must(f.js.Stream(t.Context(), "READINGS")).CachedInfo().State.Msgs; stored != uint64(3*len(sites)) {
			t.Errorf("the hub has stored %d readings, but the meters have sent %d", stored, 3*len(sites))
		}
	}, options...)
}

func TestManualShowsTheseFiles(t *testing.T) {
	page := string(must(os.ReadFile("../../docs/fleet.md")))
	for _, file := range []string{"hub.conf", "site.conf"} {
		indented := "\n    " + strings.ReplaceAll(strings.TrimSpace(string(must(os.ReadFile(file)))), "\n", "\n    ") + "\n\n"
		if !strings.Contains(page, indented) {
			t.Errorf("fleet.md does not show %s", file)
		}
	}
	if _, add, found := strings.Cut(string(must(os.ReadFile("totals.go"))), "\nfunc add("); !found || !strings.Contains(page, "func add("+add+"```") {
		t.Error("fleet.md does not show the function add")
	}
}

// fleet is a hub with two workers, and a meter and a valve at each site.
type fleet struct {
	t  faultgen.T
	c  *weirtest.Cluster
	js jetstream.JetStream
	// offices has a connection for the commands of each site. They are opened before the faults, which could refuse them.
	offices map[string]jetstream.JetStream
}

// open creates what the manual creates, and starts the workers. Each valve subscribes, and then goes offline.
func open(t faultgen.T, c *weirtest.Cluster) fleet {
	js, replicas := must(jetstream.New(c.Connect(office))), strings.Count(c.URL(), ",")+1
	readings := must(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "READINGS", Subjects: []string{"readings.>"}, Replicas: replicas}))
	must(readings.CreateConsumer(t.Context(), jetstream.ConsumerConfig{
		Durable: "totals", AckWait: 3 * time.Second, Metadata: map[string]string{"weir.order_per_subject": "true"},
	}))
	must(js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "TOTALS", Replicas: replicas}))
	for n := range 2 {
		c.Supervise(fmt.Sprint("worker-", n), func(ctx context.Context, nc *nats.Conn) { _ = Work(ctx, nc) }, office) // it is started again
	}

	offices := map[string]jetstream.JetStream{}
	for _, site := range sites {
		offices[site] = must(jetstream.New(c.Connect(office)))
		valve := must(connect(c.Site(site), "valve", nil))
		check(await(valve.Subscribe("commands/"+site+"/valve", 1, nil)))
		valve.Disconnect(1000)
	}
	time.Sleep(5 * time.Second) // each end of a link learns what the other wants
	return fleet{t, c, js, offices}
}

// work returns when each meter has sent its readings, and the office its commands. Both repeat a message until it is acknowledged.
func (f fleet) work(count int) {
	ctx := f.t.Context()
	var senders sync.WaitGroup
	for _, site := range sites {
		js := f.offices[site]
		senders.Go(func() {
			for n := 1; n <= count && ctx.Err() == nil; time.Sleep(pace) {
				if _, err := js.Publish(ctx, "$MQTT.msgs.commands."+site+".valve", []byte(strconv.Itoa(n)), jetstream.WithMsgID(strconv.Itoa(n))); err == nil {
					n++
				}
			}
		})
		senders.Go(func() { meter(ctx, f.c.Site(site), "readings/"+site+"/meter", count) })
	}
	senders.Wait()
}

func meter(ctx context.Context, site *weirtest.Cluster, topic string, count int) {
	for n := 1; n <= count && ctx.Err() == nil; time.Sleep(pace) {
		client, err := connect(site, "meter", nil)
		for ; err == nil && n <= count; time.Sleep(pace) {
			if err = await(client.Publish(topic, 1, false, must(json.Marshal(Reading{N: n, Wh: n})))); err == nil {
				n++
			}
		}
		client.Disconnect(1000)
	}
}

// check waits for the backlogs, and fails unless every total is exact and every valve gets its commands once and in order.
func (f fleet) check(count int) {
	time.Sleep(time.Minute)
	totals := must(f.js.KeyValue(f.t.Context(), "TOTALS"))
	for _, site := range sites {
		var total Total
		if entry, err := totals.Get(f.t.Context(), site+".meter"); err == nil {
			check(json.Unmarshal(entry.Value(), &total))
		}
		if want := count * (count + 1) / 2; total.Wh != want {
			f.t.Fatalf("the total of the %s is %d Wh, but its meter has reported %d Wh", site, total.Wh, want)
		}

		commands := make(chan string, 10*count)
		valve := must(connect(f.c.Site(site), "valve", func(_ mqtt.Client, m mqtt.Message) { commands <- string(m.Payload()) }))
		time.Sleep(time.Second)
		valve.Disconnect(1000)
		if len(commands) != count {
			f.t.Fatalf("the valve of the %s has got %d commands of %d", site, len(commands), count)
		}
		for n := 1; n <= count; n++ {
			if got := <-commands; got != strconv.Itoa(n) {
				f.t.Fatalf("the valve of the %s has got command %s in place of %d", site, got, n)
			}
		}
	}
}

// connect connects a device with a persistent session. The client does not reconnect.
func connect(site *weirtest.Cluster, id string, receive mqtt.MessageHandler) (mqtt.Client, error) {
	dial := site.MQTTDialer()
	options := mqtt.NewClientOptions().AddBroker("tcp://" + site.MQTTAddress(0)).SetClientID(id).SetUsername("device").SetPassword("change-me")
	options.SetProtocolVersion(4).SetCleanSession(false).SetAutoReconnect(false).SetDefaultPublishHandler(receive)
	options.SetCustomOpenConnectionFn(func(u *url.URL, _ mqtt.ClientOptions) (net.Conn, error) { return dial(u.Host) })
	client := mqtt.NewClient(options)
	token := client.Connect()
	token.Wait() // the library has a timeout of its own
	return client, token.Error()
}

func await(token mqtt.Token) error {
	if !token.WaitTimeout(patience) {
		return os.ErrDeadlineExceeded
	}
	return token.Error()
}

// check fails the case for an error that no fault explains.
func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[V any](v V, err error) V {
	check(err)
	return v
}
