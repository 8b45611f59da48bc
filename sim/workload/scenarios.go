package workload

import (
	"fmt"
	"slices"

	"weir/sim/internal/scenario"
	"weir/sim/internal/scenarios/features"
	"weir/sim/internal/table"
	"weir/sim/question"
)

// started is a scenario of the run.
type started struct {
	name  string
	reach *reach
	scenario.Running
}

func (l *Workload) env(row *scenario.Row) *scenario.Env {
	clients := sideClients{tasks: l.tasks, load: l}
	if !row.AvoidsDamage {
		clients.reach = &reach{named: map[string]bool{}}
	}
	return &scenario.Env{Scenario: l.plan.Scenario(row.Name), Plan: l.plan, World: l.world, Trace: l.trace, Clients: clients}
}

// Prepare lets the plan's scenarios change the world before its servers start.
func (l *Workload) Prepare() {
	for _, row := range table.Of(l.plan) {
		if row.Prepare != nil {
			row.Prepare(l.env(row))
		}
	}
}

func (l *Workload) startScenarios() {
	for _, row := range table.Of(l.plan) {
		if row.Start != nil && !row.Epilogue {
			l.start(row)
		}
	}
}

func (l *Workload) start(row *scenario.Row) {
	env := l.env(row)
	running := row.Begin(env)
	l.scenarios = append(l.scenarios, started{row.Name, env.Clients.(sideClients).reach, running})

	switch seen := running.Seen.(type) {
	case []*features.Queue:
		l.Queues = seen
	case *features.Batches:
		l.Batches = seen
	case *features.TTLStream:
		l.Lives = seen
	case *features.Move:
		l.Move = seen
	case *features.Schedules:
		l.Schedules = seen
	case *features.Counters:
		l.Counters = seen
	case *question.Answer:
		l.Answer = seen
	}
}

// settingUp reports whether the streams and consumers of the plan are still being created. A user's plan creates them in its scenario.
func (l *Workload) settingUp() bool {
	answer, ofUser := l.Answer.(*question.Answer)
	return !l.ready || ofUser && answer.Began == 0
}

// Dismiss disconnects all clients for good.
func (l *Workload) Dismiss() {
	for _, c := range l.clients {
		c.dismiss()
	}
}

// StartEpilogue dismisses all clients and starts a row, whose Done it returns.
func (l *Workload) StartEpilogue(row *scenario.Row) (done func() bool) {
	l.Dismiss()
	if done = row.Start(l.env(row)).Done; done == nil {
		return func() bool { return true }
	}
	return done
}

// awaitScenarios waits until all scenarios have finished, or have had their time on a damaged stream.
func (l *Workload) awaitScenarios() {
	begun := l.world.Now()
	awaited := func(s started) bool {
		givenUp := l.world.Now()-begun >= rottenDrainMax && l.world.Damaged(s.reach.has)
		return s.Done != nil && !s.Done() && !givenUp
	}
	for slices.ContainsFunc(l.scenarios, awaited) {
		l.tasks.Pause()
	}
}

// readScenarios lets one scenario after the other read its streams back.
func (l *Workload) readScenarios() {
	for _, s := range l.scenarios {
		if s.ReadBack != nil {
			s.ReadBack()
		}
	}
}

// unfinished returns the names of the scenarios whose clients are still at work.
func (l *Workload) unfinished() (names []string) {
	for _, s := range l.scenarios {
		if s.Done != nil && !s.Done() {
			names = append(names, s.name)
		}
	}
	return names
}

// Judge lets the scenarios add their findings to Wrong.
func (l *Workload) Judge() {
	for _, s := range l.scenarios {
		if s.Judge != nil {
			s.Judge()
		}
	}
}

// sideClients implements scenario.Clients.
type sideClients struct {
	*tasks
	load  *Workload
	reach *reach
}

func (s sideClients) At(time int64, f func()) { s.load.at(time, f) }

func (s sideClients) Wrong(class, format string, args ...any) {
	s.load.wrong(class, format, args...)
}

func (s sideClients) WrongAt(time int64, class, format string, args ...any) {
	s.load.Wrong = append(s.load.Wrong, Wrong{Class: class, At: time, Detail: fmt.Sprintf(format, args...)})
}

func (s sideClients) Connect(user string) scenario.Client {
	return s.load.add(&client{user: user}, s.reach)
}

func (s sideClients) Admin() scenario.Client { return sideClient{s.load.admin(), s.tasks, s.reach} }

func (s sideClients) ConnectTo(server int, user string) scenario.Client {
	return s.load.add(&client{user: user, pinned: true, home: server}, s.reach)
}
