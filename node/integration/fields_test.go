package integration

import (
	"encoding/base64"
	"strings"
	"testing"

	"weir/node/auth"
	"weir/node/broker/exports"
	"weir/node/engine"
	"weir/spec/ident"
)

// guestService returns the accounts with which the global account imports the service "ask" of GUEST, and offers it subjects in turn.
func guestService(offered ...string) []exports.Account {
	accounts := importing(offered...)
	accounts[0].Imports = []exports.Import{{Kind: exports.Service, Account: "GUEST", Subject: "ask"}}
	accounts[1].Exports = []exports.Export{{Kind: exports.Service, Subject: "ask"}}
	return accounts
}

// respondWith has the global account ask the service of GUEST, which responds with header fields.
func respondWith(r *rig, reply, fields string) {
	const responder, requester ident.Conn = 1, 3
	r.t.Helper()
	r.open(responder, `"user":"sender","headers":true`)
	r.open(requester, `"headers":true`)
	r.send(responder, "SUB ask 1\r\n")
	r.pub(requester, "ask", reply, "")
	request := strings.Fields(r.read(responder))
	if len(request) < 4 {
		r.t.Fatalf("the service got %q", request)
	}
	r.send(responder, hpubWith(request[3], "", fields, "x"))
}

func TestAResponseNeedsTheRightsThatItsFieldsUse(t *testing.T) {
	for _, tc := range []struct{ name, offered, fields, stored, messages string }{
		{"rollup", "", rollupAll, "", "2"},
		{"permitted rollup", "s.> t", rollupAll, rollupAll + "\r\n", "1"},
		{"schedule", "", scheduleTo + "s.other", "Nats-Schedule-Target: s.other\r\n", "2"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newClusterOf(t, 1, rightsConfig(t, "GUEST", nil, guestService(strings.Fields(tc.offered)...)...))
			createGuardedStreams(c)
			respondWith(c.rigs[0], "s.answer", tc.fields+"|Own: 1")
			c.expect(0, "$JS.API.STREAM.INFO.S", "", `"last_seq":2,`)
			c.expect(0, "$JS.API.STREAM.INFO.S", "", `"messages":`+tc.messages+",")
			stored := base64.StdEncoding.EncodeToString([]byte("NATS/1.0\r\n" + tc.stored + "Own: 1\r\n\r\n"))
			c.expect(0, "$JS.API.STREAM.MSG.GET.S", `{"seq":2}`, `"hdrs":"`+stored+`"`)
		})
	}
}

// MIDDLE may empty the stream S of the global account, and GUEST may not. A response of GUEST reaches S only through MIDDLE.
func TestAResponseGainsNoRightsFromASecondImport(t *testing.T) {
	const responder, requester ident.Conn = 1, 3
	users, err := auth.New(auth.Config{
		Users: []auth.User{{Name: "owner"}, {Name: "sender", Account: "GUEST"}, {Name: "middle", Account: "MIDDLE"}}, NoAuthUser: "owner",
	})
	if err != nil {
		t.Fatal(err)
	}
	ask := exports.Export{Kind: exports.Service, Subject: "ask"}
	owner := importing("s.>", "t")[0]
	owner.Imports = []exports.Import{{Kind: exports.Service, Account: "MIDDLE", Subject: "ask"}}
	middle := exports.Account{Name: "MIDDLE", Exports: []exports.Export{ask}, Imports: importing("s.>", "t")[1].Imports}
	middle.Imports = append(middle.Imports, exports.Import{Kind: exports.Service, Account: "GUEST", Subject: "ask"})

	for user, reply := range map[string]string{"middle": "far.s.answer", "owner": "s.answer"} {
		c := newClusterOf(t, 1, func(c *engine.Config) {
			rightsConfig(t, "GUEST", nil, owner, middle, exports.Account{Name: "GUEST", Exports: []exports.Export{ask}})(c)
			c.Accounts, c.Auth = append(c.Accounts, engine.Account{Name: "MIDDLE"}), users
		})
		createGuardedStreams(c)
		r := c.rigs[0]
		r.open(responder, `"user":"sender","headers":true`)
		r.open(requester, `"user":"`+user+`","headers":true`)
		r.send(responder, "SUB ask 1\r\n")
		r.pub(requester, "ask", reply, "")
		r.send(responder, hpubWith(strings.Fields(r.read(responder))[3], "", rollupAll, "x"))
		if info := c.request(0, "$JS.API.STREAM.INFO.S", ""); !strings.Contains(info, `"messages":2,`) {
			t.Errorf("after the response to %s, the stream is %s", user, info)
		}

		r.open(5, `"user":"middle","headers":true`)
		r.send(5, hpubWith("far.s.own", "", rollupAll, "x"))
		c.expect(0, "$JS.API.STREAM.INFO.S", "", `"messages":1,`)
	}
}

