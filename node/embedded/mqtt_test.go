package embedded

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	paho3 "github.com/eclipse/paho.mqtt.golang"
	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"weir/node/auth"
	"weir/transport/mqttwire"
)

// withMQTT returns a configuration with JetStream, WebSockets, and these options in its mqtt block.
func withMQTT(options string) string {
	return `server_name: s, jetstream { store_dir: "@DIR@" }, websocket { listen: "127.0.0.1:-1", no_tls: true }
		mqtt { listen: "127.0.0.1:-1"` + "\n" + options + "\n}\n"
}

// device is a Paho client of 3.1.1.
type device struct {
	paho3.Client
	t        *testing.T
	received chan paho3.Message
	lost     chan error
}

// deviceOptions are those of a client that connects over plain TCP.
func (s *testServer) deviceOptions(id string) *paho3.ClientOptions {
	return paho3.NewClientOptions().AddBroker("tcp://" + s.addresses[auth.MQTT]).SetClientID(id)
}

// by replaces the way to the server.
func by(url string, o *paho3.ClientOptions) *paho3.ClientOptions {
	o.Servers = nil
	return o.AddBroker(url)
}

func (s *testServer) webURL() string { return "ws://" + s.addresses[auth.WebSocket] + "/mqtt" }

// tryDevice returns nil if the server refuses.
func (s *testServer) tryDevice(o *paho3.ClientOptions) *device {
	d := &device{t: s.t, received: make(chan paho3.Message, 1000), lost: make(chan error, 1)}
	o.SetProtocolVersion(uint(mqttwire.V311)).SetAutoReconnect(false).SetConnectTimeout(patience)
	o.SetDefaultPublishHandler(func(_ paho3.Client, m paho3.Message) { d.received <- m })
	o.SetConnectionLostHandler(func(_ paho3.Client, err error) { d.lost <- err })
	d.Client = paho3.NewClient(o)
	connected := d.Connect()
	within(s.t, connected.Done())
	if connected.Error() != nil {
		return nil
	}
	s.t.Cleanup(func() { d.Disconnect(0) })
	return d
}

func (s *testServer) device(o *paho3.ClientOptions) *device {
	s.t.Helper()
	d := s.tryDevice(o)
	if d == nil {
		s.t.Fatalf("%s is refused", o.ClientID)
	}
	return d
}

func within[T any](t *testing.T, from <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-from:
	case <-time.After(patience):
		t.Fatalf("no %T has come", value)
	}
	return value
}

func (d *device) await(token paho3.Token) {
	d.t.Helper()
	within(d.t, token.Done())
	if token.Error() != nil {
		d.t.Fatal(token.Error())
	}
}

// expect checks the next message, as "topic=payload qos".
func (d *device) expect(want string) {
	d.t.Helper()
	m := within(d.t, d.received)
	if got := fmt.Sprintf("%s=%s %d", m.Topic(), m.Payload(), m.Qos()); got != want {
		d.t.Errorf("got %q, want %q", got, want)
	}
}

// plainDevice is a client of version 5 that sends what it is told.
type plainDevice struct {
	t       *testing.T
	sock    net.Conn
	parser  *mqttwire.Parser
	connack mqttwire.Packet
}

func (s *testServer) plainDevice(c mqttwire.Connect) *plainDevice {
	s.t.Helper()
	d := &plainDevice{t: s.t, sock: must(net.Dial("tcp", s.addresses[auth.MQTT])), parser: mqttwire.NewClientParser(mqttwire.V5, mqttwire.Limits{})}
	s.t.Cleanup(func() { d.sock.Close() })
	must(0, d.sock.SetDeadline(time.Now().Add(patience)))
	d.connack = d.ask(mqttwire.Packet{Type: mqttwire.CONNECT, Connect: &c})
	return d
}

func (d *plainDevice) ask(p mqttwire.Packet) mqttwire.Packet {
	d.t.Helper()
	must(d.sock.Write(mqttwire.Append(nil, mqttwire.V5, &p)))
	return d.next()
}

