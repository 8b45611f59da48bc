package workload

import (
	"bytes"
	"time"

	"weir/sim/internal/scenario"
	"weir/sim/internal/task"
)

// tasks implements scenario.Tasks.
type tasks struct {
	task.Runner
	workload *Workload
}

func (t *tasks) Sleep(d time.Duration) { t.SleepUntil(t.workload.world.Now() + int64(d)) }
func (t *tasks) SleepUntil(at int64)   { t.Await(func(done func()) { t.workload.at(at, done) }) }
func (t *tasks) Pause()                { t.Await(t.workload.later) }

// EndTasks frees the tasks that still wait. It must be called once the run is over.
func (l *Workload) EndTasks() { l.tasks.Close() }

// forTasks returns the client with the methods that wait. It belongs to no scenario, so it is never Rotten.
func (c *client) forTasks() sideClient { return sideClient{client: c, tasks: c.load.tasks} }

// runPhase starts a script as a task, and sets done when it has returned.
func (l *Workload) runPhase(done *bool, script func()) {
	l.tasks.Go(func() {
		script()
		*done = true
	})
}

// awaitAnswer waits for an answer, which may be nil. It returns a copy, because the client reuses its buffer while the task next waits.
func (t *tasks) awaitAnswer(send func(done func(*scenario.Answer))) (answer *scenario.Answer) {
	t.Await(func(done func()) {
		send(func(a *scenario.Answer) {
			if a != nil {
				answer = &scenario.Answer{
					Status: a.Status, Subject: bytes.Clone(a.Subject), Reply: bytes.Clone(a.Reply),
					Header: bytes.Clone(a.Header), Payload: bytes.Clone(a.Payload),
				}
			}
			done()
		})
	})
	return answer
}

func (s sideClient) Request(r scenario.Request) *scenario.Answer {
	return s.awaitAnswer(func(done func(*scenario.Answer)) { s.Once(r, done) })
}

func (s sideClient) Insist(r scenario.Request) *scenario.Answer {
	return s.awaitAnswer(func(done func(*scenario.Answer)) { s.Ask(r, done) })
}

func (s sideClient) Fetch(p scenario.Pull) *scenario.Answer {
	return s.awaitAnswer(func(done func(*scenario.Answer)) { s.Pull(p, done) })
}

func (s sideClient) Repeat(r scenario.Request, accept func(*scenario.Answer) bool) *scenario.Answer {
	for {
		answer := s.Insist(r)
		if accept(answer) {
			return answer
		}
		s.Pause()
	}
}

func (s sideClient) Ensure(r scenario.Request, expected ...int) *scenario.Answer {
	for {
		answer := s.Insist(r)
		if answer.Succeeded(expected...) {
			return answer
		}
		s.Retry()
	}
}

func (s sideClient) Retry() {
	if s.Rotten() {
		s.GiveUp()
	}
	s.Pause()
}

func (s sideClient) AwaitSteady() {
	for !s.Steady() {
		s.Retry()
	}
}
