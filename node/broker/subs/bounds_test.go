package subs

import (
	"math"
	"testing"
)

// TestWeightsAroundTheirBound changes the members behind a link on one server, and watches what a link on another one is told.
func TestWeightsAroundTheirBound(t *testing.T) {
	c := meshedCluster(2, 1)
	here, far := c.servers[0], newRecorder(7, false)
	c.servers[1].table.Leafs.Link(&far.link)
	sub := &Sub{Conn: 9, Receiver: here, Pattern: "a", Queue: "q", Link: true, Members: math.MaxUint32, Origin: "spoke"}
	here.table.Subscribe(sub)
	here.table.SetLag(sub, Behind) // lag is counted by weight, too
	for _, members := range []uint32{WeightMax - 1, WeightMax, WeightMax + 1, 1, math.MaxUint32} {
		here.table.SetMembers(sub, members)
		c.publish(1, "a")
		if got, want := far.known["a q"], uint64(min(members, WeightMax)); got != want || len(here.got) != 1 {
			t.Errorf("%d members are announced as %d, and get %d messages", members, got, len(here.got))
		}
	}
	// The sum that a server announces can exceed the bound although each part keeps to it.
	second := &Sub{Conn: 10, Receiver: here, Pattern: "a", Queue: "q", Link: true, Members: WeightMax, Origin: "spoke"}
	if here.table.Subscribe(second); far.known["a q"] != WeightMax {
		t.Errorf("two links are announced as %d members", far.known["a q"])
	}
	here.table.Unsubscribe(sub)
	if here.table.Unsubscribe(second); len(far.known) > 0 || len(here.table.Cluster.local) > 0 {
		t.Errorf("interest is left: %v", far.known)
	}
}
