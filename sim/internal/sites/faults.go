package sites

import (
	"slices"
	"time"

	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
)

// NoProgress is the class of a step that has not succeeded. The story cannot go on without it, so it ends even if the class is excused.
const NoProgress = "no-progress"

// redialEvery is how often clients look for a broken connection while there are faults.
const redialEvery = time.Second / 4

// exposure is how far a pair has got with the random faults of its scenario.
type exposure struct {
	env *scenario.Env // nil without For
	// elapsed is the time spent in UnderFaults, by which the faults are due. begun counts those that have struck.
	elapsed time.Duration
	begun   int
	// striking is set during the function of UnderFaults, and redialing until the recovery has ended too.
	striking, redialing bool
}

// For ties the pair to the scenario whose random faults it takes, and to which it reports.
func (p *Pair) For(e *scenario.Env) *Pair {
	p.faults.env = e
	return p
}

// Report ends the scenario with the Failure, if there is one.
func (p *Pair) Report() scenario.Running {
	if f := p.Failure(); f != nil {
		p.faults.env.Wrong(f.Class, "%s", f.Detail)
	}
	return scenario.Running{}
}

// HasFaults reports whether the scenario has random faults.
func (p *Pair) HasFaults() bool { return p.faults.env != nil && p.faults.env.HasFaults() }

// FaultsBegun returns how many of the random faults have struck.
func (p *Pair) FaultsBegun() int { return p.faults.begun }

// UnderFaults runs a part of the story under the next of the scenario's random faults, and then lets the servers recover. Meanwhile clients
// reconnect. The part must not switch servers on or off, except with PowerOff.
func (p *Pair) UnderFaults(part func()) {
	for _, s := range p.all {
		for _, c := range s.clients {
			c.ended = !c.link.Alive()
		}
	}

	x := &p.faults
	before := x.begun
	x.striking, x.redialing = p.HasFaults(), p.HasFaults()
	part()
	x.striking = false

	if x.begun > before {
		p.Sleep(time.Second)
		for _, s := range p.all {
			s.Disarm()
		}
		p.Sleep(plan.RecoveryTime)
	}
	x.redialing = false
}

// runUnderFaults lets time pass until end or done, and stops on the way for faults and for broken connections.
func (p *Pair) runUnderFaults(end time.Duration, done func() bool) {
	for p.Now() < end && !done() {
		from := p.Now()
		p.sites.RunUntil(int64(min(end, from+p.strike())), done)
		if p.faults.striking {
			p.faults.elapsed += p.Now() - from
		}
		for _, s := range p.all {
			s.redial()
		}
	}
}

// strike injects the faults that are due, and returns how long the sites may run before the next call.
func (p *Pair) strike() time.Duration {
	for x := &p.faults; x.striking && x.begun < len(x.env.Faults); x.begun++ {
		f := x.env.Faults[x.begun]
		if wait := time.Duration(f.AtMillis)*time.Millisecond - x.elapsed; wait > 0 {
			return min(wait, redialEvery)
		}

		p.target(f).Inject(f)
	}
	return redialEvery
}

// target draws the site of a fault, in proportion to the servers. The draw is keyed by the fault, so that it stays the same when shrinking
// removes other faults.
func (p *Pair) target(f plan.Fault) *Site {
	var byServer []*Site
	for _, s := range p.all {
		byServer = append(byServer, slices.Repeat([]*Site{s}, s.Machines())...)
	}
	return byServer[p.Hub.Key().Below(uint64(len(byServer)), "site of a fault", uint64(f.AtMillis))]
}

// redial gives each client whose connection has broken a new one to the same server.
func (s *Site) redial() {
	for _, c := range s.clients {
		if server := c.link.Machine(); !c.link.Alive() && !c.ended && s.Responds(server) {
			s.Hangup(c.link)
			c.open(c.link.Client, server)
			c.redialed = true
		}
	}
}
