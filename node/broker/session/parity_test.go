package session

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/readrules"
	"weir/model/rights"
	"weir/node/auth"
	"weir/node/broker/subs"
	"weir/spec/gate"
	"weir/transport/mqttwire"
	"weir/transport/wire"
)

// What a user is refused through one protocol, it is refused through all. These tests give one user the same message, or the same
// subscription, as a NATS client, a leaf node and an MQTT client. The results may differ only as a row of a table of exceptions says.

var protocols = []auth.ConnType{auth.Standard, auth.LeafNode, auth.MQTT}

func parityUsers() []auth.PermissionsConfig {
	publish := auth.Rules{Allow: []string{"a", "stored.open", "alias.allowed", "imported", "$JS.API.>", "$JS.ACK.>"}}
	subscribe := auth.Rules{Allow: []string{"a", "_INBOX.own.>", "stored.open", "deliveries"}}
	return []auth.PermissionsConfig{
		{Publish: publish},
		{Publish: auth.Rules{Deny: []string{"stored.secret", "$JS.API.CONSUMER.MSG.NEXT.>"}}, Subscribe: auth.Rules{Deny: []string{"stored.secret"}}},
		{Publish: publish, Subscribe: subscribe, Responses: &auth.DefaultResponses},
		{Publish: publish, Subscribe: subscribe, CheckReads: true},
	}
}

// attempt is a message that a user publishes, or is sent.
type attempt struct {
	user                      auth.PermissionsConfig
	to, reply, field, payload string
	// pattern is the user's subscription, and shown the stored subject of a consumer's delivery.
	pattern, shown string
}

// exception allows one protocol to get another result than a NATS client.
type exception struct {
	reason  string
	way     auth.ConnType
	applies func(a attempt, client, other string) bool
}

const refused = "refused"

var publishExceptions = []exception{
	{
		reason: "a checked user cannot log in as a leaf node, whose clients the leader could not tell apart",
		way:    auth.LeafNode, applies: func(a attempt, _, other string) bool { return a.user.CheckReads && other == refused },
	},
	{
		reason: "a leaf node checks its allow list itself, before it can know of a mapping or the hub's domain",
		way:    auth.LeafNode, applies: func(a attempt, _, _ string) bool {
			renamed := func(s string) bool { return strings.HasPrefix(s, "alias.") || strings.HasPrefix(s, "$JS.hub.") }
			named := strings.TrimPrefix(a.field, header.MQTTResponse+": ")
			return len(a.user.Publish.Allow) > 0 && (renamed(a.to) || renamed(a.reply) || renamed(named))
		},
	},
	{
		reason: "the API without a domain belongs to each side of a link",
		way:    auth.LeafNode, applies: func(a attempt, _, other string) bool { return strings.HasPrefix(a.to, "$JS.API.") && other == refused },
	},
	{
		reason: "a leaf node passes on the deliveries of its consumers, whose reply subjects are acks",
		way:    auth.LeafNode, applies: func(a attempt, client, _ string) bool { return jsapi.IsAck([]byte(a.reply)) && client == refused },
	},
	{
		reason: "a message from a link loses a reply subject that is a request, because its publisher cannot be told of a refusal",
		way:    auth.LeafNode, applies: func(a attempt, client, other string) bool {
			return a.reply == "$JS.API.INFO" && client == refused && strings.Contains(other, `reply ""`)
		},
	},
	{
		reason: "a link passes on the requests of its clients, so allow_responses marks only a reply subject that a server would serve",
		way:    auth.LeafNode, applies: func(a attempt, client, other string) bool {
			return a.user.Responses != nil && (strings.Replace(client, "marked true", "marked false", 1) == other || a.field == header.MQTTResponse+": other")
		},
	},
	{
		reason: "a link keeps the rules of the users before it, which can only take rights away",
		way:    auth.LeafNode, applies: func(a attempt, client, other string) bool {
			return strings.HasPrefix(a.field, readrules.SubscriberField) && strings.Replace(other, `"+>" `, "", 1) == client
		},
	},
	{
		reason: "an MQTT message may be routed after its client has gone, so a checked user cannot reach the API or an import with one",
		way:    auth.MQTT, applies: func(a attempt, _, other string) bool {
			return a.user.CheckReads && (strings.HasPrefix(a.to, "$JS.") || a.to == "imported") && other == refused
		},
	},
	{
		reason: "for the same reason, nothing could keep its +NXT from a forbidden consumer that shares its name with an allowed one",
		way:    auth.MQTT, applies: func(a attempt, _, other string) bool { return strings.Contains(a.to, "TWICE") && other == refused },
	},
}

