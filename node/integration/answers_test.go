package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/spec/ident"
)

// TestConsumerShowsAsManyReplicasAsItAsksFor reads the members of consumers of a stream with three replicas.
func TestConsumerShowsAsManyReplicasAsItAsksFor(t *testing.T) {
	c := newCluster(t, 3)
	c.create("S", 3)
	for _, replicas := range []int{0, 1, 2, 3} {
		var info jsapi.ConsumerCreateResponse
		name := fmt.Sprintf("c%d", replicas)
		c.ask(0, "$JS.API.CONSUMER.CREATE.S."+name,
			fmt.Sprintf(`{"stream_name":"S","config":{"durable_name":%q,"num_replicas":%d}}`, name, replicas), &info)
		want := replicas
		if replicas == 0 {
			want = 3 // as many as the stream
		}
		if got := 1 + len(info.Cluster.Replicas); got != want || info.Config.Replicas != replicas {
			t.Errorf("num_replicas %d: %d members, configuration %d", replicas, got, info.Config.Replicas)
		}
	}
}

// TestRepeatedPublishToAReplicatedStreamIsADuplicate retries a publish with an id and an expected sequence, as a client does after losing
// the PubAck. A stream with one replica checks the sequence first.
func TestRepeatedPublishToAReplicatedStreamIsADuplicate(t *testing.T) {
	c := newCluster(t, 3)
	for replicas, want := range map[int]string{1: `"err_code":10071`, 3: `"duplicate":true`} { // order-free: a stream each
		stream := fmt.Sprintf("S%d", replicas)
		c.create(stream, replicas)
		const header = "NATS/1.0\r\nNats-Msg-Id: a\r\nNats-Expected-Last-Sequence: 0\r\n\r\n"
		publish := func() string {
			return c.exchange(0, func(r *rig, id ident.Conn) {
				r.send(id, fmt.Sprintf("HPUB %s _INBOX.q.1 %d %d\r\n%sx\r\n", stream, len(header), len(header)+1, header))
			})
		}
		if got := publish(); !strings.Contains(got, `"seq":1`) {
			t.Fatalf("%d replicas: %s", replicas, got)
		}
		if got := publish(); !strings.Contains(strings.ReplaceAll(got, " ", ""), want) {
			t.Errorf("%d replicas: the repetition is answered %s, want %s", replicas, got, want)
		}
	}
}

// TestFastBatchIsRefused publishes with the reply subject of a fast batch, which no stream accepts.
func TestFastBatchIsRefused(t *testing.T) {
	r, ask := newMirrored(t)
	ask("$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["s"]}`)
	r.send(1, "PUB s in.b.10.fail.1.0.$FI 1\r\nx\r\n")
	if got := r.read(1); !strings.Contains(got, `"err_code":10205`) {
		t.Fatalf("answer %s", got)
	}
	if info := infoOf(t, ask("$JS.API.STREAM.INFO.S", "")); info.State.Msgs != 0 {
		t.Fatalf("the stream holds %+v", info.State)
	}
}

// TestPendingMessagesFollowTheDeliverSubject changes the deliver subject of a push consumer whose client has not
// acknowledged yet.
func TestPendingMessagesFollowTheDeliverSubject(t *testing.T) {
	r, ask := newMirrored(t)
	ask("$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["s"]}`)
	r.send(1, "SUB old 7\r\nSUB new 8\r\n")
	const config = `{"stream_name":"S","config":{"durable_name":"c","deliver_subject":%q,"ack_policy":"explicit"}}`
	ask("$JS.API.CONSUMER.CREATE.S.c", fmt.Sprintf(config, "old"))
	ask("s", "x")
	r.send(1, "UNSUB 7\r\n") // the consumer cannot be moved while its deliver subject has a subscriber
	if got := ask("$JS.API.CONSUMER.CREATE.S.c", fmt.Sprintf(config, "new")); strings.Count(got, " 8 $JS.ACK.S.c.2.1.2.") != 1 {
		t.Fatalf("after the update came %s", got)
	}
}
