package multiraft

import (
	"weir/model/command"
	"weir/node/internal/step"
)

// recheckNanos bounds how far ahead the timer of a group is set: its deadline is a wall-clock time, and the wall clock
// may jump while the timer waits.
const recheckNanos = int64(10e9)

// tickNanosMin is the minimum interval between Tick commands of a group, so that nearby deadlines, such as consecutive expiries, share one
// entry.
const tickNanosMin = int64(20e6)

// retryNanos is the delay before a deadline is checked again while the group cannot propose.
const retryNanos = int64(1e9)

// armGroup sets the timer for the group's next deadline, unless an earlier timer is already set.
func (p *proposals) armGroup(g *Group) {
	deadline := int64(0)
	if g.ticking == 0 {
		deadline = g.Replica.Machine().Deadline()
	}
	if g.Stream != nil && g.Leads() {
		deadline = step.Earliest(deadline, p.groups.world.Schedule(g))
	}
	if deadline == 0 {
		return
	}
	at := p.groups.now.Mono + min(max(deadline-p.groups.Time(g), 0), recheckNanos)
	at = max(at, g.lastTick+tickNanosMin)
	if g.armed != 0 && g.armed <= at {
		return
	}
	g.armed = at
	p.groups.timers.Set(at, step.TimerGroupDeadline, uint64(g.ID))
}

// tickGroup fires the schedules that are due, and proposes a Tick when the machine's deadline has passed. The machine looks at its
// deadlines again when the Tick is applied, with the time that it carries.
func (p *proposals) tickGroup(g *Group, at int64) {
	if g.armed != at {
		return // an earlier timer has been set since
	}
	g.armed = 0
	if !g.Leads() || p.groups.Refuses(g) != nil {
		// Proposing needs leadership, a working log and a verified clock. Try again later.
		g.armed = p.groups.now.Mono + retryNanos
		p.groups.timers.Set(g.armed, step.TimerGroupDeadline, uint64(g.ID))
		return
	}
	tick, times := command.Command{Kind: command.Tick}, 1
	if g.Stream != nil {
		tick, times = g.Stream.Estimator().NextTick(p.groups.world.Fire(g), p.groups.Time(g))
	}
	deadline := g.Replica.Machine().Deadline()
	if g.ticking > 0 || deadline == 0 || deadline > p.groups.Time(g) {
		p.armGroup(g)
		return
	}
	g.ticking, g.lastTick = times, p.groups.now.Mono
	for range times {
		p.groups.Propose(g, &tick, nil)
	}
}
