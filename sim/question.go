package sim

import (
	"weir/sim/internal/plan"
	"weir/sim/question"
	"weir/sim/verdict"
)

// awaitSetUp runs a user's plan until its streams are served. It returns by how many nanoseconds a slow set-up has delayed the plan's
// clients and faults, which is 0 for a generated plan.
func (r *run) awaitSetUp() (delay int64) {
	if r.plan.Scenario(plan.Application) == nil {
		return 0
	}
	began := func() int64 { return int64(r.answer().Began) }
	r.world.RunUntil(int64(question.SetupTimeout), func() bool { return began() > 0 || r.interrupted() })
	return max(began()-int64(question.Setup), 0)
}

// answer returns what the clients of a user's plan have experienced. It is empty for a generated plan.
func (r *run) answer() question.Answer {
	if answer, ok := r.load.Answer.(*question.Answer); ok {
		return *answer
	}
	return question.Answer{}
}

// missedExpectations returns the findings that come after all others, so that they keep no checker from finding a bug of the servers.
func (r *run) missedExpectations() (found []verdict.Finding) {
	for _, miss := range r.answer().Misses {
		found = append(found, verdict.Finding{Class: question.ExpectationMissed, Detail: miss.Detail})
	}
	return found
}
