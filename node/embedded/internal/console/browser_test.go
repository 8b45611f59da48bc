//go:build unix

package console

import (
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"weir/model/jsapi"
	"weir/node/monitor"
	"weir/spec/browser"
	"weir/spec/gate"
)

var pictures = flag.String("pictures", "", "a `directory` for pictures of each page: wide and narrow, light and dark")

// marked returns a name with what is special in markup, in addresses and in shells.
func marked(name string) string { return name + `<img src=x onerror="alert('&?#%')">` }

// badDay returns a cluster with an hour of history, in which every kind of name is marked.
func badDay() *cluster {
	c := newCluster("n1", marked("n2"), "n3")
	c.account, c.limits = marked("SHOP"), jsapi.AccountLimits{MaxStore: 3 << 20, MaxMemory: -1}
	n1, n2 := c.servers["n1"], c.servers[marked("n2")]
	c.servers["n3"].down = true

	orders := c.add(marked("ORDERS"), n2.name, &jsapi.PeerInfo{Name: "n1", Lag: 7}, &jsapi.PeerInfo{Name: "n3", Offline: true})
	orders.Info.Config.Subjects = []string{marked("orders")}
	orders.Info.Config.Metadata = map[string]string{marked("key"): "SECRET"}
	orders.Info.State = jsapi.StreamState{Msgs: 900, Bytes: 1 << 20}
	orders.Consumers = []jsapi.ConsumerInfo{consumer(func(c *jsapi.ConsumerInfo) {
		c.Stream, c.Name, c.NumAckPending = marked("ORDERS"), marked("worker"), 10
		c.Config.Metadata = map[string]string{jsapi.MetadataDeadLetter: marked("dead"), "password": "SECRET"}
	})}
	orders.DeadLetters = []jsapi.SubjectCount{{Subject: marked("dead"), Msgs: 37}}
	addSource(c.add("FAILED", "n1"), jsapi.StreamSourceInfo{Name: marked("ORDERS"), FilterSubject: marked("dead"), Lag: 42})
	addSource(orders, jsapi.StreamSourceInfo{Name: "FAILED"}) // a cycle
	addSource(orders, jsapi.StreamSourceInfo{
		Name: "EDGE", External: &jsapi.ExternalStream{APIPrefix: marked("api")}, Error: &jsapi.Error{Description: marked("error")},
	})
	c.add("AWAY", "n3")

	n1.rest.Cluster = &monitor.Cluster{Placement: &jsapi.PlacementReport{
		Servers:   []jsapi.ServerPlacement{{Name: "n1", Drain: "draining", Replicas: 2}},
		Rebalance: &jsapi.RebalanceInfo{State: jsapi.RebalanceRunning, Moved: 3, Remaining: 5},
	}}
	n2.rest.Connections = []monitor.Connection{{Account: c.account, Name: marked("app"), Lang: marked("go"), User: "SECRET", StartNanos: int64(now)}}
	n2.rest.Links = []monitor.Connection{{Account: c.account, Name: marked("edge"), Leaf: true, User: "SECRET", StartNanos: int64(now)}}
	n2.rest.Sessions = []monitor.MQTTSession{{Account: c.account, Name: marked("laptop"), Filter: marked("camera"), Queued: 5, Left: *ago(remembered)}}
	n2.rest.Links[0].KeepsNothing = marked("old")
	n2.rest.LeafQueues = []monitor.MQTTSession{{Account: c.account, Name: marked("depot"), Leaf: &jsapi.MQTTLeaf{}, Queued: 4321, Left: *ago(remembered)}}
	n2.problems = []monitor.Problem{{
		Kind: monitor.ProblemConsumerStuck, Account: c.account, Stream: marked("ORDERS"), Consumer: marked("worker"), Since: *ago(remembered),
		About: marked("about"), What: marked("what"), Remedy: marked("remedy"), Command: marked("command"),
	}}

	for i := range uint64(valuesPerHour + 1) {
		n1.published += 1000 + 10*(i%50)
		n2.published += 2 * i
		orders.Info.State.LastSeq += 2 * i
		c.record()
	}
	for i := range 10_000 {
		c.add(fmt.Sprintf("OTHER%04d", i), "n1")
	}
	return c
}

