package integration

import (
	"strings"
	"testing"

	"weir/model/cost"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/node/auth"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/internal/fairshare"
	"weir/spec/gate"
	"weir/spec/ident"
)

// TestStepsApplyWithinTheBudget has a client fill a stream as fast as it can while another account is served. Each step applies its budget
// and the entry that exceeds it, and in the end all messages are there.
func TestStepsApplyWithinTheBudget(t *testing.T) { stepsApplyWithinTheBudget(t, false) }

// TestStepsApplyWithinTheBudgetAfterAReload adds the other account while the server runs and has the stream already.
func TestStepsApplyWithinTheBudgetAfterAReload(t *testing.T) { stepsApplyWithinTheBudget(t, true) }

func stepsApplyWithinTheBudget(t *testing.T, reloaded bool) {
	const payloadBytes = 100
	const storedMax = int(fairshare.ApplyShared/cost.Command) + fairshare.EntryBytes/payloadBytes
	stored := 0
	unlimited := jsapi.Unlimited()
	accounts := []engine.Account{{Name: "GREEDY", JetStream: &unlimited}, {Name: "OTHER", JetStream: &unlimited}}
	r := newRig(t, func(c *engine.Config) {
		c.Accounts = accounts
		if reloaded {
			c.Accounts = accounts[:1]
		}
		c.Observe = countStored(&stored)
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
	body := strings.Repeat("x", payloadBytes)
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
		stored = 0
		r.now.Mono += 1e6
		r.node.Step(event.Input{Kind: event.Woke})
		if stored > storedMax {
			t.Fatalf("step %d stored %d messages, want at most %d", steps, stored, storedMax)
		}
		r.settle()
	}
	if steps < 10 {
		t.Errorf("%d messages were applied in %d steps", messages, steps)
	}
}

// While accounts compete, a short backlog is applied without the timer, and a long one costs the waiting clients only one turn's budget.
func TestCompetingAccountsApplyAheadOfTheTimer(t *testing.T) {
	const (
		payloadBytes = 100
		turnMessages = int(fairshare.ApplyAlone / (cost.Command + payloadBytes*cost.CopyByte))
		stepMessages = int(fairshare.ApplyShared/cost.Command) + fairshare.EntryBytes/payloadBytes
	)
	users, err := auth.New(auth.Config{Users: []auth.User{{Name: "a", Account: "A"}, {Name: "b", Account: "B"}}})
	if err != nil {
		t.Fatal(err)
	}
	stored := 0
	unlimited := jsapi.Unlimited()
	r := newRig(t, func(c *engine.Config) {
		c.Auth, c.Accounts = users, []engine.Account{{Name: "A", JetStream: &unlimited}, {Name: "B"}}
		c.Observe = countStored(&stored)
	})
	r.open(1, `"user":"a"`)
	r.open(2, `"user":"b"`)
	r.pub(1, "$JS.API.STREAM.CREATE.S", "nobody", `{"name":"S"}`)
	r.now.Mono += 1e6
	r.send(2, "PING\r\n")
	for range 20 {
		r.send(1, strings.Repeat("PUB S 100\r\n"+strings.Repeat("x", payloadBytes)+"\r\n", 500))
	}

	r.roundsMax = 1 // keeps the rig from playing the timer
	for turn := range 2 {
		stored = 0
		r.node.Step(event.Input{Kind: event.Woke})
		for range 200 {
			r.send(2, "PING\r\n")
		}
		if stored < turnMessages || stored > turnMessages+stepMessages {
			t.Errorf("turn %d and the steps after it have stored %d messages, want about %d", turn, stored, turnMessages)
		}
	}
}

// countStored returns a Config.Observe that adds the stored messages to n.
func countStored(n *int) func(ident.Group, uint64, func() uint64, []effect.Effect) {
	return func(_ ident.Group, _ uint64, _ func() uint64, effects []effect.Effect) {
		for i := range effects {
			if effects[i].Kind == effect.Store {
				*n++
			}
		}
	}
}

// TestFollowerIndexesAFilterInSlices creates a filtered consumer on a stream with many subjects while a follower serves another account.
func TestFollowerIndexesAFilterInSlices(t *testing.T) {
	gate.Only(t, "builds a large state")

	unlimited := jsapi.Unlimited()
	users, err := auth.New(auth.Config{NoAuthUser: "a", Users: []auth.User{{Name: "a", Account: "A"}, {Name: "b", Account: "B"}}})
	if err != nil {
		t.Fatal(err)
	}
	c := newClusterOf(t, 2, func(config *engine.Config) {
		config.Auth, config.Accounts = users, []engine.Account{{Name: "A", JetStream: &unlimited}, {Name: "B"}}
	})
	for i := range c.rigs {
		c.request(i, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["s.>"],"num_replicas":2}`)
	}
	leader, follower := c.rigs[0], c.rigs[1]
	if follower.replica(16).IsLeader() {
		leader, follower = follower, leader
	}
	for i := range 160 {
		var batch strings.Builder
		for j := range 400 {
			batch.WriteString("PUB s." + itoa(i) + "-" + itoa(j) + ".x 0\r\n\r\n")
		}
		leader.send(requestConn, batch.String())
		c.run(1)
	}
	follower.open(1, `"user":"b"`)
	leader.pub(requestConn, "$JS.API.CONSUMER.CREATE.S.c", "", `{"stream_name":"S","config":{"durable_name":"c","filter_subject":"s.*.x"}}`)
	waited := 0
	for range 200 {
		for _, r := range c.rigs {
			r.now.Mono += 2e6
		}
		leader.node.Step(event.Input{Kind: event.Woke})
		follower.send(1, "PUB other 0\r\n\r\n")
		follower.node.Step(event.Input{Kind: event.Woke})
		if c.settle(); follower.replica(16).Behind() {
			waited++
		}
	}
	if waited < 2 || follower.replica(16).Machine().Digest() != leader.replica(16).Machine().Digest() {
		t.Errorf("the entry waited for %d rounds; applied: %v and %v", waited, leader.replica(16).Applied(), follower.replica(16).Applied())
	}
}