func (d *plainDevice) next() mqttwire.Packet {
	d.t.Helper()
	for b := make([]byte, 1); ; {
		if _, err := d.sock.Read(b); err != nil {
			d.t.Fatal(err)
		}
		packets, _, failure := d.parser.Feed(b, nil)
		if failure != nil {
			d.t.Fatal(failure)
		}
		if len(packets) > 0 {
			return packets[0].Clone()
		}
	}
}

func (d *plainDevice) check(got mqttwire.Packet, t mqttwire.Type, reasons ...mqttwire.Reason) {
	d.t.Helper()
	if got.Reasons == nil {
		got.Reasons = []mqttwire.Reason{got.Reason}
	}
	if got.Type != t || !slices.Equal(got.Reasons, reasons) {
		d.t.Errorf("got %v %v, want %v %v", got.Type, got.Reasons, t, reasons)
	}
}

func publishPacket(topic string, qos uint8, size int) mqttwire.Packet {
	return mqttwire.Packet{Type: mqttwire.PUBLISH, Topic: []byte(topic), QoS: qos, ID: 1, Payload: make([]byte, size)}
}

func subscribePacket(qos uint8, filters ...string) mqttwire.Packet {
	p := mqttwire.Packet{Type: mqttwire.SUBSCRIBE, ID: 2}
	for _, f := range filters {
		p.Filters = append(p.Filters, mqttwire.Filter{Topic: []byte(f), QoS: qos})
	}
	return p
}

func TestNATSClientsSeeTheSameSubjectsAndHeaders(t *testing.T) {
	subjects := [][2]string{
		{"a", "a"}, {"a/b/c", "a.b.c"}, {"/a", "/.a"}, {"a/", "a./"}, {"a//b", "a./.b"}, {"/", "/./"}, {"//a//", "/./.a././"}, {"a.b", "a//b"},
		{"a./.b", "a//.//b"}, {"é/$x/a*", "é.$x.a*"},
	}
	besideReference(t, func(t *testing.T, s *testServer) {
		s.start(withMQTT("") + `mappings { "old.*": "new.{{wildcard(1)}}" }`)
		d := s.device(s.deviceOptions("d"))
		nc := s.connect(nats.NoEcho())
		all := must(nc.SubscribeSync(">"))
		must(0, nc.FlushTimeout(patience))
		expect := func(subject, payload string, qos byte) {
			t.Helper()
			m := must(all.NextMsg(patience))
			for strings.HasPrefix(m.Subject, "$") { // how a server stores its state is its own affair
				m = must(all.NextMsg(patience))
			}
			if m.Subject != subject || m.Reply != "" || string(m.Data) != payload || !reflect.DeepEqual(m.Header, nats.Header{"Nmqtt-Pub": {fmt.Sprint(qos)}}) {
				t.Errorf("got %q on %q with reply %q and %v, want %q on %q at QoS %d", m.Data, m.Subject, m.Reply, m.Header, payload, subject, qos)
			}
		}
		for qos := range byte(3) {
			for _, pair := range append(subjects, [2]string{"old/x", "new.x"}) {
				d.await(d.Publish(pair[0], qos, false, "m"))
				expect(pair[1], "m", qos)
			}
			for _, payload := range []string{"kept", ""} {
				d.await(d.Publish("retained", qos, true, payload))
				expect("retained", payload, qos)
			}
			sock := must(net.Dial("tcp", s.addresses[auth.MQTT]))
			will := &mqttwire.Will{QoS: qos, Topic: []byte("last/will"), Payload: []byte("gone")}
			must(sock.Write(mqttwire.Append(nil, mqttwire.V311, &mqttwire.Packet{Type: mqttwire.CONNECT, Connect: &mqttwire.Connect{CleanStart: true, Will: will}})))
			must(sock.Read(make([]byte, len("\x20\x02\x00\x00"))))
			sock.Close()
			expect("last.will", "gone", qos)
		}
		for _, pair := range subjects {
			d.await(d.Subscribe(pair[0], 1, nil))
			must(0, nc.PublishMsg(&nats.Msg{Subject: pair[1], Data: []byte("from NATS"), Header: nats.Header{"A": {"b"}}}))
			d.expect(pair[0] + "=from NATS 0")
		}
	})
}

