package embedded

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nkeys"

	"weir/node/auth"
	"weir/transport/mqttwire"
)

const sharedBucket = `
server_name: hub, jetstream { store_dir: "@DIR@", domain: hub }, mqtt { listen: "127.0.0.1:-1" }, leafnodes { listen: "127.0.0.1:-1" }
accounts {
	OTHER { jetstream: true, users: [{user: other, password: x}], exports: [{service: "$JS.>"}, {service: echo}, {stream: news}] }
	APP {
		jetstream: true
		mappings { "mapped.>": "$JS.API.>" }
		imports: [
			{service: {account: OTHER, subject: "$JS.>"}, to: "imported.>"}
			{service: {account: OTHER, subject: echo}}
			{stream: {account: OTHER, subject: news}, prefix: alice}
		]
		users: [
			{user: admin, password: x}
			{user: alice, password: x, permissions {
				check_reads: true, publish { deny: "$KV.prefs.bob.>" }, subscribe: ["_INBOX_alice.>", "$KV.prefs.alice.>", "alice.>", "$JS.>"]
			}}
			{user: bob, password: x, permissions { check_reads: true, subscribe: ["_INBOX_bob.>", "$KV.prefs.bob.>"] }}
		]
	}
}`

// connectChecked connects with the user's own inbox prefix. Its refusals are expected, and so are not printed.
func (s *testServer) connectChecked(user string, credentials nats.Option) *nats.Conn {
	return s.connect(credentials, nats.CustomInboxPrefix("_INBOX_"+user), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
}

// fillBucket stores the key of alice as revision 1, and the key of bob as revision 2.
func (s *testServer) fillBucket(admin nats.Option) jetstream.KeyValue {
	kv := must(s.jetStream(admin).CreateKeyValue(s.t.Context(), jetstream.KeyValueConfig{Bucket: "prefs", Storage: jetstream.MemoryStorage}))
	must(kv.PutString(s.t.Context(), "alice.theme", "alice"))
	must(kv.PutString(s.t.Context(), "bob.theme", "bob"))
	return kv
}

// expectOwnKeys checks that a user lists, gets and watches its own key, and not the key of the other user.
func (s *testServer) expectOwnKeys(admin jetstream.KeyValue, user, other string, credentials nats.Option) {
	t, ctx := s.t, s.t.Context()
	t.Helper()
	kv := must(must(jetstream.New(s.connectChecked(user, credentials), jetstream.WithDefaultTimeout(patience))).KeyValue(ctx, "prefs"))
	own, foreign := user+".theme", other+".theme"

	if keys := must(kv.Keys(ctx)); !slices.Equal(keys, []string{own}) {
		t.Errorf("%s lists %v", user, keys)
	}
	if value := must(kv.Get(ctx, own)).Value(); string(value) != user {
		t.Errorf("%s gets %q", user, value)
	}
	for _, key := range []string{foreign, other + ".missing"} {
		if _, err := kv.Get(ctx, key); !strings.Contains(fmt.Sprint(err), "Permissions Violation") {
			t.Errorf("%s gets %s: %v", user, key, err)
		}
	}

	watcher := must(kv.WatchAll(ctx, jetstream.UpdatesOnly()))
	must(admin.PutString(ctx, foreign, other))
	must(kv.PutString(ctx, own, user))
	if key := within(t, watcher.Updates()).Key(); key != own {
		t.Errorf("%s watches %s", user, key)
	}
}

func TestCheckedUsersShareABucket(t *testing.T) {
	s := newTestServer(t, true).start(sharedBucket)
	kv := s.fillBucket(nats.UserInfo("admin", "x"))
	s.expectOwnKeys(kv, "alice", "bob", nats.UserInfo("alice", "x"))
	s.expectOwnKeys(kv, "bob", "alice", nats.UserInfo("bob", "x"))
}

func checkedSubscriptions(user string) jwt.Permission {
	return jwt.Permission{Allow: []string{"_INBOX_" + user + ".>", "$KV.prefs." + user + ".>"}, Deny: []string{auth.UncheckedReads}}
}

func TestJWTsTurnOnCheckedReads(t *testing.T) {
	r, a := newRealm(), newAccount()
	a.claims.Limits.JetStreamLimits = jwt.JetStreamLimits{MemoryStorage: -1, DiskStorage: -1, Streams: -1, Consumer: -1}
	a.scope.Template.Sub = checkedSubscriptions("{{name()}}")
	a.claims.DefaultPermissions.Sub = jwt.Permission{Allow: []string{"_INBOX.>"}, Deny: []string{auth.UncheckedReads}}
	s := newTestServer(t, true).start(r.config("MEMORY", r.signer.signs(a.claims)) + `jetstream { store_dir: "@DIR@" }`)

	kv := s.fillBucket(a.user(a.signer, func(u *jwt.UserClaims) { u.Sub.Allow.Add(">") }).option())
	s.expectOwnKeys(kv, "alice", "bob", a.user(a.role, func(u *jwt.UserClaims) { u.Name = "alice" }).option())
	s.expectOwnKeys(kv, "bob", "alice", a.user(a.signer, func(u *jwt.UserClaims) { u.Sub = checkedSubscriptions("bob") }).option())

	if s.admits(a.user(a.signer, nil)) {
		t.Fatal("a checked user who may subscribe to all inboxes is admitted")
	}
	s.await("--inbox-prefix", 1)
}

func TestACalloutTurnsOnCheckedReads(t *testing.T) {
	issuer, admin := newKey(nkeys.CreateAccount), nats.UserInfo("admin", "x")
	s := newTestServer(t, true).start(fmt.Sprintf(`jetstream { store_dir: "@DIR@" }
		authorization { timeout: 60, users: [{user: admin, password: x}], auth_callout { issuer: %q, auth_users: [admin] } }`, issuer.public))
	serveCallout(s.connect(admin), issuer, func(request *jwt.AuthorizationRequestClaims) string {
		user := jwt.NewUserClaims(request.UserNkey)
		user.Audience, user.Sub = auth.GlobalAccount, checkedSubscriptions("alice")
		return issuer.signs(user)
	})
	s.expectOwnKeys(s.fillBucket(admin), "alice", "bob", nats.UserInfo("alice", "x"))
}

func TestUnsafeCheckedPermissionsNameTheRemedy(t *testing.T) {
	for subscribe, remedy := range map[string]string{
		`"_INBOX.>"`:       "--inbox-prefix",
		`"_INBOX.*.* q"`:   "--inbox-prefix",
		`"*.*"`:            "--inbox-prefix",
		`">"`:              "--inbox-prefix",
		`{ deny: secret }`: "list the subjects",
	} {
		file := newTestServer(t, true).write("authorization { user: a, password: a, permissions { check_reads: true, subscribe: " + subscribe + " } }")
		if err := checkOnly(&Options{ConfigFile: file}); !strings.Contains(fmt.Sprint(err), remedy) {
			t.Errorf("%s: %v", subscribe, err)
		}
	}
}

// The scenario checked-reads of the simulator has the gets, the pulls and the reloads.
func TestAnswersToACheckedUser(t *testing.T) {
	s := newTestServer(t, true).start(sharedBucket)
	admin := nats.UserInfo("admin", "x")
	s.fillBucket(admin)
	must(s.jetStream(admin).CreateConsumer(t.Context(), "KV_prefs", jetstream.ConsumerConfig{Durable: "all"}))
	alice := s.connectChecked("alice", nats.UserInfo("alice", "x"))

	const refused, create = `"code":403`, "$JS.API.CONSUMER.CREATE.KV_prefs.own"
	own := func(options string) string {
		return `{"stream_name":"KV_prefs","config":{"durable_name":"own","ack_policy":"explicit","filter_subject":"$KV.prefs.alice.>"` + options + "}}"
	}
	for _, c := range []struct{ to, field, body, want string }{
		{to: "mapped.DIRECT.GET.KV_prefs", body: `{"seq":1}`, want: "alice.theme"},
		{to: "mapped.DIRECT.GET.KV_prefs", body: `{"seq":2}`, want: "Status:[403]"},
		{to: "$JS.hub.API.DIRECT.GET.KV_prefs", body: `{"seq":1}`, want: "alice.theme"},
		{to: "$JS.hub.API.DIRECT.GET.KV_prefs", body: `{"seq":2}`, want: "Status:[403]"},
		{to: "$JS.hub.API.$KV.prefs.alice.font", want: `"seq":3`},
		{to: "$JS.edge.API.STREAM.NAMES", want: refused},
		{to: "imported.API.STREAM.NAMES", want: refused},
		{to: "imported.ACK.S.C.1.1.1.1.0", body: "+NXT", want: "Status:[400]"},
		{to: "$JS.API.UNKNOWN", want: refused},
		{to: "$JS.API.MQTT.RETAINED.LIST", want: refused},
		{to: "$JS.API.STREAM.MSG.GET.$MQTT_weir", body: `{"seq":1}`, want: refused},
		{to: "$KV.prefs.bob.theme", want: refused},
		{to: "$KV.prefs.*.theme", field: "Nats-Expected-Last-Subject-Sequence", want: refused},
		{to: "$KV.prefs.alice.theme", field: "Nats-Schedule-Source", want: refused},
		{to: create, field: "Weir-Release", body: own(""), want: refused},
		{to: create, body: own(`,"sourcing":true`), want: refused},
		{to: create, body: own(`,"metadata":{"weir.dead_letter_subject":"alice.dead"}`), want: refused},
		{to: create, body: own(`,"deliver_subject":"$KV.prefs.alice.copy"`), want: refused},
		{to: create, body: own(`,"deliver_subject":"$JS.edge.API.CONSUMER.CREATE.S"`), want: refused},
		{to: create, body: own(""), want: `"num_pending":2`},
		{to: create, body: own(`,"description":"updated"`), want: "updated"},
		{to: "$JS.API.CONSUMER.NAMES.KV_prefs", want: `["own"]`},
		{to: "$JS.API.CONSUMER.LIST.KV_prefs", want: `"total":1`},
		{to: "$JS.API.CONSUMER.UNPIN.KV_prefs.all", body: `{"group":"g"}`, want: refused},
		{to: "$JS.API.CONSUMER.MSG.NEXT.KV_prefs.all", want: "Status:[400]"},
		{to: "$JS.API.CONSUMER.MSG.NEXT.KV_prefs.own", want: "alice"},
		{to: "$JS.API.CONSUMER.DELETE.KV_prefs.own", want: `"success":true`},
	} {
		request := &nats.Msg{Subject: c.to, Data: []byte(c.body)}
		if c.field != "" {
			request.Header = nats.Header{c.field: {"alice.value"}}
		}
		answer := must(alice.RequestMsg(request, patience))
		if got := fmt.Sprintf("%v %s", answer.Header, answer.Data); !strings.Contains(got, c.want) {
			t.Errorf("%s %s %s: got %s, want %s", c.to, c.field, c.body, got, c.want)
		}
	}
}

func TestACheckedUserRollsUpOnlyOneKey(t *testing.T) {
	s := newTestServer(t, true).start(sharedBucket)
	kv := s.fillBucket(nats.UserInfo("admin", "x"))
	alice := s.connectChecked("alice", nats.UserInfo("alice", "x"))
	for _, c := range []struct{ key, rollup, want string }{
		{"alice.theme", "all", `"code":403`},
		{"alice.theme", "ALL", `"code":403`},
		{"*.theme", "sub", `"code":403`},
		{"alice.theme", "sub", `"seq":3`},
	} {
		request := &nats.Msg{Subject: "$KV.prefs." + c.key, Header: nats.Header{"Nats-Rollup": {c.rollup}}}
		if got := must(alice.RequestMsg(request, patience)).Data; !strings.Contains(string(got), c.want) {
			t.Errorf("rollup %s of %s: got %s, want %s", c.rollup, c.key, got, c.want)
		}
	}
	must(kv.Get(t.Context(), "bob.theme"))
}

func TestCheckedUsersKeepOrdinaryImports(t *testing.T) {
	s := newTestServer(t, true).start(sharedBucket)
	alice, other := s.connectChecked("alice", nats.UserInfo("alice", "x")), s.connect(nats.UserInfo("other", "x"))
	service, news := must(other.SubscribeSync("echo")), must(alice.SubscribeSync("alice.*"))
	must(0, other.FlushTimeout(patience))

	must(0, alice.PublishRequest("echo", "alice.reply", nil))
	must(0, must(service.NextMsg(patience)).Respond(nil))
	must(0, other.Publish("news", nil))
	for _, want := range []string{"alice.reply", "alice.news"} {
		if got := must(news.NextMsg(patience)).Subject; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestCheckedUsersHaveNoOtherWayIn(t *testing.T) {
	s := newTestServer(t, true).start(sharedBucket)
	s.fillBucket(nats.UserInfo("admin", "x"))
	alice := login{User: "alice", Pass: "x"}
	for _, ops := range []string{
		"SUB $JS.EVENT.> 1\r\n",
		"PUB service $JS.API.CONSUMER.CREATE.KV_prefs 0\r\n\r\n",
		"PUB service mapped.STREAM.CREATE.COPY 0\r\n\r\n",
		"PUB service imported.API.CONSUMER.CREATE.S 0\r\n\r\n",
		"PUB $JS.API.CONSUMER.MSG.NEXT.KV_prefs.own $KV.prefs.alice.copy 0\r\n\r\n",
	} {
		if got, _ := s.dial(auth.Standard, alice).exchange(ops); !strings.Contains(got, "Permissions Violation") {
			t.Errorf("%q: got %q", ops, got)
		}
	}

	if s.dial(auth.LeafNode, alice) != nil {
		t.Fatal("a leaf node has logged in as a checked user")
	}
	s.await("a leaf node cannot log in as a user with check_reads", 1)

	d := s.plainDevice(mqttwire.Connect{CleanStart: true, Username: []byte("alice"), Password: []byte("x")})
	for _, topic := range []string{"$JS/API/INFO", "mapped/INFO", "imported/API/INFO"} {
		d.check(d.ask(publishPacket(topic, 1, 0)), mqttwire.PUBACK, mqttwire.NotAuthorized)
	}
}

// A response is shown under the response topic, which must not hide the subject of a consumer's delivery from the check.
func TestAnMQTTResponseIsNoWayAroundCheckedReads(t *testing.T) {
	s := newTestServer(t, true).start(sharedBucket)
	s.fillBucket(nats.UserInfo("admin", "x"))
	admin := s.connect(nats.UserInfo("admin", "x"))
	service := must(admin.SubscribeSync("service"))
	must(0, admin.FlushTimeout(patience))

	d := s.plainDevice(mqttwire.Connect{CleanStart: true, Username: []byte("alice"), Password: []byte("x")})
	d.ask(subscribePacket(0, "alice/response"))
	request := publishPacket("service", 1, 0)
	request.Properties = request.Properties.AppendBytes(mqttwire.ResponseTopic, []byte("alice/response"))
	request.Properties = request.Properties.AppendBytes(mqttwire.CorrelationData, []byte("1"))
	d.ask(request)

	reply := must(service.NextMsg(patience)).Reply
	for _, user := range []string{"bob", "alice"} {
		config := jetstream.ConsumerConfig{Durable: user, FilterSubject: "$KV.prefs." + user + ".>"}
		must(s.jetStream(nats.UserInfo("admin", "x")).CreateConsumer(t.Context(), "KV_prefs", config))
		must(0, admin.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.KV_prefs."+user, reply, nil))
	}
	if got := string(d.next().Payload); got != "alice" {
		t.Errorf("alice receives the value %q", got)
	}
}

func TestALeafLinkCarriesNoCheckedRequest(t *testing.T) {
	hub, edge := newTestServer(t, true), newTestServer(t, true)
	startSites(hub, edge, "")
	awaitInterest(edge, hub)
	nc, request := edge.connect(), nats.NewMsg("$JS.hub.API.INFO")
	must(nc.RequestMsg(request, patience))

	request.Header.Set("Weir-Reader", "+alice.>")
	if _, err := nc.RequestMsg(request, patience); !errors.Is(err, nats.ErrNoResponders) {
		t.Errorf("got %v, want no responders", err)
	}
}

func TestCheckedReadsAreRefusedWhereTheyCannotBeChecked(t *testing.T) {
	const users = `authorization { user: alice, password: x, permissions { check_reads: true, subscribe: "_INBOX_alice.>" } }`
	alice := newTestServer(t, true).start(users).connectChecked("alice", nats.UserInfo("alice", "x"))
	if got := must(alice.Request("$JS.API.INFO", nil, patience)).Data; !strings.Contains(string(got), "needs JetStream") {
		t.Errorf("got %s, want a refusal that asks for JetStream", got)
	}
}
