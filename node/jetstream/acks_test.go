package jetstream

import (
	"fmt"
	"strings"
	"testing"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/node/multiraft/multirafttest"
)

// startDelivered returns a server whose consumer has delivered message 1, and the subject that acknowledges it.
func startDelivered() (s *multirafttest.Server, r *requests, c *consumer.State, ack string) {
	s = multirafttest.New(jsapi.StreamConfig{})
	s.Store("x")
	c = s.AddConsumer()
	s.Apply(s.Stream, command.Command{Kind: command.Deliver, Consumer: c.ID(), Count: 1, Token: 1})
	stored, _ := s.Stream.Stream.Get(1)
	r = serve(s, Config{}).requests
	return s, r, c, fmt.Sprintf("$JS.ACK.S.C.1.1.1.%d.0", stored.Time)
}

func TestAckIsConfirmedAfterTheSync(t *testing.T) {
	for _, want := range []struct {
		body  string
		floor uint64
	}{{"", 1}, {"+ACK", 1}, {"+TERM", 1}, {"-NAK", 0}, {"+WPI", 0}} {
		s, r, c, ack := startDelivered()
		r.Requested(0, multirafttest.Message(ack, "r", want.body))
		s.Clients.Expect(t)
		s.Sync()
		s.Clients.Expect(t, "r ")
		if got := c.AckFloor().Stream; got != want.floor {
			t.Errorf("%q: ack floor is %d, want %d", want.body, got, want.floor)
		}
	}
}

func TestUnrecordedAckIsNotConfirmed(t *testing.T) {
	s, r, _, ack := startDelivered()
	r.Requested(0, multirafttest.Message(ack, "before", ""))
	s.FailLog()
	r.Requested(0, multirafttest.Message(ack, "after", ""))
	s.Clients.Expect(t)
}

func TestForwardedAckIsNotProposedHere(t *testing.T) {
	s, r, c, ack := startDelivered()
	holdInRelay(t, s, r.forwarder)
	accepted := r.Requested(0, multirafttest.Message(ack, "r", ""))
	s.Sync()
	if !accepted || c.AckFloor().Stream != 0 {
		t.Errorf("accepted %v, ack floor %v", accepted, c.AckFloor())
	}
}

func TestUnknownTargetsHaveNoResponders(t *testing.T) {
	_, r, _, ack := startDelivered()
	r.config.Linked = true
	for _, subject := range []string{
		"$JS.ACK.S", "$JS.FC.OTHER.C.x", strings.Replace(ack, ".S.", ".OTHER.", 1), strings.Replace(ack, ".C.", ".OTHER.", 1),
		"$JS.ACK.S.C.1.1.1.42.0", // another timestamp: the stream S of a leaf node
	} {
		if r.Requested(0, multirafttest.Message(subject, "r", "")) {
			t.Errorf("%s was accepted", subject)
		}
	}
	if !r.Requested(0, multirafttest.Message(ack, "r", "")) {
		t.Errorf("%s was not accepted", ack)
	}
}

// TestLongAckSubjectNamesThisAccount disguises an ack for S as one for the stream MINE, which is all that permissions may allow.
func TestLongAckSubjectNamesThisAccount(t *testing.T) {
	own := jsapi.ReplyScope("", "A")
	for _, c := range []struct {
		scope    string
		accepted bool
	}{
		{own, true}, {"MINE.x.", false}, {"_.x.", false}, {jsapi.ReplyScope("MINE", "A"), false}, {jsapi.ReplyScope("", "B"), false},
	} {
		s, r, consumer, ack := startDelivered()
		accepted := r.Requested(0, multirafttest.Message(strings.Replace(ack, ".S.", "."+c.scope+"S.", 1), "r", ""))
		if s.Sync(); accepted != c.accepted || (consumer.AckFloor().Stream == 1) != c.accepted {
			t.Errorf("%s: accepted %v, ack floor %v", c.scope, accepted, consumer.AckFloor())
		}
	}
}
