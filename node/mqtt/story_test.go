package mqtt_test

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/stream"
	"weir/node/auth"
	"weir/node/broker/exports"
	"weir/node/engine"
	"weir/node/event"
	"weir/spec/ident"
	"weir/transport/mqttwire"
	"weir/transport/wire"
)

// TestStories runs the files in testdata. "servers N [options]" begins a story; in a cluster the servers are then called L, which leads the
// sessions, F, G and so on. "do" runs the lines of its input, each followed by 20 ms, and prints what the clients get:
//
//	NAME connect [at=SERVER] [id=] [v5 | v31] [bridge] [keep] [keepalive=] [user=] [will=TOPIC:PAYLOAD] [qos=] [retain] [PROPERTY=]
//	NAME pub TOPIC PAYLOAD [qos=] [id=] [retain] [dup] [PROPERTY=]      "-" is empty, "~" a blank, and "xN" N bytes
//	                                      the topic REPLY is the last response topic that it got
//	NAME sub FILTER... [qos=] [nolocal] [rap] [handling=] [PROPERTY=]
//	NAME unsub FILTER... | puback ID | pubrec ID | pubrel ID | pubcomp ID | ping | disconnect [reason=] | drop
//	NAME nats [at=SERVER] | send LINE     a NATS client; "|" ends a line of the protocol, and REPLY is the last reply subject that it got
//	                                      LARGE is 5,000 bytes
//	kill | start | stall | unstall | isolate | rejoin SERVER,  mute FROM TO,  wait DURATION,  state,  log TEXT
//	stall-next SERVER  its disk completes one more batch of operations, and then stalls
//	restrict     a reload gives the user "demoted" the permissions of "limited", and removes the user "removed"
//	             "rekeyed" gets those permissions together with another password
//	permit       a reload undoes that; "limit N" also sets max_queued
//	damage SERVER  the checkpoint of the stream that was created after that of the sessions becomes unreadable
//	clog FROM TO  frames wait on that route, until "unclog"
//	part SERVER  it sends its clients away, as in lame duck mode
//	stop SERVER  it closes its MQTT clients, as a single server does when its shutdown begins
//	shutdown SERVER  the time for their wills is over
//
// A line that begins with "&" is followed by the next one at once.
func TestStories(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		var s *story
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if d.Cmd == "servers" {
				s = newStory(t, d)
				return ""
			}
			for line := range strings.Lines(d.Input) {
				s.run(strings.TrimSpace(line))
			}
			defer s.out.Reset()
			return s.out.String()
		})
	})
}

type story struct {
	*cluster
	named   map[string]*server
	devices map[string]*device
	natives map[string]*native
	out     strings.Builder
}

func newStory(t *testing.T, d *datadriven.TestData) *story {
	var words []string
	for _, arg := range d.CmdArgs {
		words = append(words, arg.String())
	}
	o := parseOptions(words)
	s := &story{named: map[string]*server{}, devices: map[string]*device{}, natives: map[string]*native{}}
	s.cluster = newCluster(t, number(o.words[0]), func(c *engine.Config) { configure(t, c, o) })
	servers := slices.Clone(s.servers)
	if len(servers) > 1 && !o.has("hold") {
		first := newDevice(servers[0], mqttwire.V311)
		first.send(mqttwire.Packet{Type: mqttwire.CONNECT, Connect: connectOf("first", parseOptions([]string{"user=a"}))}, mqttwire.Packet{Type: mqttwire.DISCONNECT})
		s.wait(2 * time.Second)
		at := slices.Index(servers, s.leader())
		servers[0], servers[at] = servers[at], servers[0]
	}
	for i, server := range servers {
		s.named["LFGHI"[i:i+1]] = server
	}
	return s
}

