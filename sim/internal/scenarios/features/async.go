package features

import (
	"strconv"

	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
)

// AsyncRow is a stream with persist_mode async, which can have only one replica.
var AsyncRow = scenario.Row{
	Name: "async", PerMille: 80,
	Excludes: []scenario.Condition{scenario.Growth, scenario.Blackout, plan.DestroysData},
	In:       func(p *plan.Plan) bool { return p.Async != nil },
	Draw:     drawAsync,
	Start: func(e *scenario.Env) scenario.Running {
		return scenario.Running{Done: StartAsync(e.Connect(""), e.Plan.Async, e.World.Crashes).Done}
	},
}

func drawAsync(d *scenario.Draw) {
	d.Plan.Async = new(d.Spread(d.Rand.Between(8, 30)))
	restartAtTheEnd(d) // a crash excuses the loss of all that came before it
}

const (
	asyncStream   = "ASYNC"
	asyncBurstMax = 3
)

// Async publishes to a stream with persist_mode async. It checks that the stream has no gaps or duplicates, and that it loses acknowledged
// messages only in a crash, and then only the newest ones.
type Async struct {
	script
	spec    *plan.Script
	crashes func() int
	// sent counts the publishes, and open those that wait for their answer. The payload of each is its number.
	sent, open int
	acked      []asyncAck
}

// asyncAck is an acknowledged publish, with the number of crashes before it was sent and before it was acknowledged.
type asyncAck struct {
	payload                     string
	seq                         uint64
	crashesAtSend, crashesAtAck int
}

// StartAsync runs a script on a client that nothing else uses. crashes returns the number of server crashes so far.
func StartAsync(client scenario.Client, spec *plan.Script, crashes func() int) *Async {
	a := &Async{script: script{client: client}, spec: spec, crashes: crashes}
	client.At(spec.AtMillis*millisecond, func() {
		a.call(apiRequest("STREAM.CREATE."+asyncStream, object{"name": asyncStream, "persist_mode": "async"}), 0, func(*reply) { a.step(0) })
	})
	return a
}

func (a *Async) step(at int) {
	if at == len(a.spec.Steps) || at > 0 && a.client.Steady() {
		a.whenSteady(a.readBack)
		return
	}
	for range 1 + a.spec.Steps[at]%asyncBurstMax {
		a.sent++
		a.open++
		payload, before := strconv.Itoa(a.sent), a.crashes()
		a.client.Once(scenario.Request{Subject: asyncStream, Body: []byte(payload)}, func(m *scenario.Answer) {
			a.open--
			if r, ok := succeeded(m); ok {
				a.acked = append(a.acked, asyncAck{payload, r.Seq, before, a.crashes()})
			}
		})
	}
	a.after(a.spec.EveryMillis, func() { a.client.WhenReady(func() { a.step(at + 1) }) })
}

func (a *Async) readBack() {
	if a.open > 0 {
		a.retry(a.readBack)
		return
	}
	stored := map[string]uint64{}
	a.readAll(asyncStream, 1, func(r *reply) {
		m := &r.Message
		stored[string(m.Data)] = m.Seq
		a.expect(m.Seq == uint64(len(stored)), "async-sequence", "message %q at sequence %d is a duplicate or follows a gap", m.Data, m.Seq)
	}, func() { a.judge(stored) })
}

// judge compares the acknowledgements with the sequences of the stored payloads.
func (a *Async) judge(stored map[string]uint64) {
	a.finished = true
	for _, m := range a.acked {
		if seq := stored[m.payload]; seq != 0 {
			a.expect(seq == m.seq, "async-sequence", "message %s was acknowledged with sequence %d and has %d", m.payload, m.seq, seq)
			continue
		}
		a.expect(m.crashesAtSend < a.crashes(), "async-lost", "sequence %d was lost without a crash", m.seq)
		for _, later := range a.acked {
			if later.seq > m.seq && later.crashesAtAck == m.crashesAtSend && later.crashesAtSend == m.crashesAtAck {
				a.expect(stored[later.payload] == 0, "async-lost", "a crash lost sequence %d but kept %d", m.seq, later.seq)
			}
		}
	}
}
