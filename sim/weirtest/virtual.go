package weirtest

import (
	"runtime"
	"sync/atomic"
	"testing/synctest"
)

// inBubble reports whether the caller runs in a bubble of testing/synctest, where time is virtual.
func inBubble() (in bool) {
	defer func() { in = recover() == nil }()
	synctest.Wait() // panics outside
	return
}

// virtualBefore says that there has been a cluster in a bubble.
var virtualBefore atomic.Bool

// dropTimers empties nats.go's timer pool, because using a bubble's timer outside the bubble is fatal. Two garbage collections empty every
// sync.Pool.
func dropTimers() {
	if virtualBefore.Load() {
		runtime.GC()
		runtime.GC()
	}
}

// inSeries is an Option for clusters that directly follow each other. It saves the collections at the end of each, which cost as much as a
// short test. The caller must call dropTimers after the last one.
func inSeries(o *options) { o.inSeries = true }
