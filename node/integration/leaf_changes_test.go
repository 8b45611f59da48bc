package integration

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"weir/model/jsapi"
	"weir/node/auth"
	"weir/node/broker/exports"
	"weir/node/engine"
	"weir/node/event"
	"weir/spec/ident"
	"weir/transport/mqttwire"
)

// commander is a device that publishes numbered messages on the topic t.
type commander struct {
	rig  *rig
	sent []string
}

const commanderConn, valveConn = 7, 8

func (r *rig) sendPacket(conn ident.Conn, p mqttwire.Packet) {
	r.node.Step(event.Input{Kind: event.Packets, Conn: conn, Packets: []mqttwire.Packet{p}})
}

func (f *linkedSites) connectDevice(r *rig, conn ident.Conn, user string) {
	r.out[conn] = &strings.Builder{}
	r.node.Step(event.Input{Kind: event.Opened, Conn: conn, Text: "127.0.0.1:5000", ConnType: auth.MQTT})
	login := &mqttwire.Connect{Version: mqttwire.V311, ClientID: fmt.Append(nil, "d", conn), Username: []byte(user), Password: []byte("p")}
	r.sendPacket(conn, mqttwire.Packet{Type: mqttwire.CONNECT, Connect: login})
	f.runFor(2 * time.Second)
}

func (f *linkedSites) newCommander(r *rig, user string) *commander {
	f.connectDevice(r, commanderConn, user)
	return &commander{rig: r}
}

func (c *commander) publish(qos uint8) {
	payload := fmt.Sprintf("<%d>", len(c.sent))
	c.sent = append(c.sent, payload)
	c.rig.sendPacket(commanderConn, mqttwire.Packet{Type: mqttwire.PUBLISH, ID: uint16(len(c.sent)), QoS: qos, Topic: []byte("t"), Payload: []byte(payload)})
}

// connectValve connects a lasting session that subscribes to a topic, and returns a function that lists what it has got.
func (f *linkedSites) connectValve(r *rig, topic string) (got func() []string) {
	f.connectDevice(r, valveConn, "admin")
	r.sendPacket(valveConn, mqttwire.Packet{Type: mqttwire.SUBSCRIBE, ID: 1, Filters: []mqttwire.Filter{{Topic: []byte(topic), QoS: 1}}})
	f.runFor(time.Second)
	return func() []string { return regexp.MustCompile(`<\d+>`).FindAllString(r.out[valveConn].String(), -1) }
}

// beginQueuesUnderTraffic is beginQueues while a device publishes once for each trip over the routes and links.
func (f *linkedSites) beginQueuesUnderTraffic(first *rig, c *commander) {
	f.beginQueues(first)
	for range 40 {
		c.publish(1)
		for _, r := range slices.Concat(f.hub.rigs, f.sites) {
			r.sleep(int64(time.Millisecond))
		}
		f.hub.deliver()
		f.carry()
	}
	f.runFor(time.Second)
}

func TestNoMessageBetweenSitesIsLostWhileAQueueBegins(t *testing.T) {
	for servers := range 4 {
		from, to := servers/2, servers%2
		users := usersNamed(t, nil)
		f := newLinkedSites(t, users, 0)
		depot := f.addSite(from, users, event.Uplink{User: "admin"}, func(c *engine.Config) { c.Server = 77 }) // a data directory of its own
		f.withoutQueues()
		shop := f.addSite(to, users, event.Uplink{User: "admin"})
		c, got := f.newCommander(depot, "admin"), f.connectValve(shop, "t")
		f.beginQueuesUnderTraffic(shop, c)

		firsts := got()
		if from != to { // the other server's messages may be doubled
			seen := map[string]bool{}
			firsts = slices.DeleteFunc(firsts, func(m string) (again bool) { again, seen[m] = seen[m], true; return again })
		}
		if !slices.Equal(firsts, c.sent) {
			t.Errorf("from server %d to server %d, the device has got %v", from, to, got())
		}
	}
}

func TestMessagesOfALeafClusterCrossOnceWhileItsQueueBegins(t *testing.T) {
	for i := range 4 {
		server, down := i/2, i%2 == 1
		users := usersNamed(t, nil)
		f := newLinkedSites(t, users, 0)
		// The roles are reversed: the cluster dials the single server.
		single := newRig(t, func(c *engine.Config) {
			c.Auth, c.Linked, c.JetStream.Domain, c.Seed = users, true, "single", 100
		})
		f.withoutQueues()
		f.sites = append(f.sites, single)
		for _, r := range f.hub.rigs {
			w := leafWire{hub: single, site: r, conn: ident.Conn(500 + len(f.wires))}
			f.wires = append(f.wires, w)
			f.open(w, event.Uplink{User: "admin"})
		}

		from, to := f.hub.rigs[server], single
		if down {
			from, to = to, from
		}
		c, got := f.newCommander(from, "admin"), f.connectValve(to, "t")
		f.beginQueuesUnderTraffic(single, c)
		if !slices.Equal(got(), c.sent) {
			t.Errorf("at server %d (downwards: %v), the device has got %v", server, down, got())
		}
	}
}