// Functions that run in the page.
const (
	clickLink  = `text => [...document.querySelectorAll('a')].find(a => a.textContent === text).click()`
	typeFilter = `text => {
		const input = document.getElementById('filter');
		input.focus();
		input.value = text;
		input.dispatchEvent(new Event('input', {bubbles: true}));
	}`
	setAddress = `hash => { location.hash = hash }`
	// readPage waits until the page of the current address is drawn.
	readPage = `async () => {
		while (document.querySelector('main')?.dataset.address !== location.hash) await new Promise(wake => setTimeout(wake, 10));
		if (document.querySelector('img[onerror]')) throw new Error('a name has become an element');
		if (document.documentElement.scrollWidth > innerWidth) throw new Error(location.hash + ' is wider than the window');
		return document.body.textContent;
	}`
)

func TestChromiumOpensEveryKindOfPage(t *testing.T) {
	gate.Only(t, "starts a browser")

	const narrow, wide = browser.Phone, browser.Desktop
	b := browser.Start(t)
	console := badDay().console("n1")
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		path := "/" + strings.TrimPrefix(strings.TrimPrefix(r.URL.Path, "/base"), "/")
		if !strings.HasPrefix(r.URL.Path, "/base") || !Serves(path) {
			t.Errorf("the page asks for %s", r.URL)
			return
		}
		console.ServePath(w, r, path)
	}))
	defer web.Close()

	b.Emulate(narrow, "dark")
	b.Open(web.URL + "/base#server?server=n3")
	if text := b.Run(readPage); !strings.Contains(text, "AWAY") {
		t.Fatalf("an address that was sent on shows %s", text)
	}

	for _, step := range []struct {
		page, action, argument string
		shows                  []string
	}{
		{"overview", clickLink, "Overview", []string{
			"1 problem", marked("what"), marked("remedy"), marked("command"), "for 1 h", "n1 7 behind", "n3 down", "All 10,003",
			"n1 is draining, with 2 replicas left", "A rebalance has moved 3 replicas", "total known 182/s", "−60 min",
		}},
		{"consumer", clickLink, marked("about"), []string{
			"Not delivering: at max_ack_pending", "10 of 10", "ack_wait30 s", monitor.ShellWord(marked("worker")),
			"a problem for 1 h", marked("remedy"),
		}},
		{"stream", clickLink, marked("ORDERS"), []string{
			marked("orders"), marked("key"), "Stored72/s", "lag 42", "nats stream view " + monitor.ShellWord(marked("ORDERS")),
		}},
		{"account", clickLink, marked("SHOP"), []string{"3 MiB of 3 MiB · 100%", "2 clients"}},
		{"server", clickLink, marked("n2") + " leads", []string{"max_connections", "nats server info " + monitor.ShellWord(marked("n2"))}},
		{"flow", clickLink, "Flow", []string{marked("worker"), marked("dead"), "37 in ", marked("error"), "external stream", "lag 42", "72/s"}},
		{"consumers", clickLink, "Consumers", []string{marked("worker"), "at max_ack_pending", "0/s"}},
		{"accounts", clickLink, "Accounts", []string{marked("SHOP"), "100%"}},
		{"connections", clickLink, "Connections", []string{marked("app"), marked("go")}},
		{"leafs", clickLink, "Leaf links", []string{marked("edge"), "leaf node", marked("old"), marked("depot"), "4,321"}},
		{"sessions", clickLink, "MQTT sessions", []string{marked("laptop"), marked("camera"), "away for 1 h", "Copy command"}},
		{"streams", clickLink, "Streams", []string{"10,003", "OTHER0096"}},
		{"second", clickLink, "Next page", []string{"OTHER0097", "OTHER0196"}},
		{"filtered", typeFilter, "away", []string{"Streams1", "AWAY"}},
		{"unserved", clickLink, "AWAY", []string{"no leader answers", "n3 down", "num_replicas"}},
		{"deleted", setAddress, "consumer?account=A&stream=S&consumer=c", []string{"No server describes this consumer"}},
		{"unknown", setAddress, "constructor", []string{"no such page"}},
	} {
		b.Run(step.action, step.argument)
		text := b.Run(readPage)
		for _, want := range step.shows {
			if !strings.Contains(text, want) {
				t.Errorf("the page %q lacks %s: %.3000s", step.page, want, text)
			}
		}
		if strings.Contains(text, "Not delivering") && strings.Contains(text, marked("what")) {
			t.Errorf("the page %q states its trouble twice: %.3000s", step.page, text)
		}
		for _, unwanted := range []string{"SECRET", "undefined", "NaN", "[object"} {
			if strings.Contains(text, unwanted) {
				t.Errorf("the page %q has %s: %.3000s", step.page, unwanted, text)
			}
		}

		if *pictures == "" {
			continue
		}
		for _, width := range []int{wide, narrow} {
			for _, scheme := range []string{"light", "dark"} {
				b.Emulate(width, scheme)
				b.Photograph(filepath.Join(*pictures, fmt.Sprintf("%s-%d-%s.png", step.page, width, scheme)))
			}
		}
	}
}

