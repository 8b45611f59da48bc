package weirtest

import (
	"sync/atomic"
	"testing/synctest"

	"weir/sim/internal/bubble"
	"weir/sim/internal/keyed"
	"weir/sim/internal/testcluster"
)

// inBubble reports whether the caller runs in a bubble of testing/synctest, where time is virtual.
func inBubble() (in bool) {
	defer func() { in = recover() == nil }()
	synctest.Wait() // panics outside
	return
}

// chooseTime decides between real and virtual time for a cluster that is about to start, and prepares nats.go for that until the test ends.
func chooseTime(t T, o *testcluster.Options) {
	if o.Virtual = inBubble(); o.Virtual {
		virtualBefore.Store(true)
	}
	dropTimers()
	if o.Virtual {
		restoreNames := seedNames(keyed.Key(o.Seed))
		t.Cleanup(restoreNames)
		joinWatch(o, restoreNames)
	}
	if !o.InSeries {
		t.Cleanup(dropTimers)
	}
}

// joinWatch connects a cluster with the watch of its bubble, if Simulate or faultgen.Check has started the bubble.
func joinWatch(o *testcluster.Options, onAbandon func()) {
	watch := bubble.Current()
	if watch == nil {
		return
	}
	inSeries(o)
	o.Progress = watch.Progress
	watch.OnAbandon(onAbandon)
	if o.StandstillLimit > 0 {
		watch.SetLimit(o.StandstillLimit)
	}
}

// virtualBefore says that there has been a cluster in a bubble.
var virtualBefore atomic.Bool

// dropTimers empties nats.go's timer pool if it may hold the timer of a bubble.
func dropTimers() {
	if virtualBefore.Load() {
		bubble.DropTimers()
	}
}

// inSeries is an Option for clusters that directly follow each other. It saves the collections at the end of each, which cost as much as a
// short test. The caller must call dropTimers after the last one.
func inSeries(o *testcluster.Options) { o.InSeries = true }
