package integration

import (
	"runtime"
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/node/auth"
	"weir/node/broker/exports"
	"weir/node/engine"
	"weir/node/event"
	"weir/spec/gate"
	"weir/spec/ident"
)

// newTenantRig starts a server whose connection 1 is in the account "hub", which exports everything. Events of accounts have a subscriber.
func newTenantRig(t *testing.T) *rig {
	users, err := auth.New(auth.Config{Users: []auth.User{{Name: "hub", Account: "hub"}, {Name: "own", Account: "own"}, {Name: "sys", Account: "$SYS"}}})
	if err != nil {
		t.Fatal(err)
	}
	r := newRig(t, func(c *engine.Config) {
		c.Auth, c.Claims, c.Limits.Connections = users, true, 1<<20
		c.Accounts = []engine.Account{{Name: "hub", JetStream: new(jsapi.Unlimited())}}
		c.Shared = []exports.Account{{Name: "hub", Exports: []exports.Export{{Subject: ">"}, {Kind: exports.Service, Subject: ">"}}}}
	})
	r.open(1, `"user":"hub","headers":true`)
	r.send(1, "SUB in.> 1\r\n")
	r.open(9, `"user":"sys"`)
	r.send(9, "SUB $SYS.ACCOUNT.> 1\r\n")
	return r
}

// pushTenant adds or replaces an account that imports a stream and a service from the hub.
func (r *rig) pushTenant(name, stream string) {
	imports := []exports.Import{{Account: "hub", Subject: stream}, {Account: "hub", Kind: exports.Service, Subject: "service"}}
	r.node.Engine().UpdateAccounts([]engine.Account{{Name: name, JetStream: new(jsapi.Unlimited())}}, []exports.Account{{Name: name, Imports: imports}})
	r.reloadAccount(name)
}

func (r *rig) reloadAccount(name string) {
	r.node.Step(event.Input{Kind: event.Reloaded, Reload: &event.Reload{Users: r.node.Engine().Broker().Sessions().Auth, Accounts: []string{name}}})
	r.settle()
}

// bystanderRepeats is how often a case of bystanderCosts is asked.
const bystanderRepeats = 20

// bystanderCosts crosses what a server can have much of with requests that concern none of it.
func bystanderCosts() (cases []costCase) {
	pushes := func(name, stream string) costStep {
		return func(r *rig, n int) {
			for i := range n {
				r.pushTenant(numbered(name, i), numbered(stream, i))
			}
		}
	}
	logins := func(first ident.Conn) costStep {
		return func(r *rig, n int) {
			for i := range n {
				r.open(first+ident.Conn(i), `"user":"hub"`)
				r.send(first+ident.Conn(i), numbered("SUB x.# 1\r\n", i))
			}
		}
	}
	consumers := func(policy string) costStep {
		create := requestOnce("$JS.API.CONSUMER.CREATE.S."+policy+"#",
			`{"stream_name":"S","config":{"durable_name":"`+policy+`#","filter_subjects":["s.a.*","s.own.#"],"deliver_policy":"`+policy+`"}}`)
		return func(r *rig, n int) {
			for i := range n {
				create(r, i)
				if answer, _ := r.awaitAnswer(); !strings.Contains(answer, `"num_pending"`) {
					r.t.Fatal(answer)
				}
			}
		}
	}

	for _, crowd := range []costCase{
		{name: "importing accounts", size: 400, prepare: pushes("tenant#", "news")},
		{name: "streams", size: 100, prepare: requestEach("$JS.API.STREAM.CREATE.S#", `{"name":"S#"}`)},
		{name: "connections", size: 400, prepare: logins(1 << 20)},
		{name: "old messages", size: 1000, prepare: requestEach("s.a.#", "x")},
	} {
		for _, c := range []costCase{
			{name: "pushes", ask: inOrder(pushes("new#", "news"), pushes("own", "news.#"))},
			{name: "logins", ask: logins(10)},
			{name: "publishes", ask: requestEach("s.b", "x")},
			{name: "consumers of the end", ask: inOrder(consumers("new"), consumers("last"))},
		} {
			cases = append(cases, costCase{c.name + " beside " + crowd.name, crowd.size, crowd.prepare, c.ask})
		}
	}
	return cases
}

// prepared returns an idle server with the stream S and a crowd of n.
func (c costCase) prepared(t *testing.T, n int) *rig {
	r := newTenantRig(t)
	r.pub(1, "$JS.API.STREAM.CREATE.S", "in.x", `{"name":"S","subjects":["s.>"]}`)
	c.prepare(r, n)
	r.pass(60)
	if answers := r.read(1); strings.Contains(answers, `"error"`) {
		t.Fatalf("%s: %.2000s", c.name, answers)
	}
	return r
}

// TestBystandersCauseNoAllocations is the part of TestCostsGrowNoFasterThanWhatIsAsked that needs no instrumented build.
func TestBystandersCauseNoAllocations(t *testing.T) {
	gate.Only(t, "measures large servers")

	for _, c := range bystanderCosts() {
		allocated := func(n int) uint64 {
			r := c.prepared(t, n)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			c.ask(r, bystanderRepeats)
			runtime.ReadMemStats(&after)
			if answers := r.read(1); strings.Contains(answers, `"error"`) {
				t.Fatalf("%s: %.2000s", c.name, answers)
			}
			return after.Mallocs - before.Mallocs
		}
		if few, many := allocated(c.size/10), allocated(c.size); many > 2*few {
			t.Errorf("%s: %d allocations, and %d beside ten times as many", c.name, few, many)
		}
	}
}