func configure(t *testing.T, c *engine.Config, o options) {
	c.MQTT = event.MQTT{
		MaxAckPending: o.int("window"), MaxQueued: o.int("queued"), Replicas: o.int("replicas"), InactiveThreshold: time.Duration(o.int("inactive")) * time.Second,
		RejectQoS2: o.has("noqos2"), DowngradeQoS2: o.has("noqos2"), AckWait: time.Duration(o.int("ackwait")) * time.Second,
		MaxAckPendingBytes: int64(o.int("windowbytes")),
	}
	c.Limits.PayloadBytes = cmp.Or(o.int("payload"), c.Limits.PayloadBytes)
	c.Limits.Connections = cmp.Or(o.int("connections"), c.Limits.Connections)
	c.Limits.Subscriptions = o.int("subscriptions")
	c.JetStream.Enabled = !o.has("nojetstream")
	c.JetStream.CacheBytes, c.JetStream.CheckpointBytes = o.int("cache"), o.int("checkpoint")
	if o.has("store") {
		c.JetStream.Limits.Account.MaxStore = int64(o.int("store"))
	}
	if !o.has("users") {
		return
	}
	c.Accounts = []engine.Account{{Name: "A", JetStream: new(jsapi.Unlimited())}, {Name: "B", JetStream: new(jsapi.Unlimited())}, {Name: "C"}}
	c.Shared = []exports.Account{
		{Name: "A", Exports: []exports.Export{{Kind: exports.Service, Subject: "exported"}, {Kind: exports.Stream, Subject: "feed.>"}}},
		{Name: "B", Imports: []exports.Import{
			{Kind: exports.Service, Account: "A", Subject: "exported"}, {Kind: exports.Stream, Account: "A", Subject: "feed.>", To: "a.feed.>"},
		}},
	}
	if o.has("posts") {
		a, b := &c.Shared[0], &c.Shared[1]
		a.Exports = append(a.Exports, exports.Export{Kind: exports.Service, Subject: "$MQTT.msgs.lent.>"})
		b.Imports = append(b.Imports, exports.Import{Kind: exports.Service, Account: "A", Subject: "$MQTT.msgs.lent.>"})
		a.Mappings = []exports.Mapping{
			{Subject: "open.alias", Destinations: []exports.Destination{{Subject: "closed.real", Weight: 100}}},
			{Subject: "lent.alias", Destinations: []exports.Destination{{Subject: "lent.real", Weight: 100}}},
			{Subject: "later.>", Destinations: []exports.Destination{{Subject: "$MQTT.msgs.later.>", Weight: 100}}},
		}
	}
	if o.has("back") {
		a, b := &c.Shared[0], &c.Shared[1]
		b.Exports = []exports.Export{{Kind: exports.Stream, Subject: "s.back"}}
		a.Imports = []exports.Import{{Kind: exports.Stream, Account: "B", Subject: "s.back"}}
		a.Mappings = []exports.Mapping{{Subject: "alias.k", Destinations: []exports.Destination{{Subject: "s.k", Weight: 100}}}}
	}
	c.Auth = storyUsers(t, false)
}

