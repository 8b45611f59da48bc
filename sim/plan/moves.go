package plan

import (
	"fmt"
	"strings"
)

// Move is a stream whose messages another stream takes over: a work queue, or a stream with interest retention.
type Move struct {
	// Name is its name; the other stream is "TO"+Name. Count is how many messages it gets.
	Name  string `json:"name"`
	Count int    `json:"count"`
	// Interest says that the stream has interest retention, Mirrors that the other one is its mirror.
	Interest bool `json:"interest,omitempty"`
	Mirrors  bool `json:"mirrors,omitempty"`
	// Replicas is how many servers hold each of the two; 0 is one.
	Replicas int `json:"replicas,omitempty"`
	// AtMillis is when they are created. StepMillis are times at which a leader is asked to step down, that of either in turn.
	AtMillis   int64   `json:"at_ms"`
	StepMillis []int64 `json:"step_ms,omitempty"`
}

// movesMax bounds the messages of a Move.
const movesMax = 128

// movePlants is the name prefix of planted faults that need a Move to show.
const movePlants = "move-"

// addMove draws whether there is a Move.
func (g *generator) addMove() {
	r := g.rand("moves")
	if !strings.HasPrefix(g.Plant, movePlants) && (g.Plant != "" || g.Porcupine || !r.Chance(200)) {
		return
	}
	m := &Move{
		Name: "MOVED", Count: r.LogBetween(4, 64), Interest: r.Chance(400), Mirrors: r.Chance(300), AtMillis: int64(r.Below(int(g.HealMillis/2) + 1)),
	}
	if g.Nodes > 1 {
		m.Replicas = 3
		for range r.Below(5) {
			m.StepMillis = append(m.StepMillis, int64(r.Below(int(g.HealMillis)+1)))
		}
	}
	g.Move = m
}

func validateMove(p *Plan) error {
	if m := p.Move; m != nil && (m.Count < 0 || m.Count > movesMax || m.AtMillis < 0 || m.AtMillis > HealMillisMax) {
		return fmt.Errorf("%w: move of %d messages", ErrInvalid, m.Count)
	}
	return nil
}
