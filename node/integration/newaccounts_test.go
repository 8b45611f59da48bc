package integration

import (
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/node/auth"
	"weir/node/engine"
	"weir/spec/ident"
)

// TestNewAccountsUseJetStreamOfOtherServers adds an account to a running cluster. Its clients on a server without JetStream reach JetStream
// on the other server.
func TestNewAccountsUseJetStreamOfOtherServers(t *testing.T) {
	unlimited := jsapi.Unlimited()
	accounts := []engine.Account{{Name: "A", JetStream: &unlimited}}
	c := newClusterOf(t, 2, func(config *engine.Config) {
		config.JetStream.Enabled = config.ServerName == "n1"
		config.Accounts = accounts
		var err error
		if config.Auth, err = auth.New(auth.Config{Users: []auth.User{{Name: "a", Account: "A"}, {Name: "b", Account: "B"}}}); err != nil {
			t.Fatal(err)
		}
	})
	for _, r := range c.rigs {
		r.node.Engine().SetAccounts(append(accounts, engine.Account{Name: "B", JetStream: &unlimited}), nil)
		c.run(1)
	}
	r := c.rigs[1]
	for i, user := range []string{"a", "b"} {
		id := ident.Conn(i + 1)
		r.open(id, `"headers":true,"no_responders":true,"user":"`+user+`"`)
		r.send(id, "SUB _INBOX.q.* 1\r\n")
		c.settle()
		r.pub(id, "$JS.API.STREAM.CREATE.S", "_INBOX.q.1", `{"name":"S","subjects":["s"]}`)
		c.run(60)
		if got := r.read(id); !strings.Contains(got, `"did_create":true`) {
			t.Errorf("a client of account %s is told %q", user, got)
		}
	}
}
