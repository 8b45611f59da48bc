package features

import (
	"encoding/json"
	"fmt"
	"math/big"

	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
)

// CountersRow is a counter stream.
var CountersRow = scenario.Row{
	Name: "counters", PerMille: 150,
	Excludes: []scenario.Condition{scenario.Growth, scenario.Blackout},
	Plants:   []string{"counter-"},
	In:       func(p *plan.Plan) bool { return p.Counters != nil },
	Draw:     drawCounters,
	Start: func(e *scenario.Env) scenario.Running {
		c := StartCounters(e.Admin(), e.Plan.Counters)
		return scenario.Running{
			Seen: c, Done: e.Run(func() { outliveOrigin(e) }).Done,
			ReadBack: func() { e.Await(c.Read) }, Judge: func() { judgeCounters(e, c.Final) },
		}
	},
}

// outliveOrigin checks that a counter which adds up another keeps all acknowledged additions when that origin is created anew. It waits for
// the end of the faults, because a delayed deletion could otherwise remove the second origin.
func outliveOrigin(e *scenario.Env) {
	s := script{client: e.Admin()}
	s.client.AwaitSteady()

	origin, sum, replicas := e.Plan.Counters.Name+"_SITE", e.Plan.Counters.Name+"_SUM", e.Plan.SafeReplicas()
	s.query(apiRequest("STREAM.CREATE."+sum, object{
		"name": sum, "sources": []object{{"name": origin}}, "allow_msg_counter": true, "num_replicas": replicas,
	}))
	for i, step := range []struct{ amount, total string }{{"100", "100"}, {"1", "101"}} {
		s.query(apiRequest("STREAM.CREATE."+origin, object{"name": origin, "allow_msg_counter": true, "num_replicas": replicas}))
		s.query(scenario.Request{Subject: origin, Header: []byte("NATS/1.0\r\nNats-Msg-Id: " + step.amount + "\r\nNats-Incr: " + step.amount + "\r\n\r\n")})

		get := apiRequest("STREAM.MSG.GET."+sum, object{"seq": i + 1})
		copied := s.query(get, messageNotFound)
		for ; copied.Error != nil; copied = s.query(get, messageNotFound) {
			s.client.Retry()
		}
		got := string(copied.Message.Data)
		s.expect(got == `{"val":"`+step.total+`"}`, "count-lost", "%s: the origins have counted %s, and the total is %s", sum, step.total, got)
		s.query(apiRequest("STREAM.DELETE."+origin, nil), streamNotFound)
	}
}

func drawCounters(d *scenario.Draw) {
	p, r := d.Plan, d.Rand
	c := &plan.Counters{Name: "COUNTERS"}
	if p.Nodes > 1 {
		c.Replicas = 3
	}
	for range r.Between(4, 40) {
		add := plan.Addition{AtMillis: int64(r.Below(int(p.HealMillis) + 1)), Batch: r.Chance(500)}
		add.Spoiled = add.Batch && r.Chance(300)
		c.Adds = append(c.Adds, add)
	}
	p.Counters = c
}

//go:generate go tool stringer -type=AdditionSeen,TTLState -output=enum_string.go

// AdditionSeen is the answer that the publisher of an addition got.
type AdditionSeen uint8

// The answers to an addition.
const (
	AdditionUnknown AdditionSeen = iota // no definite answer
	AdditionMade
	AdditionRefused
)

// CountersFinal is the read-back of the counter stream.
type CountersFinal struct {
	Seen []AdditionSeen
	// Totals are those of the first counter, which has all additions, and of the second, which has those of the batches.
	Totals [2]*big.Int
}

// Counters publishes the additions of a plan.
type Counters struct {
	// Final is the read-back; nil before Read has ended, or when it was not available.
	Final *CountersFinal

	client scenario.Client
	spec   *plan.Counters
	seen   []AdditionSeen
	totals [2]*big.Int
	busy   int
}

// StartCounters creates the stream and publishes the additions at their times.
func StartCounters(client scenario.Client, spec *plan.Counters) *Counters {
	c := &Counters{client: client, spec: spec, busy: 1}
	c.create()
	return c
}

