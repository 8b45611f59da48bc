package weirtest

import (
	"sync/atomic"
	"testing/synctest"

	"weir/sim/internal/bubble"
)

// inBubble reports whether the caller runs in a bubble of testing/synctest, where time is virtual.
func inBubble() (in bool) {
	defer func() { in = recover() == nil }()
	synctest.Wait() // panics outside
	return
}

// joinWatch connects the cluster with the watch of its bubble, if Simulate or faultgen.Check has started the bubble.
func (c *Cluster) joinWatch() {
	c.bubble = bubble.Current()
	if c.bubble == nil {
		return
	}
	inSeries(&c.options)
	c.bubble.OnAbandon(c.restoreNames)
	if c.options.standstillLimit > 0 {
		c.bubble.SetLimit(c.options.standstillLimit)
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
func inSeries(o *options) { o.inSeries = true }
