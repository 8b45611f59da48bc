package sim

import (
	"slices"
	"testing"

	"weir/disk/memfs"
	"weir/disk/vfs"
	"weir/node"
	"weir/node/auth"
	"weir/sim/internal/plan"
	"weir/sim/trace"
	"weir/sim/workload"
	"weir/sim/world"
	"weir/spec/gate"
)

// The client of these tests is connected to the first server. It publishes between these two times.
const publishFromMillis, publishUntilMillis = 12_000, 14_000

// publishingPlan returns a healthy plan in which the first server leads the stream.
func publishingPlan(nodes int, faults ...plan.Fault) *plan.Plan {
	p := plan.Healthy(1, nodes)
	p.Clients, p.HealMillis, p.Faults = 1, 20_000, faults
	if nodes > 1 {
		p.Ops = append(p.Ops, plan.Op{AtMillis: 5_000, Kind: plan.OpStepDown, N: 1})
	}
	for at := int64(publishFromMillis); at < publishUntilMillis; at += 100 {
		p.Ops = append(p.Ops, plan.Op{AtMillis: at, Kind: plan.OpPub})
	}
	return p
}

func TestFaultExcusesOnlyTheRequestsThatNeededItsTarget(t *testing.T) {
	gate.Only(t, "simulates whole runs")

	pause := func(nodes uint64, atMillis int64) plan.Fault {
		return plan.Fault{AtMillis: atMillis, DurMillis: 3_000, Kind: plan.FaultPause, Nodes: nodes}
	}
	duringRequests := func(kind string, n int64) plan.Fault {
		return plan.Fault{AtMillis: publishFromMillis, DurMillis: publishUntilMillis - publishFromMillis, Kind: kind, Nodes: 0b111, N: n}
	}
	unjudged := func(faults ...plan.Fault) int {
		r := Run(publishingPlan(3, faults...), Options{})
		if r.Class() != "" {
			t.Fatalf("with %+v: %+v", faults, r.Findings)
		}
		return r.Trace.Tally.Requests - r.Trace.Tally.RequestsJudged
	}

	calm := unjudged()
	for _, c := range []struct {
		name    string
		fault   plan.Fault
		excuses bool
	}{
		{name: "disks that are a little slower", fault: duringRequests(plan.FaultSlow, 3)},
		{name: "disks that are much slower", fault: duringRequests(plan.FaultSlow, 2_000), excuses: true},
		{name: "a pause of the leader that has just ended", fault: plan.Fault{
			AtMillis: publishFromMillis - 400, DurMillis: 100, Kind: plan.FaultPause, Nodes: 0b001,
		}},
		{name: "a pause of one follower", fault: pause(0b100, publishFromMillis-500)},
		{name: "a pause of all servers, after the requests", fault: pause(0b111, publishUntilMillis+100)},
		{name: "a pause of both followers", fault: pause(0b110, publishFromMillis-500), excuses: true},
		{name: "a pause of the client's server", fault: pause(0b001, publishFromMillis-500), excuses: true},
	} {
		if got := unjudged(c.fault); got > calm != c.excuses {
			t.Errorf("%s: %d requests have an excuse, and %d without the fault", c.name, got, calm)
		}
	}
}

// failSyncSecretly fails one sync of the first server while the client publishes. The world does not know of that fault.
func failSyncSecretly(w *world.World, tr *trace.Trace) {
	failed := false
	tr.Observe = func(trace.Code, uint64, uint64) {
		if !failed && w.Now() > publishFromMillis*1_000_000 {
			failed = true
			w.Disk(0).Inject(memfs.Fault{On: memfs.OpSync, Times: 1, Err: vfs.ErrIO})
		}
	}
}

func TestRefusalNeedsAFaultOfItsOwn(t *testing.T) {
	restart := func(atMillis int64) plan.Fault {
		return plan.Fault{AtMillis: atMillis, DurMillis: 10, Kind: plan.FaultCrash, Disk: memfs.KeepAll.String()}
	}
	p := publishingPlan(1, restart(2_000), restart(19_000))
	p.RunsOn = true // the server's log gives the failure away first
	secret := Run(p, Options{Watch: failSyncSecretly})
	if !slices.ContainsFunc(secret.Seen.Wrong, func(w workload.Wrong) bool { return w.Class == "unserved" }) {
		t.Errorf("the restarts before and after have excused the failure: the clients have found %+v", secret.Seen.Wrong)
	}

	failure := plan.Fault{AtMillis: publishFromMillis, DurMillis: 1_000, Kind: plan.FaultError, Disk: "sync"}
	injected := Run(publishingPlan(1, failure), Options{})
	if excuses := injected.Trace.Tally.Excuses; injected.Class() != "" || len(excuses) == 0 {
		t.Errorf("an injected failure has the findings %+v and the excuses %v", injected.Findings, excuses)
	}
}

func TestRequestsOfImpatientClientsDoNotCountAsJudged(t *testing.T) {
	p := publishingPlan(1)
	patient := Run(p, Options{}).Trace.Tally
	p.AnswerMillis = 500
	impatient := Run(p, Options{}).Trace.Tally
	if patient.RequestsJudged-impatient.RequestsJudged < len(p.Ops) {
		t.Errorf("%d requests are judged, and still %d if the client gives up early on %d", patient.RequestsJudged, impatient.RequestsJudged, len(p.Ops))
	}
}

// Some reads of a sequence take the form of a batched get.
func TestEveryFormOfReadNeedsAnAnswer(t *testing.T) {
	p := publishingPlan(1)
	for i := range p.Ops {
		p.Ops[i].Kind = plan.OpSeq
	}
	p.HealMillis = 120_000

	// The server ignores direct gets, and no fault explains that.
	denyDirectGets := func(w *world.World, _ *trace.Trace) {
		permissions, err := auth.NewPermissions(auth.PermissionsConfig{Publish: auth.Rules{Deny: []string{"$JS.API.DIRECT.GET.>"}}})
		must(t, err)
		user := auth.User{Name: "app", Permissions: permissions}
		users, err := auth.New(auth.Config{Users: []auth.User{user}, NoAuthUser: user.Name})
		must(t, err)
		w.Configure(func(_ int, c *node.Config) { c.Engine.Auth = users })
	}
	unanswered := 0
	for _, wrong := range Run(p, Options{Watch: denyDirectGets}).Seen.Wrong {
		if wrong.Class == "unanswered" && wrong.At < p.HealMillis*1_000_000 {
			unanswered++
		}
	}
	if unanswered != len(p.Ops) {
		t.Errorf("the checker has missed the answers to %d of %d reads", unanswered, len(p.Ops))
	}
}
