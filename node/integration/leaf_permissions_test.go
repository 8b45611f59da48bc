package integration

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"weir/model/rules"
	"weir/node/auth"
	"weir/node/broker/exports"
	"weir/node/engine"
	"weir/node/event"
	"weir/spec/gate"
	"weir/spec/ident"
	"weir/transport/mqttwire"
	"weir/transport/wire"
)

// linkedSites is a hub of two servers in the domain "hub", and sites of one server each. All have the user admin, who needs no login.
type linkedSites struct {
	t     *testing.T
	hub   *cluster
	sites []*rig
	wires []leafWire
	log   strings.Builder
	// disguise, unless nil, keeps some links from beginning their queues.
	disguise *disguise
}

// leafWire joins the two ends of a leaf connection.
type leafWire struct {
	hub, site *rig
	conn      ident.Conn
}

// usersNamed returns admin and some users with permissions, whose password is "p".
func usersNamed(t *testing.T, restricted map[string]auth.PermissionsConfig) *auth.Authenticator {
	t.Helper()
	config := auth.Config{NoAuthUser: "admin", Users: []auth.User{{Name: "admin", Password: "p"}}}
	for name, rules := range restricted {
		permissions, err := auth.NewPermissions(rules)
		if err != nil {
			t.Fatal(err)
		}
		config.Users = append(config.Users, auth.User{Name: name, Password: "p", Permissions: permissions})
	}
	users, err := auth.New(config)
	if err != nil {
		t.Fatal(err)
	}
	return users
}

func newLinkedSites(t *testing.T, users *auth.Authenticator, hold rules.Version, hubOptions ...func(*engine.Config)) *linkedSites {
	f := &linkedSites{t: t}
	f.hub = newClusterOf(t, 2, func(c *engine.Config) {
		c.Auth, c.Linked, c.JetStream.Domain, c.HoldVersion = users, true, "hub", hold
		for _, option := range hubOptions {
			option(c)
		}
	})
	for _, r := range f.hub.rigs {
		r.logged = func(line event.LogLine) { f.log.WriteString(line.Text + "\n") }
	}
	return f
}

// addSite links a new site to a server of the hub.
func (f *linkedSites) addSite(server int, users *auth.Authenticator, uplink event.Uplink, options ...func(*engine.Config)) *rig {
	name := fmt.Sprint("site", len(f.sites))
	site := newRig(f.t, func(c *engine.Config) {
		c.Auth, c.Linked, c.JetStream.Domain, c.ServerName, c.ServerID = users, true, name, name, "N"+name
		c.Seed += uint64(len(f.sites) + 100)
		for _, option := range options {
			option(c)
		}
	}).withClient()
	site.logged = func(line event.LogLine) { f.log.WriteString(line.Text + "\n") }
	w := leafWire{hub: f.hub.rigs[server], site: site, conn: ident.Conn(500 + len(f.sites))}
	f.sites, f.wires = append(f.sites, site), append(f.wires, w)
	f.open(w, uplink)
	return site
}

// open opens a leaf connection, and carries its handshake.
func (f *linkedSites) open(w leafWire, uplink event.Uplink) {
	f.openEnds(w, uplink)
	f.settle()
}

// openEnds opens a leaf connection at both ends.
func (f *linkedSites) openEnds(w leafWire, uplink event.Uplink) {
	uplink.Account, uplink.Password = "$G", "p"
	for r, remote := range map[*rig]*event.Uplink{w.hub: nil, w.site: &uplink} {
		r.parsers[w.conn], r.out[w.conn] = wire.NewLeafParser(wire.Limits{ControlLineBytes: 1 << 16, PayloadBytes: 1 << 20}), &strings.Builder{}
		r.node.Step(event.Input{Kind: event.Opened, Conn: w.conn, Text: "127.0.0.1:5000", ConnType: auth.LeafNode, Uplink: remote})
	}
}

// settle carries bytes over routes and links until none are left.
func (f *linkedSites) settle() {
	for moved := true; moved; {
		f.hub.settle()
		moved = f.carry()
	}
}

