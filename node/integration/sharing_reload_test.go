package integration

import (
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/node/auth"
	"weir/node/broker/exports"
	"weir/node/engine"
	"weir/node/event"
)

func TestAccountsAndWhatTheyShareCanChange(t *testing.T) {
	r := sharingAccounts(t)
	r.open(1, `"user":"b"`)
	r.send(1, "SUB in.> 1\r\nSUB news.x 2\r\n")
	unlimited := jsapi.Unlimited()
	r.node.Engine().SetAccounts([]engine.Account{{Name: "A", JetStream: &unlimited}, {Name: "B"}, {Name: "C", JetStream: &unlimited}}, []exports.Account{
		{Name: "C", Exports: []exports.Export{{Subject: "news.>"}, {Kind: exports.Service, Subject: "$JS.API.>"}}},
		{Name: "B", Imports: []exports.Import{
			{Account: "C", Subject: "news.>"}, {Kind: exports.Service, Account: "C", Subject: "$JS.API.>", To: "c.>"},
		}},
	})
	users, err := auth.New(auth.Config{Users: []auth.User{{Name: "a", Account: "A"}, {Name: "b", Account: "B"}, {Name: "c", Account: "C"}}})
	if err != nil {
		t.Fatal(err)
	}
	r.node.Step(event.Input{Kind: event.Reloaded, Reload: &event.Reload{
		ControlLineBytes: 4096, PayloadBytes: 1 << 20, PendingBytes: 64 << 20, Connections: 100,
		PingIntervalNanos: 120e9, PingsOut: 2, AuthTimeoutNanos: 2e9, Users: users,
	}})
	r.settle()
	r.open(2, `"user":"c"`)
	r.pub(2, "news.x", "", "new")
	if got := r.read(1); !strings.Contains(got, "MSG news.x 2 3\r\nnew\r\n") {
		t.Errorf("a subscription from before does not listen to a new import: %s", got)
	}
	r.pub(1, "c.STREAM.CREATE.S", "in.create", `{"name":"S","subjects":["orders"]}`)
	if got := r.read(1); !strings.Contains(got, `"did_create":true`) {
		t.Errorf("JetStream of a new account: %s", got)
	}
	r.pub(1, "a.STREAM.CREATE.S", "in.create", `{"name":"S","subjects":["orders"]}`)
	if got := r.read(1); strings.Contains(got, `"did_create":true`) {
		t.Errorf("an import that ended is answered: %s", got)
	}
}
