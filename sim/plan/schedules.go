package plan

import (
	"fmt"
	"strings"
)

// Schedules is a stream with scheduled messages. Each schedule has a subject of its own, and publishes to another one.
type Schedules struct {
	// Name is its name, Replicas how many servers hold it; 0 is one.
	Name     string     `json:"name"`
	Replicas int        `json:"replicas,omitempty"`
	Each     []Schedule `json:"each"`
}

// Schedule is one schedule, which is published once.
type Schedule struct {
	AtMillis int64 `json:"at_ms"`
	// Seconds is how long after AtMillis it is due, or how often if it repeats.
	Seconds int  `json:"s"`
	Repeats bool `json:"repeats,omitempty"`
	// Sourced makes it publish the last message of another subject instead of its own payload.
	Sourced bool `json:"sourced,omitempty"`
}

// schedulesMax bounds the schedules of a plan.
const schedulesMax = 32

// schedulePlants is the name prefix of planted faults that need schedules to show.
const schedulePlants = "schedule-"

// addSchedules draws whether there are schedules.
func (g *generator) addSchedules() {
	r := g.rand("schedules")
	if !strings.HasPrefix(g.Plant, schedulePlants) && (g.Plant != "" || g.Porcupine || !r.Chance(200)) {
		return
	}
	s := &Schedules{Name: "SCHEDULES"}
	if g.Nodes > 1 {
		s.Replicas = 3
	}
	for range r.Between(1, 8) {
		s.Each = append(s.Each, Schedule{
			AtMillis: int64(r.Below(int(g.HealMillis) + 1)), Seconds: r.LogBetween(1, 20), Repeats: r.Chance(500),
			Sourced: r.Chance(300),
		})
	}
	g.Schedules = s
}

func validateSchedules(p *Plan) error {
	if p.Schedules == nil {
		return nil
	}
	if len(p.Schedules.Each) > schedulesMax {
		return fmt.Errorf("%w: %d schedules", ErrInvalid, len(p.Schedules.Each))
	}
	for i, s := range p.Schedules.Each {
		if s.AtMillis < 0 || s.AtMillis > HealMillisMax || s.Seconds < 1 || s.Seconds > 60 {
			return fmt.Errorf("%w: schedule %d", ErrInvalid, i)
		}
	}
	return nil
}
