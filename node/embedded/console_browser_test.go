//go:build unix

package embedded

import (
	"flag"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"weir/node/auth"
	"weir/spec/browser"
	"weir/spec/gate"
	"weir/spec/soak"
)

var pictures = flag.String("pictures", "", "a `directory` for pictures of the console's pages")

var picturesTaken atomic.Int32

// viewer has the console of a real server open in Chromium.
type viewer struct {
	t   *testing.T
	tab *browser.Tab
}

func (s *testServer) openConsole(tab *browser.Tab) *viewer {
	tab.Emulate(browser.Desktop, "light")
	tab.Open(s.http)
	return &viewer{t: s.t, tab: tab}
}

// readConsole goes to an address, and returns the text of the page as it is drawn at present, with single spaces.
const readConsole = `async hash => {
	location.hash = hash;
	while (document.querySelector('main').dataset.address !== location.hash) await new Promise(wake => setTimeout(wake, 10));
	return document.body.innerText.replace(/\s+/g, ' ');
}`

// sees waits until the page at an address has all the texts, and then returns its whole text.
func (v *viewer) sees(address string, texts ...string) (page string) {
	v.t.Helper()
	converges(v.t, func() string {
		page = v.tab.Run(readConsole, address)
		for _, text := range texts {
			if !strings.Contains(page, text) {
				return fmt.Sprintf("the page %q lacks %q: %s", address, text, page)
			}
		}
		return ""
	})

	if *pictures != "" {
		v.tab.Photograph(filepath.Join(*pictures, fmt.Sprintf("%s-%d.png", v.t.Name(), picturesTaken.Add(1))))
	}
	return page
}

func (v *viewer) lacks(page string, texts ...string) {
	v.t.Helper()
	for _, text := range texts {
		if strings.Contains(page, text) {
			v.t.Errorf("the page says %q: %s", text, page)
		}
	}
}

func TestChromiumNamesTheStreamThatIsUnavailable(t *testing.T) {
	soak.Only(t, soak.Elections)
	tab := browser.Start(t)
	servers := threeServers(newTestServer(t, true))
	nc := servers[0].connect(nats.UserInfo("FREE", "secret"))
	succeed(t, nc, "$JS.API.STREAM.CREATE.ORDERS", `{"name":"ORDERS","num_replicas":3}`)
	succeed(t, nc, "$JS.API.STREAM.CREATE.SOLO", `{"name":"SOLO","placement":{"tags":["n2"]}}`)
	servers[2].stop()

	v := servers[0].openConsole(tab)
	v.sees("stream?account=FREE&stream=ORDERS", "1 of 2 streams is unavailable", "Clients of n0 and n1 cannot publish to or consume from FREE > SOLO.")
	succeed(t, nc, "ORDERS", "")
}

func TestChromiumShowsEveryUnavailableStreamWithItsOwnRemedy(t *testing.T) {
	soak.Only(t, soak.Elections)
	tab := browser.Start(t)
	servers := threeServers(newTestServer(t, true))
	nc := servers[0].connect(nats.UserInfo("FREE", "secret"))
	succeed(t, nc, "$JS.API.STREAM.CREATE.ONE", `{"name":"ONE","placement":{"tags":["n2"]}}`)
	for i := range 2 {
		// TWO0 is on n0 and n2, and TWO1 on n1 and n2.
		succeed(t, nc, fmt.Sprint("$JS.API.STREAM.CREATE.TWO", i), fmt.Sprintf(`{"name":"TWO%d","num_replicas":2,"placement":{"tags":["!n%d"]}}`, i, 1-i))
	}
	servers[2].stop()

	for _, s := range servers[:2] {
		s.openConsole(tab).sees("", "3 of 3 streams are unavailable", "FREE > TWO0", "FREE > TWO1", "start it again with its data directory",
			"2 streams, such as FREE > TWO", "continue from the remaining copy")
	}
}

