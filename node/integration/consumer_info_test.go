package integration

import (
	"fmt"
	"strings"
	"testing"
)

const workerConfig = `{"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit",%s}}`

func newWorkerRig(t *testing.T, options string) *rig {
	r := newRig(t, nil)
	r.open(1, `"headers":true`)
	r.send(1, "SUB answer 1\r\nSUB work 2\r\n")
	r.api("STREAM.CREATE.S", `{"name":"S","subjects":["s"]}`)
	r.api("CONSUMER.CREATE.S.c", fmt.Sprintf(workerConfig, options))
	return r
}

func TestAbandonedPullsCostNoDelivery(t *testing.T) {
	r := newWorkerRig(t, `"max_waiting":100`)
	for i := range 10 {
		r.send(1, fmt.Sprintf("SUB gone.%d 9\r\nPUB $JS.API.CONSUMER.MSG.NEXT.S.c gone.%[1]d 0\r\n\r\nUNSUB 9\r\n", i))
	}
	r.pub(1, "s", "", "x")

	r.pub(1, "$JS.API.CONSUMER.MSG.NEXT.S.c", "work", "")
	if got := r.read(1); !strings.Contains(got, "$JS.ACK.S.c.1.1.1.") {
		t.Errorf("want the first delivery of the consumer, got %q", got)
	}
}

func TestGivenUpMessageCountsAsRedeliveredWithoutMaxDeliver(t *testing.T) {
	r := newWorkerRig(t, `"ack_wait":1000000000,"max_deliver":2`)
	r.pub(1, "s", "", "x")
	for range 2 {
		r.pub(1, "$JS.API.CONSUMER.MSG.NEXT.S.c", "work", "")
		r.sleep(2e9)
	}
	r.read(1)

	info := r.api("CONSUMER.CREATE.S.c", fmt.Sprintf(workerConfig, `"ack_wait":1000000000,"max_deliver":-1`))
	if info["num_ack_pending"] != 0.0 || info["num_redelivered"] != 1.0 {
		t.Errorf("the update is answered with %v", info)
	}
}

// TestConsumerShowsTheReplicasOfAnInterestStream changes the retention under a consumer with fewer replicas, and sends back what it shows.
func TestConsumerShowsTheReplicasOfAnInterestStream(t *testing.T) {
	c := newCluster(t, 3)
	c.expect(0, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["s"],"num_replicas":3}`, `"did_create":true`)
	c.expect(0, "$JS.API.CONSUMER.CREATE.S.c", fmt.Sprintf(workerConfig, `"num_replicas":1`), `"num_replicas":1`)

	c.expect(0, "$JS.API.STREAM.UPDATE.S", `{"name":"S","subjects":["s"],"num_replicas":3,"retention":"interest"}`, `"retention":"interest"`)
	c.expect(0, "$JS.API.CONSUMER.INFO.S.c", "", `"num_replicas":3`)
	c.expect(0, "$JS.API.CONSUMER.CREATE.S.c", fmt.Sprintf(workerConfig, `"num_replicas":3`), `"num_replicas":3`)
}
