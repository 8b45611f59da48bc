package plan

import (
	"fmt"

	"weir/sim/internal/keyed"
)

// Batches is a stream to which one client publishes batches while faults go on.
type Batches struct {
	// Name is its name, Replicas how many servers hold it; 0 is one.
	Name     string `json:"name"`
	Replicas int    `json:"replicas,omitempty"`
	// Batches are published independently, so they overlap.
	Batches []Batch `json:"batches"`
}

// Batch is one batch.
type Batch struct {
	// AtMillis is when its first message is sent, GapMillis how much later each of the others follows.
	AtMillis  int64 `json:"at_ms"`
	GapMillis int64 `json:"gap_ms,omitempty"`
	// Count is the number of its messages.
	Count int `json:"n"`
	// Fast makes it a fast batch, otherwise it is atomic.
	Fast bool `json:"fast,omitempty"`
	// Spoiled is the number of an invalid message in an atomic batch; 0 is none. End commits an atomic batch with an end marker that is not
	// part of it.
	Spoiled int  `json:"spoiled,omitempty"`
	End     bool `json:"end,omitempty"`
	// Lost is the number of a message, other than the last, that the first attempt leaves out as if it had been lost; 0 is none.
	Lost int `json:"lost,omitempty"`
	// Plain omits message ids; an atomic batch is then never retried.
	Plain bool `json:"plain,omitempty"`
}

// batchesMax bounds the batches of a plan.
const batchesMax = 64

// HalfBatch and BatchAgain are planted faults that need batches to show.
const (
	HalfBatch  = "half-batch"
	BatchAgain = "batch-again"
)

// addBatches draws whether there are batches.
func (g *generator) addBatches() {
	r := g.rand("batches")
	wanted := g.Plant == HalfBatch || g.Plant == BatchAgain
	if !wanted && (g.Plant != "" || g.Porcupine || !r.Chance(300)) {
		return
	}
	b := &Batches{Name: "BATCHES"}
	if g.Nodes > 1 {
		b.Replicas = 3
	}
	for range r.Between(4, 24) {
		batch := Batch{
			AtMillis: int64(r.Below(int(g.HealMillis) + 1)), GapMillis: int64(keyed.Pick(r, 0, 0, r.LogBetween(1, 300))),
			Count: r.Between(1, 6), Fast: r.Chance(300),
		}
		if !batch.Fast {
			batch.End, batch.Plain = r.Chance(300), r.Chance(300) || g.Plant == BatchAgain
			if r.Chance(250) {
				batch.Spoiled = r.Between(1, batch.Count)
			} else if r.Chance(200) {
				batch.Lost = r.Below(batch.Count)
			}
		}
		b.Batches = append(b.Batches, batch)
	}
	g.Batches = b
}

func validateBatches(p *Plan) error {
	if p.Batches == nil {
		return nil
	}
	if len(p.Batches.Batches) > batchesMax {
		return fmt.Errorf("%w: %d batches", ErrInvalid, len(p.Batches.Batches))
	}
	for i, b := range p.Batches.Batches {
		if b.AtMillis < 0 || b.AtMillis > HealMillisMax || b.GapMillis < 0 || b.Count < 1 || b.Count > batchesMax || b.Spoiled > b.Count {
			return fmt.Errorf("%w: batch %d", ErrInvalid, i)
		}
	}
	return nil
}
