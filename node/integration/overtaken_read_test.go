package integration

import (
	"slices"
	"strings"
	"testing"

	"weir/node/engine"
	"weir/node/event"
	"weir/spec/gate"
)

func TestReadThatIsOvertakenFindsNoDamage(t *testing.T) {
	gate.Only(t, "runs servers for many steps")

	for _, c := range []struct{ by, subject, body, want string }{
		{"a rewrite", "STREAM.PURGE.S", `{"filter":"S.drop"}`, "\r\nxxxxx\r\n"},
		{"an erase", "STREAM.MSG.DELETE.S", `{"seq":1}`, "NATS/1.0 404"},
	} {
		r := newRig(t, func(c *engine.Config) { c.JetStream.BlockBytes, c.JetStream.CheckpointBytes = 16<<10, 1 }).withClient()
		r.mustAPI("STREAM.CREATE.S", `{"name":"S","subjects":["S.>"],"allow_direct":true}`)
		r.burst(1, 5, "S.keep")
		r.burst(40, 1000, "S.drop")
		r.pass(30)
		r.logged = func(line event.LogLine) {
			if line.Level == event.Error {
				t.Errorf("overtaken by %s: %s", c.by, line.Text)
			}
		}

		var held []event.Op
		r.submitted = func([]event.Op) {
			if at := slices.IndexFunc(r.ops, func(op event.Op) bool { return op.Queue() == event.ReadQueue }); at >= 0 {
				held = append(held, r.ops[at])
				r.ops = slices.Delete(r.ops, at, at+1)
			}
		}
		r.asker(2)("$JS.API.DIRECT.GET.S", `{"seq":1}`)
		r.mustAPI(c.subject, c.body)

		done := r.node.Storage().Do(held, nil)
		if len(done) != 1 || done[0].Err == nil {
			t.Fatalf("no read was overtaken by %s: %+v", c.by, done)
		}
		r.node.Step(event.Input{Kind: event.Done, Done: done[0]})
		r.settle()
		r.pass(1)
		if got := r.read(2); !strings.Contains(got, c.want) {
			t.Errorf("overtaken by %s: got %q, want %q", c.by, got, c.want)
		}
	}
}
