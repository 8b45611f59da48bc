package node_test

import (
	"strings"
	"testing"

	"weir/model/effect"
	"weir/model/jsapi"
	"weir/node/auth"
	"weir/node/engine"
	"weir/node/event"
	"weir/spec/ident"
)

// TestStepsApplyPortions has a client fill a stream as fast as it can while another account is served. Each step applies one small entry
// for it, and in the end all messages are there.
func TestStepsApplyPortions(t *testing.T) { stepsApplyPortions(t, false) }

// TestStepsApplyPortionsAfterAReload adds the other account while the server runs and has the stream already.
func TestStepsApplyPortionsAfterAReload(t *testing.T) { stepsApplyPortions(t, true) }

func stepsApplyPortions(t *testing.T, reloaded bool) {
	entries := 0
	unlimited := jsapi.Unlimited()
	accounts := []engine.Account{{Name: "GREEDY", JetStream: &unlimited}, {Name: "OTHER", JetStream: &unlimited}}
	r := newRig(t, func(c *engine.Config) {
		c.Accounts = accounts
		if reloaded {
			c.Accounts = accounts[:1]
		}
		c.Observe = func(ident.Group, uint64, func() uint64, []effect.Effect) { entries++ }
		var err error
		if c.Auth, err = auth.New(auth.Config{Users: []auth.User{{Name: "greedy", Account: "GREEDY"}, {Name: "other", Account: "OTHER"}}}); err != nil {
			t.Fatal(err)
		}
	})
	r.open(1, `"user":"greedy"`)
	r.send(1, "SUB in 1\r\n")
	r.pub(1, "$JS.API.STREAM.CREATE.S", "in", `{"name":"S","subjects":["s"]}`)
	if reloaded {
		r.node.Engine().SetAccounts(accounts, nil)
	}
	r.open(2, `"user":"other"`)
	r.now.Mono += 1e6
	r.send(2, "PING\r\n")
	const messages = 2000
	body := strings.Repeat("x", 100)
	r.read(1)
	for range messages/400 - 1 {
		r.send(1, strings.Repeat("PUB s 100\r\n"+body+"\r\n", 400))
	}
	r.send(1, strings.Repeat("PUB s 100\r\n"+body+"\r\n", 399)+"PUB s in 100\r\n"+body+"\r\n")
	steps := 0
	for ; !strings.Contains(r.read(1), `"seq":2000`); steps++ {
		if steps == messages {
			t.Fatal("the last message is not acknowledged")
		}
		entries = 0
		r.now.Mono += 1e6
		r.node.Step(event.Input{Kind: event.Woke})
		if entries > 1 {
			t.Fatalf("step %d applied %d entries", steps, entries)
		}
		r.settle()
	}
	if steps < 10 {
		t.Errorf("%d messages were applied in %d steps", messages, steps)
	}
}
