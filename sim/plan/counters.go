package plan

import (
	"fmt"
	"strings"
)

// Counters is a counter stream. The n-th addition adds 4^n, so the base-4 digits of a total show how often each was applied.
type Counters struct {
	// Name is its name, Replicas how many servers hold it; 0 is one.
	Name     string     `json:"name"`
	Replicas int        `json:"replicas,omitempty"`
	Adds     []Addition `json:"adds"`
}

// Addition is one addition to a counter, which is published once.
type Addition struct {
	AtMillis int64 `json:"at_ms"`
	// Batch sends it in an atomic batch, with the same addition to a second counter. Spoiled makes the second one invalid.
	Batch   bool `json:"batch,omitempty"`
	Spoiled bool `json:"spoiled,omitempty"`
}

// additionsMax bounds the additions of a plan.
const additionsMax = 100

// counterPlants is the name prefix of planted faults that need counters to show.
const counterPlants = "counter-"

// addCounters draws whether there is a stream that counts.
func (g *generator) addCounters() {
	r := g.rand("counters")
	if !strings.HasPrefix(g.Plant, counterPlants) && (g.Plant != "" || g.Porcupine || !r.Chance(150)) {
		return
	}
	c := &Counters{Name: "COUNTERS"}
	if g.Nodes > 1 {
		c.Replicas = 3
	}
	for range r.Between(4, 40) {
		add := Addition{AtMillis: int64(r.Below(int(g.HealMillis) + 1)), Batch: r.Chance(500)}
		add.Spoiled = add.Batch && r.Chance(300)
		c.Adds = append(c.Adds, add)
	}
	g.Counters = c
}

func validateCounters(p *Plan) error {
	if p.Counters == nil {
		return nil
	}
	if len(p.Counters.Adds) > additionsMax {
		return fmt.Errorf("%w: %d additions to counters", ErrInvalid, len(p.Counters.Adds))
	}
	for i, a := range p.Counters.Adds {
		if a.AtMillis < 0 || a.AtMillis > HealMillisMax || a.Spoiled && !a.Batch {
			return fmt.Errorf("%w: addition %d", ErrInvalid, i)
		}
	}
	return nil
}
