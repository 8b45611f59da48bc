package bridge

import (
	"slices"
	"testing"

	"weir/node/broker/subs"
	"weir/spec/ident"
)

// subjects records the subjects of the messages that reach JetStream.
type subjects []string

func (s *subjects) Untaken(*Message) {}

func (s *subjects) Captured(_ ident.Group, m *Message) bool { return s.Requested(0, m) }

func (s *subjects) Requested(_ uint64, m *Message) bool {
	*s = append(*s, string(m.Subject))
	return true
}

func TestReceivers(t *testing.T) {
	var got subjects
	to := &JetStream{Streams: &got, Requests: &got}
	for _, c := range []struct {
		name     string
		receiver subs.Receiver
		m        Message
		want     subjects
	}{
		{"delivery of another stream", StreamReceiver{to}, Message{Stream: 8}, subjects{"shown"}},
		{"delivery of the same stream", StreamReceiver{to}, Message{Stream: 7}, nil},
		{"request of a client", RequestReceiver{to}, Message{From: 1}, subjects{"permitted"}},
		{"response sent to an API subject", RequestReceiver{to}, Message{}, nil},
	} {
		got, c.m.To, c.m.Subject = nil, []byte("permitted"), []byte("shown")
		if taken := c.receiver.Deliver(&subs.Sub{Handler: 7}, &c.m); taken != (c.want != nil) || !slices.Equal(got, c.want) {
			t.Errorf("%s: taken %v as %v, want %v", c.name, taken, got, c.want)
		}
	}
}
