package integration

import (
	"fmt"
	"runtime"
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
