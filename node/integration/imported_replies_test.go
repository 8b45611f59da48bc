package integration

import (
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/node/broker/exports"
	"weir/node/engine"
)

// newImporterRig returns a server whose global account has streams, and imports the stream "events" from GUEST. It also imports services
// from GUEST and THIRD, and exports "s.back" to GUEST. Connection 1 is in GUEST, which stores "kept.>".
func newImporterRig(t *testing.T, mappings map[string]string) (*cluster, *rig) {
	importer := exports.Account{
		Name: "$G", Exports: []exports.Export{{Kind: exports.Stream, Subject: "s.back"}},
		Imports: []exports.Import{
			{Kind: exports.Stream, Account: "GUEST", Subject: "events"},
			{Kind: exports.Service, Account: "GUEST", Subject: "answers.>"},
			{Kind: exports.Service, Account: "GUEST", Subject: "answers.>", To: "s.answers.>"},
			{Kind: exports.Service, Account: "GUEST", Subject: "kept.>"},
			{Kind: exports.Service, Account: "GUEST", Subject: "kept.>", To: "guest.kept.>"},
			{Kind: exports.Service, Account: "THIRD", Subject: "orders"},
			{Kind: exports.Service, Account: "THIRD", Subject: "orders", To: "s.orders"},
		},
	}
	for from, to := range mappings {
		importer.Mappings = append(importer.Mappings, exports.Mapping{Subject: from, Destinations: []exports.Destination{{Subject: to, Weight: 100}}})
	}
	guest := exports.Account{
		Name: "GUEST", Imports: []exports.Import{{Kind: exports.Stream, Account: "$G", Subject: "s.back"}},
		Exports: []exports.Export{
			{Kind: exports.Stream, Subject: "events"}, {Kind: exports.Service, Subject: "answers.>"}, {Kind: exports.Service, Subject: "kept.>"},
		},
	}
	third := exports.Account{Name: "THIRD", Exports: []exports.Export{{Kind: exports.Service, Subject: "orders"}}}
	c := newClusterOf(t, 1, func(config *engine.Config) {
		rightsConfig(t, "GUEST", nil, importer, guest, third)(config)
		config.Accounts = append(config.Accounts, engine.Account{Name: "THIRD", JetStream: new(jsapi.Unlimited())})
	})
	c.expect(0, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["s.>"]}`, `"created"`)
	createGuestStream(c)
	r := c.rigs[0]
	r.open(1, `"user":"sender","headers":true`)
	return c, r
}

// guestAPIConn is the connection of askAsGuest, which createGuestStream opens.
const guestAPIConn = 3

func createGuestStream(c *cluster) {
	c.rigs[0].open(guestAPIConn, `"user":"sender"`)
	c.rigs[0].send(guestAPIConn, "SUB _INBOX.guest 1\r\n")
	askAsGuest(c, "$JS.API.STREAM.CREATE.K", `{"name":"K","subjects":["kept.>"]}`, `"created"`)
}

func askAsGuest(c *cluster, to, body, want string) {
	r := c.rigs[0]
	r.t.Helper()
	r.pub(guestAPIConn, to, "_INBOX.guest", body)
	c.run(5)
	if got := r.read(guestAPIConn); !strings.Contains(got, want) {
		r.t.Fatalf("%s is answered with %q, want %q", to, got, want)
	}
}

func expectImportedReplies(t *testing.T, r *rig, kept map[string]bool) {
	t.Helper()
	r.open(2, `"headers":true`)
	r.send(2, "SUB events 1\r\n")
	for reply, want := range kept {
		r.pub(1, "events", reply, "")
		if got := r.read(2); !strings.Contains(got, "MSG events") || strings.Contains(got, reply) != want {
			t.Errorf("with the reply subject %s, the importer got %q", reply, got)
		}
	}
}

func TestAnExportersReplySubjectIsFollowedThroughMappings(t *testing.T) {
	_, r := newImporterRig(t, map[string]string{
		"to.stream": "s.k", "to.bucket": "$KV.far.k", "to.service": "orders", "to.core": "elsewhere", "to.back": "s.back",
		"to.answers": "answers.1", "kept.renamed": "kept.other",
	})
	expectImportedReplies(t, r, map[string]bool{
		"to.stream": false, "to.bucket": false, "to.service": false, "kept.renamed": false,
		"to.core": true, "to.back": true, "to.answers": true,
	})
}

func TestAnExportersReplySubjectLeadsOnlyToItsOwnServices(t *testing.T) {
	_, r := newImporterRig(t, nil)
	expectImportedReplies(t, r, map[string]bool{
		"orders": false, "s.orders": false,
		"guest.kept.k": false, // the requester's permissions have not been checked for "kept.k"
		"kept.k":       true, "answers.1": true, "s.answers.1": true, "s.back": true, "replies.1": true, "_INBOX.r": true,
	})
}

func TestAMappingOfAllSubjectsLeavesInboxesAndDeliveriesAlone(t *testing.T) {
	c, r := newImporterRig(t, map[string]string{">": "s.all.>", "$JS.API.>": "$JS.API.>", "s.back": "s.back"})
	expectImportedReplies(t, r, map[string]bool{
		"replies.1": false, "_INBOX.r": true, "_INBOX_app.r": true, "$JS.FC.K.C.1": true, "s.back": true,
	})

	askAsGuest(c, "kept.k", "stored", `"seq":1`)
	askAsGuest(c, "$JS.API.CONSUMER.CREATE.K.C", `{"stream_name":"K","config":{"durable_name":"C","ack_policy":"explicit","deliver_subject":"events"}}`, `"created"`)
	c.run(2)
	if got := r.read(2); !strings.Contains(got, "MSG kept.k 1 $JS.ACK.") {
		t.Errorf("the importer got the delivery as %q", got)
	}
}

func responseTopic(to string) string { return "NATS/1.0\r\nNmqtt-Response: " + to + "\r\n\r\n" }

func TestAnExportersResponseTopicIsCheckedBeforeALink(t *testing.T) {
	c, r := newImporterRig(t, nil)
	r.openLeaf(2, `"headers":true,"cluster":"far","user":"owner"`)
	r.send(2, "LS+ events\r\n")
	r.read(2) // the server's own subscriptions
	for topic, kept := range map[string]bool{"s.k": false, "orders": false, "s.back": true, "replies.1": true} {
		r.hpub(1, "events", responseTopic(topic), "")
		if got := r.read(2); !strings.Contains(got, "MSG events") || strings.Contains(got, topic) != kept {
			t.Errorf("with the response topic %s, the link got %q", topic, got)
		}
	}

	// A mirror beyond the link must get what the stream has stored.
	r.hpub(1, "kept.k", responseTopic("s.k"), "")
	askAsGuest(c, "$JS.API.CONSUMER.CREATE.K.C", `{"stream_name":"K","config":{"durable_name":"C","deliver_subject":"events"}}`, `"created"`)
	c.run(2)
	if got := r.read(2); !strings.Contains(got, responseTopic("s.k")) {
		t.Errorf("the link got the delivery as %q", got)
	}
}

func TestAnImporterReadsAStoredResponseTopicUnchanged(t *testing.T) {
	c := newClusterOf(t, 1, rightsConfig(t, "GUEST", nil, importing("$JS.API.>")...))
	c.expect(0, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["s.>"],"allow_direct":true}`, `"created"`)
	c.expect(0, "$JS.API.CONSUMER.CREATE.S.C", `{"stream_name":"S","config":{"durable_name":"C","ack_policy":"explicit"}}`, `"created"`)
	createGuestStream(c)
	r := c.rigs[0]
	r.open(1, `"headers":true`)
	r.hpub(1, "s.k", responseTopic("kept.k"), "")
	c.run(2)

	r.open(2, `"user":"sender","headers":true`)
	r.send(2, "SUB _INBOX.r 1\r\n")
	for request, body := range map[string]string{"DIRECT.GET.S": `{"seq":1}`, "CONSUMER.MSG.NEXT.S.C": "1"} {
		r.pub(2, "far.$JS.API."+request, "_INBOX.r", body)
		c.run(2)
		if got := r.read(2); !strings.Contains(got, "Nmqtt-Response: kept.k") {
			t.Errorf("%s is answered with %q", request, got)
		}
	}
}