func TestCommandsCrossOnceThroughAHubServerWithoutJetStream(t *testing.T) {
	const core = 2
	users, uplink := usersNamed(t, nil), event.Uplink{User: "admin", Remote: "hub"}
	f := newLinkedSites(t, users, 0)
	f.hub.add(func(c *engine.Config) { c.Auth, c.Linked, c.JetStream = users, true, engine.JetStream{} })
	for i := range core {
		f.hub.connect(core, i)
	}
	site := f.addSite(0, users, uplink)
	c, got := f.newCommander(f.hub.rigs[0], "admin"), f.connectValve(site, "t")

	// moveTo cuts the link, dials a server of the hub, and publishes a command. It reports whether the site has kept the connection.
	moveTo := func(server int) (kept bool) {
		w := f.wires[0]
		f.cutLink()
		w.hub, w.conn = f.hub.rigs[server], w.conn+100
		f.wires = append(f.wires, w)
		f.open(w, uplink)
		f.runFor(time.Second)
		c.publish(1)
		f.runFor(time.Second)
		return !slices.ContainsFunc(site.orders[w.conn], func(o event.ConnOut) bool { return o.Close })
	}
	for step, move := range []struct {
		server int
		kept   bool
	}{{core, false}, {1, true}, {core, false}, {core, true}, {0, true}} {
		if kept := moveTo(move.server); kept != move.kept {
			t.Errorf("step %d: the site keeps its connection: %v", step, kept)
		}
	}
	// The third command has waited in the hub's queue while the fourth crossed as a copy.
	if want := []string{"<0>", "<1>", "<3>", "<2>", "<4>"}; !slices.Equal(got(), want) {
		t.Errorf("the device has got %v, want %v", got(), want)
	}
}

// newSharingSites returns a hub and a site. At the hub, the link is in the account SITE. The account of the user office imports the
// subject t from there twice, and exports its own t as cmd.t.
func newSharingSites(t *testing.T, ofSite jsapi.AccountLimits) (f *linkedSites, site *rig) {
	hubUsers, err := auth.New(auth.Config{NoAuthUser: "admin", Users: []auth.User{
		{Name: "admin", Password: "p", Account: "SITE"}, {Name: "office", Password: "p", Account: "OFFICE"},
	}})
	if err != nil {
		t.Fatal(err)
	}
	exported := []exports.Export{{Kind: exports.Stream, Subject: "t"}}
	importAs := func(from, to string) exports.Import {
		return exports.Import{Kind: exports.Stream, Account: from, Subject: "t", To: to}
	}
	f = newLinkedSites(t, hubUsers, 0, func(c *engine.Config) {
		unlimited := jsapi.Unlimited()
		c.Accounts = []engine.Account{{Name: "SITE", JetStream: &ofSite}, {Name: "OFFICE", JetStream: &unlimited}}
		c.Shared = []exports.Account{
			{Name: "SITE", Exports: exported, Imports: []exports.Import{importAs("OFFICE", "cmd.t")}},
			{Name: "OFFICE", Exports: exported, Imports: []exports.Import{importAs("SITE", "in.first"), importAs("SITE", "in.second")}},
		}
	})
	return f, f.addSite(0, usersNamed(t, nil), event.Uplink{User: "admin"})
}

func TestAStreamOfAnImportingAccountGetsTheBacklog(t *testing.T) {
	f, site := newSharingSites(t, jsapi.Unlimited())
	hub := f.hub.rigs[0]
	declare := func(verb string, maxMsgs int) {
		f.ask(hub, "office", "$JS.API.STREAM."+verb+".IN", fmt.Sprintf(`{"name":"IN","subjects":["in.*"],"discard":"new","max_msgs":%d}`, maxMsgs))
	}
	expect := func(when string, stored int) {
		t.Helper()
		f.runFor(2 * time.Second)
		if info := f.ask(hub, "office", "$JS.API.STREAM.INFO.IN", ""); !strings.Contains(info, fmt.Sprintf(`"messages":%d,`, stored)) {
			t.Errorf("%s, the stream should have %d messages: %s\n%s", when, stored, info, &f.log)
		}
	}
	declare("CREATE", 9)
	c := f.newCommander(site, "admin")
	c.publish(1)
	c.publish(0)
	expect("with the link up", 4)

	heal := f.cutLink()
	for range 4 {
		c.publish(1)
	}
	f.runFor(time.Second)
	heal(event.Uplink{User: "admin"})
	expect("when it is full", 9)
	if list := f.must(hub, "MQTT.SESSION.LIST", ""); !strings.Contains(list, "$leaf/stream/IN of account OFFICE") {
		t.Errorf("the other messages are not parked: %s", list)
	}
	declare("UPDATE", -1)
	expect("with room", 12)
}

