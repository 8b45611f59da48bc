package forward

import (
	"testing"
	"time"
)

func TestQueuedPullLeavesWithTheTimeThatIsLeft(t *testing.T) {
	const pull, ack = "$JS.API.CONSUMER.MSG.NEXT.S.c", "$JS.ACK.S.c.1.1.1.1.0"
	const fiveSeconds = `{"expires":5000000000,"batch":3}`
	for _, c := range []struct {
		name, subject, body string
		queued              time.Duration
		want                string // "" for the body itself
	}{
		{name: "an election", subject: pull, body: fiveSeconds, queued: 2 * time.Second, want: `{"expires":3000000000,"batch":3}`},
		{name: "a moment", subject: pull, body: fiveSeconds, queued: time.Millisecond},
		{name: "beyond the expiry", subject: pull, body: fiveSeconds, queued: 6 * time.Second, want: `{"expires":250000000,"batch":3}`},
		{name: "a short expiry", subject: pull, body: `{"expires":100000000}`, queued: time.Second},
		{name: "no expiry", subject: pull, body: `{"batch":3,"no_wait":true}`, queued: time.Second},
		{name: "a plain number", subject: pull, body: "3", queued: time.Second},
		{name: "a malformed request", subject: pull, body: `{"expires":5000000000,"idle_heartbeat":4000000000}`, queued: time.Second},
		{name: "another request", subject: "$JS.API.STREAM.INFO.S", body: fiveSeconds, queued: time.Second},
		{
			name: "heartbeats", subject: pull, body: `{"expires":4000000000,"batch":1,"idle_heartbeat":2000000000}`, queued: 2 * time.Second,
			want: `{"expires":2000000000,"batch":1,"idle_heartbeat":1000000000}`,
		},
		{name: "with an ack", subject: ack, body: "+NXT " + fiveSeconds, queued: time.Second, want: `+NXT {"expires":4000000000,"batch":3}`},
	} {
		m := &Message{Request: true, Subject: []byte(c.subject), Payload: []byte(c.body), queuedAt: 1}
		want := c.want
		if want == "" {
			want = c.body
		}

		if got := lessQueuedTime(1+int64(c.queued), m); string(got.Payload) != want {
			t.Errorf("%s: the leader gets %s, want %s", c.name, got.Payload, want)
		}
		if string(m.Payload) != c.body {
			t.Errorf("%s: the queued message has become %s", c.name, m.Payload)
		}
	}
}
