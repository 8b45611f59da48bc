package sim

import (
	"fmt"
	"slices"

	"weir/node/monitor"
	"weir/sim/internal/excuse"
	"weir/sim/verdict"
)

// problemsEnd waits until the servers list no problem that the faults of the run have caused.
func (r *run) problemsEnd() []verdict.Finding {
	// A scenario that has the run to itself need not end its faults, and the damage of a single server stays.
	if r.plan.TakenOver() || r.world.Rotten() {
		r.trace.SwitchOff(excuse.ProblemsAtTheEnd)
		return nil
	}

	for limit := r.world.Now() + settleMax; !r.stopped(); {
		problems := r.world.Problems()
		stale := slices.IndexFunc(problems, r.endsWithFaults)
		if stale < 0 {
			return nil
		}
		if r.world.Now() >= limit {
			return []verdict.Finding{{Class: "problem-stale", Detail: fmt.Sprintf("%+v", problems[stale]), At: r.world.Now()}}
		}
		r.world.RunUntil(r.world.Now()+second, r.stopped)
	}
	return r.trouble("the problems", true)
}

// endsWithFaults is false for what a run may leave behind: full streams, consumers without clients, wrong clocks and retired servers.
func (r *run) endsWithFaults(p monitor.Problem) bool {
	switch p.Kind {
	case monitor.ProblemServerDown:
		return !slices.Contains(r.world.Gone(), p.Server)
	case monitor.ProblemNoLeader, monitor.ProblemNoQuorum, monitor.ProblemCatchingUp, monitor.ProblemDamaged, monitor.ProblemLost,
		monitor.ProblemDiskFull, monitor.ProblemDiskFailed, monitor.ProblemDiskStalled, monitor.ProblemCheckpointFailed:
		return true
	default:
		return false
	}
}