// clusterWithLines starts n0 to n2. Only the traffic between n1 and n2 takes the lines, because both dial n0 themselves.
func clusterWithLines(t *testing.T) (servers []*testServer, lines []*line) {
	routes := ""
	for i := range 3 {
		l := newLine(t)
		s := newTestServer(t, true).start(fmt.Sprintf(`
			server_name: n%d, server_tags: [n%[1]d], jetstream { store_dir: "@DIR@" }
			cluster { name: C, listen: "127.0.0.1:-1", advertise: %q, routes: [%s] }`, i, l.address, routes))
		l.leadTo(fmt.Sprint("127.0.0.1:", s.figure("/varz cluster.cluster_port")))
		if servers = append(servers, s); i == 0 {
			routes = fmt.Sprintf(`"nats://%s"`, l.address)
		} else {
			lines = append(lines, l)
		}
	}
	for _, s := range servers {
		s.shows(map[string]any{"/varz remotes": 2, "/jsz meta_cluster.cluster_size": 3, "/healthz status": "ok"})
	}
	return servers, lines
}

func TestChromiumSaysWhoseClientsABrokenRouteAffects(t *testing.T) {
	soak.Only(t, soak.Elections)
	tab := browser.Start(t)
	servers, lines := clusterWithLines(t)
	nc := servers[0].connect()
	streams := []string{"ON0", "ON1", "ON2", "ALL"}
	for i, name := range streams[:3] {
		succeed(t, nc, "$JS.API.STREAM.CREATE."+name, fmt.Sprintf(`{"name":%q,"placement":{"tags":["n%d"]}}`, name, i))
	}
	succeed(t, nc, "$JS.API.STREAM.CREATE.ALL", `{"name":"ALL","num_replicas":3}`)
	falseAlarms := []string{"delete", "rescue", "peer-remove", "has no leader", "no leader answers", "n1 down", "n2 down", "Clients of n0 cannot"}

	for _, l := range lines {
		l.carry(false)
	}
	for _, s := range servers {
		v := s.openConsole(tab)
		v.lacks(v.sees("", "Streams are unavailable to clients of n1 and n2", "Clients of n0 are not affected.",
			"The route between n1 and n2 is broken, but both servers are running.", " is led by n2, but n1 is not in touch",
			"Clients of n1 cannot publish to or consume from $G > ", "Clients of n2 cannot publish to or consume from $G > ",
			"ON1 n1 leads", "ON2 n2 leads", "Streams All 4"), falseAlarms...)
		v.lacks(s.get("/problemz"), "delete")
	}
	for _, name := range streams {
		succeed(t, nc, name, "")
	}
	if answer, err := servers[1].connect().Request("ON2", nil, time.Second); err == nil && strings.Contains(string(answer.Data), `"seq":2`) {
		t.Errorf("a client of n1 can use ON2 after all: %s", answer.Data)
	}

	// The servers learn of the repair one after the other, as they do when a frozen server resumes.
	v := servers[0].openConsole(tab)
	for _, l := range lines {
		l.carry(true)
	}
	converges(t, func() string {
		page := tab.Run(readConsole, "")
		if v.lacks(page, falseAlarms...); !t.Failed() && !strings.Contains(page, "No problems") {
			return page
		}
		return ""
	})
}

func TestChromiumSaysWhyARunningServerFailsItsHealthCheck(t *testing.T) {
	soak.Only(t, soak.Elections)
	tab := browser.Start(t)
	servers := threeServers(newTestServer(t, true))
	succeed(t, servers[0].connect(nats.UserInfo("FREE", "secret")), "$JS.API.STREAM.CREATE.PAIR", `{"name":"PAIR","num_replicas":2}`)

	// Without its leader, the follower can elect nobody.
	const pair = "/console/state?view=streams streams."
	servers[0].shows(map[string]any{pair + "followers.current": true})
	named := map[any]*testServer{"n0": servers[0], "n1": servers[1], "n2": servers[2]}
	leader, follower := servers[0].figure(pair+"leader"), servers[0].figure(pair+"followers.name")
	named[leader].stop()

	v := named[follower].openConsole(tab)
	for _, address := range []string{"", fmt.Sprint("server?server=", follower)} {
		v.sees(address, fmt.Sprint(follower, " running, waits for others"), "the routes to them before you restart",
			"Its /healthz fails with: JetStream stream 'FREE > PAIR'", fmt.Sprintf("are unreachable (%s)", leader))
	}
}

