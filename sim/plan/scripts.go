package plan

import (
	"fmt"

	"weir/sim/internal/keyed"
)

// Script is the plan of a side stream whose client derives each action from a random key. Steps can be removed independently.
type Script struct {
	// AtMillis is the start, and EveryMillis the time between two steps.
	AtMillis    int64 `json:"at_ms"`
	EveryMillis int64 `json:"every_ms"`
	// Steps holds one key for each step.
	Steps []uint64 `json:"steps"`
}

// scriptStepsMax bounds the steps of a script.
const scriptStepsMax = 1000

// SafeReplicas returns a number of replicas with which a stream survives the faults of any plan.
func (p *Plan) SafeReplicas() int { return min(max(p.Nodes, 1), 3) }

// addScripts adds each kind of script to a share of the plans.
func (g *generator) addScripts() {
	if g.Plant != "" || g.Porcupine {
		return
	}
	script := func(name string, perMille, stepsMin, stepsMax int) *Script {
		r := g.rand(name)
		if !r.Chance(perMille) {
			return nil
		}
		s := &Script{AtMillis: int64(r.Below(int(g.HealMillis/2) + 1)), EveryMillis: int64(r.LogBetween(2, 100))}
		for range r.Between(stepsMin, stepsMax) {
			s.Steps = append(s.Steps, r.Uint64()>>32)
		}
		return s
	}
	g.Pipeline, g.PubSub = script("pipeline", 300, 20, 80), script("pubsub", 300, 20, 80)
	if g.Pipeline != nil && len(g.Faults) > 1 { // plans that isolate one fault stay as they are
		g.slowDown(g.Pipeline)
	}
	g.Bounds = script("bounds", 60/g.SafeReplicas(), 2, 4) // its messages are many or large, and each replica multiplies the cost
}

// slowDown delays part of the system while a script runs, so that operations in flight can overtake each other: some links
// of a cluster, or the reads of a single server.
func (g *generator) slowDown(s *Script) {
	r := g.rand("slow down")
	switch {
	case r.Chance(500):
	case g.Nodes > 1:
		g.Faults = append(g.Faults, Fault{
			AtMillis: s.AtMillis, DurMillis: g.HealMillis - s.AtMillis - 1, Kind: FaultGray, On: keyed.Pick(r, ShapeIn, ShapeOut, ShapeBridge),
			Nodes: 1 << r.Below(g.Nodes), N: int64(r.LogBetween(5, 50)),
		})
		g.sortByTime()
	default:
		g.Node.CacheBytes, g.Node.CheckpointBytes = 1, 2<<10
	}
}

func validateScripts(p *Plan) error {
	for _, s := range []*Script{p.Pipeline, p.PubSub, p.Bounds, p.Objects, p.Async, p.MQTT} {
		if s != nil && (len(s.Steps) > scriptStepsMax || s.AtMillis < 0 || s.AtMillis > HealMillisMax || s.EveryMillis < 0) {
			return fmt.Errorf("%w: a script of %d steps, every %d ms from %d ms on", ErrInvalid, len(s.Steps), s.EveryMillis, s.AtMillis)
		}
	}
	return nil
}
