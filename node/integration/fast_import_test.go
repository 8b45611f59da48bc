package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/node/broker/exports"
	"weir/spec/gate"
)

// A fast batch of two messages, a ping, and the marker of its end.
var fastBatch = []struct{ place, payload string }{{"1.0", "one"}, {"2.1", "two"}, {"2.4", ""}, {"3.3", ""}}

// gatherNanos outlasts the wait of a batch for further publishes.
const gatherNanos = 10e6

func (r *rig) expectMessages(stream string, want int) {
	r.t.Helper()
	if state, _ := r.api("STREAM.INFO."+stream, "")["state"].(map[string]any); state["messages"] != float64(want) {
		r.t.Errorf("stream %s should have %d messages: %v", stream, want, state)
	}
}

func newFastImportRig(t *testing.T) *rig {
	r := newImportRig(t, exports.Import{Subject: "s"})
	r.api("STREAM.CREATE.S", `{"name":"S","subjects":["s"],"allow_batched":true}`)
	return r
}

func TestFastBatchCrossesAnImport(t *testing.T) {
	r := newFastImportRig(t)
	for _, m := range fastBatch {
		r.pub(2, "s", "in.id.10.fail."+m.place+".$FI", m.payload)
	}
	r.sleep(gatherNanos)
	if got := r.read(2); !strings.Contains(got, "MSG in.id.10.fail.3.3.$FI") || !strings.Contains(got, `"batch":"id","count":2`) {
		t.Errorf("the publisher gets %q", got)
	}
	r.expectMessages("S", 2)

	r.pub(2, "s", "in.gap.10.fail.1.0.$FI", "one")
	r.pub(2, "s", "in.gap.10.fail.3.1.$FI", "three")
	r.sleep(gatherNanos)
	r.expectMessages("S", 3)

	r.read(2)
	r.pub(2, "s", "in.10.fail.1.0.$FI", "without an id")
	if got := r.read(2); !strings.Contains(got, `"error"`) {
		t.Errorf("a malformed reply subject gets %q", got)
	}
}

func TestFastBatchGetsAllAnswersOfASingletonExport(t *testing.T) {
	r := newImportRig(t, exports.Import{Subject: "single"})
	r.api("STREAM.CREATE.S", `{"name":"S","subjects":["single"],"allow_batched":true}`)

	r.pub(2, "single", "in.id.1.fail.1.0.$FI", "one")
	r.sleep(gatherNanos)
	if got := r.read(2); !strings.Contains(got, `"seq":0`) || !strings.Contains(got, `"seq":1`) {
		t.Errorf("the first message, which fills the flow, gets %q", got)
	}

	r.pub(2, "single", "in.id.1.fail.3.1.$FI", "three")
	r.sleep(gatherNanos)
	if got := r.read(2); !strings.Contains(got, `"type":"gap"`) || !strings.Contains(got, `"batch":"id","count":1`) {
		t.Errorf("a gap, which ends the batch, gets %q", got)
	}
}

// TestFastBatchCrossesAnImportOfNATSServer sends what a leaf node makes of a batch that has passed one of its service imports.
func TestFastBatchCrossesAnImportOfNATSServer(t *testing.T) {
	r := newFastImportRig(t)
	r.openLeaf(7, `"user":"a","headers":true`)
	r.send(7, "LS+ _R_.edge.>\r\n")
	for i, m := range fastBatch {
		hdr := "NATS/1.0\r\nNats-Request-Info: " + `{"acc":"X","reply":"in.id.10.fail.` + m.place + `.$FI"}` + "\r\n\r\n"
		r.send(7, fmt.Sprintf("HMSG s _R_.edge.%d %d %d\r\n%s%s\r\n", i, len(hdr), len(hdr)+len(m.payload), hdr, m.payload))
	}
	r.sleep(gatherNanos)
	if got := r.read(7); !strings.Contains(got, `"batch":"id","count":2`) {
		t.Errorf("the leaf node gets %q", got)
	}
	r.expectMessages("S", 2)
}

func TestLongFastBatchReachesNoLimitOfAnImport(t *testing.T) {
	gate.Only(t, "moves a lot of data")

	r := newFastImportRig(t)
	var batch strings.Builder
	for seq := 1; seq <= 2*exports.ResponsesMax; seq++ {
		fmt.Fprintf(&batch, "PUB s in.id.1000.fail.%d.%d.$FI 0\r\n\r\n", seq, min(seq-1, 1))
		if seq%128 == 0 {
			r.send(2, batch.String())
			r.sleep(gatherNanos / 2)
			batch.Reset()
		}
	}
	for range 10 {
		r.sleep(gatherNanos)
	}
	r.read(1)

	r.expectMessages("S", 2*exports.ResponsesMax)
	if n := r.reached()["service_responses"]; n > 0 {
		t.Errorf("the limit of open responses was reached %d times", n)
	}
}