func TestChromiumShowsAnOutage(t *testing.T) {
	gate.Only(t, "starts a browser")

	b := browser.Start(t)
	c := outage()
	c.servers["n2"].health = monitor.Health{Reason: marked("no leader"), Waiting: true}
	c.servers["n3"].health = monitor.Health{Reason: "disk full"}
	console := c.console("n2")
	var dead atomic.Bool
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if dead.Load() {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		console.ServePath(w, r, r.URL.Path)
	}))
	defer web.Close()

	b.Emulate(browser.Phone, "light")
	b.Open(web.URL)
	b.Run(readPage)
	expect(t, "first heading", b.Run(`() => document.querySelector('h1, h2').textContent`), "2 of 3 streams are unavailable")
	const lines = `() => [...document.querySelector('.plot').querySelectorAll('g:has(polyline)')]
		.map(line => line.classList + (line.querySelector('.end') ? ' ends' : '')).join()`
	expect(t, "lines", b.Run(lines), "colour0 ends,colour1,colour2")

	expect(t, "consoles", b.Run(`() => String(document.querySelectorAll('td a[href^=http]').length)`), "2")

	for _, page := range []struct{ address, shows string }{
		{"streams", "Clients of n2 and n3 cannot publish to or consume from A > SOLO or A > ORDERS."},
		{"", "Check those servers and the routes to them before you restart n2, because"},
		{"", "could lose their majority.Its /healthz fails with: " + marked("no leader")},
		{"server?server=n3", "n3 is running, but is not healthy.Its /healthz fails with: disk full"},
		{"consumers", "workerstream unavailable"},
		{"consumers?stream=SOLO", "Consumersunknown"},
		{"consumer?account=A&stream=ORDERS&consumer=worker", "The state of this consumer is unknown"},
		{"stream?account=A&stream=SOLO", "list of consumers is unknown"},
		{"flow", "list of consumers is unknown"},
		{"connections", "The connections of n1 are unknown"},
		{"server?server=n1", "Published by clientsunknown"},
		{"server?server=n3", "Mean time of a syncno syncs"},
	} {
		b.Run(setAddress, page.address)
		if text := b.Run(readPage); !strings.Contains(text, page.shows) || strings.Contains(text, "There are none") {
			t.Errorf("the page %s should say %q, and never none: %s", page.address, page.shows, text)
		}
	}

	dead.Store(true)
	b.Run(setAddress, "streams")
	const links = `async () => {
		while (!document.querySelector('main.stale')) await new Promise(wake => setTimeout(wake, 10));
		return [...document.querySelectorAll('#outage a')].join();
	}`
	expect(t, "links to other consoles", b.Run(links), "http://192.0.2.1:8222/#streams")

	// The page's clock makes the next request seem to take 15 seconds, as one to a frozen server does.
	const pause = `() => new Promise(resolve => {
		let clock = 0;
		performance.now = () => clock += 15000;
		window.setTimeout = (_, millis) => resolve(String(millis));
		location.hash = 'flow';
	})`
	expect(t, "milliseconds until the next request", b.Run(pause), "8000")
}