func TestMQTTLogins(t *testing.T) {
	const users = `accounts { A { jetstream: enabled, users: [
		{user: any, password: x}, {user: nats, password: x, allowed_connection_types: [STANDARD]},
		{user: tcp, password: x, allowed_connection_types: [MQTT]}, {user: web, password: x, allowed_connection_types: [MQTT_WS]},
		{user: hashed, password: "$2a$04$jwhYbjuLDPhn7zqJhZkx6uwJDxbXqbR.VYFUTEZud0NsL391OpD3a"} ] } }`
	for name, c := range map[string]struct {
		mqtt, more string
		// want has, for "user password", the ports that admit them.
		want map[string]string
	}{
		"users":        {"", users, map[string]string{"any x": "tcp web", "any y": "", "nats x": "", "tcp x": "tcp", "web x": "web", " ": "", "hashed x": "tcp web", "hashed y": ""}},
		"no_auth_user": {"no_auth_user: tcp", users, map[string]string{" ": "tcp", "any x": "tcp web", "any y": ""}},
		"token":        {"", "authorization { token: t }", map[string]string{"u t": "tcp web", "t u": "", " ": ""}},
		"own token":    {"authorization { token: own }", "authorization { token: t }", map[string]string{"u own": "tcp web", "u t": ""}},
		"own user":     {"authorization { user: u, password: p }", "", map[string]string{"u p": "tcp web", "u q": "", " ": ""}},
	} {
		t.Run(name, func(t *testing.T) {
			besideReference(t, func(t *testing.T, s *testServer) {
				s.start(withMQTT(c.mqtt) + c.more)
				for credentials, want := range c.want {
					user, password, _ := strings.Cut(credentials, " ")
					for port, o := range map[string]*paho3.ClientOptions{"tcp": s.deviceOptions(""), "web": by(s.webURL(), s.deviceOptions(""))} {
						if admitted := s.tryDevice(o.SetUsername(user).SetPassword(password)) != nil; admitted != strings.Contains(want, port) {
							t.Errorf("%q by %s: admitted %v", credentials, port, admitted)
						}
					}
				}
			})
		})
	}
}

func TestMQTTPasswordIsABearerJWT(t *testing.T) {
	besideReference(t, func(t *testing.T, s *testServer) {
		r, a := newRealm(), newAccount()
		a.claims.Limits.JetStreamLimits = jwt.JetStreamLimits{DiskStorage: -1, MemoryStorage: -1, Streams: -1, Consumer: -1}
		s.start(withMQTT("") + r.config(memoryResolver, r.signer.signs(a.claims)))
		for password, want := range map[string]bool{a.user(a.signer, bearer).JWT: true, a.user(a.signer, nil).JWT: false, "eyJ.x.y": false, "": false} {
			if admitted := s.tryDevice(s.deviceOptions("").SetUsername("u").SetPassword(password)) != nil; admitted != want {
				t.Errorf("%.20q: admitted %v", password, admitted)
			}
		}
	})
}

func TestCalloutLearnsTheMQTTClientID(t *testing.T) {
	besideReference(t, func(t *testing.T, s *testServer) {
		issuer := newKey(nkeys.CreateAccount)
		s.start(withMQTT("") + fmt.Sprintf(`authorization { timeout: 30, users: [ {user: service, password: x} ],
			auth_callout { issuer: %s, auth_users: [service] } }`, issuer.public))
		serveCallout(s.connect(nats.UserInfo("service", "x")), issuer, func(request *jwt.AuthorizationRequestClaims) string {
			client, options := request.ClientInformation, request.ConnectOptions
			if client.Type != "mqtt" || client.MQTT != "welcome" || options.Username != "u" || options.Password != "p" || options.Token != "p" {
				return ""
			}
			user := jwt.NewUserClaims(request.UserNkey)
			user.Audience = auth.GlobalAccount
			return issuer.signs(user)
		})
		for id, want := range map[string]bool{"welcome": true, "stranger": false} {
			if admitted := s.tryDevice(s.deviceOptions(id).SetUsername("u").SetPassword("p")) != nil; admitted != want {
				t.Errorf("%s: admitted %v", id, admitted)
			}
		}
	})
}