// carry carries bytes over each link once in each direction, and reports whether there were any.
func (f *linkedSites) carry() (moved bool) {
	for _, w := range f.wires {
		for _, ends := range [][2]*rig{{w.hub, w.site}, {w.site, w.hub}} {
			for rest := []byte(ends[0].read(w.conn)); len(rest) > 0; moved = true {
				ops, used, err := ends[1].parsers[w.conn].Feed(rest, nil)
				if err != nil {
					f.t.Fatalf("%v in %q", err, rest)
				}
				f.disguise.apply(w, ends[0], ops)
				ends[1].node.Step(event.Input{Kind: event.Ops, Conn: w.conn, Ops: ops})
				ends[1].settle()
				rest = rest[used:]
			}
		}
	}
	return moved
}

func (f *linkedSites) runFor(d time.Duration) {
	for range d / time.Duration(engine.TickNanosDefault) {
		f.hub.run(1)
		for _, site := range f.sites {
			site.sleep(engine.TickNanosDefault)
		}
		f.settle()
	}
}

// login connects a user who subscribes to some patterns.
func (f *linkedSites) login(r *rig, user string, patterns ...string) ident.Conn {
	id := ident.Conn(1000 + len(r.out))
	r.open(id, fmt.Sprintf(`"headers":true,"user":%q,"pass":"p"`, user))
	for sid, pattern := range patterns {
		r.send(id, fmt.Sprintf("SUB %s %d\r\n", pattern, sid))
	}
	f.settle()
	return id
}

// ask makes one request as a user, and returns all that the user is sent.
func (f *linkedSites) ask(r *rig, user, to, body string) string {
	inbox := fmt.Sprintf("_INBOX.%s%d", r.config.ServerName, len(r.out))
	id := f.login(r, user, inbox)
	r.pub(id, to, inbox, body)
	for ticks := 0; ticks == 0 || r.out[id].Len() == 0 && ticks < 60; ticks++ {
		f.runFor(time.Duration(engine.TickNanosDefault))
	}
	return r.read(id)
}

func (f *linkedSites) must(r *rig, call, body string) string {
	f.t.Helper()
	got := f.ask(r, "admin", "$JS.API."+call, body)
	if got == "" || strings.Contains(got, `"error"`) {
		f.t.Fatalf("%s %s: %q", call, body, got)
	}
	return got
}

// holds reports whether a stream has a message with the subject.
func (f *linkedSites) holds(r *rig, stream, subject string) bool {
	return strings.Contains(f.ask(r, "admin", "$JS.API.STREAM.MSG.GET."+stream, fmt.Sprintf(`{"last_by_subj":%q}`, subject)), `"message"`)
}

func (f *linkedSites) fillOrders() {
	f.must(f.hub.rigs[0], "STREAM.CREATE.ORDERS", `{"name":"ORDERS","subjects":["orders.*"],"allow_direct":true}`)
	for _, kind := range []string{"open", "secret", "private"} {
		f.ask(f.hub.rigs[0], "admin", "orders."+kind, "<"+kind+">")
	}
}

func denying(subjects ...string) auth.PermissionsConfig {
	return auth.PermissionsConfig{Subscribe: auth.Rules{Deny: subjects}}
}

