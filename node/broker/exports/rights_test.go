package exports

import (
	"fmt"
	"testing"

	"weir/node/broker/subs"
)

// acker may only send acks.
type acker struct{}

func (acker) MayPublish([]byte) bool    { return false }
func (acker) MayAck([]byte) bool        { return true }
func (acker) MaySubscribe([]byte) bool  { return true }
func (acker) GetsEverything() bool      { return true }
func (acker) PublishPatterns() []string { return []string{"$JS.ACK.>"} }

func TestTheCostOfANextAckDoesNotGrowWithTheSubscriptions(t *testing.T) {
	for _, offered := range []string{"acme.js.>", "$JS.hub.API.>"} {
		s := newStage(t, Export{})
		announce := func(pattern string) {
			s.serves.Subscribe(&subs.Sub{Conn: 9, Receiver: &taker{}, Pattern: pattern, Link: true, Origin: "hub"})
		}
		cost := func() uint64 {
			before := s.serves.Work()
			claim := subs.Claim{Sender: acker{}, To: []byte("$JS.ACK.S.C.1.1.1.1.0"), Reply: []byte("inbox"), Payload: ackNext}
			if s.services.Unmet(s.serves, claim) == nil {
				t.Errorf("with %s, the ack has passed", offered)
			}
			return s.serves.Work() - before
		}

		announce("$JS.ACK.>")
		announce(offered)
		few := cost()
		for i := range 1000 {
			announce(fmt.Sprintf("_INBOX.%d.*", i))
			announce(fmt.Sprintf("device%d.>", i))
		}
		if many := cost(); many > few {
			t.Errorf("with %s, the cost has grown from %d to %d", offered, few, many)
		}
	}
}
