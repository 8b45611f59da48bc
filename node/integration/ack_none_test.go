package integration

import (
	"fmt"
	"testing"

	"weir/transport/peerwire"
)

// The log reaches the other servers, and the deliveries do not.
func TestFailoverRepeatsTheDeliveriesWithoutAcksThatHaveNotArrived(t *testing.T) {
	for _, maxDeliver := range []int{-1, 1} {
		f := newFailover(t, 3, "")
		f.startReader("S", fmt.Sprintf(`%s,"max_deliver":%d`, pushesNone, maxDeliver))
		f.listenToPushes()
		f.store("a")
		f.expectReceived("a")

		f.lose(peerwire.Msg, peerwire.Ask)
		f.expect(f.leader, "S", "b", `"seq"`)
		f.run(15)
		f.expectReceived()

		f.killLeader()
		f.store("c")
		if maxDeliver == 1 {
			f.expectReceived("c")
		} else {
			f.expectReceived("b", "c")
		}
	}
}

func TestStepDownRepeatsNoDeliveryWithoutAcks(t *testing.T) {
	f := newFailover(t, 3, "")
	f.startReader("S", pushesNone)
	f.listenToPushes()
	for _, body := range []string{"a", "b", "c"} {
		f.store(body)
		f.stepDownInOrder()
		f.expectReceived(body)
	}
}