func (c *Counters) create() {
	body := fmt.Appendf(nil, `{"name":%q,"subjects":["%s.*"],"storage":"file","allow_direct":true,"num_replicas":%d,"allow_atomic":true,"allow_msg_counter":true}`,
		c.spec.Name, c.spec.Name, max(c.spec.Replicas, 1))
	c.client.Ask(scenario.Request{Subject: "$JS.API.STREAM.CREATE." + c.spec.Name, Body: body}, func(a *scenario.Answer) {
		if refused(a) && !c.client.Rotten() {
			c.later(c.create)
			return
		}
		c.busy--
		c.seen = make([]AdditionSeen, len(c.spec.Adds))
		for i := range c.spec.Adds {
			c.busy++
			c.client.At(c.spec.Adds[i].AtMillis*1_000_000, func() { c.add(i) })
		}
	})
}

// add publishes an addition.
func (c *Counters) add(i int) {
	spec := &c.spec.Adds[i]
	incr := fmt.Sprintf("Nats-Incr: %s\r\n", new(big.Int).Lsh(big.NewInt(1), uint(2*i)))
	place := func(n int, last string) string {
		return fmt.Sprintf("Nats-Batch-Id: add-%d\r\nNats-Batch-Sequence: %d\r\n%s", i, n, last)
	}
	ask := scenario.Request{Subject: c.spec.Name + ".0", Header: []byte("NATS/1.0\r\n" + incr + "\r\n")}
	if spec.Batch {
		c.client.Publish(scenario.Request{Subject: ask.Subject, Header: []byte("NATS/1.0\r\n" + incr + place(1, "") + "\r\n")})
		if spec.Spoiled {
			incr = ""
		}
		ask = scenario.Request{Subject: c.spec.Name + ".1", Header: []byte("NATS/1.0\r\n" + incr + place(2, "Nats-Batch-Commit: 1\r\n") + "\r\n")}
	}
	c.client.Once(ask, func(a *scenario.Answer) {
		c.busy--
		switch result, ok := ackOf(a); {
		case !ok:
		case result.Error == nil && result.Seq > 0:
			c.seen[i] = AdditionMade
		case result.Error != nil && result.Error.Code < 500:
			c.seen[i] = AdditionRefused
		}
	})
}

// Read reads the totals back.
func (c *Counters) Read(done func()) {
	if c.client.Rotten() {
		done()
		return
	}
	if c.busy > 0 {
		c.later(func() { c.Read(done) })
		return
	}
	c.read(0, func() { c.read(1, done) })
}

func (c *Counters) later(f func()) { c.client.At(c.client.Now()+retryNanos, f) }

func (c *Counters) read(n int, done func()) {
	ask := scenario.Request{Subject: "$JS.API.DIRECT.GET." + c.spec.Name, Body: fmt.Appendf(nil, `{"last_by_subj":"%s.%d"}`, c.spec.Name, n)}
	c.client.Ask(ask, func(a *scenario.Answer) {
		var value struct {
			Total string `json:"val"`
		}
		total, ok := new(big.Int), a.Status == 404
		if a.Status == 0 && json.Unmarshal(a.Payload, &value) == nil {
			_, ok = total.SetString(value.Total, 10)
		}
		if !ok {
			c.later(func() { c.read(n, done) })
			return
		}
		if c.totals[n] = total; n == 1 {
			c.Final = &CountersFinal{Seen: c.seen, Totals: c.totals}
		}
		done()
	})
}

// judgeCounters checks a counter stream: acknowledged additions are applied once, refused ones never, and an atomic batch adds to both counters
// or neither.
func judgeCounters(e *scenario.Env, final *CountersFinal) {
	if final == nil {
		return
	}

	p := e.Plan
	add := func(class, format string, args ...any) {
		e.Wrong(class, "%s: %s", p.Counters.Name, fmt.Sprintf(format, args...))
	}
	// digit is how often an addition was made to a counter.
	digit := func(counter, i int) int64 {
		rest := new(big.Int).Rsh(final.Totals[counter], uint(2*i))
		return rest.And(rest, big.NewInt(3)).Int64()
	}
	for i, seen := range final.Seen {
		first, second := digit(0, i), digit(1, i)
		switch {
		case first > 1 || second > 1:
			add("counted-twice", "addition %d was made %d and %d times", i, first, second)
		case seen == AdditionMade && first == 0:
			add("count-lost", "addition %d was acknowledged, and is not in the total", i)
		case seen == AdditionRefused && first+second > 0, p.Counters.Adds[i].Spoiled && first+second > 0:
			add("count-refused", "addition %d was refused, and is in the total", i)
		case p.Counters.Adds[i].Batch && first != second, !p.Counters.Adds[i].Batch && second > 0:
			add("count-halved", "addition %d is in one of the totals alone", i)
		}
	}
}
