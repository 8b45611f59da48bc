package plan

import (
	"fmt"

	"weir/sim/internal/keyed"
)

// Queue is a stream whose consumers decide how long its messages stay. Only the administrator uses it.
type Queue struct {
	// Name is its name and the first token of its subjects.
	Name string `json:"name"`
	// Work says that it is a work queue; otherwise it has interest retention.
	Work bool `json:"work,omitempty"`
	// Replicas is how many servers hold it; 0 is one.
	Replicas int `json:"replicas,omitempty"`
	// Consumers are created before the first message.
	Consumers []QueueConsumer `json:"consumers"`
	// Count messages are published on Keys subjects from AtMillis on, one every EveryMillis.
	Count       int   `json:"count"`
	Keys        int   `json:"keys"`
	AtMillis    int64 `json:"at_ms"`
	EveryMillis int64 `json:"every_ms"`
	// DropMillis is when the last consumer is deleted; 0: never. StepMillis are times at which the leader is asked to step
	// down.
	DropMillis int64 `json:"drop_ms,omitempty"`
	// PauseMillis is when the first consumer is paused, for PauseForMillis; 0: never.
	PauseMillis    int64   `json:"pause_ms,omitempty"`
	PauseForMillis int64   `json:"pause_for_ms,omitempty"`
	StepMillis     []int64 `json:"step_ms,omitempty"`
}

// QueueConsumer is a consumer of a Queue.
type QueueConsumer struct {
	// Key is the number of the one subject that it wants; -1 is all.
	Key int `json:"key"`
	// AckWaitMillis and MaxDeliver (-1: no bound) are its configuration.
	AckWaitMillis int64 `json:"ack_wait_ms"`
	MaxDeliver    int   `json:"max_deliver"`
	// VanishPerMille is how often its client loses a message, NakPerMille how often it refuses one.
	VanishPerMille uint64 `json:"vanish_pm"`
	NakPerMille    uint64 `json:"nak_pm"`
}

// Subject is the i-th subject of the queue.
func (q *Queue) Subject(i int) string { return fmt.Sprintf("%s.k%d", q.Name, i) }

// queuesMax bounds the queues of a plan.
const queuesMax = 2

// The planted faults that are about queues.
const (
	RemovedOnDelivery = "removed-on-delivery"
	InterestRace      = "interest-race"
	UnwantedKept      = "unwanted-kept"
	DeliveriesForgot  = "deliveries-forgotten"
	PauseEndsEarly    = "pause-ends-early"
)

// aboutQueues reports whether the planted fault of the plan is one of those.
func (g *generator) aboutQueues() bool {
	switch g.Plant {
	case RemovedOnDelivery, InterestRace, UnwantedKept, DeliveriesForgot, PauseEndsEarly:
		return true
	}
	return false
}

// addQueues draws whether there are queues. As for mirrors the draws have a key of their own, and planted faults that are about
// something else leave them out.
func (g *generator) addQueues() {
	r := g.rand("queues")
	if !g.aboutQueues() && (g.Plant != "" || g.Porcupine || !r.Chance(300)) {
		return
	}
	for i := range r.Between(1, queuesMax) {
		q := Queue{
			Name: fmt.Sprintf("QUEUE%d", i), Work: r.Chance(500), Count: r.LogBetween(4, 60), Keys: r.Between(1, 3),
			AtMillis: int64(r.Below(int(g.HealMillis/2) + 1)), EveryMillis: int64(r.LogBetween(1, 200)),
		}
		if g.Nodes > 1 {
			q.Replicas = keyed.Pick(r, 1, 3, 3)
			if g.destroysData() {
				q.Replicas = 3
			}
			for range r.Below(4) {
				q.StepMillis = append(q.StepMillis, int64(r.Below(int(g.HealMillis)+1)))
			}
		}
		q.consumers(r)
		if r.Chance(250) {
			q.DropMillis = q.AtMillis + int64(r.Below(int(q.EveryMillis)*q.Count+1000))
		}
		if r.Chance(300) {
			q.PauseMillis = q.AtMillis + int64(r.Below(int(q.EveryMillis)*q.Count+1000))
			q.PauseForMillis = int64(r.LogBetween(100, 5_000))
		}
		g.Queues = append(g.Queues, q)
	}
}

// consumers draws the consumers. A work queue gets one per subject, for some or all subjects, or a single one for all; an interest stream
// gets arbitrary ones.
func (q *Queue) consumers(r *keyed.Rand) {
	keys := []int{-1}
	switch {
	case q.Work && r.Chance(500):
		keys = keys[:0]
		for key := range r.Between(1, q.Keys) {
			keys = append(keys, key)
		}
	case !q.Work:
		for range r.Between(0, 2) {
			keys = append(keys, keyed.Pick(r, -1, r.Below(q.Keys)))
		}
		if r.Chance(300) {
			keys[0] = r.Below(q.Keys)
		}
	}
	for _, key := range keys {
		q.Consumers = append(q.Consumers, QueueConsumer{
			Key: key, AckWaitMillis: int64(r.LogBetween(50, 2_000)), MaxDeliver: keyed.Pick(r, -1, -1, 1, 2, 3),
			VanishPerMille: uint64(r.Below(300)), NakPerMille: uint64(r.Below(200)),
		})
	}
}

func validateQueues(p *Plan) error {
	if len(p.Queues) > queuesMax {
		return fmt.Errorf("%w: %d queues", ErrInvalid, len(p.Queues))
	}
	for i := range p.Queues {
		if q := &p.Queues[i]; q.Keys < 1 || q.Count < 0 || q.Count > OpsMax || len(q.Consumers) == 0 || q.AtMillis > HealMillisMax {
			return fmt.Errorf("%w: queue %d with %d messages", ErrInvalid, i, q.Count)
		}
	}
	return nil
}
