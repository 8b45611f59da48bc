package scenario

import (
	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/trace"
	"weir/sim/world"
)

// Row is all that the simulator knows of a scenario. Package table lists the rows.
type Row struct {
	// Name is how plans and "weir sim --scenario" call it.
	Name string
	// PerMille is the share of the seeds that draw it, of those that can.
	PerMille int
	// Nodes is the number of servers that it is written for; 0 is any. Seeds with another number do not draw it.
	Nodes int
	// Alone makes it take over the run: it begins with plan.Healthy, no other row is drawn, and the run ends at the first finding.
	// Other rows run beside the operations and faults that the seed has anyway.
	Alone bool
	// UnderFaults gives random faults to a part of the seeds in which it runs alone.
	UnderFaults UnderFaults
	// Epilogue makes it start after the verdict, when all other clients are gone, so that it may delete streams or crash servers.
	// It reports its findings before it is done: ReadBack and Judge are not called.
	Epilogue bool
	// OwnServers says that an epilogue uses only servers that it starts itself. The run before it cannot affect it, so a request for the
	// row without a profile gets plan.Healthy and no other row.
	OwnServers bool
	// AvoidsDamage lets an epilogue run although some streams are damaged. It asks World.Damaged which ones to leave out.
	AvoidsDamage bool
	// Excludes are the plans that it cannot be part of.
	Excludes []Condition
	// Buggify names the sites that matter mostly in this scenario. Its seeds switch them on three times as often as other seeds do.
	Buggify []string

	// Draw fills in its part of the plan, and may change the rest. It may be nil.
	Draw func(*Draw)
	// Prepare is called before the servers first start, when there are no clients yet. It may be nil.
	Prepare func(*Env)
	// Start is called once the plan's streams exist. It may be nil.
	Start func(*Env) Running

	// The plans of a directed plant have the row if the name of the plant begins with "NAME-" or with one of Plants. Those of other
	// directed plants leave it out, unless AnyPlant is set.
	Plants   []string
	AnyPlant bool

	// The rest is only for scenarios that have fields of their own in plan.Plan, and no plan.Scenario. In reports whether a plan has the
	// scenario, Key replaces Name as the key of its draws, and Profile is a profile that asks for it.
	In           Condition
	Key, Profile string
}

// Condition is a property of plans.
type Condition func(*plan.Plan) bool

// MixedVersions holds if servers of the previous release take part.
func MixedVersions(p *plan.Plan) bool { return len(p.Binaries) > 0 }

// SingleServer holds if there is no cluster.
func SingleServer(p *plan.Plan) bool { return p.Nodes <= 1 }

// Growth holds if the cluster begins as a single server, which cannot replicate a stream.
func Growth(p *plan.Plan) bool { return p.Cluster.AloneMillis > 0 }

// Blackout holds if servers that sync at an interval lose power together, so that acknowledged messages may be lost.
func Blackout(p *plan.Plan) bool {
	_, _, blackout := p.Forgiven()
	return blackout
}

// Draw is a plan in the making.
type Draw struct {
	// Scenario is the row's own part of Plan.
	*plan.Scenario
	Plan *plan.Plan
	// Rand depends only on the seed and the name of the row.
	Rand *keyed.Rand
}

// Spread returns a script whose steps are spread over the time of the faults, or over the first half of it.
func (d *Draw) Spread(steps int) plan.Script {
	s := plan.Script{EveryMillis: d.Plan.HealMillis / int64(steps*d.Rand.Between(1, 2))}
	for range steps {
		s.Steps = append(s.Steps, d.Rand.Uint64()>>32)
	}
	return s
}

// Burst returns a script that begins in the first half of the faults, and whose steps follow each other closely.
func (d *Draw) Burst(stepsMin, stepsMax int) plan.Script {
	s := plan.Script{AtMillis: int64(d.Rand.Below(int(d.Plan.HealMillis/2) + 1)), EveryMillis: int64(d.Rand.LogBetween(2, 100))}
	for range d.Rand.Between(stepsMin, stepsMax) {
		s.Steps = append(s.Steps, d.Rand.Uint64()>>32)
	}
	return s
}

// Env is the run that a scenario is part of.
type Env struct {
	// Scenario is the row's own part of Plan. Neither may be changed.
	*plan.Scenario
	Plan  *plan.Plan
	World *world.World
	Trace *trace.Trace
	Clients

	progress    []string // see Excuses
	recoveredAt int64    // see AfterFaults
}

// Clients makes the clients of a run, and takes the findings. Clients reconnect by themselves. The password of a user is its name,
// and "" is the anonymous user of the global account.
type Clients interface {
	Tasks

	// Connect adds a client that may go to any server, and ConnectTo one that stays with one, counted from 0.
	Connect(user string) Client
	ConnectTo(server int, user string) Client
	// ConnectLibrary adds an anonymous client that keeps and replaces its connection as nats.go does. It cannot Flush.
	ConnectLibrary(Library) LibraryClient
	// Admin returns the client that has created the streams. Scenarios share it. Without faults, it fails the run if it is not served.
	Admin() Client
	// At runs f at a virtual time in nanoseconds, or at once if that has passed.
	At(time int64, f func())
	// Wrong reports a finding, and WrongAt one about an earlier time.
	Wrong(class, format string, args ...any)
	WrongAt(time int64, class, format string, args ...any)
}

// Library holds the options of a client library.
type Library struct {
	// Server is the first one that it connects to, counted from 0. PingInterval is in nanoseconds.
	Server       int
	PingInterval int64
	// Changed is called when a connection is established or lost.
	Changed func(connected bool)
}

// LibraryClient is a client that behaves as nats.go does. It has at most one inbox for pull requests.
type LibraryClient interface {
	Client

	// OpenInbox subscribes to a new inbox, on this connection and all later ones, until CloseInbox or Kill.
	OpenInbox(each func(*Answer))
	CloseInbox()
	// SendPull sends a pull request whose answers go to the open inbox. It ignores Inbox and Each.
	SendPull(Pull)
	// Kill closes the connection, and forgets what waits to be sent. The client connects again only after Restart.
	Kill()
	Restart()
}

// EachStep calls step for each of PacedSteps in a new task, and then calls done.
func (e *Env) EachStep(step func(*keyed.Rand), done func()) {
	e.Go(func() {
		for r := range e.PacedSteps() {
			step(r)
		}
		done()
	})
}

// Running is a scenario that has started. Each function may be nil.
type Running struct {
	// Done reports whether its clients have finished. The run fails unless they do within drainMax of sim/run.go after the faults
	// and operations.
	Done func() bool
	// ReadBack runs in a task when the replicas are equal, and reads what Judge needs.
	ReadBack func()
	// Judge is called at the end of the run, which comes early if a single server refuses its damaged disk. It reports to Env.Wrong.
	Judge func()
	// Seen is what its clients record, if workload.Observations has a field for that.
	Seen any
}

// ServerNumbers turns the indexes of machines into the numbers that people see, which count from 1. A finding names a single machine as
// "node INDEX", which package sim rewrites.
func ServerNumbers(indexes []int) (numbers []int) {
	for _, index := range indexes {
		numbers = append(numbers, index+1)
	}
	return numbers
}
