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

// hidingClients acknowledge some deliveries without showing them to the worker, which then sees a server that skips messages.
type hidingClients struct {
	scenario.Clients
	hidden []int // positions among a worker's deliveries, from 1
}

func (h hidingClients) ConnectLibrary(l scenario.Library) scenario.Client {
	return &hidingClient{Client: h.Clients.ConnectLibrary(l), hidden: h.hidden}
}

type hidingClient struct {
	scenario.Client
	hidden     []int
	deliveries int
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

func run(t *testing.T, text string, seed uint64, hidden []int) *sim.Result {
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
		hiding := *e
		hiding.Clients = hidingClients{e.Clients, hidden}
		return start(&hiding)
	}
	return sim.Run(q.Plan(seed), sim.Options{})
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
			if r := run(t, fmt.Sprintf(plan, c.maxDeliver), 0, c.hidden); r.Class() != c.want {
				t.Errorf("the findings are %v, want the class %q", r.Findings, c.want)
			}
		})
	}
}

func TestADeliveryToAServerWithoutPowerIsOnlyReported(t *testing.T) {
	r := run(t, `
duration: 3s
clients: [{publish: A, server: leader}, {consume: A, count: 6, server: follower, max_deliver: 1, ack_wait: 1s}]
faults: [{power_cut: follower, for: 1s}]`, 0, nil)
	if r.Class() != "" {
		t.Fatal(r.Findings)
	}

	workers := r.Seen.Answer.(*question.Answer).Figures[1]
	if !slices.ContainsFunc(workers, func(f question.Figure) bool { return f.Name == "missed because of max_deliver" && f.Value > 0 }) {
		t.Errorf("no message has used up its deliveries: %v", workers)
	}
}
