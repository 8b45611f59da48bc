package integration

import (
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/node/auth"
	"weir/node/broker/exports"
	"weir/node/engine"
)

// sharingAccounts are A, which has streams, and B, which uses them under names of its own.
func sharingAccounts(t *testing.T) *rig {
	return newRig(t, func(c *engine.Config) {
		unlimited := jsapi.Unlimited()
		c.Accounts = []engine.Account{{Name: "A", JetStream: &unlimited}, {Name: "B"}}
		c.Shared = []exports.Account{
			{Name: "A", Exports: []exports.Export{
				{Kind: exports.Service, Subject: "$JS.API.>"}, {Kind: exports.Service, Subject: "orders"}, {Subject: "push.>"},
			}},
			{Name: "B", Imports: []exports.Import{
				{Kind: exports.Service, Account: "A", Subject: "$JS.API.>", To: "a.>"},
				{Kind: exports.Service, Account: "A", Subject: "orders"},
				{Kind: exports.Stream, Account: "A", Subject: "push.>", To: "from.a.>"},
			}},
		}
		if problems := exports.Check(c.Shared); len(problems) > 0 {
			t.Fatal(problems)
		}
		var err error
		c.Auth, err = auth.New(auth.Config{Users: []auth.User{{Name: "a", Account: "A"}, {Name: "b", Account: "B"}}})
		if err != nil {
			t.Fatal(err)
		}
	})
}

func TestAnAccountUsesStreamsOfAnother(t *testing.T) {
	r := sharingAccounts(t)
	r.open(1, `"user":"b"`)
	r.send(1, "SUB in.> 1\r\nSUB from.a.x 2\r\n")
	r.pub(1, "a.STREAM.CREATE.S", "in.create", `{"name":"S","subjects":["orders"]}`)
	if got := r.read(1); !strings.HasPrefix(got, "MSG in.create") || !strings.Contains(got, `"did_create":true`) {
		t.Fatalf("create: %s", got)
	}
	r.pub(1, "orders", "in.ack", "one")
	if got := r.read(1); !strings.Contains(got, `{"stream":"S","seq":1}`) {
		t.Fatalf("publish: %s", got)
	}
	r.pub(1, "a.CONSUMER.CREATE.S.C", "in.consumer",
		`{"stream_name":"S","config":{"name":"C","deliver_subject":"push.x","ack_policy":"explicit"}}`)
	if got := r.read(1); !strings.Contains(got, "MSG orders 2 $JS.ACK.S.C.1.1.1.") || !strings.Contains(got, "\r\none\r\n") {
		t.Errorf("a consumer pushes into the other account: %s", got)
	}
}

func TestAPullIsAnsweredInAnotherAccount(t *testing.T) {
	r := sharingAccounts(t)
	r.open(1, `"user":"b"`)
	r.send(1, "SUB in.> 1\r\n")
	r.pub(1, "a.STREAM.CREATE.S", "in.create", `{"name":"S","subjects":["orders"]}`)
	r.pub(1, "a.CONSUMER.CREATE.S.C", "in.consumer", `{"stream_name":"S","config":{"name":"C","durable_name":"C","ack_policy":"explicit"}}`)
	r.pub(1, "a.CONSUMER.MSG.NEXT.S.C", "in.next", `{"batch":1,"expires":5000000000}`)
	r.read(1)
	r.pub(1, "orders", "", "one")
	if got := r.read(1); !strings.Contains(got, "MSG orders 1 $JS.ACK.S.C.1.1.1.") {
		t.Errorf("pull: %s", got)
	}
}