func TestAMirrorInAnotherAccountAnswersFlowControl(t *testing.T) {
	shared := importing("$JS.API.>")
	owner, guest := &shared[0], &shared[1]
	for _, e := range []exports.Export{{Kind: exports.Stream, Subject: "copies.>"}, {Kind: exports.Service, Subject: "$JS.FC.>"}} {
		owner.Exports = append(owner.Exports, e)
		guest.Imports = append(guest.Imports, exports.Import{Kind: e.Kind, Account: "$G", Subject: e.Subject})
	}
	c := newClusterOf(t, 1, rightsConfig(t, "GUEST", nil, shared...))
	c.expect(0, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["s.>"]}`, `"created"`)
	for range 40 {
		c.expect(0, "s.k", strings.Repeat("x", 256<<10), `"seq"`)
	}
	r := c.rigs[0]
	r.open(1, `"headers":true`)
	r.send(1, "SUB $JS.FC.> 1\r\n")

	createGuestStream(c)
	askAsGuest(c, "$JS.API.STREAM.CREATE.M", `{"name":"M","mirror":{"name":"S","external":{"api":"far.$JS.API","deliver":"copies"}}}`, `"created"`)
	c.run(20)
	askAsGuest(c, "$JS.API.STREAM.INFO.M", "", `"messages":40,`)
	if got := r.read(1); !strings.Contains(got, "MSG $JS.FC.") {
		t.Errorf("the exporter got no answer to flow control, but %q", got)
	}
}
