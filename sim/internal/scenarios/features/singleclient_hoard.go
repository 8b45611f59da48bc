package features

import (
	"maps"

	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
)

// A leader admits a message to a full account if it expects the message to displace another. A hoarder makes that estimate wrong again and
// again: it sends each large message right behind a request that makes room for it. The invariant about quotas checks the outcome.

const (
	hoardsPerMille = 150
	// hoardBytes is the size of a large message. The account has room for one of them, and its overdraft for eight more.
	hoardBytes = 128 << 10
	// hoardRounds is enough to pass the overdraft with one replica.
	hoardRounds = 12
)

// drawHoarder returns a client with an account of its own. It begins after the faults, so that it fills no disk that a fault has shrunk.
func drawHoarder(p *plan.Plan, r *keyed.Rand) plan.SingleClient {
	return plan.SingleClient{
		Name: "HOARD", Account: "HOARDER", AccountBytes: hoardBytes * 3 / 2 * p.SafeReplicas(), Replicas: p.SafeReplicas(),
		AtMillis: p.HealMillis, Steps: []plan.SingleClientStep{{Kind: plan.StepHoard, Draw: r.Uint64() >> 32}},
	}
}

// hoard fills the stream up to its max_msgs, with a large message first. It then replaces each small message by a large one.
func (s *SingleClient) hoard(r *keyed.Rand) {
	s.over = true // the model does not follow requests that overlap
	name := s.spec.Name
	send := func(request scenario.Request) func(done func()) {
		return func(done func()) { s.client.Once(request, func(*scenario.Answer) { done() }) }
	}
	small := send(scenario.Request{Subject: name + ".small"})
	large := send(scenario.Request{Subject: name + ".large", Body: make([]byte, hoardBytes)})

	rounds := hoardRounds / max(s.spec.Replicas, 1)
	config := maps.Clone(s.config)
	config["max_msgs"] = 1 + rounds
	steps := []func(func()){send(apiRequest("STREAM.UPDATE."+name, config)), large}
	for range rounds {
		steps = append(steps, small)
	}

	for round := range rounds {
		removal := apiRequest("STREAM.MSG.DELETE."+name, object{"seq": 2 + round, "no_erase": true})
		if r.Chance(300) {
			removal = apiRequest("STREAM.PURGE."+name, object{"seq": 3 + round, "filter": name + ".small"})
		}
		steps = append(steps, func(done func()) { scenario.Together([]func(func()){send(removal), large}, done) })
	}
	scenario.InTurn(append(steps, send(apiRequest("STREAM.PURGE."+name, nil))), s.proceed)
}