func TestWhatAUserMayNotPublishThroughOneProtocolItMayNotThroughAny(t *testing.T) {
	gate.Only(t, "sends tens of thousands of messages")

	var attempts []attempt
	for _, user := range parityUsers() {
		for _, to := range []string{
			"a", "b", "stored.open", "stored.secret", "alias.allowed", "alias.forbidden", "imported", "$NRG.x", "$JS.API.DIRECT.GET.S",
			"$JS.hub.API.DIRECT.GET.S", "$JS.hub.API.STREAM.RESTORE.S", "$JS.hub.API.CONSUMER.CREATE.S.C", "$JS.hub.API.CONSUMER.MSG.NEXT.S.C",
			"$JS.ACK.S.C.1.1.1.1.0", "$JS.ACK.TWICE.C.1.1.1.1.0",
		} {
			for _, reply := range []string{
				"", "_INBOX.own.1", "other", "stored.secret", "beyond.link", "alias.allowed", "imported", "$KV.b.k", "$JS.API.INFO", "$JS.ACK.S.C.1.1.1.1.0",
			} {
				for _, field := range []string{
					"", header.Rollup + ": all", header.ExpectedLastMsgID + ": 1", header.TraceDest + ": other", header.MQTTResponse + ": other",
					header.MQTTResponse + ": stored.secret", readrules.SubscriberField + ": +>", readrules.Field + ": +>",
				} {
					for _, payload := range []string{"", "+NXT", `{"config":{"deliver_subject":"stored.secret"}}`} {
						attempts = append(attempts, attempt{user: user, to: to, reply: reply, field: field, payload: payload})
					}
				}
			}
		}
	}
	checkParity(t, attempts, publishExceptions, (*parityServer).publish)
}

var deliveryExceptions = []exception{
	publishExceptions[0],
	{
		reason: "a leaf node speaks for clients that do not know its permissions, so it keeps a wider subscription and gets the allowed part",
		way:    auth.LeafNode, applies: func(a attempt, _, other string) bool {
			allowed := a.to == "a" || a.to == "stored.open" || a.to == "deliveries" || a.to == "_INBOX.own.1" && a.shown != "stored.secret"
			return len(a.user.Subscribe.Allow) > 0 && strings.HasSuffix(a.pattern, ">") && allowed && other != refused
		},
	},
}

func TestWhatAUserIsNotSentThroughOneProtocolItIsNotSentThroughAny(t *testing.T) {
	var attempts []attempt
	for _, user := range parityUsers() {
		for _, to := range []string{"a", "b", "stored.open", "stored.secret", "deliveries", "_INBOX.own.1", "_INBOX.other.1"} {
			for _, pattern := range []string{to, ">", "_INBOX.>"} {
				attempts = append(attempts, attempt{user: user, to: to, pattern: pattern, shown: to})
				for shown, stream := range map[string]string{"stored.open": "S", "stored.secret": "S", "copy.open": "COPY", "copy.secret": "COPY"} {
					attempts = append(attempts, attempt{user: user, to: to, pattern: pattern, shown: shown, reply: "$JS.ACK." + stream + ".C.1.1.1.1.0"})
				}
			}
		}
	}
	checkParity(t, attempts, deliveryExceptions, (*parityServer).deliver)
}

// noteOfClient matches the entry by which a client's allow list binds in every stream. The rules of a link lack it on purpose.
var noteOfClient = regexp.MustCompile(` \?\$WEIR:client:[0-9a-f]*`)

