package integration

import (
	"fmt"
	"runtime/debug"
	"strings"
	"testing"

	"weir/model/consumer"
	"weir/node/engine"
	"weir/node/event"
	"weir/spec/gate"
	"weir/spec/ident"
	"weir/spec/soak"
)

// limitLines collects the log lines about limits from now on.
func (r *rig) limitLines() *[]string {
	var lines []string
	r.logged = func(line event.LogLine) {
		if strings.HasPrefix(line.Text, "Limit ") {
			lines = append(lines, line.Text)
		}
	}
	return &lines
}

// runSlices lets n milliseconds pass, one at a time, so that deferred work gets its turns.
func (r *rig) runSlices(n int) {
	for range n {
		r.sleep(1e6)
	}
}

// TestBurstsOfRequestsAreAnsweredOrReported has 300 clients ask at once, as after a reconnect.
func TestBurstsOfRequestsAreAnsweredOrReported(t *testing.T) {
	gate.Only(t, "keeps a server busy")

	const clients, each = 300, 30
	for _, request := range []string{"CONSUMER.INFO.S.c", "STREAM.INFO.S", "STREAM.LIST", "CONSUMER.INFO.MISSING.c"} {
		for _, capacity := range []int{0, 100} {
			r := newRig(t, func(c *engine.Config) { c.Limits.Connections, c.JetStream.RequestQueue = clients+1, capacity })
			r.open(1, `"headers":true`)
			r.send(1, "SUB answer 1\r\n")
			r.api("STREAM.CREATE.S", `{"name":"S"}`)
			r.api("CONSUMER.CREATE.S.c", `{"stream_name":"S","config":{"durable_name":"c"}}`)
			lines := r.limitLines()
			for id := ident.Conn(2); id < 2+clients; id++ {
				r.open(id, `"headers":true`)
				r.send(id, fmt.Sprintf("SUB in.%d 1\r\n", id)+strings.Repeat(fmt.Sprintf("PUB $JS.API.%s in.%d 0\r\n\r\n", request, id), each))
			}
			r.runSlices(2000)
			responses, refused := 0, 0
			for id := ident.Conn(2); id < 2+clients; id++ {
				got := r.read(id)
				responses += strings.Count(got, "MSG in.")
				refused += strings.Count(got, `"err_code":10023`)
			}
			overflows := capacity > 0 && !strings.Contains(request, "MISSING") // an error needs no turn
			if responses != clients*each || (refused > 0) != overflows || r.reached()["request_queue"] != uint64(refused) || len(*lines) != min(refused, 1) {
				t.Errorf("%s, capacity %d: %d responses, %d refusals, counts %v, log %q", request, capacity, responses, refused, r.reached(), *lines)
			}
		}
	}
}

// TestTwoMillionMessagesMayBePending never acknowledges, and puts some messages off with a NAK.
func TestTwoMillionMessagesMayBePending(t *testing.T) {
	soak.Only(t, soak.Cost)
	defer debug.SetGCPercent(debug.SetGCPercent(100)) // a higher GOGC would multiply this large heap

	const batch = 1 << 9
	r := newRig(t, nil)
	r.open(1, `"headers":true`)
	r.send(1, "SUB answer 1\r\nSUB jobs 2\r\n")
	r.api("STREAM.CREATE.S", `{"name":"S","subjects":["s"],"storage":"memory"}`)
	r.api("CONSUMER.CREATE.S.c", `{"stream_name":"S","config":{"durable_name":"c","deliver_subject":"jobs","ack_policy":"explicit",`+
		`"max_ack_pending":-1,"ack_wait":3600000000000}}`)
	lines := r.limitLines()
	publishes, ack := strings.Repeat("PUB s 0\r\n\r\n", batch), ""
	for sent := batch; sent <= consumer.AckPendingMax; sent += batch {
		if len(*lines) > 0 {
			t.Fatalf("before message %d: %q", sent, *lines)
		}
		r.send(1, publishes)
		r.sleep(2e6)
		got := r.read(1)
		if n := strings.Count(got, "MSG s 2 "); n != batch {
			t.Fatalf("%d of the %d messages up to %d are delivered", n, batch, sent)
		}
		ack = strings.Fields(got[strings.Index(got, "$JS.ACK."):][:80])[0]
		r.pub(1, ack, "", `-NAK {"delay":3600000000000}`)
	}
	r.pub(1, "s", "", "last")
	if got := r.read(1); got != "" || len(*lines) != 1 || !strings.HasPrefix((*lines)[0], `Limit ack_pending reached for "$G > S > c"`) {
		t.Fatalf("at the limit the client gets %q, and the log %q", got, *lines)
	}
	r.pub(1, ack, "", "+ACK")
	if got := r.read(1); !strings.Contains(got, "last") || consumer.AckPendingMax < 2_000_000 {
		t.Errorf("after an ack the client gets %q", got)
	}
}

func TestMissingAdvisoriesAreReported(t *testing.T) {
	for _, pending := range []int{consumer.BulkReportsMax, 3 * consumer.BulkReportsMax} {
		r := newRig(t, nil)
		r.open(1, `"headers":true`)
		r.send(1, "SUB answer 1\r\nSUB jobs 2\r\nSUB $JS.EVENT.ADVISORY.CONSUMER.MSG_TERMINATED.> 3\r\n")
		r.api("STREAM.CREATE.S", `{"name":"S","subjects":["s"]}`)
		r.api("CONSUMER.CREATE.S.c", `{"stream_name":"S","config":{"durable_name":"c","deliver_subject":"jobs","ack_policy":"explicit","max_ack_pending":-1}}`)
		for range pending + 1 {
			r.pub(1, "s", "", "")
		}
		r.runSlices(100)
		r.pub(1, "$JS.API.STREAM.UPDATE.S", "", `{"name":"S","subjects":["s"],"max_msgs":1}`)
		r.runSlices(100)
		advised := strings.Count(r.read(1), "MSG $JS.EVENT")
		if advised == 0 || (r.reached()["terminated_advisories"] > 0) != (advised < pending) {
			t.Errorf("%d advisories for %d messages; counts %v", advised, pending, r.reached())
		}
	}
}