// openStoringLink opens a leaf connection to a server that stores "s.>", has the domain E, and has a subscriber of "plain".
func openStoringLink(r *rig, link ident.Conn) {
	r.openLeaf(link, `"headers":true,"cluster":"far","user":"owner","weir_guards":true`)
	r.send(link, "LS+ s.>\r\nLS+ $STORED.s.>\r\nLS+ $JS.E.API.>\r\nLS+ plain\r\n")
}

func TestAResponseKeepsWithinItsRightsBeyondALink(t *testing.T) {
	const link ident.Conn = 2
	for _, tc := range []struct{ reply, fields, want, unwanted string }{
		{"s.answer", rollupAll + "|Own: 1", "Own: 1", rollupAll},
		{"s.answer", onceOf(1) + `|Nats-Request-Info: {"acc":"OTHER"}`, `"acc":"GUEST"`, "OTHER"},
		{"plain", rollupAll + "|" + onceOf(1), rollupAll, "GUEST"},
	} {
		r := newRig(t, rightsConfig(t, "GUEST", nil, guestService()...))
		openStoringLink(r, link)
		r.read(link)
		respondWith(r, tc.reply, tc.fields)
		if got := r.read(link); !strings.Contains(got, tc.want) || strings.Contains(got, tc.unwanted) {
			t.Errorf("%+v: the link got %q", tc, got)
		}
	}
}

func TestAnExportersFieldsStayWithinTheImportBeyondALink(t *testing.T) {
	const guest, link ident.Conn = 1, 2
	for _, tc := range []struct {
		imported, to, fields string
		kept                 bool
	}{
		{"s.own.>", "s.own.k", rollupAll, false},
		{"s.own.>", "s.own.k", rollupSub, true},
		{"s.own.>", "s.own.k", scheduleTo + "s.other", false},
		{"s.own.>", "s.own.k", scheduleTo + "s.own.t", true},
		{"$JS.E.API.$KV.b.own", "$JS.E.API.$KV.b.own", rollupAll, false},
		{"$JS.E.API.$KV.b.>", "$JS.E.API.$KV.b.own", rollupAll, true},
		{"plain", "plain", rollupAll, true},
	} {
		r := newRig(t, rightsConfig(t, "GUEST", nil,
			exports.Account{Name: "GUEST", Exports: []exports.Export{{Kind: exports.Stream, Subject: tc.imported}}},
			exports.Account{Name: "$G", Imports: []exports.Import{{Kind: exports.Stream, Account: "GUEST", Subject: tc.imported}}},
		))
		r.open(guest, `"user":"sender","headers":true`)
		openStoringLink(r, link)
		r.send(guest, hpubWith(tc.to, "_INBOX.r", tc.fields+"|Own: 1", "x"))
		trigger, _, _ := strings.Cut(tc.fields, "|")
		if got := r.read(link); !strings.Contains(got, "Own: 1") || strings.Contains(got, trigger) != tc.kept {
			t.Errorf("%+v: the link got %q", tc, got)
		}
	}
}

// The response to a direct get has the stored header, and the user may name any reply subject to which it may publish.
func TestAGetRepeatsNoStoredRollup(t *testing.T) {
	c := newClusterOf(t, 1, rightsConfig(t, "", []string{"s.own.>", "$JS.API.DIRECT.GET.OLD"}))
	createGuardedStreams(c)
	c.expect(0, "$JS.API.STREAM.CREATE.OLD", `{"name":"OLD","subjects":["old"],"allow_rollup_hdrs":true,"allow_direct":true,`+
		`"subject_transform":{"src":"old","dest":"s.own.old"}}`, `"created"`)
	r := c.rigs[0]
	r.open(1, `"headers":true`)
	r.send(1, hpubWith("old", "", rollupAll, "x"))
	c.expect(0, "$JS.API.STREAM.INFO.OLD", "", `"last_seq":1,`)

	r.open(2, `"user":"sender","headers":true`)
	r.pub(2, "$JS.API.DIRECT.GET.OLD", "s.own.k", `{"seq":1}`)
	c.expect(0, "$JS.API.STREAM.INFO.OLD", "", `"last_seq":1,`)
	c.expect(0, "$JS.API.STREAM.INFO.S", "", `"last_seq":2,`)
	c.expect(0, "$JS.API.STREAM.INFO.S", "", `"messages":2,`)
}
