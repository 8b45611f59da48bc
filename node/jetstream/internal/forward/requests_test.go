package forward

import (
	"testing"

	"weir/model/jsapi"
	"weir/node/broker/bridge"
)

func TestStatusCountsWhatTheClientHasNotGot(t *testing.T) {
	const (
		timeout   = "NATS/1.0 408 Request Timeout\r\n"
		tooLarge  = "NATS/1.0 409 Message Size Exceeds MaxBytes\r\n"
		one       = "Nats-Pending-Messages: 1\r\nNats-Pending-Bytes: 10\r\n\r\n"
		three     = "Nats-Pending-Messages: 3\r\nNats-Pending-Bytes: 500\r\n\r\n"
		heartbeat = "NATS/1.0 100 Idle Heartbeat\r\n\r\n"
	)
	for _, c := range []struct{ name, reply, sent, want string }{
		{name: "two deliveries were lost", sent: timeout + one, want: timeout + three},
		{name: "another status", sent: tooLarge + one, want: tooLarge + three},
		{name: "nothing was lost", sent: timeout + three, want: timeout + three},
		{name: "a heartbeat", sent: heartbeat, want: heartbeat},
		{name: "a delivery with such headers", reply: "$JS.ACK.S.C.1.1.1.1.0", sent: "NATS/1.0\r\n" + one, want: "NATS/1.0\r\n" + one},
	} {
		k := keptRequest{isPull: true, owed: jsapi.PullRequest{Batch: 3, MaxBytes: 500}}
		m := bridge.Message{Reply: []byte(c.reply), Header: []byte(c.sent)}
		k.correctPending(&m)
		if string(m.Header) != c.want {
			t.Errorf("%s: the client gets %q, want %q", c.name, m.Header, c.want)
		}
	}
}