func TestOnlyANamedUserGetsAnMQTTSessionOfItsOwn(t *testing.T) {
	issuer := newKey(nkeys.CreateAccount)
	s := newTestServer(t, true)
	s.start(withMQTT("") + fmt.Sprintf(`authorization { timeout: 30, users: [ {user: service, password: x} ],
		auth_callout { issuer: %s, auth_users: [service] } }`, issuer.public))
	serveCallout(s.connect(nats.UserInfo("service", "x")), issuer, func(request *jwt.AuthorizationRequestClaims) string {
		login, user := request.ConnectOptions.Username, jwt.NewUserClaims(request.UserNkey)
		user.Audience, user.Sub.Allow = auth.GlobalAccount, jwt.StringList{login}
		if login != "unnamed" {
			user.Name = login
		}
		return issuer.signs(user)
	})
	as := func(login string) *paho3.ClientOptions {
		return s.deviceOptions("tablet").SetCleanSession(false).SetUsername(login).SetPassword("p")
	}

	// The server ends this connection for the violation, so the session is offline before another user can come.
	ann := s.device(as("ann"))
	ann.await(ann.Subscribe("ann", 1, nil))
	ann.Publish("#", 0, false, "")
	within(t, ann.lost)

	if s.tryDevice(as("unnamed")) != nil {
		t.Error("a user without a name is admitted")
	}
	s.device(as("bob"))

	// The digests are those of bob and ann.
	for id, want := range map[string]bool{"tablet": true, "tablet@user-81b637d8fcd2c6da": true, "tablet@user-49915e0d7d4b402e": false} {
		if shown := s.get("/connz?mqtt_client=" + id); strings.Contains(shown, `"tablet"`) != want {
			t.Errorf("%s: %s", id, shown)
		}
	}
}

func TestMQTTCertificatesAreMappedAndReloaded(t *testing.T) {
	besideReference(t, func(t *testing.T, s *testServer) {
		configure := func(a *authority) string {
			return withMQTT("tls { verify_and_map: true, "+a.issue("server").options+" }") + `authorization { users: [ {user: "CN=known"} ] }`
		}
		admits := func(settings *tls.Config) bool {
			return s.tryDevice(by("tls://"+s.addresses[auth.MQTT], s.deviceOptions("")).SetTLSConfig(settings)) != nil
		}
		first, second := newAuthority(t), newAuthority(t)
		s.start(configure(first))
		if !admits(first.issue("known").settings) || admits(first.issue("unknown").settings) || s.tryDevice(s.deviceOptions("")) != nil {
			t.Error("the certificate does not decide")
		}
		s.reload(configure(second))
		if !admits(second.issue("known").settings) || admits(first.issue("known").settings) {
			t.Error("the new authority does not decide")
		}
	})
}

func TestReloadClosesAnMQTTClientWhoseUserIsGone(t *testing.T) {
	besideReference(t, func(t *testing.T, s *testServer) {
		s.start(withMQTT("") + "authorization { users: [ {user: stays, password: x}, {user: goes, password: x} ] }")
		stays := s.device(s.deviceOptions("a").SetUsername("stays").SetPassword("x"))
		goes := s.device(s.deviceOptions("b").SetUsername("goes").SetPassword("x"))
		s.reload(withMQTT("max_ack_pending: 7") + "authorization { users: [ {user: stays, password: x} ] }")
		within(t, goes.lost)
		stays.await(stays.Publish("t", 1, false, "m"))
	})
}

