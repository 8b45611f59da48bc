// Package receipts is the example of CONTRIBUTING.md. It checks that each acknowledged message is stored under the sequence of its PubAck.
package receipts

import (
	"fmt"

	"weir/sim/internal/scenario"
)

// Row is the scenario.
var Row = scenario.Row{
	Name: "receipts", PerMille: 100,
	Excludes: []scenario.Condition{scenario.Growth, scenario.Blackout},
	Draw:     func(d *scenario.Draw) { d.Script = d.Spread(d.Rand.Between(5, 20)) },
	Start:    func(e *scenario.Env) scenario.Running { return e.Run(func() { story(e) }) },
}

const messageNotFound = 10037

type receipt struct {
	seq     uint64
	payload string
}

func story(e *scenario.Env) {
	c := e.Connect("")
	c.Ensure(scenario.API("STREAM.CREATE.RECEIPTS", `{"name":"RECEIPTS","subjects":["receipts"],"num_replicas":%d}`, e.Plan.SafeReplicas()))

	var receipts []receipt
	for r := range e.PacedSteps() {
		payload := fmt.Sprint(r.Uint64())
		answer := c.Request(scenario.Request{Subject: "receipts", Body: []byte(payload)})

		// Without a PubAck the message may be stored or not, so nothing is expected of it.
		var ack struct{ Seq uint64 }
		if answer.Succeeded() && answer.Decode(&ack) {
			receipts = append(receipts, receipt{ack.Seq, payload})
		}
	}

	c.AwaitSteady()
	for _, want := range receipts {
		get := scenario.API("STREAM.MSG.GET.RECEIPTS", `{"seq":%d}`, want.seq)
		got := scenario.Query[struct{ Message struct{ Data []byte } }](c, get, messageNotFound)
		if string(got.Message.Data) != want.payload && !c.Rotten() {
			e.Wrong("receipt-broken", "message %d is %q, want %q", want.seq, got.Message.Data, want.payload)
		}
	}
}
