package integration

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/node/auth"
	"weir/node/engine"
	"weir/node/event"
	"weir/spec/gate"
	"weir/spec/hostile"
	"weir/spec/ident"
	"weir/transport/wire"
)

var hostileSeeds = flag.Uint64("hostile", 8, "seeds of TestHostileClientLeavesOthersAlone")

// attack is a hostile client of one account of a rig, and a client of another account that stores a message after each operation.
type attack struct {
	*rig
	from ident.Conn // the hostile client's connection
	acks int
	// received is what the hostile client was sent during its last operation.
	received string
}

// The victim's connection; those of the hostile client follow.
const victim ident.Conn = 1

func newAttack(t *testing.T) *attack { return newAttackWith(t, 16<<20) }

// newAttackWith limits the memory streams of the hostile account to that many bytes.
func newAttackWith(t *testing.T, memory int64) *attack {
	r := newRig(t, func(c *engine.Config) {
		var err error
		c.Auth, err = auth.New(auth.Config{Users: []auth.User{{Name: "victim", Password: "secret", Account: "VICTIM"}, {Name: "tenant", Account: "TENANT"}}})
		if err != nil {
			t.Fatal(err)
		}
		unlimited, tenant := jsapi.Unlimited(), jsapi.Unlimited()
		tenant.MaxStore, tenant.MaxMemory = 64<<20, memory
		c.Accounts = []engine.Account{{Name: "VICTIM", JetStream: &unlimited}, {Name: "TENANT", JetStream: &tenant}}
		c.JetStream.CheckpointBytes = 1 << 20
	})
	a := &attack{rig: r, from: victim}
	a.connect()
	r.pub(victim, "$JS.API.STREAM.CREATE.V", "in.x", `{"name":"V","subjects":["v"]}`)
	r.read(victim)
	return a
}

// connect opens the connection of the victim, and a new one of the hostile client.
func (a *attack) connect() {
	a.open(victim, `"user":"victim","pass":"secret","headers":true`)
	a.send(victim, "SUB in.> 1\r\n")
	a.login()
}

// login opens a new connection of the hostile client.
func (a *attack) login() {
	a.from++
	a.open(a.from, `"user":"tenant","headers":true,"no_responders":true`)
	a.send(a.from, "SUB "+hostile.Inbox+" 1\r\n")
}

// carryOut executes one operation of the hostile client, and closes its connection if the server or the parser rejects it.
func (a *attack) carryOut(o *hostile.Operation) {
	conn := a.from
	if o.Stranger {
		conn += 1 << 32
		a.parsers[conn], a.out[conn] = wire.NewParser(wire.Limits{ControlLineBytes: 4096, PayloadBytes: 1 << 20}), &strings.Builder{}
		a.parsers[conn].Gate()
		a.node.Step(event.Input{Kind: event.Opened, Conn: conn, Text: "127.0.0.1:6000"})
	}
	reason := wire.ClientClosed
	for rest := o.Bytes; len(rest) > 0 && reason == wire.ClientClosed; {
		ops, used, err := a.parsers[conn].Feed(rest, nil)
		if len(ops) > 0 {
			a.node.Step(event.Input{Kind: event.Ops, Conn: conn, Ops: ops})
		}
		if rest = rest[used:]; err != nil {
			reason = wire.ParseError
		}
	}
	a.settle()
	closes := o.Stranger || reason != wire.ClientClosed
	for _, order := range a.orders[conn] {
		closes = closes || order.Close
	}
	delete(a.orders, conn)
	a.received = a.read(conn)
	if closes {
		a.node.Step(event.Input{Kind: event.Closed, Conn: conn, Reason: reason})
		a.settle()
		delete(a.out, conn)
		if !o.Stranger {
			a.login()
		}
	}
}

// check has the victim store a message, and looks at the health of the server.
func (a *attack) check(after string) {
	a.t.Helper()
	a.acks++
	a.pub(victim, "v", "in.x", "x")
	if got := a.read(victim); !strings.Contains(got, fmt.Sprintf(`"seq":%d`, a.acks)) {
		a.t.Fatalf("after %q: message %d is answered with %q", after, a.acks, got)
	}
	if got := a.health(); got != healthy {
		a.t.Fatalf("after %q: %s", after, got)
	}
}

