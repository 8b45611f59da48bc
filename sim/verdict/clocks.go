package verdict

import "weir/sim/plan"

// million is the scale of drifts.
const million = 1_000_000

// clockSlack is the error allowed for servers that follow each other's clocks.
const clockSlack = 3_000_000_000

// clocks bounds the servers' deviation from true time in a run. Times are virtual nanoseconds.
type clocks struct {
	// jump is set if a clock steps, in which case deadlines cannot be checked.
	jump bool
	// fast is how much faster than the true time servers may count, in millionths. None is slower: each reads its wall clock too.
	fast int64
	// slack is an additional tolerance in both directions.
	slack int64
}

func clocksOf(p *plan.Plan) clocks {
	c := clocks{jump: stepsClock(p)}
	for node := range p.Machines() {
		c.fast = max(c.fast, p.Drift(node))
	}
	if p.Drifts() && p.Machines() > 1 {
		c.slack = clockSlack
	}
	return c
}

// earliest returns the true time before which no server considers a deadline passed.
func (c clocks) earliest(due int64) int64 {
	rate := million + c.fast
	return due/rate*million + due%rate*million/rate - c.slack
}

// latest returns the true time by which every server considers a deadline passed that was derived from a local event.
func (c clocks) latest(due int64) int64 { return due + due/million*c.fast + c.slack }
