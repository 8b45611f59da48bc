package plan

import "fmt"

// RandomConfig is a stream with random configuration, consumers and requests. Its client ignores most answers; the oracle checks
// the stream by executing its log.
type RandomConfig struct {
	// Name is its name, Replicas how many servers hold it; 0 is one.
	Name     string `json:"name"`
	Replicas int    `json:"replicas,omitempty"`
	// AtMillis is when it is created, EveryMillis the time between two steps.
	AtMillis    int64 `json:"at_ms"`
	EveryMillis int64 `json:"every_ms"`
	// Config is the random key of its configuration, Steps those of its client's actions.
	Config uint64   `json:"config"`
	Steps  []uint64 `json:"steps"`
	// Rare adds cron schedules, sealing, paced push consumers and other seldom used features.
	Rare bool `json:"rare,omitempty"`
}

// randomConfigStepsMax bounds the steps of a RandomConfig.
const randomConfigStepsMax = 1000

// addRandomConfig draws whether there is a stream with a random configuration.
func (g *generator) addRandomConfig() {
	r := g.rand("medley")
	if g.Porcupine || !r.Chance(500) {
		return
	}
	m := &RandomConfig{
		Name: "MEDLEY", AtMillis: int64(r.Below(int(g.HealMillis/3) + 1)), EveryMillis: int64(r.LogBetween(5, 100)), Config: r.Uint64() >> 32,
	}
	if g.Nodes > 1 {
		m.Replicas = 3
	}
	for range r.LogBetween(60, 600) / g.SafeReplicas() {
		m.Steps = append(m.Steps, r.Uint64()>>32)
	}
	m.Rare = r.Chance(250)
	g.Medley = m
}

func validateRandomConfig(p *Plan) error {
	if m := p.Medley; m != nil && (len(m.Steps) > randomConfigStepsMax || m.AtMillis < 0 || m.AtMillis > HealMillisMax || m.EveryMillis < 0) {
		return fmt.Errorf("%w: a medley of %d steps", ErrInvalid, len(m.Steps))
	}
	return nil
}
