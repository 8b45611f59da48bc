package application_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"weir/sim"
	"weir/sim/internal/scenario"
	"weir/sim/internal/scenarios/application"
	"weir/sim/question"
)

// wrappedClients put a deliberate bug between the scenario and each of its connections.
type wrappedClients struct {
	scenario.Clients
	wrap func(scenario.LibraryClient) scenario.LibraryClient
}

func (w wrappedClients) ConnectLibrary(l scenario.Library) scenario.LibraryClient {
	return w.wrap(w.Clients.ConnectLibrary(l))
}

// starvedClient sends no pull requests, and reports that they have expired. Its worker sees a consumer that is stuck.
type starvedClient struct {
	scenario.LibraryClient
	show func(*scenario.Answer)
}

func (c *starvedClient) OpenInbox(show func(*scenario.Answer)) { c.show = show }

func (c *starvedClient) SendPull(scenario.Pull) {
	c.Later(func() {
		c.show(&scenario.Answer{Status: 408, Header: []byte("NATS/1.0 408\r\nNats-Pending-Messages: 1\r\n\r\n")})
	})
}

// refusedClient sends no pull requests, and reports that nobody serves them.
type refusedClient struct{ starvedClient }

func (c *refusedClient) SendPull(scenario.Pull) {
	c.Later(func() { c.show(&scenario.Answer{Status: 503, Header: []byte("NATS/1.0 503\r\n\r\n")}) })
}

// ackingClient sends an ack in place of a NAK. Its worker sees a consumer that forgets to deliver again.
type ackingClient struct{ scenario.LibraryClient }

func (c ackingClient) Publish(r scenario.Request) {
	r.Body = []byte("+ACK")
	c.LibraryClient.Publish(r)
}

// hidingClient acknowledges some deliveries without showing them. Its worker sees a consumer that skips messages.
type hidingClient struct {
	scenario.LibraryClient
	hidden     []int // positions among the deliveries, from 1
	deliveries int
	last       scenario.Pull
}

func hide(positions ...int) func(scenario.LibraryClient) scenario.LibraryClient {
	return func(c scenario.LibraryClient) scenario.LibraryClient {
		return &hidingClient{LibraryClient: c, hidden: positions}
	}
}

func (c *hidingClient) SendPull(p scenario.Pull) {
	c.last = p
	c.LibraryClient.SendPull(p)
}

func (c *hidingClient) OpenInbox(show func(*scenario.Answer)) {
	c.LibraryClient.OpenInbox(func(a *scenario.Answer) {
		if a.Status == 0 {
			c.deliveries++
		}
		if a.Status != 0 || !slices.Contains(c.hidden, c.deliveries) {
			show(a)
			return
		}
		c.Publish(scenario.Request{Subject: string(a.Reply), Body: []byte("+ACK")})
		c.SendPull(c.last)
	})
}

func run(t *testing.T, text string, wrap func(scenario.LibraryClient) scenario.LibraryClient) *sim.Result {
	t.Helper()
	return runSeed(t, text, 0, func(c scenario.Clients) scenario.Clients { return wrappedClients{c, wrap} })
}

func runSeed(t *testing.T, text string, seed uint64, wrap func(scenario.Clients) scenario.Clients) *sim.Result {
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
		wrapped.Clients = wrap(e.Clients)
		return start(&wrapped)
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
		{"before the fault", "1", []int{2}, "never-delivered"},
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

func TestAMessageMustComeAgainAfterANak(t *testing.T) {
	const plan = `
servers: 1
duration: 1s
streams: [{name: A, retention: %s}]
clients: [{publish: A}, {consume: A, nak: 50%%, max_deliver: 2}]`

	acking := func(c scenario.LibraryClient) scenario.LibraryClient { return ackingClient{c} }
	for retention, want := range map[string]string{"limits": "never-delivered", "workqueue": "acknowledged-lost"} {
		if r := run(t, fmt.Sprintf(plan, retention), acking); r.Class() != want {
			t.Errorf("with the retention %s, the findings are %v, want the class %q", retention, r.Findings, want)
		}
	}
}

func TestEveryFigureCanBeExpected(t *testing.T) {
	const plan = "servers: 1\nduration: 1s\nclients: [{publish: A, %s}, {consume: A, %s}, {put: B, %s}, {get: B, %s}]"

	var exact []any
	for _, figures := range run(t, fmt.Sprintf(plan, "", "", "", ""), hide()).Seen.Answer.(*question.Answer).Figures {
		bounds := ""
		for _, f := range figures {
			unit := map[bool]string{true: "ns"}[f.Time]
			bounds += fmt.Sprintf("%s: %d%s, ", strings.ReplaceAll(f.Name, " ", "_"), f.Value, unit)
		}
		exact = append(exact, "expect: {"+bounds+"}")
	}
	if r := run(t, fmt.Sprintf(plan, exact...), hide()); r.Class() != "" {
		t.Error(r.Findings)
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
	starve := func(c scenario.LibraryClient) scenario.LibraryClient { return &starvedClient{LibraryClient: c} }
	if r := run(t, plan, starve); r.Class() != "never-delivered" {
		t.Errorf("with a stuck consumer, the findings are %v", r.Findings)
	}
}

func TestRefusedPullRequestsNeedAFault(t *testing.T) {
	const plan = "servers: 1\nduration: 2s\nclients: [{publish: A}, {consume: A, batch: 10, start: 1s}]\n"

	refuse := func(c scenario.LibraryClient) scenario.LibraryClient {
		return &refusedClient{starvedClient{LibraryClient: c}}
	}
	for faults, want := range map[string]string{"": "unserved", "faults: [{at: 0s, pause: 1, for: 1ms}]": "never-delivered"} {
		if r := run(t, plan+faults, refuse); r.Class() != want {
			t.Errorf("with %q, the findings are %v, want the class %q", faults, r.Findings, want)
		}
	}
}

func TestAJobThatIsStillWaitingMissesExpectedTimes(t *testing.T) {
	const plan = `
servers: 1
duration: 3s
clients: [{publish: A, messages: 2}, {consume: A, work: 2s, ack_wait: %s, expect: {slowest_message: 10s, longest_stall: 10s}}]
faults: [{kill_workers: A, for: 1s}]`

	for ackWait, want := range map[string]int{"5s": 0, "5m": 2} {
		if misses := answerOf(run(t, fmt.Sprintf(plan, ackWait), hide())).Misses; len(misses) != want {
			t.Errorf("with an ack_wait of %s, the misses are %v, want %d", ackWait, misses, want)
		}
	}
}
