// Package fuzz steers a search towards behaviour that it has not seen yet.
//
// A Probe reduces a simulated run to the abstract states that it passed through. A Corpus keeps the plans that reached a new state or new
// code, or that failed, and chooses the next plan: a mutant of one of those, or the plan of a fresh seed. Everything here is
// deterministic; cmd/internal/simulate/campaign adds processes, files and code coverage.
package fuzz

import (
	"maps"
	"slices"

	"weir/model/stream"
	"weir/node/engine"
	"weir/node/replica"
	"weir/sim/internal/keyed"
	"weir/sim/plan"
	"weir/sim/trace"
	"weir/sim/watch"
	"weir/sim/world"
	"weir/spec/ident"
)

// StatesMax is the number of abstract states that can be told apart. States are hashed to numbers below it.
const StatesMax = 1 << 22

// Probe watches one run without changing it. It notes three kinds of abstract states: the change of a replica from one condition to
// another, the combination of roles in a group, and the kind of a fault together with the roles that it met.
type Probe struct {
	watch.Nobody
	// Faults counts the faults that began, by kind.
	Faults map[string]int

	plan   *plan.Plan
	groups map[ident.Group]*[plan.NodesMax]condition
	states map[uint32]bool
}

// condition is the abstract state of a replica, one bit for each property; 0 if the replica does not run.
type condition uint16

// roleBits selects the first properties of conditionOf, which say what a replica is to its group.
const roleBits condition = 1<<6 - 1

func conditionOf(r *replica.Replica) (c condition) {
	self, member := r.Member(r.ID())
	_, isStream := r.Machine().(*stream.Machine)
	for i, holds := range [...]bool{
		true, r.IsLeader(), r.Serving(), r.Leader() == 0, !member || self.Learner, r.Broken() != nil,
		isStream, r.Quiesced(), r.Transferring(), r.HasWaiters(), r.LastIndex() > r.Commit(), r.Commit() > r.Machine().Applied(),
		len(r.Members()) == 1, len(r.Members())%2 == 0,
	} {
		if holds {
			c |= 1 << i
		}
	}
	return c
}

// NewProbe returns a probe for a run of p.
func NewProbe(p *plan.Plan) *Probe {
	return &Probe{Faults: map[string]int{}, plan: p, groups: map[ident.Group]*[plan.NodesMax]condition{}, states: map[uint32]bool{}}
}

// Begin attaches the probe. Pass it as sim.Options.Watch.
func (p *Probe) Begin(w *world.World, tr *trace.Trace) { w.Watcher, tr.Observe = p, p.observe }

// States returns the states of the run, in ascending order.
func (p *Probe) States() []uint32 { return slices.Sorted(maps.Keys(p.states)) }

func (p *Probe) note(kind string, state uint64) {
	p.states[uint32(keyed.Key(state).Below(StatesMax, kind))] = true
}

// Stepped implements watch.Watcher.
func (p *Probe) Stepped(node int, e *engine.Engine) {
	e.EachReplica(func(id ident.Group, r *replica.Replica) {
		group := p.groups[id]
		if group == nil {
			group = new([plan.NodesMax]condition)
			p.groups[id] = group
		}
		was, is := group[node], conditionOf(r)
		if group[node] = is; was != is {
			p.note("replica", uint64(was)<<16|uint64(is))
		}
		if (was^is)&roleBits != 0 {
			p.note("group", roles(group))
		}
	})
}

// roles hashes the roles in a group, whichever server has which.
func roles(group *[plan.NodesMax]condition) (sum uint64) {
	for _, c := range group {
		sum += keyed.Key(c & roleBits).Draw("role")
	}
	return sum
}

func (p *Probe) observe(code trace.Code, a, _ uint64) {
	switch code {
	case trace.Crash:
		for _, group := range p.groups { // order-free: each group is changed by itself
			group[a>>32] = 0
		}
	case trace.Fault:
		kind := p.plan.Faults[a].Kind
		p.Faults[kind]++
		for _, group := range p.groups { // order-free: states are a set
			p.note(kind, roles(group))
		}
	}
}
