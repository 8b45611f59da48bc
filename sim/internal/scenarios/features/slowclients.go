package features

import (
	"cmp"

	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
)

// SlowClientsRow has no clients of its own. In each of its steps a third of all others, of NATS and of MQTT, lag or stop reading for a while,
// with whatever requests, deliveries and acks they have outstanding. It ends with the faults.
var SlowClientsRow = scenario.Row{
	Name: "slow-clients", PerMille: 400,
	Excludes: []scenario.Condition{scenario.Blackout}, // its verdict takes the arrival of a PubAck for the time of the write
	Draw:     func(d *scenario.Draw) { d.Steps = d.Spread(d.Rand.Between(2, 12)).Steps },
	Prepare:  prepareSlowClients,
}

// slowdown is one step of SlowClientsRow. Times are virtual nanoseconds.
type slowdown struct {
	// key selects the clients.
	key         keyed.Key
	from, until int64
	// lag is how late they read. With 0 they read nothing before the end.
	lag int64
}

func prepareSlowClients(e *scenario.Env) {
	var slowdowns []slowdown
	for _, step := range e.Steps {
		slowdowns = append(slowdowns, drawSlowdown(keyed.Key(step), e.Plan))
	}

	e.World.DelayReads(func(client int, at int64) (longest int64) {
		for _, s := range slowdowns {
			longest = max(longest, s.delay(client, at))
		}
		return longest
	})
}

func drawSlowdown(key keyed.Key, p *plan.Plan) slowdown {
	r, heal := key.Rand("slowdown"), int(p.HealMillis)
	s := slowdown{key: key, from: millis(r.Below(heal + 1))}
	// No client takes such a delay for a dead connection.
	tolerated := cmp.Or(p.AnswerMillis*millisecond, scenario.AnswerMax) / 4

	length := millis(r.LogBetween(100, 5_000))
	switch {
	case r.Chance(400):
		s.lag, length = min(millis(r.LogBetween(10, 500)), tolerated), 2*length
	case p.Faultless():
		length = min(length, tolerated) // the judges of these runs rely on connections that last
	}
	s.until = min(s.from+length, millis(heal))
	return s
}

func (s slowdown) delay(client int, at int64) int64 {
	if at < s.from || at >= s.until || !s.key.Chance(333, "slow client", uint64(client)) {
		return 0
	}
	left := s.until - at
	return min(cmp.Or(s.lag, left), left)
}