func TestARequestIsHeldToTheRulesOfEachUserOnItsWay(t *testing.T) {
	gate.Only(t, "runs a hub and its sites for each kind of link")

	all := []string{"open", "secret", "private"}
	// allowing adds the subjects of responses and deliveries.
	allowing := func(subjects ...string) auth.PermissionsConfig {
		return auth.PermissionsConfig{Subscribe: auth.Rules{Allow: append(subjects, "_INBOX.>", "$JS.>", "$JSC.R.>")}}
	}
	for _, c := range []struct {
		name   string
		link   auth.PermissionsConfig
		uplink event.Uplink
		// readable is what an unrestricted user reads through the link. The site's clerk is also denied orders.private.
		readable []string
		logs     string
	}{
		{name: "a deny rule", link: denying("orders.secret"), readable: []string{"open", "private"}, logs: "orders.secret"},
		{
			name: "an allow list", link: allowing("orders.open", "orders.private"),
			readable: []string{"open", "private"}, logs: "orders.*",
		},
		{name: "a rule for another stream", link: denying("payroll.>"), readable: all},
		{name: "a list with the whole stream", link: allowing("orders.>"), readable: all},
		{name: "a list without any stream", link: allowing(), readable: all},
		{name: "a rule for queue groups", link: denying("> _weir_.>"), readable: all},
		{name: "a publish rule", link: auth.PermissionsConfig{Publish: auth.Rules{Deny: []string{"orders.>"}}}, readable: all},
		{name: "deny_imports and deny_exports", uplink: event.Uplink{DenyImports: []string{"orders.>"}, DenyExports: []string{"orders.>"}}, readable: all},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newLinkedSites(t, usersNamed(t, map[string]auth.PermissionsConfig{"link": c.link}), 0)
			f.fillOrders()
			c.uplink.User = "link"

			// One of the servers leads the stream, and the other forwards.
			for server := range f.hub.rigs {
				site := f.addSite(server, usersNamed(t, map[string]auth.PermissionsConfig{"clerk": denying("orders.private")}), c.uplink)
				for _, kind := range all {
					for _, user := range []string{"admin", "clerk"} {
						got := f.ask(site, user, "$JS.hub.API.DIRECT.GET.ORDERS.orders."+kind, "")
						want := slices.Contains(c.readable, kind) && (user == "admin" || kind != "private")
						if strings.Contains(got, "<"+kind+">") != want || strings.Contains(got, "Permissions Violation") == want {
							t.Errorf("through server %d, %s asks for orders.%s and gets %q", server, user, kind, got)
						}
					}
				}

				f.must(site, "STREAM.CREATE.WHOLE", `{"name":"WHOLE","mirror":{"name":"ORDERS","external":{"api":"$JS.hub.API"}}}`)
				f.must(site, "STREAM.CREATE.PART", `{"name":"PART","mirror":{"name":"ORDERS","filter_subject":"orders.open","external":{"api":"$JS.hub.API"}}}`)
				f.runFor(3 * time.Second)
				if got, want := f.holds(site, "WHOLE", "orders.secret"), len(c.readable) == len(all); got != want {
					t.Errorf("through server %d, the whole stream is copied: %t, want %t", server, got, want)
				}
				if !f.holds(site, "PART", "orders.open") {
					t.Errorf("through server %d, an allowed subject is not copied", server)
				}
			}
			if !strings.Contains(f.log.String(), c.logs) {
				t.Errorf("the log lacks %q:\n%s", c.logs, &f.log)
			}
		})
	}
}

// A wildcard over all inboxes is withheld from a link that is denied data. The wildcard through which its own imports are answered is not.
func TestALinkWithADenyRuleGetsTheResponsesToItsImports(t *testing.T) {
	r := newRig(t, func(c *engine.Config) { c.Linked, c.Auth = true, usersWith(t, denying("orders.secret")) }).withClient()
	for conn, c := range []struct {
		pattern string
		passes  bool
	}{{"_R_.site.>", true}, {"_R_.>", false}, {"_R_.*.*", false}, {">", false}} {
		link := ident.Conn(10 + conn)
		r.openLeaf(link, `"user":"clerk","pass":"p"`)
		r.send(link, "LS+ "+c.pattern+"\r\n")
		r.pub(1, "_R_.site.1", "", "response")
		if got := strings.Contains(r.read(link), "response"); got != c.passes {
			t.Errorf("with %s, the response passes: %t", c.pattern, got)
		}
	}
}

var (
	natsRequest = regexp.MustCompile(`MSG echo\.\d+ \d+ (\S+) (?:\d+ )?\d+\r\n`)
	mqttRequest = regexp.MustCompile(`Nmqtt-Response: ?(\S+)\r\n`)
)

// echoingSites has an unrestricted service on each server, which answers to the reply subject and the response topic of echo.N.
type echoingSites struct {
	*linkedSites
	servers  []*rig
	services []ident.Conn
}

func newEchoingSites(t *testing.T, uplink event.Uplink, hubOptions ...func(*engine.Config)) *echoingSites {
	users := usersNamed(t, map[string]auth.PermissionsConfig{"till": {Publish: auth.Rules{Allow: []string{"echo.*", "refunds.allowed.>"}}}})
	f := &echoingSites{linkedSites: newLinkedSites(t, users, 0, hubOptions...)}
	uplink.User = "admin"
	f.servers = append(slices.Clone(f.hub.rigs), f.addSite(0, users, uplink), f.addSite(0, users, uplink))
	for i, r := range f.servers {
		f.services = append(f.services, f.login(r, "admin", fmt.Sprint("echo.", i)))
		f.login(r, "admin", ">", "replies.>") // a listener is no stream
	}
	return f
}

