package forward

import (
	"testing"
	"time"

	"weir/spec/ident"
)

// handover is an outage whose leader can be replaced, and then answers no barrier.
type handover struct {
	*outage
	successor ident.Server
}

func (h *handover) SendBarrier(ident.Server, ident.Group) {}

func (h *handover) Leader(g ident.Group) ident.Server {
	if h.successor != 0 {
		return h.successor
	}
	return h.outage.Leader(g)
}

func TestFormerLeaderBehindABackloggedRouteIsAwaitedOnlyWhileItIsHeard(t *testing.T) {
	for _, heard := range []bool{true, false} {
		h := &handover{outage: newOutage()}
		h.relay = newRelay(h)
		h.publish("inbox")
		h.backlog(time.Second)

		h.successor = 3
		h.relay.LeaderChanged(group)
		h.wait(time.Duration(barrierNanos), heard)
		if waits := h.report == nil; waits != heard {
			t.Errorf("the former leader is heard: %v; the relay still waits for it: %v", heard, waits)
		}
	}
}