func TestChromiumListsRealClientsLinksAndSessions(t *testing.T) {
	gate.Only(t, "starts a browser")
	tab := browser.Start(t)
	hub := newTestServer(t, true).start(`server_name: hub, jetstream { store_dir: "@DIR@", domain: hub }, mqtt { listen: "127.0.0.1:-1" }` + allPorts)
	newTestServer(t, true).start(fmt.Sprintf(`server_name: shop, leafnodes { remotes: [{url: "nats-leaf://%s"}] }`, hub.addresses[auth.LeafNode]))
	hub.connect(nats.Name("billing"))

	camera := hub.device(hub.deviceOptions("camera").SetCleanSession(false))
	laptop := hub.device(hub.deviceOptions("laptop").SetCleanSession(false))
	laptop.await(laptop.Subscribe("door/#", 1, nil))
	laptop.Disconnect(0)
	hub.shows(map[string]any{"/console/state?view=connections connections_total": 2})
	for range 3 {
		camera.await(camera.Publish("door/front", 1, false, "open"))
	}

	v := hub.openConsole(tab)
	v.sees("connections", "Connections 2", "billing go "+nats.Version+" $G hub 127.0.0.1:", "camera MQTT 3.1.1 $G hub 127.0.0.1:")
	v.sees("leafs", "Connected leaf links 1", "shop leaf node $G hub 127.0.0.1:")
	v.sees("sessions", "camera connected $G", "laptop away for", "door/# 3 ", "Copy command")
}

// mailServer has the stream MAIL, and a client.
func mailServer(t *testing.T) (*testServer, *nats.Conn) {
	s := newTestServer(t, true).start(`jetstream { store_dir: "@DIR@" }`)
	nc := s.connect()
	succeed(t, nc, "$JS.API.STREAM.CREATE.MAIL", `{"name":"MAIL","subjects":["mail.>","dead.>"]}`)
	return s, nc
}

// addMailConsumer adds a consumer for the subject mail.NAME. options are further fields of its configuration, each behind a comma.
func addMailConsumer(t *testing.T, nc *nats.Conn, name, options string) {
	succeed(t, nc, "$JS.API.CONSUMER.DURABLE.CREATE.MAIL."+name,
		fmt.Sprintf(`{"stream_name":"MAIL","config":{"durable_name":%q,"ack_policy":"explicit","filter_subject":"mail.%[1]s"%s}}`, name, options))
}

const mailConsumer = "consumer?account=$G&stream=MAIL&consumer="

