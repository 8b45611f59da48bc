package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/model/archive"
	"weir/model/jsapi"
	"weir/node/auth"
	"weir/node/broker/exports"
	"weir/node/engine"
	"weir/spec/ident"
)

func TestLastMessageIDIsQuotedOnlyToReaders(t *testing.T) {
	users := []struct {
		name, account string
		subscribe     auth.Rules
		reads         bool
	}{
		{name: "admin", account: "A", reads: true},
		{name: "reader", account: "A", subscribe: auth.Rules{Allow: []string{"_INBOX.>", "s.>"}}, reads: true},
		{name: "writer", account: "A", subscribe: auth.Rules{Allow: []string{"_INBOX.>", "s.own"}}},
		{name: "denied", account: "A", subscribe: auth.Rules{Deny: []string{"s.other"}}},
		{name: "importer", account: "B"},
	}
	r := newRig(t, func(c *engine.Config) {
		var config auth.Config
		for _, u := range users {
			permissions, err := auth.NewPermissions(auth.PermissionsConfig{Subscribe: u.subscribe})
			if err != nil {
				t.Fatal(err)
			}
			config.Users = append(config.Users, auth.User{Name: u.name, Account: u.account, Permissions: permissions})
		}
		var err error
		if c.Auth, err = auth.New(config); err != nil {
			t.Fatal(err)
		}
		c.Accounts = []engine.Account{{Name: "A", JetStream: new(jsapi.Unlimited())}, {Name: "B"}}
		c.Shared = []exports.Account{
			{Name: "A", Exports: []exports.Export{{Kind: exports.Service, Subject: "s.own"}}},
			{Name: "B", Imports: []exports.Import{{Kind: exports.Service, Account: "A", Subject: "s.own"}}},
		}
	})
	ask := func(conn ident.Conn, to, fields, body string) string {
		hdr := "NATS/1.0\r\n" + fields + "\r\n"
		r.send(conn, fmt.Sprintf("HPUB %s _INBOX.%d %d %d\r\n%s%s\r\n", to, conn, len(hdr), len(hdr)+len(body), hdr, body))
		return r.read(conn)
	}

	const admin = 1
	for i, u := range users {
		conn := ident.Conn(admin + i)
		r.open(conn, `"headers":true,"user":"`+u.name+`"`)
		r.send(conn, fmt.Sprintf("SUB _INBOX.%d 1\r\n", conn))
		if conn == admin {
			ask(admin, "$JS.API.STREAM.CREATE.S", "", `{"name":"S","subjects":["s.>"],"allow_direct":true}`)
		}
		id := "secret-" + u.name
		ask(admin, "s.other", "Nats-Msg-Id: "+id+"\r\n", "")

		got := ask(conn, "s.own", "Nats-Expected-Last-Msg-Id: wrong\r\n", "")
		if !strings.Contains(got, `"err_code":10070`) || strings.Contains(got, id) != u.reads {
			t.Errorf("%s expects a wrong ID, and gets %q", u.name, got)
		}
		if got := ask(conn, "s.own", "Nats-Expected-Last-Msg-Id: "+id+"\r\n", ""); !strings.Contains(got, `"seq":`+itoa(2*i+2)) {
			t.Errorf("%s expects the right ID, and gets %q", u.name, got)
		}
		if got := ask(admin, "$JS.API.DIRECT.GET.S.s.own", "", ""); !strings.Contains(got, id) || strings.Contains(got, "Weir-") {
			t.Errorf("the message of %s is stored as %q", u.name, got)
		}
	}
}

func TestMaxConsumersDoesNotCountCopies(t *testing.T) {
	const bound = jsapi.ConsumersDefaultMax
	for name, c := range map[string]struct{ account, stream, asked, applications, copies int }{
		"account":           {account: 2, stream: -1, asked: 5, applications: 2, copies: 5},
		"both":              {account: 3, stream: 1, asked: 5, applications: 1, copies: 5},
		"stream":            {account: -1, stream: 1, asked: 5, applications: 1, copies: 5},
		"account, too many": {account: 2, stream: -1, asked: bound + 1, applications: 2, copies: bound},
	} {
		for _, option := range []string{`"sourcing":true`, `"direct":true`} {
			r := newRig(t, func(config *engine.Config) { config.JetStream.Limits.Account.MaxConsumers = c.account })
			r.open(1, `"headers":true`)
			r.send(1, "SUB in 1\r\n")
			r.pub(1, "$JS.API.STREAM.CREATE.S", "in", fmt.Sprintf(`{"name":"S","max_consumers":%d}`, c.stream))
			r.read(1)

			// The requests arrive together, so only the state machine can count them.
			create := func(prefix, option string) (created int) {
				var requests string
				for i := range c.asked {
					body := fmt.Sprintf(`{"stream_name":"S","config":{"deliver_subject":"out.%s%d",%s}}`, prefix, i, option)
					requests += fmt.Sprintf("PUB $JS.API.CONSUMER.CREATE.S.%s%d in %d\r\n%s\r\n", prefix, i, len(body), body)
					if len(requests) > 32<<10 { // the server reads no more at once
						r.send(1, requests)
						requests = ""
					}
				}
				r.send(1, requests)
				return c.asked - strings.Count(r.read(1), `"error"`)
			}
			copies, applications := create("copy", option), create("app", `"ack_policy":"none"`)
			if copies != c.copies || applications != c.applications {
				t.Errorf("limit of %s: %d consumers with %s, and %d others", name, copies, option, applications)
			}
		}
	}
}

func TestRestoreCountsTheConsumersOfCopiesApart(t *testing.T) {
	const limit = 2
	for _, c := range []struct {
		applications, copies, feeds int
		refused                     bool
	}{
		{applications: limit, copies: limit + 1, feeds: limit + 1},
		{applications: limit + 1, copies: 1, refused: true},
		{copies: 1, feeds: jsapi.ConsumersDefaultMax, refused: true},
	} {
		total := c.applications + c.copies + c.feeds
		plain := (&archive.State{StreamState: jsapi.StreamState{Consumers: total}, Time: 1}).Append(nil)
		for i := range total {
			name, config := "c"+itoa(i), &jsapi.ConsumerConfig{AckPolicy: jsapi.AckExplicit, Sourcing: i >= c.applications}
			config.Name, config.Durable = name, name
			if i >= c.applications+c.copies {
				config.DeliverSubject = jsapi.SourcingSubject(name, "S")
			}
			plain = archive.AppendConsumer(plain, &archive.Consumer{Name: name, Config: config}, 1)
		}

		r := restoreRig{newRig(t, func(config *engine.Config) { config.JetStream.Limits.Account.MaxConsumers = limit })}
		r.connect()
		answer := r.restore(`{"name":"S"}`, archive.AppendFrames(archive.AppendFrameStart(nil), archive.AppendEnd(plain)))
		if err := answer["error"]; (err != nil) != c.refused || err != nil && !strings.Contains(fmt.Sprint(err), "maximum consumers") {
			t.Errorf("%+v: %.200v", c, err)
		}
	}
}