// answer lets the services answer what they have been asked.
func (f *echoingSites) answer() {
	f.runFor(time.Duration(engine.TickNanosDefault))
	for i, r := range f.servers {
		asked := r.read(f.services[i])
		if strings.Contains(asked, "Weir-") {
			f.t.Errorf("a service sees a field of the servers: %q", asked)
		}
		for _, match := range append(natsRequest.FindAllStringSubmatch(asked, -1), mqttRequest.FindAllStringSubmatch(asked, -1)...) {
			r.pub(f.services[i], match[1], "", "<response>")
		}
	}
	f.settle()
}

// namingsOfReplies are the ways in which the user till names a subject for the response to a request.
var namingsOfReplies = []func(f *echoingSites, r *rig, to, reply string){
	func(f *echoingSites, r *rig, to, reply string) { r.pub(f.login(r, "till"), to, reply, "") },
	func(f *echoingSites, r *rig, to, reply string) {
		hdr := "NATS/1.0\r\nNmqtt-Response: " + reply + "\r\n\r\n"
		r.send(f.login(r, "till"), fmt.Sprintf("HPUB %s %d %d\r\n%s\r\n", to, len(hdr), len(hdr), hdr))
	},
	func(f *echoingSites, r *rig, to, reply string) {
		conn := ident.Conn(1000 + len(r.out))
		r.out[conn] = &strings.Builder{}
		login := &mqttwire.Connect{Version: mqttwire.V5, ClientID: fmt.Append(nil, conn), Username: []byte("till"), Password: []byte("p")}
		r.node.Step(event.Input{Kind: event.Opened, Conn: conn, Text: "127.0.0.1:5000", ConnType: auth.MQTT})
		r.node.Step(event.Input{Kind: event.Packets, Conn: conn, Packets: []mqttwire.Packet{{Type: mqttwire.CONNECT, Connect: login}}})
		for ticks := 0; r.out[conn].Len() == 0 && ticks < 100; ticks++ {
			f.runFor(time.Duration(engine.TickNanosDefault))
		}

		topic := func(subject string) []byte { return []byte(strings.ReplaceAll(subject, ".", "/")) }
		publish := mqttwire.Packet{Type: mqttwire.PUBLISH, QoS: 1, ID: 1, Topic: topic(to)}
		publish.Properties = publish.Properties.Append(mqttwire.Property{ID: mqttwire.ResponseTopic, Value: topic(reply)})
		r.node.Step(event.Input{Kind: event.Packets, Conn: conn, Packets: []mqttwire.Packet{publish}})
		r.settle()
	},
}

func TestAResponseIsNotStoredWhereItsRequesterMayNotPublish(t *testing.T) {
	gate.Only(t, "tries each placement of a requester, a service and a stream")

	refunds := []string{"refunds.>"}
	for name, uplink := range map[string]event.Uplink{
		"plain links": {}, "deny lists": {DenyImports: refunds, DenyExports: refunds}, "isolated sites": {RequestIsolation: true},
	} {
		for _, storing := range []int{0, 2} {
			t.Run(fmt.Sprintf("%s, stream on server %d", name, storing), func(t *testing.T) {
				f := newEchoingSites(t, uplink)
				f.must(f.servers[storing], "STREAM.CREATE.REFUNDS", `{"name":"REFUNDS","subjects":["refunds.>"]}`)
				for from, r := range f.servers {
					for service := range f.servers {
						for way, request := range namingsOfReplies {
							for _, kind := range []string{"allowed", "forged"} {
								request(f, r, fmt.Sprint("echo.", service), fmt.Sprintf("refunds.%s.%d.%d.%d", kind, from, service, way))
								f.answer()
							}
						}
					}
				}

				stored := f.must(f.servers[storing], "STREAM.INFO.REFUNDS", `{"subjects_filter":">"}`)
				if forged := regexp.MustCompile(`refunds\.forged[.\d]+`).FindAllString(stored, -1); len(forged) > 0 {
					t.Errorf("the stream has %v, which end in the servers of the requester and the service, and the way", forged)
				}
				// What a link keeps apart is not stored either. A service beside the stream is always reached from the hub.
				want := len(f.servers) * len(f.servers) * len(namingsOfReplies)
				if name != "plain links" {
					want = len(f.hub.rigs) * len(namingsOfReplies)
				}
				if got := strings.Count(stored, "refunds.allowed."); got < want {
					t.Errorf("the stream has %d allowed responses, want %d: %s", got, want, stored)
				}
				if !strings.Contains(f.log.String(), "on the other side of a leaf connection") {
					t.Errorf("the log does not name the rule:\n%s", &f.log)
				}
			})
		}
	}
}