func TestChromiumSaysWhyAConsumerIsIdle(t *testing.T) {
	gate.Only(t, "starts a browser")
	tab := browser.Start(t)
	s, nc := mailServer(t)
	work := func(consumer, answer string) {
		succeed(t, nc, "mail."+consumer, "")
		m := must(nc.Request("$JS.API.CONSUMER.MSG.NEXT.MAIL."+consumer, nil, patience))
		must(nc.Request(m.Reply, []byte(answer), patience))
	}

	addMailConsumer(t, nc, "failing", `,"max_deliver":1`)
	for range 4 {
		work("failing", "-NAK")
	}
	for _, name := range []string{"a", "b", "c"} {
		addMailConsumer(t, nc, name, fmt.Sprintf(`,"metadata":{"weir.dead_letter_subject":"dead.%s"}`, name))
		work(name, "+TERM")
	}
	addMailConsumer(t, nc, "done", fmt.Sprintf(`,"ack_wait":%d`, 100*time.Second))
	work("done", "+ACK")
	addMailConsumer(t, nc, "rare", "")
	succeed(t, nc, "$JS.API.CONSUMER.CREATE.MAIL.typo", `{"stream_name":"MAIL","config":{"name":"typo","durable_name":"typo","filter_subject":"mial.x"}}`)

	v := s.openConsole(tab)
	v.sees("", "2 more of this kind: $G > MAIL (dead.b), $G > MAIL (dead.c)")
	v.lacks(v.sees(mailConsumer+"failing", "Gave up on messages", "4 messages that the consumer has given up on"), "Not delivering", "dead.")
	v.lacks(v.sees(mailConsumer+"b", "Has dead letters", "1 dead letter on dead.b"), "dead.a", "dead.c")
	v.lacks(v.sees(mailConsumer+"done", "Caught up", "ack_wait 1 min 40 s"), "dead.")
	v.lacks(v.sees(mailConsumer+"rare", "No match yet", "waits for its first message"), "Not delivering", "Correct the filter")
	v.sees(mailConsumer+"typo", "Not delivering: no subject matches", "Correct the filter")
}

func TestChromiumDoesNotCountAPauseAsTimeWithoutAClient(t *testing.T) {
	soak.Only(t, soak.Timing)
	tab := browser.Start(t)
	s, nc := mailServer(t)
	for _, name := range []string{"resumed", "forgotten"} {
		addMailConsumer(t, nc, name, "")
		succeed(t, nc, "mail."+name, "")
	}
	succeed(t, nc, "$JS.API.CONSUMER.PAUSE.MAIL.resumed", `{"pause_until":"2200-01-01T00:00:00Z"}`)

	v := s.openConsole(tab)
	v.sees(mailConsumer+"forgotten", "nobody pulls", "a problem for")
	succeed(t, nc, "$JS.API.CONSUMER.PAUSE.MAIL.resumed", "")
	v.lacks(v.sees(mailConsumer+"resumed", "nobody pulls"), "a problem for")
}

func TestChromiumShowsThatAHubConfirmsNothing(t *testing.T) {
	soak.Only(t, soak.Timing)
	tab := browser.Start(t)
	hub := newTestServer(t, true).start(`server_name: hub, jetstream { store_dir: "@DIR@", domain: hub }` + allPorts)
	succeed(t, hub.connect(), "$JS.API.STREAM.CREATE.READINGS", `{"name":"READINGS","subjects":["readings.>"]}`)
	uplink := newLine(t)
	uplink.leadTo(hub.addresses[auth.LeafNode])
	shop := newTestServer(t, true).start(fmt.Sprintf(`server_name: shop, jetstream { store_dir: "@DIR@", domain: shop }
		mqtt { listen: "127.0.0.1:-1" }, leafnodes { remotes: [{url: "nats-leaf://%s"}] }`, uplink.address))
	nc := shop.connect()
	shop.shows(map[string]any{"/leafz leafs.mqtt_queue": "$leaf/hub"})
	converges(t, func() string {
		if listed := must(nc.Request("$JS.API.MQTT.SESSION.LIST", nil, patience)); !strings.Contains(string(listed.Data), `"readings/#"`) {
			return "the queue does not know the hub's stream: " + string(listed.Data)
		}
		return ""
	})
	v := shop.openConsole(tab)
	v.sees("leafs", "No problems", "$leaf/hub connected $G 0 0 B")

	uplink.carry(false)
	for range 30 {
		succeed(t, nc, "$MQTT.msgs.readings.a", "21.5")
	}
	page := v.sees("leafs", "1 problem", "the other end has confirmed nothing for", "with 30 MQTT messages in flight",
		"$leaf/hub connected, but has a problem $G 30 ", " was ", " s ago ")
	v.lacks(page, "$G 30 0 B")

	uplink.carry(true)
	v.sees("leafs", "No problems", "$leaf/hub connected $G 0 0 B")
}