// checkParity also fails if an exception is never needed, or if the attempts are all refused or all allowed.
func checkParity(t *testing.T, attempts []attempt, exceptions []exception, run func(*parityServer, attempt) string) {
	needed, refusals := make([]bool, len(exceptions)), 0
	for _, a := range attempts {
		client := run(newParityServer(t, auth.Standard, a.user), a)
		if client == refused {
			refusals++
		}

		for _, way := range protocols[1:] {
			// The response topic of an MQTT client is its reply subject, and it cannot name another in a header field.
			if way == auth.MQTT && strings.HasPrefix(a.field, header.MQTTResponse) {
				continue
			}
			other := run(newParityServer(t, way, a.user), a)
			client := client
			if way == auth.LeafNode {
				client = noteOfClient.ReplaceAllString(client, "")
			}
			if other == client {
				continue
			}
			at := slices.IndexFunc(exceptions, func(e exception) bool { return e.way == way && e.applies(a, client, other) })
			if at < 0 {
				t.Fatalf("%+v\nas a NATS client: %s\nas %v: %s", a, client, way, other)
			}
			needed[at] = true
		}
	}

	if at := slices.Index(needed, false); at >= 0 {
		t.Errorf("no attempt needs the exception that %s", exceptions[at].reason)
	}
	if refusals == 0 || refusals == len(attempts) {
		t.Errorf("%d of %d attempts are refused", refusals, len(attempts))
	}
}

// parityServer has the stream S on stored.>, its renaming copy COPY, an import, two mappings, a link to a stream on beyond.link, another
// user's subscriptions, and one connection of the user under test. It is the receiver of all those subscriptions.
type parityServer struct {
	*broker
	way   auth.ConnType
	table *subs.Table
	conn  *client
	// routed describes the message that a receiver has got.
	routed string
}

func newParityServer(t *testing.T, way auth.ConnType, user auth.PermissionsConfig) *parityServer {
	permissions, err := auth.NewPermissions(user)
	config := testConfig()
	if err == nil {
		config.Auth, err = auth.New(auth.Config{DefaultPermissions: permissions})
	}
	if err != nil {
		t.Fatal(err)
	}

	s := &parityServer{broker: newBroker(), way: way, routed: refused}
	s.renames = map[string]string{"alias.allowed": "stored.secret", "alias.forbidden": "stored.open"}
	s.streams = []*jsapi.StreamConfig{
		{Name: "S", Subjects: []string{"stored.>"}},
		{Name: "COPY", Sources: []*jsapi.StreamSource{{Name: "S", SubjectTransforms: []jsapi.SubjectTransform{{Source: "stored.>", Destination: "copy.>"}}}}},
	}
	s.table = s.Table(auth.GlobalAccount)
	s.table.Guard, s.table.DomainPrefix = parityGuard{Guard: s.table.Guard, renames: s.renames}, "$JS.hub.API."

	const login = "CONNECT {\"headers\":true}\r\n"
	switch way {
	case auth.LeafNode:
		s.conn = dialLeaf(s.broker, config, 1, login)
	case auth.MQTT:
		s.conn = &client{session: New(Params{ID: 1, Way: auth.MQTT}, config, &s.step, s.broker)}
		s.conn.session.MQTT().Begin(s, &mqttwire.Connect{}, "device")
		s.conn.session.MQTT().Authenticate(nil)
	default:
		s.conn = s.open(1, config)
		s.send(s.conn, []byte(login))
	}
	return s
}

// publish returns what is routed for the user's message, or refused.
func (s *parityServer) publish(a attempt) string {
	for _, sub := range []*subs.Sub{
		{Pattern: "stored.>", Home: true}, {Pattern: "$JS.>", Home: true}, {Pattern: "imported", Home: true, Through: s},
		{Pattern: "a", Conn: 2}, {Pattern: "b", Conn: 2}, {Pattern: "other", Conn: 2}, {Pattern: "$NRG.x", Conn: 2},
		{Pattern: subs.StoredPrefix + "beyond.link", Conn: 3, Link: true, Origin: "site"},
	} {
		sub.Receiver = s
		s.table.Subscribe(sub)
	}

	var hdr []byte
	verb, verbWithHeader := "PUB", "HPUB"
	if s.way == auth.LeafNode {
		verb, verbWithHeader = "LMSG", "HMSG"
	}
	sizes := fmt.Sprint(len(a.payload))
	if a.field != "" {
		hdr = []byte("NATS/1.0\r\n" + a.field + "\r\n\r\n")
		verb, sizes = verbWithHeader, fmt.Sprint(len(hdr), len(hdr)+len(a.payload))
	}
	if s.way != auth.MQTT {
		s.send(s.conn, fmt.Appendf(nil, "%s %s %s %s\r\n%s%s\r\n", verb, a.to, a.reply, sizes, hdr, a.payload))
	} else if to, hdr, _, permitted := s.conn.session.MQTT().Admit([]byte(a.to), []byte(a.reply), hdr, []byte(a.payload)); permitted {
		s.Deliver(nil, &subs.Message{To: to, Reply: []byte(a.reply), Header: hdr})
	}
	return s.routed
}

