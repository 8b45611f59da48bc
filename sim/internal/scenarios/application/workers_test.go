package application_test

import (
	"fmt"
	"slices"
	"testing"

	"weir/sim"
	"weir/sim/internal/scenario"
	"weir/sim/internal/scenarios/application"
	"weir/sim/question"
)

// wrappedClients put a deliberate bug between the scenario and each of its connections.
type wrappedClients struct {
	scenario.Clients
	wrap func(scenario.Client) scenario.Client
}

func (w wrappedClients) ConnectLibrary(l scenario.Library) scenario.Client {
	return w.wrap(w.Clients.ConnectLibrary(l))
}

// starvedClient sends no pull requests, and reports that they have expired. Its worker sees a consumer that is stuck.
type starvedClient struct{ scenario.Client }

func (c starvedClient) Pull(_ scenario.Pull, done func(*scenario.Answer)) {
	c.Later(func() { done(&scenario.Answer{Status: 408}) })
}

// hidingClient acknowledges some deliveries without showing them. Its worker sees a consumer that skips messages.
type hidingClient struct {
	scenario.Client
	hidden     []int // positions among the deliveries, from 1
	deliveries int
}

func hide(positions ...int) func(scenario.Client) scenario.Client {
	return func(c scenario.Client) scenario.Client { return &hidingClient{Client: c, hidden: positions} }
}

func (c *hidingClient) Pull(p scenario.Pull, done func(*scenario.Answer)) {
	show := p.Each
	p.Each = func(a *scenario.Answer) {
		c.deliveries++
		if slices.Contains(c.hidden, c.deliveries) {
			c.Publish(scenario.Request{Subject: string(a.Reply), Body: []byte("+ACK")})
			return
		}
		show(a)
	}
	c.Client.Pull(p, done)
}

func run(t *testing.T, text string, wrap func(scenario.Client) scenario.Client) *sim.Result {
	t.Helper()
	if testing.Short() {
		t.Skip("simulates servers with logs of production size")
	}
	q, err := question.Parse([]byte(text))
	if err != nil {
		t.Fatal(err)
	}

	start := application.Row.Start
	defer func() { application.Row.Start = start }()
	application.Row.Start = func(e *scenario.Env) scenario.Running {
		wrapped := *e
		wrapped.Clients = wrappedClients{e.Clients, wrap}
		return start(&wrapped)
	}
	return sim.Run(q.Plan(0), sim.Options{})
}

func TestAMessageThatNoWorkerGetsFailsTheRunUnlessAFaultTookItsDeliveries(t *testing.T) {
	// The fault strikes while the worker waits for the fourth message.
	const plan = `
servers: 1
duration: 30s
clients: [{publish: A, every: 1s}, {consume: A, max_deliver: %s}]
faults: [{at: 2500ms, pause: 1, for: 100ms}]`

	for _, c := range []struct {
		name, maxDeliver string
		hidden           []int
		want             string
	}{
		{"at the fault", "1", []int{4}, ""},
		{"without max_deliver", "unlimited", []int{4}, "never-delivered"},
		{"with a delivery left", "2", []int{4}, "never-delivered"},
		{"before the fault", "1", []int{3}, "never-delivered"},
		{"long after the fault", "1", []int{29}, "never-delivered"},
		{"more than the worker had asked for", "1", []int{4, 5}, "never-delivered"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if r := run(t, fmt.Sprintf(plan, c.maxDeliver), hide(c.hidden...)); r.Class() != c.want {
				t.Errorf("the findings are %v, want the class %q", r.Findings, c.want)
			}
		})
	}
}

func TestDeliveriesThatThePlanKeepsFromAWorkerAreOnlyReported(t *testing.T) {
	const powerCut = `
duration: 3s
clients: [{publish: A, server: leader}, {consume: A, count: 6, server: follower, max_deliver: 1, ack_wait: 1s}]
faults: [{power_cut: follower, for: 1s}]`
	const impatientWorkers = `
sync_time: 200ms
latency: 150ms
client_latency: 100ms
clients: [{publish: A, count: 2}, {consume: A, count: 3, server: follower, timeout: 100ms, max_deliver: 1, ack_wait: 100ms}]`

	missed := func(f question.Figure) bool { return f.Name == "missed because of max_deliver" && f.Value > 0 }
	for _, plan := range []string{powerCut, impatientWorkers} {
		r := run(t, plan, hide())
		if r.Class() != "" {
			t.Fatal(r.Findings, plan)
		}
		if workers := r.Seen.Answer.(*question.Answer).Figures[1]; !slices.ContainsFunc(workers, missed) {
			t.Errorf("no message has used up its deliveries: %v%s", workers, plan)
		}
	}
}

func TestAStuckConsumerFailsTheRunButASlowWorkerDoesNot(t *testing.T) {
	const plan = `
servers: 1
duration: 1s
clients: [{publish: A}, {consume: A, count: 2, work: 1m, ack_wait: 2m, max_ack_pending: 1}]`

	if r := run(t, plan, hide()); r.Class() != "" {
		t.Errorf("with a slow worker, the findings are %v", r.Findings)
	}
	starve := func(c scenario.Client) scenario.Client { return starvedClient{c} }
	if r := run(t, plan, starve); r.Class() != "never-delivered" {
		t.Errorf("with a stuck consumer, the findings are %v", r.Findings)
	}
}