// storyUsers returns the users, whose passwords are their names. restricted says whether "demoted" is like "limited", or like "a".
func storyUsers(t testing.TB, restricted bool) *auth.Authenticator {
	permissions := func(config auth.PermissionsConfig) *auth.Permissions {
		p, err := auth.NewPermissions(config)
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	limited := permissions(auth.PermissionsConfig{
		Publish: auth.Rules{Allow: []string{"open.>"}}, Subscribe: auth.Rules{Allow: []string{"open.>"}, Deny: []string{"open.secret"}},
	})
	demoted := auth.User{Name: "demoted", Password: "demoted", Account: "A"}
	removed := auth.User{Name: "removed", Password: "removed", Account: "A"}
	rekeyed := auth.User{Name: "rekeyed", Password: "rekeyed", Account: "A"}
	if restricted {
		demoted.Permissions = limited
		rekeyed.Permissions, rekeyed.Password = limited, "another"
		removed.Name = "replacement"
	}
	users, err := auth.New(auth.Config{Users: []auth.User{
		{Name: "four", Password: "four", Account: "A", Limits: &auth.Limits{Connections: 4, Subscriptions: -1, PayloadBytes: -1}},
		{Name: "a", Password: "a", Account: "A"}, {Name: "limited", Password: "limited", Account: "A", Permissions: limited}, demoted,
		{Name: "responder", Password: "responder", Account: "A", Permissions: permissions(auth.PermissionsConfig{Responses: &auth.DefaultResponses})},
		{Name: "agent", Password: "agent", Account: "A", Permissions: permissions(auth.PermissionsConfig{
			Publish: auth.Rules{Allow: []string{"ask"}}, Responses: &auth.DefaultResponses,
		})},
		{Name: "b", Password: "b", Account: "B"}, {Name: "c", Password: "c", Account: "C"}, removed, rekeyed,
		{Name: "sensor", Password: "sensor", Account: "A", Permissions: permissions(auth.PermissionsConfig{Publish: auth.Rules{Allow: []string{"spBv1//0.>"}}})},
		{Name: "visitor", Password: "visitor", Account: "A", Permissions: permissions(auth.PermissionsConfig{Subscribe: auth.Rules{Deny: []string{"*.secret.>"}}})},
		{Name: "plumless", Password: "plumless", Account: "A"}, {Name: "buckeroo", Password: "buckeroo", Account: "A", Permissions: limited},
		{Name: "live", Password: "live", Account: "A", Permissions: permissions(auth.PermissionsConfig{Publish: auth.Rules{Deny: []string{"$MQTT.>"}}})},
		{Name: "prefix", Password: "prefix", Account: "A", Permissions: permissions(auth.PermissionsConfig{Publish: auth.Rules{Allow: []string{"$MQTT.>"}}})},
		{Name: "sys", Password: "sys", Account: "$SYS"},
	}})
	if err != nil {
		t.Fatal(err)
	}
	return users
}

// options are the words of a line, and its pairs in their order.
type options struct {
	words []string
	pairs [][2]string
}

var flags = []string{"v5", "v31", "bridge", "keep", "retain", "dup", "nolocal", "rap", "noqos2", "nojetstream", "users", "back", "posts"}

func parseOptions(words []string) (o options) {
	for _, word := range words {
		if key, value, isPair := strings.Cut(word, "="); isPair || slices.Contains(flags, word) {
			o.pairs = append(o.pairs, [2]string{key, value})
		} else {
			o.words = append(o.words, word)
		}
	}
	return o
}

func (o options) has(key string) bool {
	return slices.ContainsFunc(o.pairs, func(p [2]string) bool { return p[0] == key })
}

func (o options) text(key string) string {
	if at := slices.IndexFunc(o.pairs, func(p [2]string) bool { return p[0] == key }); at >= 0 {
		return o.pairs[at][1]
	}
	return ""
}

func (o options) int(key string) int { return number(o.text(key)) }

func number(text string) int {
	n, _ := strconv.Atoi(text)
	return n
}

func data(word string) []byte {
	if n := number(strings.TrimPrefix(word, "x")); word != "" && word[0] == 'x' && n > 0 {
		return []byte(strings.Repeat("x", n))
	}
	if word == "-" {
		return []byte{}
	}
	return []byte(strings.ReplaceAll(word, "~", " "))
}

var (
	numberProperties = map[string]mqttwire.PropertyID{
		"expiry": mqttwire.SessionExpiryInterval, "receive": mqttwire.ReceiveMaximum, "size": mqttwire.MaximumPacketSize, "subid": mqttwire.SubscriptionIdentifier,
		"ttl": mqttwire.MessageExpiryInterval, "alias": mqttwire.TopicAlias, "format": mqttwire.PayloadFormatIndicator, "delay": mqttwire.WillDelayInterval,
	}
	textProperties = map[string]mqttwire.PropertyID{
		"response": mqttwire.ResponseTopic, "correlation": mqttwire.CorrelationData, "type": mqttwire.ContentType, "method": mqttwire.AuthenticationMethod,
		"willresponse": mqttwire.ResponseTopic,
	}
)

// properties returns those of the will, or all others. "prop=NAME:VALUE" is a user property.
func (o options) properties(ofWill bool) (ps mqttwire.Properties) {
	for _, p := range o.pairs {
		switch key, value := p[0], p[1]; {
		case ofWill != (key == "delay" || strings.HasPrefix(key, "will")):
		case numberProperties[key] != 0:
			ps = ps.AppendInt(numberProperties[key], uint32(number(value)))
		case textProperties[key] != 0:
			ps = ps.AppendBytes(textProperties[key], data(value))
		case key == "prop", key == "willprop":
			name, value, _ := strings.Cut(value, ":")
			ps = ps.AppendUser(data(name), data(value))
		}
	}
	return ps
}

func (s *story) run(line string) {
	line, atOnce := strings.CutPrefix(line, "&")
	words := strings.Fields(line)
	if !s.runOnCluster(words) {
		s.runOnClient(words[0], words[1], parseOptions(words[2:]), line)
	}
	if atOnce {
		return
	}
	s.wait(20 * time.Millisecond)
	for _, name := range slices.Sorted(maps.Keys(s.devices)) {
		for _, text := range s.devices[name].got {
			fmt.Fprintf(&s.out, "%s < %s\n", name, text)
		}
		s.devices[name].got = nil
	}
	for _, name := range slices.Sorted(maps.Keys(s.natives)) {
		for _, text := range s.natives[name].got {
			fmt.Fprintf(&s.out, "%s < %s\n", name, text)
		}
		s.natives[name].got = nil
	}
}

func (s *story) runOnCluster(words []string) bool {
	target := s.named[words[len(words)-1]]
	switch words[0] {
	case "wait":
		d, err := time.ParseDuration(words[1])
		if err != nil {
			s.t.Fatal(err)
		}
		s.wait(d)
		fmt.Fprintf(&s.out, "(%v later)\n", d)
	case "kill":
		target.kill()
	case "start":
		target.start()
	case "damage":
		target.damageSecondStream()
	case "stall", "unstall":
		target.stalled = words[0] == "stall"
	case "stall-next":
		target.onDisk = func([]event.Completion) { target.stalled, target.onDisk = true, nil }
	case "isolate", "rejoin":
		for _, other := range s.servers {
			if other != target && words[0] == "isolate" {
				s.separate(target, other)
			} else if other != target && other.node != nil {
				s.join(target, other)
			}
		}
	case "part":
		target.inputs = append(target.inputs, event.Input{Kind: event.Part})
	case "stop":
		target.inputs = append(target.inputs, event.Input{Kind: event.PartMQTT})
	case "shutdown":
		target.inputs = append(target.inputs, event.Input{Kind: event.Shutdown})
	case "clog":
		s.clogged = [2]*server{s.named[words[1]], target}
	case "unclog":
		s.clogged = [2]*server{}
	case "mute":
		s.muted[[2]*server{s.named[words[1]], target}] = true
	case "restrict", "permit", "limit":
		for _, server := range s.servers {
			if words[0] == "limit" {
				server.config.MQTT.MaxQueued = number(words[1])
			}
			server.config.Auth = storyUsers(s.t, words[0] == "restrict")
			if server.node == nil {
				continue // it reads the users when it starts
			}
			limits := &server.config.Limits
			server.inputs = append(server.inputs, event.Input{Kind: event.Reloaded, Reload: &event.Reload{
				Users: server.config.Auth, ControlLineBytes: limits.ControlLineBytes, PayloadBytes: limits.PayloadBytes, PendingBytes: limits.PendingBytes,
				Connections: limits.Connections, PingIntervalNanos: limits.PingIntervalNanos, PingsOut: limits.PingsOut, MQTT: server.config.MQTT,
			}})
		}
	case "state":
		machine := s.leader().sessionStream().Machine().(*stream.Machine)
		fmt.Fprintf(&s.out, "%+v, %d stored\n", machine.MQTT().Stats(), machine.State().Msgs)
	case "log":
		for _, text := range s.logs {
			if strings.Contains(text, words[1]) {
				fmt.Fprintln(&s.out, "log:", text)
			}
		}
		s.logs = nil
	default:
		return false
	}
	return true
}

var acknowledgements = map[string]mqttwire.Type{
	"puback": mqttwire.PUBACK, "pubrec": mqttwire.PUBREC, "pubrel": mqttwire.PUBREL, "pubcomp": mqttwire.PUBCOMP,
}

func (s *story) runOnClient(name, verb string, o options, line string) {
	d, at := s.devices[name], s.named[cmp.Or(o.text("at"), "L")]
	p := mqttwire.Packet{Properties: o.properties(false), Reason: mqttwire.Reason(o.int("reason"))}
	switch verb {
	case "nats":
		s.natives[name] = newNative(at, o.text("user"))
		return
	case "send":
		s.natives[name].send(strings.SplitN(line, " ", 3)[2])
		return
	case "drop":
		d.drop()
		return
	case "connect":
		p.Type, p.Connect = mqttwire.CONNECT, connectOf(name, o)
		d = newDevice(at, p.Connect.Version)
		s.devices[name] = d
	case "pub":
		p.Type, p.Topic, p.Payload = mqttwire.PUBLISH, data(o.words[0]), data(o.words[1])
		p.QoS, p.Retain, p.Dup = uint8(o.int("qos")), o.has("retain"), o.has("dup")
		p.ID = uint16(cmp.Or(o.int("id"), 1))
		if o.words[0] == "REPLY" {
			p.Topic = []byte(d.responseTopic)
		}
	case "sub", "unsub":
		p.Type, p.ID = map[string]mqttwire.Type{"sub": mqttwire.SUBSCRIBE, "unsub": mqttwire.UNSUBSCRIBE}[verb], 1
		for _, filter := range o.words {
			p.Filters = append(p.Filters, mqttwire.Filter{
				Topic: data(filter), QoS: uint8(o.int("qos")), NoLocal: o.has("nolocal"), RetainAsPublished: o.has("rap"),
				RetainHandling: mqttwire.RetainHandling(o.int("handling")),
			})
		}
	case "ping":
		p.Type = mqttwire.PINGREQ
	case "disconnect":
		p.Type = mqttwire.DISCONNECT
	default:
		p.Type, p.ID = acknowledgements[verb], uint16(number(o.words[0]))
	}
	d.send(p)
}

func connectOf(name string, o options) *mqttwire.Connect {
	c := &mqttwire.Connect{Version: mqttwire.V311, CleanStart: !o.has("keep"), ClientID: data(cmp.Or(o.text("id"), name)), KeepAlive: uint16(o.int("keepalive"))}
	c.Bridge = o.has("bridge")
	if o.has("v31") {
		c.Version = mqttwire.V31
	}
	if o.has("v5") {
		c.Version = mqttwire.V5
	}
	if user := o.text("user"); user != "" {
		c.Username, c.Password = []byte(user), []byte(user)
	}
	if topic, payload, has := strings.Cut(o.text("will"), ":"); has {
		c.Will = &mqttwire.Will{Topic: data(topic), Payload: data(payload), QoS: uint8(o.int("qos")), Retain: o.has("retain"), Properties: o.properties(true)}
	}
	return c
}

// device is an MQTT client. Both directions go through the codec, which fails on what a server must not send.
type device struct {
	server     *server
	id         ident.Conn
	version    mqttwire.Version
	up, down   *mqttwire.Parser
	got        []string
	paused     bool
	unread     bool
	unreported int
	// responseTopic is that of the last message that had one.
	responseTopic string
	// onPacket, if set, gets the packets instead of got.
	onPacket func(p *mqttwire.Packet)
}

func newDevice(at *server, version mqttwire.Version) *device {
	d := &device{server: at, version: version, up: mqttwire.NewParser(mqttwire.Limits{}), down: mqttwire.NewClientParser(version, mqttwire.Limits{})}
	d.id = at.open(d, auth.MQTT)
	return d
}

// send queues packets for the next step of the server.
func (d *device) send(packets ...mqttwire.Packet) {
	var encoded []byte
	for i := range packets {
		encoded = mqttwire.Append(encoded, d.version, &packets[i])
	}
	for len(encoded) > 0 && d.server.peers[d.id] != nil {
		parsed, n, failure := d.up.Feed(encoded, nil)
		for i := range parsed {
			parsed[i] = parsed[i].Clone()
		}
		d.server.inputs = append(d.server.inputs, event.Input{Kind: event.Packets, Conn: d.id, Packets: parsed})
		if failure != nil {
			d.server.inputs = append(d.server.inputs, event.Input{Kind: event.Malformed, Conn: d.id, Malformed: failure})
			return
		}
		encoded = encoded[n:]
	}
}

func (d *device) drop() {
	delete(d.server.peers, d.id)
	d.server.inputs = append(d.server.inputs, event.Input{Kind: event.Closed, Conn: d.id, Reason: wire.ReadError})
}

func (d *device) take(out event.ConnOut) bool {
	for rest := out.Bytes; len(rest) > 0; {
		packets, n, failure := d.down.Feed(rest, nil)
		if failure != nil {
			d.server.cluster.t.Fatalf("the server has sent % x: %v", rest, failure)
		}
		for i := range packets {
			if topic, has := packets[i].Properties.Bytes(mqttwire.ResponseTopic); has {
				d.responseTopic = string(topic)
			}
			if d.onPacket != nil {
				d.onPacket(&packets[i])
			} else {
				d.got = append(d.got, describe(&packets[i]))
			}
		}
		rest = rest[n:]
	}
	if out.Reading != event.Unchanged {
		d.paused = out.Reading == event.Paused
	}
	if out.Close {
		d.got = append(d.got, "closed: "+out.Reason.String())
	}
	if d.unread {
		d.unreported += len(out.Bytes)
	}
	return !d.unread
}

// describe leaves out the properties that every CONNACK has, or every imported request.
func describe(p *mqttwire.Packet) string {
	words := []string{p.Type.String()}
	add := func(present bool, format string, args ...any) {
		if present {
			words = append(words, fmt.Sprintf(format, args...))
		}
	}
	add(p.Type == mqttwire.PUBLISH, "%s %.24q", p.Topic, p.Payload)
	add(p.QoS > 0, "qos=%d", p.QoS)
	add(p.ID != 0 && p.Type != mqttwire.SUBACK && p.Type != mqttwire.UNSUBACK, "id=%d", p.ID)
	add(p.Retain, "retain")
	add(p.Dup, "dup")
	add(p.SessionPresent, "present")
	add(p.Reason != 0, "%v", p.Reason)
	add(len(p.Reasons) > 0, "%v", p.Reasons)
	for q := range p.Properties.All() {
		switch q.ID {
		case mqttwire.ReceiveMaximum, mqttwire.TopicAliasMaximum, mqttwire.MaximumPacketSize:
		case mqttwire.AssignedClientIdentifier:
			add(true, "%v", q.ID)
		case mqttwire.UserProperty:
			add(string(q.Name) != header.RequestInfo, "%q=%q", q.Name, q.Value)
		case mqttwire.ResponseTopic:
			shown := string(q.Value)
			if strings.HasPrefix(shown, "_") {
				shown, _, _ = strings.Cut(shown, "/") // the rest of a generated one is random
			}
			add(true, "%v=%q", q.ID, shown)
		default:
			add(q.Value == nil, "%v=%d", q.ID, q.Int)
			add(q.Value != nil, "%v=%q", q.ID, q.Value)
		}
	}
	return strings.Join(words, " ")
}

// native is a NATS client.
type native struct {
	server *server
	id     ident.Conn
	parser *wire.Parser
	got    []string
	reply  string
}

func newNative(at *server, user string) *native {
	n := &native{server: at, parser: wire.NewParser(wire.Limits{ControlLineBytes: 4096, PayloadBytes: 1 << 20})}
	n.id = at.open(n, auth.Standard)
	n.send(fmt.Sprintf(`CONNECT {"verbose":false,"headers":true,"user":%q,"pass":%[1]q}`, user))
	return n
}

// send computes the lengths of PUB and HPUB, whose header and payload follow the first "|".
func (n *native) send(text string) {
	text = strings.NewReplacer("REPLY", n.reply, "LARGE", strings.Repeat("x", 5000), "|", "\r\n").Replace(text)
	line, body, _ := strings.Cut(text, "\r\n")
	switch {
	case strings.HasPrefix(line, "PUB"):
		text = fmt.Sprintf("%s %d\r\n%s", line, len(body), body)
	case strings.HasPrefix(line, "HPUB"):
		text = fmt.Sprintf("%s %d %d\r\n%s", line, strings.Index(body, "\r\n\r\n")+4, len(body), body)
	}
	ops, _, err := n.parser.Feed([]byte(text+"\r\n"), nil)
	if err != nil {
		n.server.cluster.t.Fatalf("%q: %v", text, err)
	}
	n.server.node.Step(event.Input{Kind: event.Ops, Conn: n.id, Ops: ops})
}

// varying matches the members of responses and advisories that depend on time and chance.
var varying = regexp.MustCompile(`"(id|time|timestamp|disconnected)":"[^"]*"`)

// timestamp matches the header field of a direct get that says when the message was stored.
var timestamp = regexp.MustCompile("Nats-Time-Stamp: .*\r\n")

// take notes subject, reply subject and content of each message. Of the JetStream API it shows only whether there is an error.
func (n *native) take(out event.ConnOut) bool {
	for rest := string(out.Bytes); rest != ""; {
		var line string
		line, rest, _ = strings.Cut(rest, "\r\n")
		words := strings.Fields(line)
		if words[0] != "MSG" && words[0] != "HMSG" {
			continue
		}
		size := number(words[len(words)-1])
		body, shown := rest[:size], words[1]
		rest = rest[size+2:]
		if len(words) == len(words[0])+2 { // HMSG has one more letter and one more length than MSG
			n.reply = words[3]
			if strings.HasPrefix(n.reply, "_INBOX.") || strings.HasPrefix(n.reply, "$JS.") || strings.HasPrefix(n.reply, exports.ReplyPrefix) {
				words[3] = "REPLY"
			}
			shown += " reply=" + words[3]
		}
		if strings.HasPrefix(body, `{"type":"io.nats`) && !strings.Contains(body, `"error"`) {
			body = "ok"
		}
		body = varying.ReplaceAllString(timestamp.ReplaceAllString(body, ""), `"$1":"-"`)
		if before, after, has := strings.Cut(body, "Nats-Msg-Id: mqtt-"); has {
			body = before + "Nats-Msg-Id: mqtt-ID" + after[strings.Index(after, "\r"):]
		}
		n.got = append(n.got, shown+" "+strings.ReplaceAll(body, "\r\n", "|"))
	}
	return true
}