func TestMonitoringShowsMQTTClients(t *testing.T) {
	besideReference(t, func(t *testing.T, s *testServer) {
		s.start(withMQTT("max_ack_pending: 7, no_auth_user: a") + `system_account: SYS
			accounts { A { jetstream: enabled, users: [ {user: a, password: x} ] }, SYS { users: [ {user: sys, password: x} ] } }`)
		system := s.connect(nats.UserInfo("sys", "x"))
		events := must(system.SubscribeSync("$SYS.ACCOUNT.A.CONNECT"))
		must(0, system.FlushTimeout(patience))
		d := s.device(by(s.webURL(), s.deviceOptions("one")))
		d.await(d.Subscribe("a/+", 0, nil))
		s.device(s.deviceOptions("two"))
		if event := string(must(events.NextMsg(patience)).Data); !strings.Contains(event, `"client_type":"mqtt"`) || !strings.Contains(event, `"client_id":"one"`) {
			t.Errorf("event: %s", event)
		}
		var shown struct {
			MQTT struct {
				Port          int
				MaxAckPending int `json:"max_ack_pending"`
			}
			Connections []struct {
				Kind, Type string
				Client     string   `json:"mqtt_client"`
				Subjects   []string `json:"subscriptions_list"`
			}
		}
		must(0, json.Unmarshal([]byte(s.get("/connz?mqtt_client=one&subs=1")), &shown))
		if got := fmt.Sprint(shown.Connections); got != "[{Client mqtt one [a.*]}]" {
			t.Errorf("connz: %s", got)
		}
		must(0, json.Unmarshal([]byte(s.get("/varz")), &struct{ MQTT any }{&shown.MQTT}))
		if shown.MQTT.MaxAckPending != 7 || !strings.HasSuffix(s.addresses[auth.MQTT], fmt.Sprint(":", shown.MQTT.Port)) {
			t.Errorf("varz: %+v", shown.MQTT)
		}
		if s.weir == nil {
			return
		}
		metrics := strings.ReplaceAll(s.get("/metrics"), fmt.Sprintf("server_id=%q", s.weir.self.id), "")
		for _, want := range []string{"weir_mqtt_connections{} 2\n", `weir_mqtt_sessions{account="A",} 2`, `weir_mqtt_subscriptions{account="A",} 1`} {
			if !strings.Contains(metrics, want) {
				t.Errorf("the metrics lack %s", want)
			}
		}
	})
}

func TestMQTTPermissions(t *testing.T) {
	s := newTestServer(t, true).start(withMQTT("") + `max_payload: 1000, authorization { users: [ {user: all, password: x},
		{user: u, password: x, permissions { publish: "open.>", subscribe { allow: "open.>", deny: "open.secret" } } } ] }`)
	login := func(user, password string) mqttwire.Connect {
		return mqttwire.Connect{CleanStart: true, Username: []byte(user), Password: []byte(password)}
	}
	wrong := s.plainDevice(login("u", "y"))
	if r := wrong.connack.Reason; r != mqttwire.NotAuthorized && r != mqttwire.BadUserNameOrPassword {
		t.Errorf("a wrong password gets %v", r)
	}
	witness := s.device(s.deviceOptions("witness").SetUsername("all").SetPassword("x"))
	witness.await(witness.Publish("open/secret", 1, true, "retained"))
	witness.await(witness.Subscribe("+/t", 1, nil))

	// 3.1.1 cannot refuse a message, so it is acknowledged and dropped.
	old := s.device(s.deviceOptions("old").SetUsername("u").SetPassword("x"))
	old.await(old.Publish("closed/t", 1, false, "m"))
	d := s.plainDevice(login("u", "x"))
	d.check(d.ask(publishPacket("closed/t", 1, 0)), mqttwire.PUBACK, mqttwire.NotAuthorized)
	d.check(d.ask(publishPacket("closed/t", 2, 0)), mqttwire.PUBREC, mqttwire.NotAuthorized)
	d.check(d.ask(publishPacket("open/t", 2, 0)), mqttwire.PUBREC, mqttwire.Success) // the id of a refused message is free
	witness.expect("open/t= 1")

	d.check(d.ask(subscribePacket(1, "closed/+", "open/+", "open/secret")), mqttwire.SUBACK, mqttwire.NotAuthorized, mqttwire.GrantedQoS1, mqttwire.NotAuthorized)
	for _, topic := range []string{"open/secret", "open/public"} {
		witness.await(witness.Publish(topic, 0, false, "m"))
		witness.await(witness.Publish(topic, 1, false, "m"))
	}
	for range 2 {
		if p := d.next(); string(p.Topic) != "open/public" {
			t.Errorf("got %v on %q", p.Type, p.Topic)
		}
	}
	for _, size := range []int{2000, 500_000} {
		d := s.plainDevice(login("u", "x"))
		d.check(d.ask(publishPacket("open/t", 1, size)), mqttwire.DISCONNECT, mqttwire.PacketTooLarge)
	}
}

