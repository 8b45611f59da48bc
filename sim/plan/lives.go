package plan

import (
	"fmt"

	"weir/sim/internal/keyed"
)

// Lives is a stream whose messages have TTLs. Each has a subject of its own, on which a marker takes its place.
type Lives struct {
	// Name is its name, Replicas how many servers hold it; 0 is one.
	Name     string `json:"name"`
	Replicas int    `json:"replicas,omitempty"`
	Messages []Life `json:"messages"`
}

// Life is one message, which is published once.
type Life struct {
	AtMillis int64 `json:"at_ms"`
	// Seconds is how long it lives; 0 is forever.
	Seconds int `json:"s,omitempty"`
}

// livesMax bounds the messages of a plan that have TTLs.
const livesMax = 64

// EndsEarly and MarksTwice are planted faults that need TTLs to show.
const (
	EndsEarly  = "ends-early"
	MarksTwice = "marks-twice"
)

// lives draws whether there are messages with TTLs. It has its own random key, so that other plans are unaffected.
func (p *Plan) lives() {
	r := keyed.Key(p.Seed).Rand("lives")
	if p.Plant != EndsEarly && p.Plant != MarksTwice && (p.Plant != "" || p.Porcupine || !r.Chance(200)) {
		return
	}
	l := &Lives{Name: "LIVES"}
	if p.Nodes > 1 {
		l.Replicas = 3
	}
	for range r.Between(4, 24) {
		life := Life{AtMillis: int64(r.Below(int(p.HealMillis) + 1)), Seconds: r.LogBetween(1, 20)}
		if r.Chance(150) {
			life.Seconds = 0
		}
		l.Messages = append(l.Messages, life)
	}
	p.Lives = l
}

func validateLives(p *Plan) error {
	if p.Lives == nil {
		return nil
	}
	if len(p.Lives.Messages) > livesMax {
		return fmt.Errorf("%w: %d messages with life times", ErrInvalid, len(p.Lives.Messages))
	}
	for i, l := range p.Lives.Messages {
		if l.AtMillis < 0 || l.AtMillis > HealMillisMax || l.Seconds < 0 || l.Seconds > 60 {
			return fmt.Errorf("%w: life time %d", ErrInvalid, i)
		}
	}
	return nil
}
