package plan

import (
	"fmt"
	"slices"

	"weir/sim/internal/keyed"
)

// Application is the name of the scenario that runs a user's YAML file. It brings its own streams and clients.
const Application = "application"

// Scenario is the part of a plan that belongs to one scenario.
type Scenario struct {
	// Name is the name of the scenario, as "weir sim --list-scenarios" prints it.
	Name string `json:"name"`
	// Alone says that the whole plan was made for this scenario, which may inject faults that the plan does not list.
	Alone bool `json:"alone,omitempty"`
	// Faults are the random faults of a scenario that runs alone, ordered by time, which counts from when the scenario lets them begin.
	// With any, it is judged for safety only.
	Faults []Fault `json:"faults,omitempty"`
	// Values are its parameters. Shrinking leaves them as they are.
	Values map[string]int64 `json:"values,omitempty"`
	// Text is the YAML file of "weir sim --plan".
	Text string `json:"text,omitempty"`
	// Script is its steps, any of which shrinking may remove.
	Script
}

// Scenario returns the entry of Scenarios with a name, or nil.
func (p *Plan) Scenario(name string) *Scenario {
	for i := range p.Scenarios {
		if p.Scenarios[i].Name == name {
			return &p.Scenarios[i]
		}
	}
	return nil
}

// TakenOver reports whether the plan was made for one scenario, whose judge relies on its settings and faults.
func (p *Plan) TakenOver() bool {
	return slices.ContainsFunc(p.Scenarios, func(s Scenario) bool { return s.Alone })
}

// Healthy returns a plan of ten seconds in which nothing goes wrong: links are fast and keep their order, disks are fast, clocks are right,
// and an election timeout is a second. It has one replicated stream, ORDERS, and no operations.
func Healthy(seed uint64, nodes int) *Plan {
	r := keyed.Key(seed).Rand("healthy")
	p := &Plan{
		V: Version, Seed: seed, Tie: keyed.Pick(r, "fifo", "random", "priorities"), Clients: 3, HealMillis: 10_000,
		Node: Node{CheckpointBytes: 1 << 20, BlockBytes: 256 << 10, SegmentBytes: 256 << 10, CacheBytes: 1 << 20},
		Net:  Net{LatencyMinMicros: 50, LatencyMeanMicros: int64(r.LogBetween(50, 500))},
		Disk: Disk{SyncMinMicros: 100, SyncMeanMicros: int64(r.LogBetween(100, 2_000)), WorkMeanMicros: 200, SectorBytes: 4096},
	}

	if nodes > 1 {
		p.Nodes = nodes
		p.Cluster = Cluster{
			TickMillis: 100, ElectionTicks: 10, LogTailBytes: 1 << 20, Ordered: true,
			LatencyMinMicros: 50, LatencyMeanMicros: int64(r.LogBetween(50, 500)),
		}
	}
	p.Streams = []Stream{{Name: "ORDERS", Prefix: "orders", Keys: 4, Replicas: p.SafeReplicas()}}
	return p
}

func validateScenarios(p *Plan) error {
	for i := range p.Scenarios {
		s := &p.Scenarios[i]
		if p.Scenario(s.Name) != s {
			return fmt.Errorf("%w: the scenario %q is there twice", ErrInvalid, s.Name)
		}
		unfit := func(f Fault) bool {
			return !s.Alone || !slices.Contains(Outages, f.Kind) || !inRun(f.AtMillis) || !inRun(f.DurMillis)
		}
		if len(s.Faults) > FaultsMax || slices.ContainsFunc(s.Faults, unfit) {
			return fmt.Errorf("%w: the scenario %q cannot have these faults: it must run alone, and they must end by themselves", ErrInvalid, s.Name)
		}
		if len(s.Steps) > scriptStepsMax || !inRun(s.AtMillis) || !inRun(s.EveryMillis) {
			return fmt.Errorf("%w: the scenario %q has %d steps, every %d ms from %d ms on", ErrInvalid, s.Name, len(s.Steps), s.EveryMillis, s.AtMillis)
		}
	}
	return nil
}
