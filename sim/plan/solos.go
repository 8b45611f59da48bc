package plan

import (
	"fmt"

	"weir/node/replica"
	"weir/sim/internal/keyed"
)

// Solo is a stream with a single client, which can therefore predict every answer, also across updates of the configuration.
type Solo struct {
	// Name is its name and the first token of its subjects.
	Name string `json:"name"`
	// Account names the stream's account and that account's user; "" is the account of all other streams. AccountBytes is the account's
	// storage limit.
	Account      string `json:"account,omitempty"`
	AccountBytes int    `json:"account_bytes,omitempty"`
	// Memory says that the stream is kept in memory.
	Memory bool `json:"memory,omitempty"`
	// Replicas is how many servers hold it; 0 is one.
	Replicas int `json:"replicas,omitempty"`
	// AtMillis is when it is created, EveryMillis the time between two steps.
	AtMillis    int64 `json:"at_ms"`
	EveryMillis int64 `json:"every_ms"`
	// Steps are its client's requests, in order.
	Steps []SoloStep `json:"steps"`
}

// SoloStep is one request of the client of a Solo.
type SoloStep struct {
	Kind string `json:"k"`
	// Draw keys everything else about the step.
	Draw uint64 `json:"d"`
}

// The kinds of steps of a Solo.
const (
	SoloPublish  = "publish"
	SoloRead     = "read"
	SoloInfo     = "info"
	SoloUpdate   = "update"
	SoloPurge    = "purge"
	SoloDelete   = "delete"
	SoloConsumer = "consumer" // creates or updates one
	SoloFetch    = "fetch"
	SoloAck      = "ack"
)

var (
	soloKinds   = []string{SoloPublish, SoloRead, SoloInfo, SoloUpdate, SoloPurge, SoloDelete, SoloConsumer, SoloFetch, SoloAck}
	soloWeights = map[string]int{
		SoloPublish: 40, SoloRead: 6, SoloInfo: 4, SoloUpdate: 12, SoloPurge: 2, SoloDelete: 3, SoloConsumer: 12, SoloFetch: 15, SoloAck: 12,
	}
)

// SoloMaxBytes is the highest max_bytes that the client of a solo asks for: an account has to allow that much.
const SoloMaxBytes = 800

// solosMax bounds the solos of a plan, soloStepsMax the steps of each.
const (
	solosMax     = 4
	soloStepsMax = 1000
)

// solosOf is how many of 1000 plans have solos.
const solosOf = 250

// solos draws whether there are solos. It has its own random key, so that other plans are unaffected.
func (p *Plan) solos() {
	r := keyed.Key(p.Seed).Rand("solos")
	if p.Plant != "" || p.Porcupine || !r.Chance(solosOf) {
		return
	}
	for i := range r.Between(1, 2) {
		s := Solo{
			Name: fmt.Sprintf("SOLO%d", i), Memory: r.Chance(400),
			AtMillis: int64(r.Below(int(p.HealMillis/2) + 1)), EveryMillis: int64(r.LogBetween(1, 60)),
		}
		if p.Nodes > 1 {
			s.Replicas = keyed.Pick(r, 1, 3, 3)
			if p.lasting() {
				s.Replicas = 3
			}
		}
		if r.Chance(400) {
			// Reuse the name of a stream in the other account to test isolation.
			s.Name, s.Account = p.Streams[0].Name, fmt.Sprintf("TENANT%d", i)
			s.AccountBytes = r.LogBetween(SoloMaxBytes, 6*SoloMaxBytes) * max(s.Replicas, 1)
		}
		for range r.LogBetween(10, 60) {
			s.Steps = append(s.Steps, SoloStep{Kind: draw(r, soloKinds, soloWeights), Draw: r.Uint64() >> 32})
		}
		p.Solos = append(p.Solos, s)
	}
}

// Undisturbed reports whether the plan has neither faults nor requested changes of leaders or replicas.
func (p *Plan) Undisturbed() bool {
	if !p.Faultless() || p.DisksMayStall() {
		return false
	}
	for i := range p.Ops {
		switch p.Ops[i].Kind {
		case OpStepDown, OpMetaStepDown, OpScale, OpPeerRemove:
			return false
		}
	}
	return true
}

// DisksMayStall reports whether an ordinary sync can take so many election timeouts that a leader takes its disk for stalled. It then
// hands over.
func (p *Plan) DisksMayStall() bool {
	// A write waits for the running sync and for its own. Together they exceed 20 means less than once in ten million times.
	longest := 2*p.Disk.SyncMinMicros + 20*p.Disk.SyncMeanMicros
	return p.Machines() > 1 && longest > replica.StalledElections*p.Cluster.TickMillis*int64(p.Cluster.ElectionTicks)*1000
}

// Faultless reports whether the plan has no faults. It may still request changes of leaders or replicas.
func (p *Plan) Faultless() bool {
	c := &p.Cluster
	return len(p.Faults) == 0 && p.Gone == 0 && p.Spares == 0 && c.LossPerMille+c.ResetPerMille+c.LatePerMille == 0
}

func validateSolos(p *Plan) error {
	if len(p.Solos) > solosMax {
		return fmt.Errorf("%w: %d solos", ErrInvalid, len(p.Solos))
	}
	for i := range p.Solos {
		if s := &p.Solos[i]; len(s.Steps) > soloStepsMax || s.AtMillis < 0 || s.AtMillis > HealMillisMax || s.EveryMillis < 0 {
			return fmt.Errorf("%w: solo %d with %d steps", ErrInvalid, i, len(s.Steps))
		}
	}
	return nil
}