// TestHostileClientLeavesOthersAlone lets a client of one account attack the server, also across restarts. Another account stores a message
// after each operation, and must keep all of them.
func TestHostileClientLeavesOthersAlone(t *testing.T) {
	gate.Only(t, "keeps a server busy")

	leavesOthersAlone(t, deaf((*hostile.Generator).Next))
}

// TestHostileUseOfFeaturesLeavesOthersAlone concentrates on schedules, counters, batches, sources and transforms.
func TestHostileUseOfFeaturesLeavesOthersAlone(t *testing.T) {
	gate.Only(t, "tries many cases")

	leavesOthersAlone(t, deaf((*hostile.Generator).Features))
}

// TestHostileDialogueLeavesOthersAlone restores forged archives, answers deliveries and impersonates origins.
func TestHostileDialogueLeavesOthersAlone(t *testing.T) {
	gate.Only(t, "tries many cases")

	leavesOthersAlone(t, (*hostile.Generator).Dialogue)
}

// deaf adapts a kind of operations that do not depend on what the server has sent.
func deaf(next func(*hostile.Generator) hostile.Operation) func(*hostile.Generator, []byte) hostile.Operation {
	return func(g *hostile.Generator, _ []byte) hostile.Operation { return next(g) }
}

func leavesOthersAlone(t *testing.T, next func(g *hostile.Generator, received []byte) hostile.Operation) {
	const operations, restarts = 120, 40
	for seed := range *hostileSeeds {
		a := newAttack(t)
		a.roundsMax = 200
		if seed%2 == 1 { // restarts load checkpoints, rather than replay the log
			a.config.JetStream.CheckpointBytes = 4 << 10
			a.restart()
			a.connect()
		}
		random := rand.New(rand.NewPCG(seed, 0))
		generator := hostile.New(random, hostile.Limits{ListMax: 200, PayloadBytes: 32 << 10, LineBytes: 4096})
		for i := range operations {
			o := next(generator, []byte(a.received+a.read(a.from)))
			a.t.Logf("seed %d, operation %d: %s %.400q", seed, i, o.Name, o.Bytes)
			a.carryOut(&o)
			a.sleep(random.Int64N(2e9))
			if i%restarts == restarts-1 {
				a.restart()
				a.connect()
			}
			a.check(o.Name)
		}
		a.pub(victim, "$JS.API.STREAM.INFO.V", "in.x", "")
		if got := a.read(victim); !strings.Contains(got, fmt.Sprintf(`"messages":%d,`, a.acks)) {
			t.Fatalf("seed %d: %d messages were acknowledged: %s", seed, a.acks, got)
		}
	}
}

// TestHostileDialogueLeavesAClusterHealthy holds the dialogue with three servers, while one after the other restarts. They compare their
// replicas, so state that is applied differently from how it is restored shows as well.
func TestHostileDialogueLeavesAClusterHealthy(t *testing.T) {
	gate.Only(t, "tries many cases")

	const operations, restarts = 150, 25
	for seed := range *hostileSeeds / 4 {
		c := newClusterOf(t, 3, func(config *engine.Config) { config.JetStream.CheckpointBytes = 4 << 10 })
		random := rand.New(rand.NewPCG(seed, 0))
		generator := hostile.New(random, hostile.Limits{ListMax: 200, PayloadBytes: 32 << 10, LineBytes: 4096, ReplicasMax: 3})
		for _, r := range c.rigs {
			r.logged = func(line event.LogLine) {
				if line.Level >= event.Error {
					t.Errorf("seed %d: %s", seed, line.Text)
				}
			}
		}
		for round := range operations / restarts {
			r, conn := c.rigs[round%3], ident.Conn(round+1)
			r.open(conn, `"headers":true,"no_responders":true`)
			r.send(conn, "SUB "+hostile.Inbox+" 1\r\n")
			for range restarts {
				o := generator.Dialogue([]byte(r.read(conn)))
				if len(o.Bytes) > 0 {
					r.send(conn, string(o.Bytes))
				}
				c.run(1 + random.IntN(8))
			}
			c.kill(round % 3)
			c.run(random.IntN(40))
			c.restart(round % 3)
		}
		c.run(200)
		for i, r := range c.rigs {
			if got := r.health(); got != healthy {
				t.Errorf("seed %d, server %d: %s", seed, i, got)
			}
		}
	}
}