func TestImportedCommandsWaitForASite(t *testing.T) {
	for server := range 2 {
		f, site := newSharingSites(t, jsapi.Unlimited())
		got, c := f.connectValve(site, "cmd/t"), f.newCommander(f.hub.rigs[server], "office")
		watcher := f.login(site, "admin", "cmd.t")
		for _, qos := range []uint8{0, 1, 0, 1, 1, 0} {
			c.publish(qos)
		}
		f.runFor(time.Second)
		if live := strings.Count(site.read(watcher), "MSG cmd.t"); live != len(c.sent) {
			t.Errorf("a NATS subscriber has got %d of %d commands", live, len(c.sent))
		}

		heal := f.cutLink()
		c.publish(1)
		c.publish(1)
		f.runFor(time.Second)
		heal(event.Uplink{User: "admin"})
		if !slices.Equal(got(), c.sent) {
			t.Errorf("from server %d, the device has got %v", server, got())
		}
	}
}

func TestImportedCommandsCrossAWorkingLinkOfAFullAccount(t *testing.T) {
	for server := range 2 {
		limits := jsapi.Unlimited()
		limits.MaxStore = 64 << 10
		f, site := newSharingSites(t, limits)
		hub := f.hub.rigs[0]
		f.must(site, "STREAM.CREATE.CMD", `{"name":"CMD","subjects":["cmd.t"]}`)
		got, c := f.connectValve(site, "cmd/t"), f.newCommander(f.hub.rigs[server], "office")
		f.must(hub, "STREAM.CREATE.FILL", `{"name":"FILL","num_replicas":2}`)
		for size := 32 << 10; size > 0; size /= 2 {
			for !strings.Contains(f.ask(hub, "admin", "FILL", strings.Repeat("x", size)), `"error"`) {
			}
		}

		for _, qos := range []uint8{1, 0, 1} {
			c.publish(qos)
			f.runFor(time.Second)
		}
		c.sent = append(c.sent, "<3>")
		c.rig.sendPacket(commanderConn, mqttwire.Packet{Type: mqttwire.PUBLISH, Retain: true, Topic: []byte("t"), Payload: []byte("<3>")})
		f.runFor(2 * time.Second)
		if !slices.Equal(got(), c.sent) {
			t.Errorf("from server %d, the device has got %v", server, got())
		}
		if info := f.must(site, "STREAM.INFO.CMD", ""); !strings.Contains(info, `"messages":4,`) {
			t.Errorf("from server %d, the site's stream has not got 4 commands: %s", server, info)
		}
		site.sendPacket(valveConn, mqttwire.Packet{Type: mqttwire.SUBSCRIBE, ID: 2, Filters: []mqttwire.Filter{{Topic: []byte("cmd/+")}}})
		if f.runFor(time.Second); !slices.Equal(got(), append(c.sent, "<3>")) {
			t.Errorf("from server %d, the site has not retained the last command: %v", server, got())
		}
		if list := f.must(hub, "MQTT.SESSION.LIST", ""); regexp.MustCompile(`"dropped":[1-9]`).MatchString(list) {
			t.Errorf("commands that have crossed count as drops: %s", list)
		}
	}
}

func TestASlowStreamOfAnImportingAccountDoesNotHoldUpTheLink(t *testing.T) {
	f, site := newSharingSites(t, jsapi.Unlimited())
	hub := f.hub.rigs[0]
	admit := func(verb string, maxMsgs int) {
		f.ask(hub, "office", "$JS.API.STREAM."+verb+".IN", fmt.Sprintf(`{"name":"IN","subjects":["in.*"],"discard":"new","max_msgs":%d}`, maxMsgs))
	}
	admit("CREATE", 1)
	f.must(hub, "STREAM.CREATE.OWN", `{"name":"OWN","subjects":["t"]}`)
	f.connectDevice(site, commanderConn, "admin")

	// The importer takes one message in a second, and falls so far behind that its queue is long.
	const rounds, perRound = 9, 4
	payload := make([]byte, 512<<10)
	for round := range rounds {
		for i := range perRound {
			site.sendPacket(commanderConn, mqttwire.Packet{Type: mqttwire.PUBLISH, ID: uint16(1 + round*perRound + i), QoS: 1, Topic: []byte("t"), Payload: payload})
		}
		admit("UPDATE", 2+round)
		f.runFor(time.Second)
	}
	if info := f.must(hub, "STREAM.INFO.OWN", ""); !strings.Contains(info, fmt.Sprintf(`"messages":%d,`, rounds*perRound)) {
		t.Errorf("the stream of the link's own account should have %d messages: %s", rounds*perRound, info)
	}
}