func TestAResponseIsNotStoredThroughAMappingOfTheHub(t *testing.T) {
	mappings := func(c *engine.Config) {
		c.Shared = []exports.Account{{Name: "$G", Mappings: []exports.Mapping{
			{Subject: "till.*.>", Destinations: []exports.Destination{{Subject: "books.{{wildcard(1)}}.>", Weight: 100}}},
			{Subject: "books.refunds.sampled.>", Destinations: []exports.Destination{{Subject: "samples.>", Weight: 1}}},
		}}}
	}
	for _, storing := range []int{0, 2} {
		t.Run(fmt.Sprint("stream on server ", storing), func(t *testing.T) {
			f := newEchoingSites(t, event.Uplink{}, mappings)
			f.must(f.servers[storing], "STREAM.CREATE.REFUNDS", `{"name":"REFUNDS","subjects":["books.refunds.>"]}`)
			for from, r := range f.servers {
				for service := range f.servers {
					for _, prefix := range []string{"till.refunds", "books.refunds.sampled"} {
						namingsOfReplies[0](f, r, fmt.Sprint("echo.", service), fmt.Sprintf("%s.forged.%d.%d", prefix, from, service))
						f.answer()
					}
				}
			}
			stored := f.must(f.servers[storing], "STREAM.INFO.REFUNDS", `{"subjects_filter":">"}`)
			if forged := regexp.MustCompile(`books[.\w]+forged[.\d]+`).FindAllString(stored, -1); len(forged) > 0 {
				t.Errorf("the stream has %v, which end in the servers of the requester and the service", forged)
			}

			// The same mapping takes this subject to no stream.
			site := f.servers[3]
			till := f.login(site, "till", "till.replies.1")
			site.pub(till, "echo.3", "till.replies.1", "")
			f.answer()
			if got := site.read(till); !strings.Contains(got, "<response>") {
				t.Errorf("the requester gets %q", got)
			}
		})
	}
}

func TestASiteAnswersOnSubjectsThatCannotReachTheStreamOfItsHub(t *testing.T) {
	replies := []string{"devices.*.reply"}
	users := usersNamed(t, map[string]auth.PermissionsConfig{
		"till": {Publish: auth.Rules{Allow: []string{"echo"}}},
		"link": {Publish: auth.Rules{Deny: replies}},
	})
	f := newLinkedSites(t, users, 0)
	f.must(f.hub.rigs[0], "STREAM.CREATE.DEVICES", `{"name":"DEVICES","subjects":["devices.>"]}`)
	for _, uplink := range []event.Uplink{{User: "admin", DenyExports: replies}, {User: "link"}} {
		site := f.addSite(0, users, uplink)
		service := f.login(site, "admin", "echo")
		for reply, passes := range map[string]bool{"devices.1.reply": true, "devices.1.state": false} {
			site.pub(f.login(site, "till", reply), "echo", reply, "")
			if got := site.read(service); strings.Contains(got, reply) != passes {
				t.Errorf("with the link's user %s and the reply subject %s, the service gets %q", uplink.User, reply, got)
			}
		}
	}
}

func TestAnnouncedStreamsDoNotUseUpTheSubscriptionsOfALink(t *testing.T) {
	const limit = 20
	r := newRig(t, func(c *engine.Config) { c.Linked, c.Limits.Subscriptions = true, limit }).withClient()
	const link = 7
	r.openLeaf(link, `"weir_guards":true`)
	refused := func(line string) bool {
		r.send(link, line+"\r\n")
		return strings.Contains(r.read(link), "maximum subscriptions exceeded")
	}

	for i := range limit {
		if refused(fmt.Sprint("LS+ $STORED.orders.", i)) || refused(fmt.Sprint("LS+ orders.", i)) {
			t.Fatalf("stream %d of %d is refused", i+1, limit)
		}
	}
	if !refused("LS+ $STORED.more") || !refused("LS+ more") {
		t.Error("the link exceeds its limit")
	}
	if refused("LS- $STORED.orders.0") || !refused("LS+ more") || refused("LS+ $STORED.more") {
		t.Error("the end of an announcement does not make room for exactly another announcement")
	}
}

