package integration

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"weir/spec/ident"
)

// TestClusterAllocatesPerBatchNotPerMessage publishes, pulls and acknowledges through each server, so that two of the three clients
// have their traffic forwarded. Seven times as many messages in a batch must need hardly more allocations on all servers together.
func TestClusterAllocatesPerBatchNotPerMessage(t *testing.T) {
	const few, many, client = 64, 448, ident.Conn(1)
	c := newCluster(t, 3)
	c.expect(0, "$JS.API.STREAM.CREATE.ORDERS", `{"name":"ORDERS","subjects":["s.>"],"num_replicas":3}`, `"did_create":true`)
	c.expect(0, "$JS.API.CONSUMER.CREATE.ORDERS.work", `{"stream_name":"ORDERS","config":{"durable_name":"work","ack_policy":"explicit"}}`, `"created"`)
	for server, r := range c.rigs {
		r.open(client, `"headers":true`)
		r.send(client, "SUB in.* 1\r\nSUB pulled 2\r\n")
		c.settle()
		exchange := func(text string) (allocations int, received string) {
			r.out[client].Reset()
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			r.send(client, text)
			c.settle()
			c.run(1)
			runtime.ReadMemStats(&after)
			return int(after.Mallocs - before.Mallocs), r.read(client)
		}
		round := func(n int) (publish, pull, ack int) {
			publish, pubAcks := exchange(string(publishes(n, new(int))))
			batch := itoa(n)
			pull, deliveries := exchange(fmt.Sprintf("PUB $JS.API.CONSUMER.MSG.NEXT.ORDERS.work pulled %d\r\n%s\r\n", len(batch), batch))
			var acks strings.Builder
			for field := range strings.FieldsSeq(deliveries) {
				if strings.HasPrefix(field, "$JS.ACK.") {
					acks.WriteString("PUB " + field + " 0\r\n\r\n")
				}
			}
			if stored, pulled := strings.Count(pubAcks, `"seq"`), strings.Count(deliveries, "$JS.ACK."); stored != n || pulled != n {
				t.Fatalf("server %d: %d of %d messages stored, %d pulled", server, stored, n, pulled)
			}
			ack, _ = exchange(acks.String())
			return publish, pull, ack
		}
		round(many) // buffers grow to their working size
		publishFew, pullFew, ackFew := round(few)
		publishMany, pullMany, ackMany := round(many)
		for what, extra := range map[string]int{"publishes": publishMany - publishFew, "deliveries": pullMany - pullFew, "acks": ackMany - ackFew} {
			if extra > (many-few)/2 {
				t.Errorf("through server %d, %d more %s cost %d more allocations", server, many-few, what, extra)
			}
		}
		c.expect(server, "$JS.API.CONSUMER.INFO.ORDERS.work", "", `"num_ack_pending":0`)
		r.send(client, "UNSUB 1\r\nUNSUB 2\r\n")
	}
}

// TestCachedGetAllocatesNothing compares 400 direct gets with a single one, since the test's own driver allocates for each step. The
// subjects are longer than the 32 bytes that Go converts to a string on the stack.
func TestCachedGetAllocatesNothing(t *testing.T) {
	const gets = 400
	long := strings.Repeat("x", 40)
	p := newPipeline(t)
	var text []byte
	for i := range gets {
		key := fmt.Sprintf("s.%s%d", long, i)
		p.send(fmt.Appendf(nil, "HPUB %s in.0 18 23\r\nNATS/1.0\r\nA: b\r\n\r\nvalue\r\n", key))
		text = fmt.Appendf(text, "PUB $JS.API.DIRECT.GET.S.%s in.%s%d 0\r\n\r\n", key, long, i)
	}
	first := text[:strings.Index(string(text), "\r\n\r\n")+4]

	p.acked = 0
	p.send(text) // buffers grow to their working size
	const linesOfMessage = 9
	if p.acked != gets*linesOfMessage {
		t.Fatalf("%d gets are answered with %d lines", gets, p.acked)
	}
	many, one := testing.AllocsPerRun(10, func() { p.send(text) }), testing.AllocsPerRun(10, func() { p.send(first) })
	if many > one {
		t.Errorf("%v allocations for %d gets, and %v for one", many, gets, one)
	}
}

// TestWaitingGetsKeepTheirSubjects has gets that wait for a round of heartbeats, and that reuse the memory of earlier ones. Each answer must
// have the right value and reach the right inbox, and the wait must cost the leader's own clients no allocation for each get.
func TestWaitingGetsKeepTheirSubjects(t *testing.T) {
	const few, many, client = 16, 400, ident.Conn(1)
	c := newCluster(t, 3)
	c.expect(0, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["s.>"],"num_replicas":3,"allow_direct":true}`, `"did_create":true`)
	for key := range few {
		c.expect(0, fmt.Sprint("s.", key), fmt.Sprint("value", key), `"seq"`)
	}
	var extra []int
	for server, r := range c.rigs {
		r.open(client, `"headers":true`)
		r.send(client, "SUB in.* 1\r\n")
		c.settle()
		round := func(n int) (allocations int) {
			var text strings.Builder
			for i := range n {
				fmt.Fprintf(&text, "PUB $JS.API.DIRECT.GET.S.s.%d in.%d 0\r\n\r\n", i%few, i)
			}
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			r.send(client, text.String())
			c.settle()
			runtime.ReadMemStats(&after)

			answers := strings.Split(r.read(client), "HMSG ")[1:]
			if len(answers) != n {
				t.Fatalf("server %d: %d gets have %d answers", server, n, len(answers))
			}
			for i, answer := range answers {
				if !strings.HasPrefix(answer, fmt.Sprintf("in.%d ", i)) || !strings.HasSuffix(answer, fmt.Sprintf("value%d\r\n", i%few)) {
					t.Fatalf("server %d: answer %d is %q", server, i, answer)
				}
			}
			return int(after.Mallocs - before.Mallocs)
		}
		round(many)
		extra = append(extra, round(many)-round(few))
		r.send(client, "UNSUB 1\r\n")
	}
	if slices.Min(extra) > (many-few)/2 {
		t.Errorf("through each server, %d more gets cost %d more allocations", many-few, extra)
	}
}
