package integration

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/node/auth"
	"weir/node/broker/exports"
	"weir/node/engine"
	"weir/node/event"
	"weir/spec/ident"
)

// tenants is a cluster in which GUEST imports the API of OWNER, and OWNER imports that of THIRD. The clients are on the first server, and
// a leaf node of OWNER is on the last.
type tenants struct {
	*cluster
	first, last *rig
	log         strings.Builder
}

// The connections of tenants. A device may not use the API of OWNER, and a visitor may use nothing else.
const (
	ownerConn ident.Conn = iota + 1
	deviceConn
	guestConn
	visitorConn
	ownerLink
)

func newTenants(t *testing.T, servers int) *tenants {
	mayPublish := func(rules auth.Rules) *auth.Permissions {
		p, err := auth.NewPermissions(auth.PermissionsConfig{Publish: rules})
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	users, err := auth.New(auth.Config{Users: []auth.User{
		{Name: "owner", Account: "OWNER"},
		{Name: "device", Account: "OWNER", Permissions: mayPublish(auth.Rules{Deny: []string{"$JS.>", "third.>"}})},
		{Name: "guest", Account: "GUEST"},
		{Name: "visitor", Account: "GUEST", Permissions: mayPublish(auth.Rules{Allow: []string{"owner.API.>", "in.dead"}})},
	}})
	if err != nil {
		t.Fatal(err)
	}

	api := exports.Export{Kind: exports.Service, Subject: "$JS.API.>"}
	shared := []exports.Account{
		{Name: "THIRD", Exports: []exports.Export{api}},
		{
			Name: "OWNER",
			Exports: []exports.Export{
				api, {Kind: exports.Service, Subject: "s.open"}, {Kind: exports.Service, Subject: "in.*"},
				{Kind: exports.Stream, Subject: "$SYS.REQ.USER.AUTH"},
			},
			Imports: []exports.Import{
				{Kind: exports.Stream, Account: "GUEST", Subject: "news"},
				{Kind: exports.Stream, Account: "GUEST", Subject: "s.exported"},
				{Kind: exports.Service, Account: "THIRD", Subject: "$JS.API.>", To: "third.API.>"},
				{Kind: exports.Service, Account: "GUEST", Subject: "logins", To: "$SYS.REQ.USER.AUTH"},
			},
			Mappings: []exports.Mapping{
				{Subject: "purge.*", Destinations: []exports.Destination{{Subject: "$JS.API.STREAM.PURGE.$1", Weight: 100}}},
				{Subject: "in.*", Destinations: []exports.Destination{
					{Subject: "s.mapped.$1", Weight: 50}, {Subject: "s.part.{{partition(1,1)}}.$1", Weight: 50}, {Subject: "s.unused.$1"},
				}},
				{Subject: "in.special", Destinations: []exports.Destination{{Subject: "s.special", Weight: 100}}},
			},
		},
		{
			Name: "GUEST",
			Exports: []exports.Export{
				{Kind: exports.Stream, Subject: "news"}, {Kind: exports.Stream, Subject: "s.exported"}, {Kind: exports.Service, Subject: "logins"},
			},
			Imports: []exports.Import{
				{Kind: exports.Service, Account: "OWNER", Subject: "$JS.API.>", To: "owner.API.>"},
				{Kind: exports.Service, Account: "OWNER", Subject: "s.open", To: "owner.open"},
				{Kind: exports.Service, Account: "OWNER", Subject: "in.*"},
				{Kind: exports.Stream, Account: "OWNER", Subject: "$SYS.REQ.USER.AUTH"},
			},
		},
	}
	c := &tenants{cluster: newClusterOf(t, servers, func(config *engine.Config) {
		unlimited := jsapi.Unlimited()
		config.Accounts = []engine.Account{{Name: "OWNER", JetStream: &unlimited}, {Name: "GUEST"}, {Name: "THIRD", JetStream: &unlimited}}
		config.Linked, config.Auth, config.Shared = true, users, shared
	})}
	for _, r := range c.rigs {
		r.logged = func(line event.LogLine) { fmt.Fprintln(&c.log, line.Text) }
	}

	c.first, c.last = c.rigs[0], c.rigs[servers-1]
	for i, user := range []string{"owner", "device", "guest", "visitor"} {
		id := ownerConn + ident.Conn(i)
		c.first.open(id, `"headers":true,"user":"`+user+`"`)
		c.first.send(id, fmt.Sprintf("SUB _INBOX.%d inbox\r\n", id))
	}
	c.last.openLeaf(ownerLink, `"headers":true,"cluster":"far","user":"owner"`)
	return c
}

// ask returns the response to a request.
func (c *tenants) ask(from ident.Conn, to, body string) string {
	c.t.Helper()
	c.first.read(from)
	c.first.pub(from, to, fmt.Sprintf("_INBOX.%d", from), body)
	c.runUntil(to+" is answered", func() bool { return strings.Contains(c.first.out[from].String(), " inbox ") })
	return c.first.read(from)
}

// must is ask for a request that has to succeed.
func (c *tenants) must(from ident.Conn, to, body string) string {
	c.t.Helper()
	got := c.ask(from, to, body)
	if strings.Contains(got, `"error"`) {
		c.t.Fatalf("%s: %s", to, got)
	}
	return got
}

func (c *tenants) expectLog(text string) {
	c.t.Helper()
	if !strings.Contains(c.log.String(), text) {
		c.t.Errorf("the log lacks %q:\n%s", text, &c.log)
	}
}

func (c *tenants) publishWithHeader(from ident.Conn, to, hdr, body string) {
	c.first.send(from, fmt.Sprintf("HPUB %s %d %d\r\n%s%s\r\n", to, len(hdr), len(hdr)+len(body), hdr, body))
	c.settle()
}

func TestNoResponderIsGivenARequestAsReplySubject(t *testing.T) {
	c := newTenants(t, 1)
	c.first.send(ownerConn, "SUB news 1\r\n")
	requesters := map[string]func(reply string){
		"device":    func(reply string) { c.first.pub(deviceConn, "news", reply, "") },
		"exporter":  func(reply string) { c.first.pub(guestConn, "news", reply, "") },
		"leaf node": func(reply string) { c.last.send(ownerLink, "LMSG news "+reply+" 0\r\n\r\n") },
	}
	for reply, shown := range map[string]bool{
		"$JS.API.STREAM.PURGE.S": false, "$JS.far.API.STREAM.PURGE.S": false, "$SYS.REQ.SERVER.N.KICK": false,
		"third.API.STREAM.PURGE.S": false, "purge.S": false,
		"_INBOX.x": true, "replies.x": true, "$JS.M.x": true,
	} {
		for who, request := range requesters {
			request(reply)
			if got := c.first.read(ownerConn); strings.Contains(got, reply) != shown {
				t.Errorf("%s names %s, and the responder gets %q", who, reply, got)
			}
		}
	}
	c.expectLog("must not lead to a request")

	// A key is no request, so whoever may write it may name it. Here that is only the user of the leaf node.
	const key = "$JS.far.API.$KV.b.k"
	for who, request := range requesters {
		request(key)
		if got := c.first.read(ownerConn); strings.Contains(got, key) != (who == "leaf node") {
			t.Errorf("%s names %s, and the responder gets %q", who, key, got)
		}
	}
	c.expectLog("must not lead into a stream")
}

func TestNoDestinationIsExecutedBeyondALink(t *testing.T) {
	for _, servers := range []int{1, 3} {
		c := newTenants(t, servers)
		for i, d := range []struct {
			subject string
			crosses bool
		}{
			{subject: "$JS.far.API.STREAM.DELETE.S"},
			{subject: "$JS.ACK.FAR.c.1.1.1.1.0"},
			{subject: "$JS.far.API.$KV.b.k", crosses: true},
			{subject: "far.archive.in", crosses: true},
		} {
			expect := func(way string, crosses bool) {
				c.run(10)
				if got := c.last.read(ownerLink); strings.Contains(got, "MSG "+d.subject) != crosses {
					t.Errorf("%d servers, %s to %s: the leaf node gets %q", servers, way, d.subject, got)
				}
			}
			name := fmt.Sprint("S", i)
			c.last.send(ownerLink, "LS+ "+d.subject+"\r\n")
			config := fmt.Sprintf(`{"name":%q,"republish":{"src":%[1]q,"dest":%q}}`, name, d.subject)
			c.must(ownerConn, "$JS.API.STREAM.CREATE."+name, config)
			c.must(ownerConn, name, "")
			expect("the owner's republish", true)

			for _, call := range [][2]string{{"CREATE.", config}, {"UPDATE.", "{}" + config}, {"RESTORE.", `{"config":` + config + "}"}} {
				if got := c.ask(guestConn, "owner.API.STREAM."+call[0]+name, call[1]); strings.Contains(got, `"code":403`) == d.crosses {
					t.Errorf("%d servers, the importer's %s: %s", servers, call, got)
				}
			}

			// Here the publisher completes the destination.
			first, rest, _ := strings.Cut(d.subject, ".")
			config = fmt.Sprintf(`{"name":%q,"subjects":["%[1]s.*"],"republish":{"src":"%[1]s.*","dest":"$1.%s"}}`, name, rest)
			c.must(guestConn, "owner.API.STREAM.UPDATE."+name, config)
			c.must(ownerConn, name+"."+first, "")
			expect("the importer's republish", d.crosses)

			c.must(guestConn, "owner.API.CONSUMER.CREATE."+name, fmt.Sprintf(`{"stream_name":%q,"config":{"deliver_subject":%q}}`, name, d.subject))
			expect("a consumer", d.crosses)

			// The chunks of a snapshot are no acks.
			if !jsapi.IsAck([]byte(d.subject)) {
				c.must(guestConn, "owner.API.STREAM.SNAPSHOT."+name, fmt.Sprintf(`{"deliver_subject":%q}`, d.subject))
				expect("a snapshot", d.crosses)
			}

			c.first.pub(ownerConn, d.subject, "", "")
			expect("the owner's own publish", true)
		}
		c.expectLog("choose another destination")
	}
}

func TestNoReaderGetsAForgedHeartbeat(t *testing.T) {
	const target = "$JS.API.STREAM.DELETE.S"
	for _, field := range []string{
		"Nats-Consumer-Stalled: " + target,
		"nats-consumer-stalled :" + target,
		"Other: x\nNats-Consumer-Stalled: " + target,
		"Nats-Consumer-Stalled: $JS.FC.S.c.x\r\nNats-Consumer-Stalled: " + target,
	} {
		c := newTenants(t, 1)
		expectHarmless := func(way, got string) {
			if strings.Contains(got, target) || !strings.Contains(got, "Own: field") {
				t.Errorf("%q, %s: the reader gets %q", field, way, got)
			}
		}
		hdr := "NATS/1.0\r\nStatus: 100\r\n" + field + "\r\nOwn: field\r\n\r\n"
		c.must(ownerConn, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["s.>"],"allow_direct":true}`)
		c.must(ownerConn, "$JS.API.CONSUMER.CREATE.S.c", `{"stream_name":"S","config":{"ack_policy":"explicit"}}`)
		for _, body := range []string{"", "body"} {
			c.publishWithHeader(deviceConn, "s.x", hdr, body)
			expectHarmless("a pull", c.must(ownerConn, "$JS.API.CONSUMER.MSG.NEXT.S.c", "1"))
		}
		expectHarmless("a direct get", c.must(ownerConn, "$JS.API.DIRECT.GET.S", `{"seq":1}`))
		if got := c.must(ownerConn, "$JS.API.STREAM.MSG.GET.S", `{"seq":1}`); !strings.Contains(got, base64.StdEncoding.EncodeToString([]byte(hdr))) {
			t.Errorf("%q: the stored header has changed: %s", field, got)
		}

		c.first.send(ownerConn, "SUB news 1\r\n")
		c.last.send(ownerLink, "LS+ news\r\n")
		c.publishWithHeader(guestConn, "news", hdr, "")
		expectHarmless("an import", c.first.read(ownerConn))
		expectHarmless("a link", c.last.read(ownerLink))
		c.publishWithHeader(guestConn, "news", strings.Replace(hdr, "NATS/1.0", "NATS/1.0 100", 1), "body")
		expectHarmless("a status with a body", c.first.read(ownerConn))
		c.expectLog("Nats-Consumer-Stalled")
	}
}

func TestRealHeartbeatsCrossLinks(t *testing.T) {
	const heartbeat = "NATS/1.0 100 Idle Heartbeat\r\nNats-Consumer-Stalled: $JS.FC.API.c.x\r\n\r\n"
	c := newTenants(t, 1)
	c.first.send(ownerConn, "SUB watch 1\r\n")
	c.last.send(ownerLink, fmt.Sprintf("HMSG watch %d %[1]d\r\n%s\r\n", len(heartbeat), heartbeat))
	if got := c.first.read(ownerConn); !strings.Contains(got, heartbeat) {
		t.Errorf("the reader gets %q", got)
	}
}

func TestImportersNameOnlyDeadLetterSubjectsThatTheyCanPublishTo(t *testing.T) {
	for _, servers := range []int{1, 3} {
		c := newTenants(t, servers)
		c.must(ownerConn, "$JS.API.STREAM.CREATE.S", fmt.Sprintf(`{"name":"S","subjects":["s.>"],"num_replicas":%d}`, servers))
		for _, step := range []struct {
			from         ident.Conn
			consumer, to string
			refused      bool
		}{
			{from: guestConn, consumer: "new", to: "s.closed", refused: true},
			{from: visitorConn, consumer: "new", to: "s.open", refused: true},
			{from: visitorConn, consumer: "new", to: "s.exported", refused: true},
			{from: visitorConn, consumer: "new", to: "s.mapped.x", refused: true},
			{from: guestConn, consumer: "new", to: "s.part.admin.x", refused: true},
			{from: guestConn, consumer: "new", to: "s.unused.x", refused: true},
			{from: guestConn, consumer: "new", to: "s.mapped.special", refused: true},
			{from: visitorConn, consumer: "new", to: "s.mapped.dead"},
			{from: guestConn, consumer: "new", to: "s.part.0.x"},
			{from: guestConn, consumer: "new", to: "s.open"},
			{from: guestConn, consumer: "new", to: "s.mapped.x"},
			{from: guestConn, consumer: "new", to: "s.exported"},
			{from: guestConn, consumer: "new", to: "s.closed", refused: true},
			{from: ownerConn, consumer: "existing", to: "s.closed"},
			{from: visitorConn, consumer: "existing", to: "s.closed"},
		} {
			api := "owner.API."
			if step.from == ownerConn {
				api = "$JS.API."
			}
			body := fmt.Sprintf(`{"stream_name":"S","config":{"durable_name":%q,"ack_policy":"explicit","filter_subject":"s.jobs",`+
				`"metadata":{"weir.dead_letter_subject":%q}}}`, step.consumer, step.to)
			for _, call := range []string{"CONSUMER.CREATE.S.", "CONSUMER.DURABLE.CREATE.S."} {
				got := c.ask(step.from, api+call+step.consumer, body)
				if strings.Contains(got, `"code":403`) != step.refused || strings.Contains(got, `"created"`) == step.refused {
					t.Errorf("%d servers, %+v: %s", servers, step, got)
				}
			}
			if step.consumer == "new" { // the retry of a dead letter writes under a subject too
				retry := jsapi.RetryRequest{Letters: []jsapi.DeadLetterRef{{Subject: []byte(step.to)}}}
				got := c.ask(step.from, api+"STREAM.MSG.DELETE.S", string(jsapi.AppendJSON(nil, retry)))
				if strings.Contains(got, "publish the messages instead") != step.refused || strings.Contains(got, "weir_refusals") == step.refused {
					t.Errorf("%d servers, retry %+v: %s", servers, step, got)
				}
			}
			if servers > 1 {
				c.must(ownerConn, "$JS.API.STREAM.LEADER.STEPDOWN.S", "") // so that some requests are forwarded
			}
		}
		c.expectLog("import that subject")
	}
}

func TestOnlyEncryptedLoginsAreStoredOrExported(t *testing.T) {
	c := newTenants(t, 1)
	c.must(ownerConn, "$JS.API.STREAM.CREATE.AUDIT", `{"name":"AUDIT","subjects":["$SYS.REQ.USER.AUTH","$SYS._INBOX.>"],"no_ack":true}`)
	c.first.send(ownerConn, "SUB $SYS.REQ.USER.AUTH 1\r\n")
	c.first.send(guestConn, "SUB $SYS.REQ.USER.AUTH 1\r\nSUB logins 2\r\n")

	for _, login := range []struct {
		header, body     string
		stored, exported int
	}{
		{body: "eyJ.plain"},
		{header: "NATS/1.0\r\nNats-Server-Xkey: X\r\n\r\n", body: "xkv1.sealed", stored: 2, exported: 2},
	} {
		const reply = event.Replies + "N.1"
		request := event.Request{Account: "OWNER", Subject: auth.CalloutSubject, Reply: reply, Header: []byte(login.header), Body: []byte(login.body)}
		c.first.node.Step(event.Input{Kind: event.Ask, Request: &request})
		if got := c.first.read(ownerConn); !strings.Contains(got, login.body) {
			t.Errorf("%s: the service gets %q", login.body, got)
		}
		if got := c.first.read(guestConn); strings.Count(got, login.body) != login.exported {
			t.Errorf("%s: the other account gets %q", login.body, got)
		}

		c.first.pub(ownerConn, reply, "", login.body)
		if got := c.must(ownerConn, "$JS.API.STREAM.INFO.AUDIT", ""); !strings.Contains(got, fmt.Sprintf(`"messages":%d,`, login.stored)) {
			t.Errorf("%s: want %d messages: %s", login.body, login.stored, got)
		}
	}
	c.expectLog("set xkey")
}