func TestRequestsWithAnInboxAreAnsweredThroughAnyServer(t *testing.T) {
	f := newEchoingSites(t, event.Uplink{})
	f.must(f.servers[0], "STREAM.CREATE.REFUNDS", `{"name":"REFUNDS","subjects":["refunds.>"]}`)
	f.must(f.servers[2], "STREAM.CREATE.GONE", `{"name":"GONE","subjects":["replies.>"]}`)
	f.must(f.servers[2], "STREAM.DELETE.GONE", "")
	for _, r := range f.servers {
		f.login(r, "admin", "$STORED.replies.>") // a client cannot pass for a stream
	}

	for from, r := range f.servers {
		for service := range f.servers {
			for _, prefix := range []string{"_INBOX", "replies"} {
				inbox := fmt.Sprintf("%s.%d.%d", prefix, from, service)
				till := f.login(r, "till", inbox)
				r.pub(till, fmt.Sprint("echo.", service), inbox, "")
				f.answer()
				if got := r.read(till); !strings.Contains(got, "<response>") {
					t.Errorf("with the inbox %s, the requester gets %q", inbox, got)
				}
			}
		}
	}
}

func TestALinkAnnouncesOnlyTheStreamsThatItCanBeSentMessagesFor(t *testing.T) {
	users := usersNamed(t, map[string]auth.PermissionsConfig{
		"till": {Publish: auth.Rules{Allow: []string{"echo"}}},
		"link": {Subscribe: auth.Rules{Allow: []string{"commands.a.>", "_INBOX.>"}}},
	})
	f := newLinkedSites(t, users, 0)
	hub := f.hub.rigs[1]
	site := f.addSite(0, users, event.Uplink{User: "link"})
	f.must(site, "STREAM.CREATE.COMMANDS", `{"name":"COMMANDS","subjects":["*.a.>"],"no_ack":true}`)
	f.must(site, "STREAM.UPDATE.COMMANDS", `{"name":"COMMANDS","subjects":["commands.>"]}`) // both patterns have the same allowed part

	// Further links claim more than they may subscribe to, or have not agreed on announcements.
	f.hub.rigs[0].openLeaf(7, `"user":"link","pass":"p","weir_guards":true`)
	f.hub.rigs[0].openLeaf(8, `"user":"admin","pass":"p"`)
	for _, link := range []ident.Conn{7, 8} {
		f.hub.rigs[0].send(link, "LS+ $STORED.>\r\n")
	}
	if got := f.hub.rigs[0].read(8); strings.Contains(got, "$STORED") || strings.Contains(got, "weir_guards") {
		t.Errorf("another kind of server is sent %q", got)
	}

	for reply, refused := range map[string]bool{"commands.a.open": true, "commands.b.open": false, "replies.1": false} {
		till := f.login(hub, "till")
		hub.pub(till, "echo", reply, "")
		if got := hub.read(till); strings.Contains(got, "Permissions Violation") != refused {
			t.Errorf("with the reply subject %s, the requester gets %q", reply, got)
		}
	}

	f.must(site, "STREAM.DELETE.COMMANDS", "")
	till := f.login(hub, "till")
	hub.pub(till, "echo", "commands.a.open", "")
	if got := hub.read(till); got != "" {
		t.Errorf("without the stream, the requester gets %q", got)
	}
}

// asLink translates what a client would send into what a leaf node sends to a hub in the domain "hub".
var asLink = strings.NewReplacer("HPUB $JS.API.", "HMSG $JS.hub.API.", "PUB $JS.API.", "LMSG $JS.hub.API.", "PUB ", "LMSG ")

var clientSubscription = regexp.MustCompile(`SUB (\S+) \S+\r\n`)

// send is rig.send, but lets a clerk that is a leaf node speak its protocol.
func (r *reading) send(id ident.Conn, text string) {
	if id == clerkConn && r.overLink {
		text = clientSubscription.ReplaceAllString(asLink.Replace(text), "LS+ $1\r\n")
	}
	r.rig.send(id, text)
}

func (r *reading) pub(id ident.Conn, to, reply, body string) {
	r.send(id, fmt.Sprintf("PUB %s %s %d\r\n%s\r\n", to, reply, len(body), body))
}
