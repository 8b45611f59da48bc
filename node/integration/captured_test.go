package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/node/engine"
)

// TestACapturedScheduleIsNotCarriedOutAgain also checks that only the capturing stream loses the fields, and that it does not store the mark.
func TestACapturedScheduleIsNotCarriedOutAgain(t *testing.T) {
	r, ask := newMirrored(t)
	ask("$JS.API.STREAM.CREATE.SECOND", `{"name":"SECOND","subjects":["again.*"],"allow_direct":true,"allow_msg_schedules":true}`)
	ask("$JS.API.STREAM.CREATE.FIRST", `{"name":"FIRST","subjects":["s.*"],"allow_msg_schedules":true,"republish":{"src":"s.*","dest":"again.$1"}}`)
	r.send(1, "SUB again.* 2\r\n")

	const fields = "Nats-Expected-Stream: FIRST\r\nNats-Schedule: @every 1h\r\nNats-Schedule-Target: s.target\r\n"
	const hdr = "NATS/1.0\r\n" + fields + "\r\n"
	r.send(1, fmt.Sprintf("HPUB s.timer in.x %d %d\r\n%s\r\n", len(hdr), len(hdr), hdr))
	if got := r.read(1); !strings.Contains(got, "NATS/1.0\r\n"+fields) || strings.Contains(got, "Weir-") {
		t.Errorf("a subscriber gets %q", got)
	}

	got := ask("$JS.API.DIRECT.GET.SECOND", `{"seq":1}`)
	if !strings.Contains(got, "Nats-Subject: again.timer") {
		t.Fatalf("the second stream answers %q", got)
	}
	for _, spent := range []string{"Nats-Expected", "Nats-Schedule", "Weir-"} {
		if strings.Contains(got, spent) {
			t.Errorf("the second stream has stored %s in %q", spent, got)
		}
	}
}

// A server without JetStream relays messages straight to the leader, so it must tell a stream's output from a client's publish itself.
func TestServerWithoutJetStreamRecognizesTheOutputOfStreams(t *testing.T) {
	c := newClusterOf(t, 2, func(config *engine.Config) { config.JetStream.Enabled = config.ServerName == "n1" })
	c.storeClient(0).create("FIRST", `"subjects":["first"],"allow_msg_ttl":true`)
	c.storeClient(0).create("SECOND", `"subjects":["second"]`)
	c.run(20)
	s := c.storeClient(1)

	s.expect(publishText("second", "Weir-Captured: 7\r\nNats-TTL: 1h", "forged"), 1, "TTL is disabled")

	s.succeed(publishText("first", "Nats-TTL: 1h", "delivered"))
	s.succeed(publishText("$JS.API.CONSUMER.CREATE.FIRST.C", "", `{"stream_name":"FIRST","config":{"durable_name":"C","ack_policy":"none"}}`))
	s.send("PUB $JS.API.CONSUMER.MSG.NEXT.FIRST.C second 1\r\n1\r\n")
	c.run(2)
	s.expect(publishText("$JS.API.STREAM.INFO.SECOND", "", ""), 1, `"messages":1,`)
}

func TestWildcardStreamCapturesNoInboxThroughAServerWithoutJetStream(t *testing.T) {
	c := newClusterOf(t, 2, func(config *engine.Config) { config.JetStream.Enabled = config.ServerName == "n1" })
	c.storeClient(0).create("TAP", `"subjects":["*.*.*"],"no_ack":true`)
	c.run(20)
	s := c.storeClient(1)

	s.send("PUB _INBOX.other.1 6\r\nsecret\r\nPUB _R_.other.1 6\r\nsecret\r\nPUB news.of.today 4\r\nopen\r\n")
	// This request has a subscriber, whose answer a no-responders status would overtake.
	s.expect("SUB _INBOX.service.1 77\r\n"+publishText("_INBOX.service.1", "", "question"), 0, "NATS/1.0 503")
	c.run(2)
	s.expect(publishText("$JS.API.STREAM.INFO.TAP", "", ""), 1, `"messages":1,`)
}