// deliver subscribes the user, sends a message, and returns whether the user has got it.
func (s *parityServer) deliver(a attempt) string {
	switch q := s.conn.session.MQTT(); s.way {
	case auth.LeafNode:
		s.send(s.conn, []byte("LS+ "+a.pattern+"\r\n"))
	case auth.MQTT:
		if q.MaySubscribe(a.pattern, "") {
			q.Subscribe("1", a.pattern, "", 0)
		}
	default:
		s.send(s.conn, []byte("SUB "+a.pattern+" 1\r\n"))
	}

	s.table.Send([]byte(a.to), &subs.Message{Subject: []byte(a.shown), Reply: []byte(a.reply), Payload: []byte("<payload>")})
	s.drain()
	if s.routed == refused && !bytes.Contains(s.conn.received, []byte("<payload>")) {
		return refused
	}
	return "delivered"
}

// Deliver notes all that permissions may add to a message or take from it.
func (s *parityServer) Deliver(_ *subs.Sub, m *subs.Message) bool {
	var fields []string
	for name, value := range header.Fields(m.Header) {
		switch string(name) {
		case readrules.SubscriberField:
			fields = append(fields, string(value))
		case readrules.Field, header.LimitedClient, header.HideLastMsgID, header.MQTTResponse:
			fields = append(fields, string(name))
		}
	}
	marked := m.Requester != subs.Requester{} || header.Has(m.Header, header.MQTTRequester)
	s.routed = fmt.Sprintf("to %q, reply %q, fields %q, marked %t", m.To, m.Reply, fields, marked)
	return true
}

func (*parityServer) Reaches([]byte) bool { return true }
func (*parityServer) Ended(wire.Reason)   {}
func (*parityServer) Reauthorized()       {}
func (*parityServer) Paused() bool        { return false }

// parityGuard finds a need unmet unless its sender may publish to the subject of the need. The stream TWICE exists in two places.
type parityGuard struct {
	subs.Guard
	renames map[string]string
}

func (g parityGuard) Destinations(to []byte) [][]byte {
	if renamed, mapped := g.renames[string(to)]; mapped {
		return [][]byte{[]byte(renamed)}
	}
	return nil
}

func (parityGuard) Unmet(c subs.Claim) *rights.Need {
	for _, n := range rights.AppendNeeds(nil, c.To, c.Reply, c.Header, c.Payload) {
		needed := n.Subject
		if n.Right == rights.Pull {
			needed = []byte("$JS.API.CONSUMER.MSG.NEXT.S.C")
			n.MetElsewhere = bytes.Contains(c.To, []byte("TWICE"))
			n.Local = n.MetElsewhere
		}
		if !c.Sender.MayPublish(needed) {
			return &n
		}
	}
	return nil
}

// Equal results could be equally wrong, so this pins them for a subject that a source has renamed.
func TestADeniedSubjectIsNotDeliveredUnderItsNewName(t *testing.T) {
	for _, rules := range []auth.Rules{
		{Deny: []string{"stored.secret"}},
		{Allow: []string{"deliveries", "stored.>"}, Deny: []string{"stored.secret"}},
	} {
		for _, way := range protocols {
			for shown, want := range map[string]string{"copy.secret": refused, "copy.open": "delivered"} {
				a := attempt{to: "deliveries", pattern: "deliveries", shown: shown, reply: "$JS.ACK.COPY.C.1.1.1.1.0"}
				if got := newParityServer(t, way, auth.PermissionsConfig{Subscribe: rules}).deliver(a); got != want {
					t.Errorf("%+v, as %v: %s is %s", rules, way, shown, got)
				}
			}
		}
	}
}
