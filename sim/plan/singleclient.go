package plan

import (
	"fmt"
	"slices"

	"weir/node/replica"
	"weir/sim/internal/keyed"
)

// SingleClient is a stream with a single client, which can therefore predict every answer, also across updates of the configuration.
type SingleClient struct {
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
	Steps []SingleClientStep `json:"steps"`
}

// SingleClientStep is one request of the client of a SingleClient.
type SingleClientStep struct {
	Kind string `json:"k"`
	// Draw keys everything else about the step.
	Draw uint64 `json:"d"`
}

// The kinds of steps of a SingleClient.
const (
	StepPublish  = "publish"
	StepRead     = "read"
	StepInfo     = "info"
	StepUpdate   = "update"
	StepPurge    = "purge"
	StepDelete   = "delete"
	StepConsumer = "consumer" // creates or updates one
	StepFetch    = "fetch"
	StepAck      = "ack"
)

var (
	stepKinds   = []string{StepPublish, StepRead, StepInfo, StepUpdate, StepPurge, StepDelete, StepConsumer, StepFetch, StepAck}
	stepWeights = map[string]int{
		StepPublish: 40, StepRead: 6, StepInfo: 4, StepUpdate: 12, StepPurge: 2, StepDelete: 3, StepConsumer: 12, StepFetch: 15, StepAck: 12,
	}
)

// SingleClientMaxBytes is the highest max_bytes that the client of a SingleClient asks for: an account has to allow that much.
const SingleClientMaxBytes = 800

// singleClientsMax bounds the single clients of a plan, singleClientStepsMax the steps of each.
const (
	singleClientsMax     = 4
	singleClientStepsMax = 1000
)

// singleClientsPerMille is how many of 1000 plans have single clients.
const singleClientsPerMille = 250

// addSingleClients draws whether there are single clients.
func (g *generator) addSingleClients() {
	r := g.rand("solos")
	if g.Plant != "" || g.Porcupine || !r.Chance(singleClientsPerMille) {
		return
	}
	for i := range r.Between(1, 2) {
		s := SingleClient{
			Name: fmt.Sprintf("SOLO%d", i), Memory: r.Chance(400),
			AtMillis: int64(r.Below(int(g.HealMillis/2) + 1)), EveryMillis: int64(r.LogBetween(1, 60)),
		}
		if g.Nodes > 1 {
			s.Replicas = keyed.Pick(r, 1, 3, 3)
			if g.destroysData() {
				s.Replicas = 3
			}
		}
		if r.Chance(400) {
			// Reuse the name of a stream in the other account to test isolation.
			s.Name, s.Account = g.Streams[0].Name, fmt.Sprintf("TENANT%d", i)
			s.AccountBytes = r.LogBetween(SingleClientMaxBytes, 6*SingleClientMaxBytes) * max(s.Replicas, 1)
		}
		for range r.LogBetween(10, 60) {
			s.Steps = append(s.Steps, SingleClientStep{Kind: draw(r, stepKinds, stepWeights), Draw: r.Uint64() >> 32})
		}
		g.Solos = append(g.Solos, s)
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
	harmful := slices.ContainsFunc(p.Faults, func(f Fault) bool { return f.Kind != FaultRelease })
	return !harmful && p.Gone == 0 && p.Spares == 0 && c.LossPerMille+c.ResetPerMille+c.LatePerMille == 0
}

func validateSingleClients(p *Plan) error {
	if len(p.Solos) > singleClientsMax {
		return fmt.Errorf("%w: %d solos", ErrInvalid, len(p.Solos))
	}
	for i := range p.Solos {
		if s := &p.Solos[i]; len(s.Steps) > singleClientStepsMax || s.AtMillis < 0 || s.AtMillis > HealMillisMax || s.EveryMillis < 0 {
			return fmt.Errorf("%w: solo %d with %d steps", ErrInvalid, i, len(s.Steps))
		}
	}
	return nil
}
