package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/node/engine"
)

// TestStreamDoesNotListenToItsOwnConsumers has a stream capture the deliver subject of its push consumer. Each message that
// is delivered would be stored, and so delivered again, for ever.
func TestStreamDoesNotListenToItsOwnConsumers(t *testing.T) {
	for _, subject := range []string{"d.x", "d.>"} {
		r, ask := newMirrored(t)
		ask("$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["s.>"]}`)
		ask("$JS.API.CONSUMER.CREATE.S.c", `{"stream_name":"S","config":{"name":"c","deliver_subject":"d.x","ack_policy":"none"}}`)
		ask("$JS.API.STREAM.UPDATE.S", fmt.Sprintf(`{"name":"S","subjects":["s.>",%q]}`, subject))
		ask("s.1", "x")
		if info := infoOf(t, ask("$JS.API.STREAM.INFO.S", "")); info.State.Msgs != 1 {
			t.Fatalf("%s: nobody listens, and the stream holds %+v", subject, info.State)
		}
		r.send(1, "SUB d.x 7\r\n")
		if got := r.read(1); strings.Count(got, "$JS.ACK.S.c.") != 1 {
			t.Fatalf("%s: a client listens and gets %s", subject, got)
		}
		if info := infoOf(t, ask("$JS.API.STREAM.INFO.S", "")); info.State.Msgs != 1 {
			t.Fatalf("%s: a client listens, and the stream holds %+v", subject, info.State)
		}
	}
}

// TestPushConsumerNeedsASubscriberOfItsSubject has a wildcard subscriber, which must not trigger deliveries, and another stream that
// captures the deliver subject itself, which does get the messages.
func TestPushConsumerNeedsASubscriberOfItsSubject(t *testing.T) {
	r, ask := newMirrored(t)
	r.send(1, "SUB d.> 7\r\n")
	ask("$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["s.>"]}`)
	ask("$JS.API.CONSUMER.CREATE.S.c", `{"stream_name":"S","config":{"name":"c","deliver_subject":"d.x","ack_policy":"none"}}`)
	if got := ask("s.1", "x"); strings.Contains(got, "$JS.ACK") {
		t.Fatalf("delivered to a subscription to d.>: %s", got)
	}
	ask("$JS.API.STREAM.CREATE.D", `{"name":"D","subjects":["d.x"]}`)
	info := infoOf(t, ask("$JS.API.STREAM.INFO.D", ""))
	if info.State.Msgs != 1 {
		t.Fatalf("the stream D, which captures d.x, holds %+v", info.State)
	}
}

// TestDeliveriesReachAStreamOnAnotherServer has a stream capture the deliveries of a consumer whose stream is led elsewhere. They show the
// original subject, by which the receiving server must not route them: the first stream would store them again, for ever.
func TestDeliveriesReachAStreamOnAnotherServer(t *testing.T) {
	c := newClusterOf(t, 3, func(config *engine.Config) { config.Cluster.Tags = []string{config.ServerName} })
	c.request(0, "$JS.API.STREAM.CREATE.S", `{"name":"S","placement":{"tags":["n1"]},"max_msgs":50,"discard":"new"}`)
	c.request(0, "$JS.API.STREAM.CREATE.D", `{"name":"D","placement":{"tags":["n2"]}}`)
	c.request(0, "$JS.API.CONSUMER.CREATE.S.c", `{"stream_name":"S","config":{"name":"c","deliver_subject":"D","ack_policy":"none"}}`)
	c.request(0, "S", "x")
	c.run(5)
	for _, name := range []string{"S", "D"} {
		got := c.request(0, "$JS.API.STREAM.MSG.GET."+name, `{"last_by_subj":">"}`)
		if !strings.Contains(got, `"subject":"S","seq":1,`) {
			t.Errorf("last message of %s: %s", name, got)
		}
	}
}

// TestDeliveriesForgeNoSubjectOfAnotherStream has a user who may write one key of a bucket store a message under another key in a stream
// of its own, and deliver that to the permitted key.
func TestDeliveriesForgeNoSubjectOfAnotherStream(t *testing.T) {
	for _, push := range []string{`,"deliver_subject":"kv.mine"`, ""} {
		r := limitedRig(t, "$JS.API.STREAM.CREATE.X", "$JS.API.CONSUMER.*.X.>", "$JS.API.CONSUMER.MSG.NEXT.X.*", "X", "kv.mine")
		r.api("STREAM.CREATE.KV", `{"name":"KV","subjects":["kv.mine","kv.other"]}`)
		r.pub(2, "$JS.API.STREAM.CREATE.X", "", `{"name":"X","subject_transform":{"src":"X","dest":"kv.other"}}`)
		r.pub(2, "$JS.API.CONSUMER.CREATE.X.c", "", `{"stream_name":"X","config":{"ack_policy":"explicit"`+push+`}}`)
		r.pub(2, "X", "", "forged")
		if push == "" {
			r.pub(2, "$JS.API.CONSUMER.MSG.NEXT.X.c", "kv.mine", "")
		}
		if stored, _ := r.api("STREAM.MSG.GET.KV", `{"seq":1}`)["message"].(map[string]any); stored["subject"] != "kv.mine" {
			t.Errorf("%q: stored %v", push, stored)
		}
	}
}