func TestMQTTWithoutQoS2(t *testing.T) {
	s := newTestServer(t, true).start(withMQTT("reject_qos2_publish: true, downgrade_qos2_subscribe: true"))
	d := s.plainDevice(mqttwire.Connect{CleanStart: true})
	if highest, _ := d.connack.Properties.Int(mqttwire.MaximumQoS); highest != 1 {
		t.Errorf("maximum QoS %d", highest)
	}
	d.check(d.ask(subscribePacket(2, "t")), mqttwire.SUBACK, mqttwire.GrantedQoS1)
	d.check(d.ask(publishPacket("t", 2, 0)), mqttwire.DISCONNECT, mqttwire.QoSNotSupported)
	d = s.plainDevice(mqttwire.Connect{CleanStart: true, Will: &mqttwire.Will{QoS: 2, Topic: []byte("t")}})
	d.check(d.connack, mqttwire.CONNACK, mqttwire.QoSNotSupported)
}

func TestMQTTSessionOutlivesAShutdown(t *testing.T) {
	s := newTestServer(t, true).start(withMQTT(""))
	d := s.device(s.deviceOptions("d").SetCleanSession(false))
	d.await(d.Subscribe("t", 1, nil))
	d.Disconnect(uint(patience.Milliseconds())) // with 0 it returns while the client can still take the message
	sender := s.plainDevice(mqttwire.Connect{CleanStart: true})
	sender.check(sender.ask(publishPacket("t", 1, 0)), mqttwire.PUBACK, mqttwire.Success)
	s.stop()
	sender.check(sender.next(), mqttwire.DISCONNECT, mqttwire.ServerShuttingDown)
	s.start(withMQTT(""))
	if m := within(t, s.device(s.deviceOptions("d").SetCleanSession(false)).received); m.Topic() != "t" {
		t.Errorf("got %q", m.Topic())
	}
}

func TestLameDuckClosesTheMQTTPortAndSendsClientsAway(t *testing.T) {
	s := newTestServer(t, true).start(withMQTT(""))
	d := s.plainDevice(mqttwire.Connect{CleanStart: true})
	s.weir.host.LameDuck()
	if s.tryDevice(s.deviceOptions("late")) != nil {
		t.Error("a new client is admitted")
	}
	d.check(d.ask(publishPacket("t", 1, 0)), mqttwire.PUBACK, mqttwire.Success)
	s.weir.host.Part(1)
	d.check(d.next(), mqttwire.DISCONNECT, mqttwire.ServerShuttingDown)
}

func TestMQTTTraceHidesThePassword(t *testing.T) {
	file := must(os.Create(filepath.Join(t.TempDir(), "log")))
	defer file.Close()
	logger := slog.New(slog.NewTextHandler(file, &slog.HandlerOptions{Level: slog.LevelDebug - 4}))
	server := start(t, Options{Config: `mqtt { listen: "127.0.0.1:-1" }`, Logger: logger})
	s := &testServer{t: t}
	d := s.device(by(server.MQTTURL(), paho3.NewClientOptions()).SetClientID("d").SetUsername("u").SetPassword("sesame"))
	d.await(d.Publish("a/b", 1, false, "hello"))
	converges(t, func() string {
		if !strings.Contains(string(must(os.ReadFile(file.Name()))), "[PUBACK") {
			return "the PUBACK is not traced"
		}
		return ""
	})
	log := string(must(os.ReadFile(file.Name())))
	for _, want := range []string{"mid:1 - <<- [CONNECT version=3.1.1", "->> [CONNACK", "<<- [PUBLISH id=1", "hello", "->> [PUBACK id=1]"} {
		if !strings.Contains(log, want) {
			t.Errorf("%q is not in the log", want)
		}
	}
	if t.Failed() || strings.Contains(log, "sesame") {
		t.Error(log)
	}
}
