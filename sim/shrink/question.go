package shrink

import "weir/sim/question"

// question shrinks a plan that a user has written, so that the result is such a plan too.
func (s *shrinker) question(q *question.Question) {
	for shrunk := true; shrunk; {
		shrunk = false
		simpler := q.Simpler()
		// After a success, the search goes on at the same position, because the steps before it have just failed.
		for i := 0; i < len(simpler); {
			candidate := simpler[i].Plan(s.best.Seed)
			candidate.Plant = s.best.Plant
			if !s.try(candidate) {
				i++
				continue
			}
			q, shrunk = simpler[i], true
			simpler = q.Simpler()
		}
	}
}
