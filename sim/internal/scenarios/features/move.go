package features

import (
	"fmt"
	"strconv"

	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
)

// MoveRow is a queue that another stream empties.
var MoveRow = scenario.Row{
	Name: "moves", PerMille: 200,
	Excludes: []scenario.Condition{scenario.Growth, scenario.Blackout},
	Plants:   []string{"move-"},
	In:       func(p *plan.Plan) bool { return p.Move != nil },
	Draw:     drawMove,
	Start: func(e *scenario.Env) scenario.Running {
		m := StartMove(e.Admin(), e.Plan.Move)
		return scenario.Running{Seen: m, ReadBack: m.Read, Judge: func() { judgeMove(e, m.Final()) }}
	},
}

func drawMove(d *scenario.Draw) {
	p, r := d.Plan, d.Rand
	m := &plan.Move{
		Name: "MOVED", Count: r.LogBetween(4, 64), Interest: r.Chance(400), Mirrors: r.Chance(300), AtMillis: int64(r.Below(int(p.HealMillis/2) + 1)),
	}
	if p.Nodes > 1 {
		m.Replicas = 3
		for range r.Below(5) {
			m.StepMillis = append(m.StepMillis, int64(r.Below(int(p.HealMillis)+1)))
		}
	}
	p.Move = m
}

// MoveFinal is the final state of a queue that another stream has drained.
type MoveFinal struct {
	// Sent is how many messages were acknowledged to their publisher; their contents are the numbers from 1 on, in their order.
	Sent int
	// Taken are the numbers that the other stream has, in its order.
	Taken []int
}

// Move publishes to a stream that another one empties. One message follows the other, and each is repeated under its id until it is
// acknowledged: so all of them are known to have been stored once.
type Move struct {
	script
	spec  *plan.Move
	sent  int
	final *MoveFinal
}

// Final returns the final state, or nil if the plan has no Move or the streams were unavailable.
func (m *Move) Final() *MoveFinal {
	if m == nil {
		return nil
	}
	return m.final
}

func (m *Move) to() string { return "TO" + m.spec.Name }

// moveWindowNanos is a duplicate window that outlasts every step of the clocks, so that the retry of a publish is never stored again.
const moveWindowNanos = 100 * 24 * 3600 * int64(1e9)

// StartMove creates both streams, publishes, and asks their leaders to step down.
func StartMove(client scenario.Client, spec *plan.Move) *Move {
	m := &Move{script: script{client: client}, spec: spec}
	retention, copies := "workqueue", `"sources":[{"name":%q}]`
	if m.spec.Interest {
		retention = "interest"
	}
	if m.spec.Mirrors {
		copies = `"mirror":{"name":%q}`
	}
	from := fmt.Sprintf(`{"name":%q,"subjects":["%s.>"],"retention":%q,"num_replicas":%d,"duplicate_window":%d}`,
		m.spec.Name, m.spec.Name, retention, max(m.spec.Replicas, 1), moveWindowNanos)
	to := fmt.Sprintf(`{"name":%q,`+copies+`,"allow_direct":true,"num_replicas":%d}`, m.to(), m.spec.Name, max(m.spec.Replicas, 1))

	client.Go(func() {
		client.SleepUntil(m.spec.AtMillis * millisecond)
		client.Ensure(scenario.API("STREAM.CREATE."+m.spec.Name, "%s", from))
		client.Ensure(scenario.API("STREAM.CREATE."+m.to(), "%s", to))
		// Without the sourcing consumer, messages would be dropped for lack of interest.
		for m.info(m.spec.Name).State.Consumers == 0 {
			client.Retry()
		}
		m.publish()
	})
	for i, at := range m.spec.StepMillis {
		name := []string{m.spec.Name, m.to()}[i%2]
		client.At(at*1_000_000, func() { client.Once(apiRequest("STREAM.LEADER.STEPDOWN."+name, nil), func(*scenario.Answer) {}) })
	}
	return m
}

func (m *Move) info(name string) *reply { return m.query(apiRequest("STREAM.INFO."+name, nil)) }

func (m *Move) publish() {
	for m.sent < m.spec.Count {
		number := strconv.Itoa(m.sent + 1)
		m.client.Ensure(scenario.Request{Subject: m.spec.Name + ".x", Header: scenario.Header("Nats-Msg-Id: " + number), Body: []byte(number)})
		m.sent++
	}
}

// Read reads the other stream once it has everything and the first one is empty.
func (m *Move) Read() {
	for {
		if m.client.Rotten() {
			return
		}
		moved := m.sent == m.spec.Count && m.info(m.spec.Name).State.Messages == 0
		if moved {
			break
		}
		m.client.Pause()
	}

	state := m.info(m.to()).State
	final := &MoveFinal{Sent: m.sent}
	for seq := max(state.First, 1); seq <= state.Last; seq++ {
		a := m.client.Repeat(apiRequest("DIRECT.GET."+m.to(), object{"seq": seq}), conclusive)
		if number, err := strconv.Atoi(string(a.Payload)); a.Status == 0 && err == nil {
			final.Taken = append(final.Taken, number)
		}
	}
	m.final = final
}

// judgeMove judges a stream that has taken over the messages of another one, which is empty now: it has each that was acknowledged, once
// and in order.
func judgeMove(e *scenario.Env, final *MoveFinal) {
	if final == nil {
		return
	}

	p := e.Plan
	for i, number := range final.Taken {
		if number != i+1 {
			class := "move-loses"
			if number <= i {
				class = "move-repeats"
			}
			e.Wrong(class, "%s: message %d of the copy is number %d", p.Move.Name, i+1, number)
			return
		}
	}
	if len(final.Taken) != final.Sent {
		e.Wrong("move-loses", "%s: the copy has %d of %d messages", p.Move.Name, len(final.Taken), final.Sent)
	}
}
