package collector

import (
	"testing"

	"weir/node/broker/subs"
)

// overloaded is a world in which too many monitoring requests are waiting.
type overloaded struct{ *world }

func (w overloaded) Self() Self {
	self := w.world.Self()
	self.Delegate = func(Query) bool { return false }
	return self
}

func TestNoErrorIsBroadcastAsStatistics(t *testing.T) {
	w := newWorld(t)
	w.accounts[0].Routes.Subscribe(&subs.Sub{Receiver: w, Pattern: "$SYS.SERVER.*.STATSZ"})
	newCollector(overloaded{w}, &w.step).AnnounceStatistics()
	if len(w.inbox) > 0 {
		t.Errorf("subscribers get %s", w.inbox)
	}
}
